"""Builds the error response to any Kafka request, for fault injection, like Kafka's ``getErrorResponse``.

It walks the response's schema, and "mirrors" the request: each requested topic, partition or group gets an entry with the error.
"""

import importlib
from collections.abc import Iterator
from typing import Any

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import Field

MESSAGE = "a fault that the test has asked for"
CODES = ("error_code", "partition_error_code")  # The names of the fields that hold an error code.
# For each array of a response, the request arrays that it may mirror, besides the one with the same name.
MIRRORED = {
    "responses": ("topic_data", "topics", "topic_names", "resources"),
    "results": ("resources", "groups_names", "creations", "feature_updates", "users", "deletions", "upsertions", "topics"),
    "partition_responses": ("partition_data",),
    "partitions": ("partition_indexes",),
    "coordinators": ("coordinator_keys",),
    "groups": ("group_ids",),
    "results_by_topic_v3_and_below": ("v3_and_below_topics",),
    "results_by_partition": ("partitions",),
    "transaction_states": ("transactional_ids",),
    "filter_results": ("filters",),
    "replica_election_results": ("topic_partitions",),
    "partition_result": ("partitions",),
}
# The identifying fields, copied from the request. A bare item, such as a topic name, fills a struct's first such field.
NAMES = (
    *("name", "topic", "topic_name", "topic_id", "index", "partition", "partition_index", "partition_id", "group_id", "key"),
    *("transactional_id", "resource_type", "resource_name", "feature", "user", "member_id"),
)
# The request's name for such a field, where it differs.
RENAMED = {"partition_index": "partition", "user": "name", "topic_name": "name"}
# Responses that use their top-level error code only for these errors, and report all others per topic.
OF_THE_WHOLE = {
    "FetchResponse": (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, ErrorCode.INVALID_FETCH_SESSION_EPOCH),
    "MetadataResponse": (ErrorCode.REBOOTSTRAP_REQUIRED,),
}
# Fields that a broker sets to -1 after an error, although their default is 0.
UNKNOWN = {"base_offset": -1, "high_watermark": -1, "committed_offset": -1, "low_watermark": -1, "node_id": -1, "port": -1}


def error_response(request: Request, version: int, code: ErrorCode) -> Response:
    """Return the response, in this API version, that fails the request and every item in it with `code`."""
    module = importlib.import_module(type(request).__module__)
    class_name = type(request).__name__.removesuffix("Request") + "Response"
    response: Any = _mirror(getattr(module, class_name), request, version, code)
    if class_name in OF_THE_WHOLE and code not in OF_THE_WHOLE[class_name]:
        response.error_code = ErrorCode.NONE
    assert isinstance(response, Response)
    return response


def has_error(part: Struct) -> bool:
    """Return whether a response has an error code at any depth. An empty request may leave no place for one."""
    elements = (element for field in part.FIELDS if _has_structs(field) for element in getattr(part, field.name) or ())
    return any(getattr(part, name, 0) for name in CODES) or any(map(has_error, elements))


def _mirror(cls: type[Struct], requested: Any, version: int, code: ErrorCode) -> Struct:
    """Build the response struct `cls` for `requested`, which is the request or one element of it, recursing into arrays."""
    values: dict[str, Any] = {}
    is_value_copied = False
    for field in cls.FIELDS:
        if not field.versions.first <= version <= field.versions.last:
            continue
        if field.name in CODES:
            values[field.name] = code
        elif field.name == "error_message":
            values[field.name] = MESSAGE
        elif field.name in UNKNOWN:
            values[field.name] = UNKNOWN[field.name]
        elif _has_structs(field):
            values[field.name] = [_mirror(field.element, element, version, code) for element in _items_for(field, requested)]
        elif field.name in NAMES and isinstance(requested, Struct):
            fallback = getattr(requested, RENAMED.get(field.name, ""), field.default)
            values[field.name] = getattr(requested, field.name, None) or fallback
        elif field.name in NAMES and not is_value_copied:
            values[field.name], is_value_copied = requested, True
    return cls(**values)


def _items_for(field: Field, requested: Any) -> Iterator[Any]:
    """Yield the items of `requested` that each get an entry in the response's array `field`."""
    if field.name != "configs":  # The configs in a request are input, which the response does not mirror.
        for name in (field.name, *MIRRORED.get(field.name, ())):
            yield from getattr(requested, name, None) or ()
    # AlterReplicaLogDirs groups its topics by directory, but its response has one list, so they are flattened.
    for directory in getattr(requested, "dirs", ()):
        yield from directory.topics


def _has_structs(field: Field) -> bool:
    return field.kind == "array" and isinstance(field.element, type)
