"""The response that refuses a request of any API with one error code. Source: ``AbstractRequest.getErrorResponse``.

A response mirrors its request: an element for each topic, partition or group that was named, with its name and the code.
"""

import importlib
from collections.abc import Iterator
from typing import Any

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import Field

MESSAGE = "a fault that the test has asked for"
CODES = ("error_code", "partition_error_code")
# For an array of a response: those of the request that it may mirror, after the one of the same name.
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
# The fields that say what an element is about. An element of a request that is a plain value gives the first of them.
NAMES = (
    *("name", "topic", "topic_name", "topic_id", "index", "partition", "partition_index", "partition_id", "group_id", "key"),
    *("transactional_id", "resource_type", "resource_name", "feature", "user", "member_id"),
)
# What a request calls them, where it differs.
RENAMED = {"partition_index": "partition", "user": "name"}
# Responses whose topics have all errors but these.
OF_THE_WHOLE = {
    "FetchResponse": (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, ErrorCode.INVALID_FETCH_SESSION_EPOCH),
    "MetadataResponse": (ErrorCode.REBOOTSTRAP_REQUIRED,),
}
# What a broker does not know after an error, where the protocol's default is 0.
UNKNOWN = {"base_offset": -1, "high_watermark": -1, "committed_offset": -1, "low_watermark": -1, "node_id": -1, "port": -1}


def error_response(request: Request, version: int, code: ErrorCode) -> Response:
    """See the module."""
    module, name = importlib.import_module(type(request).__module__), type(request).__name__.removesuffix("Request") + "Response"
    response: Any = _mirror(getattr(module, name), request, version, code)
    if name in OF_THE_WHOLE and code not in OF_THE_WHOLE[name]:
        response.error_code = ErrorCode.NONE
    assert isinstance(response, Response)
    return response


def has_error(part: Struct) -> bool:
    """False for a response that has no place for one, since its request names nothing."""
    elements = (one for field in part.FIELDS if _has_structs(field) for one in getattr(part, field.name) or ())
    return any(getattr(part, name, 0) for name in CODES) or any(map(has_error, elements))


def _mirror(cls: type[Struct], asked: Any, version: int, code: ErrorCode) -> Struct:
    values: dict[str, Any] = {}
    is_named = False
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
            values[field.name] = [_mirror(field.element, one, version, code) for one in _mirrored(field, asked)]
        elif field.name in NAMES and isinstance(asked, Struct):
            values[field.name] = getattr(asked, field.name, None) or getattr(asked, RENAMED.get(field.name, ""), field.default)
        elif field.name in NAMES and not is_named:
            values[field.name], is_named = asked, True
    return cls(**values)


def _mirrored(field: Field, asked: Any) -> Iterator[Any]:
    # Settings in a request are no question that the response answers.
    for name in (field.name, *MIRRORED.get(field.name, ())) if field.name != "configs" else ():
        yield from getattr(asked, name, None) or ()


def _has_structs(field: Field) -> bool:
    return field.kind == "array" and isinstance(field.element, type)
