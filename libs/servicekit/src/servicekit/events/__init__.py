"""Typed events. An `EventType` declares an event once: its name, the class of its data, its topic, its key and its versions.

Read `declaring` first. `converters` checks and converts the data with msgspec or Pydantic, and `schemas` tidies the JSON Schemas
that those libraries derive. Projects import the public names from `servicekit.envelope`.
"""
