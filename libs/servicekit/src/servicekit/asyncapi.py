"""Describes declared event types as an AsyncAPI 3.0 document, from a consumer's point of view.

The document names no server, because the brokers' address and credentials depend on where the consumer runs.
"""

import re
from collections.abc import Iterable
from typing import Any

from servicekit.envelope import CONTENT_TYPE, KINDS, SPEC_VERSION
from servicekit.events.declaring import EventType
from servicekit.events.schemas import DEFINITIONS, Schema, with_parts_changed

Json = dict[str, Any]
DESCRIPTION = (
    "The value of each record is one CloudEvent in JSON. Events with the same key are in the same partition. "
    "An event can arrive more than once. Ignore fields and types that you do not know: later releases add some."
)
# The attributes of `servicekit.envelope` that have the same schema in every type of event.
ATTRIBUTES: Json = {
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
    "causationid": {"type": ["string", "null"], "description": "The id of an event that caused this one."},
    "republished": {"type": "string", "format": "date-time", "description": "Set if the event only restates the state."},
    "traceparent": {"type": "string", "description": "The W3C trace context."},
}
_ALWAYS_REQUIRED = ("specversion", "id", "source", "type", "data")
_REQUIRED_IN_KINDS = ("time", "subject", "aggregate", "aggregateversion", "correlationid")


def document(event_types: Iterable[EventType[Any]], title: str) -> Json:
    """Return the document, with a channel for each topic and a message for each version of each event type."""
    channels: Json = {}
    definitions: Json = {}
    for event_type in event_types:
        channel = channels.setdefault(_identifier(event_type.topic), {"address": event_type.topic, "messages": {}})
        for version in event_type.versions:
            name = f"{_identifier(event_type)}.v{version}"
            data = _in_asyncapi_dialect(event_type.schema(version), f"#/components/schemas/{name}.")
            definitions |= {f"{name}.{defined}": schema for defined, schema in data.pop("$defs", {}).items()}
            channel["messages"][name] = _message(event_type, version, data)
    return {
        "asyncapi": "3.0.0",
        "info": {"title": title, "version": "1", "description": DESCRIPTION},
        "defaultContentType": CONTENT_TYPE,
        "channels": channels,
        "operations": {f"consume-{name}": {"action": "receive", "channel": {"$ref": f"#/channels/{name}"}} for name in channels},
        **({"components": {"schemas": definitions}} if definitions else {}),
    }


def _identifier(name: str) -> str:
    """Escape what AsyncAPI does not allow in the name of a component, such as the slashes of a type that is a URL."""
    return re.sub(r"[^A-Za-z0-9._-]", lambda found: f"-{ord(found[0]):x}-", name)


def _message(event_type: EventType[Any], version: int, data: Schema) -> Json:
    own = {"type": {"type": "string", "const": str(event_type)}, "dataversion": {"type": "integer", "const": version}}
    required = [*_ALWAYS_REQUIRED, *(_REQUIRED_IN_KINDS if event_type in KINDS else ())]
    if event_type in KINDS or version > 1:  # An event without a version has version 1.
        required.append("dataversion")
    key = {"type": "string", "description": f"The same as `subject`, in UTF-8. It is the value of the field `{event_type.key}`."}
    return {
        "name": str(event_type),
        "payload": {"type": "object", "required": required, "properties": own | ATTRIBUTES | {"data": data}},
        "correlationId": {"location": "$message.payload#/correlationid"},
        "bindings": {"kafka": {"key": key}},
    }


def _in_asyncapi_dialect(schema: Schema, definitions: str) -> Schema:
    """AsyncAPI's schemas build on draft 7, and their references start at the document's root."""
    schema = with_parts_changed(schema, lambda part: _in_asyncapi_dialect(part, definitions))
    schema.pop("$schema", None)
    # Only publishers refuse unknown fields. A consumer that is generated from this document must accept those of later releases.
    if schema.get("additionalProperties") is False:
        del schema["additionalProperties"]
    if "prefixItems" in schema:
        schema["items"] = schema.pop("prefixItems")
    if "$ref" in schema:
        schema["$ref"] = schema["$ref"].replace(DEFINITIONS, definitions)
    return schema
