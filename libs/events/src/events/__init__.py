"""The former name of `board_events`. It keeps `import events` working for programs that were written for earlier releases."""

import sys

import board_events
from tinykraft_wire.aliases import install

ALIASES = {
    "events": "board_events",
    "events.envelope": "servicekit.envelope",
    "events.envelope:CATALOG": "board_events.catalog:CATALOG",
    "events.topics:dead_letter_topic": "servicekit.consuming.dead_letters:dead_letter_topic",
}

install(ALIASES)
# With the current package in its place, `events.catalog` and `importlib.resources.files("events")` work as well.
sys.modules[__name__] = board_events
