"""The board's AsyncAPI document: servicekit's description of the catalog, with the publishers and a sample of each event."""

import json
from importlib.resources import files
from typing import Any

from servicekit import asyncapi
from servicekit.envelope import SOURCES

from board_events.catalog import CATALOG
from board_events.topics import PARTITIONS


def document() -> dict[str, Any]:
    """Return the document, with a channel for each topic and a message for each version of each event type."""
    document = asyncapi.document(CATALOG.values(), title="Board events")
    document["info"]["description"] += " A republish writes marks whose types begin with `log.`."
    for topic, channel in document["channels"].items():
        channel["description"] = f"Written by {' and '.join(SOURCES[topic])}. It has at least {PARTITIONS} partitions."
        for name, message in channel["messages"].items():
            sample = files("board_events").joinpath(f"samples/{name}.json")
            message["examples"] = [{"payload": json.loads(sample.read_text(encoding="utf-8"))}] if sample.is_file() else []
    return document
