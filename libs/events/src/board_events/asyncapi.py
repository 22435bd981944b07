"""Describes the topics and events of the catalog as an AsyncAPI 3.0 document, from a consumer's point of view.

The document names no server, because the brokers' address and credentials depend on where the consumer runs.
"""

import json
from importlib.resources import files
from typing import Any

from servicekit.envelope import CONTENT_TYPE, SOURCES, SPEC_VERSION

from board_events.catalog import CATALOG, schema
from board_events.topics import PARTITIONS, TOPICS

Json = dict[str, Any]
DESCRIPTION = (
    "The value of each record is one CloudEvent in JSON. Events with the same key are in the same partition. "
    "An event can arrive more than once. Ignore fields and types that you do not know: later releases add some, "
    "and a republish writes marks whose types begin with `log.`."
)
# The attributes of `servicekit.envelope` that have the same schema in every type of event.
REQUIRED_ATTRIBUTES: Json = {
    "specversion": {"type": "string", "const": SPEC_VERSION},
    "id": {"type": "string", "description": "Identifies the event among those of its source."},
    "source": {"type": "string", "description": "The service that published the event."},
    "time": {"type": "string", "format": "date-time"},
    "subject": {"type": "string", "description": "The id of what the event is about, which is also the record's key."},
    "aggregate": {"type": "string", "description": "The part of the subject that has changed."},
    "aggregateversion": {
        "type": ["integer", "string"],
        "minimum": 1,
        "description": "The new version of that part. From 2^31 on, it is a text of digits.",
    },
    "correlationid": {"type": "string", "description": "The id of the request that led to the event."},
}
OPTIONAL_ATTRIBUTES: Json = {
    "causationid": {"type": ["string", "null"], "description": "The id of an event that caused this one."},
    "republished": {"type": "string", "format": "date-time", "description": "Set if the event only restates the state."},
    "traceparent": {"type": "string", "description": "The W3C trace context."},
}


def document() -> Json:
    """Return the document, with a channel for each topic and a message for each version of each event type."""
    return {
        "asyncapi": "3.0.0",
        "info": {"title": "Board events", "version": "1", "description": DESCRIPTION},
        "defaultContentType": CONTENT_TYPE,
        "channels": {topic: _channel(topic) for topic in TOPICS},
        "operations": {f"consume-{topic}": {"action": "receive", "channel": {"$ref": f"#/channels/{topic}"}} for topic in TOPICS},
    }


def _channel(topic: str) -> Json:
    messages = {}
    for event_type, kind in CATALOG.items():
        if kind.topic == topic:
            for version in kind.versions:
                messages[f"{event_type}.v{version}"] = _message(event_type, version)
    publishers = " and ".join(SOURCES[topic])
    return {
        "address": topic,
        "description": f"Written by {publishers}. It has at least {PARTITIONS} partitions.",
        "messages": messages,
    }


def _message(event_type: str, version: int) -> Json:
    required = {
        "type": {"type": "string", "const": event_type},
        "dataversion": {"type": "integer", "const": version},
        **REQUIRED_ATTRIBUTES,
        "data": _data_schema(event_type, version),
    }
    key = {"type": "string", "description": f"The same as `data.{CATALOG[event_type].subject_field}`, in UTF-8."}
    sample = files("board_events").joinpath(f"samples/{event_type}.v{version}.json")
    examples = [{"payload": json.loads(sample.read_text(encoding="utf-8"))}] if sample.is_file() else []
    return {
        "name": event_type,
        "payload": {"type": "object", "required": list(required), "properties": required | OPTIONAL_ATTRIBUTES},
        "correlationId": {"location": "$message.payload#/correlationid"},
        "bindings": {"kafka": {"key": key}},
        "examples": examples,
    }


def _data_schema(event_type: str, version: int) -> Json:
    data = dict(schema(event_type, version))
    # AsyncAPI has its own dialect of JSON Schema.
    data.pop("$schema", None)
    # Only publishers refuse unknown fields. A consumer that is generated from this document must accept those of later releases.
    data.pop("additionalProperties", None)
    return data
