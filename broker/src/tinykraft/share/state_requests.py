"""Converts between `ShareState` and the requests and responses of the share coordinator's five APIs.

The APIs initialize, read, write, delete and summarize a share group's delivery state. All have the same shape: a group, its
topics, their partitions, and for each partition some of the fields of a state.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Message, Request, Response, Struct
from tinykraft_wire.protocol.types import UUID

from tinykraft.share.ports import UNSET, SharePartitionKey, ShareState
from tinykraft.share.state_records import from_wire, to_wire

NUMBERS = ("state_epoch", "leader_epoch", "start_offset", "delivery_complete_count")  # the integer fields of `ShareState`
KNOWN_CODES = {code.value: code for code in ErrorCode}


def make_request(cls: type[Request], group_id: str, given: Iterable[tuple[SharePartitionKey, ShareState]]) -> Request:
    return cls(group_id=group_id, topics=_topics(cls, ((key, _values(state)) for key, state in given)))


def read_request(request: Any) -> Iterator[tuple[SharePartitionKey, ShareState]]:
    for topic in request.topics:
        for partition in topic.partitions:
            yield SharePartitionKey(request.group_id, topic.topic_id, partition.partition), _state(partition)


def make_response(cls: type[Response], outcomes: Iterable[tuple[SharePartitionKey, ShareState | KafkaError]]) -> Response:
    values = (
        (
            key,
            {"error_code": outcome.code, "error_message": outcome.message}
            if isinstance(outcome, KafkaError)
            else _values(outcome),
        )
        for key, outcome in outcomes
    )
    return cls(results=_topics(cls, values))


def read_response(group_id: str, response: Any) -> dict[SharePartitionKey, tuple[ErrorCode, ShareState]]:
    return {
        SharePartitionKey(group_id, topic.topic_id, partition.partition): (
            KNOWN_CODES.get(partition.error_code, ErrorCode.UNKNOWN_SERVER_ERROR),
            _state(partition),
        )
        for topic in response.results
        for partition in topic.partitions
    }


def _topics(cls: type[Message], partitions: Iterable[tuple[SharePartitionKey, dict[str, Any]]]) -> list[Struct]:
    """Build a message's topics. Its last field is always the list of topics, and a topic's last is its partitions."""
    topic_class = cls.FIELDS[-1].element  # `FIELDS` is a message's schema, and `element` the class of a list's items
    partition_class = topic_class.FIELDS[-1].element
    names = {field.name for field in partition_class.FIELDS}  # values for fields that this API lacks are dropped
    topics: dict[UUID, list[Struct]] = {}
    for key, values in partitions:
        entry = partition_class(partition=key.partition, **{name: value for name, value in values.items() if name in names})
        topics.setdefault(key.topic_id, []).append(entry)
    return [topic_class(topic_id=topic_id, partitions=entries) for topic_id, entries in topics.items()]


def _values(state: ShareState) -> dict[str, Any]:
    return {name: getattr(state, name) for name in NUMBERS} | {"state_batches": to_wire(state.batches)}


def _state(partition: Struct) -> ShareState:
    numbers = {name: getattr(partition, name, UNSET) for name in NUMBERS}
    return ShareState(**numbers, batches=from_wire(getattr(partition, "state_batches", ())))
