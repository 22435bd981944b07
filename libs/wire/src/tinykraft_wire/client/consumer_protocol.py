"""Encodes and decodes the subscriptions and assignments of classic Kafka consumer groups, and implements the range assignor.

Rack-aware assignment and the cooperative protocols are not implemented.
"""

from collections.abc import Iterable, Mapping
from typing import TypeVar

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.consumer_protocol import (
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    TopicPartitions,
)

PROTOCOL_TYPE = "consumer"
RANGE = "range"
SUBSCRIPTION_VERSION = ConsumerProtocolSubscription.VERSIONS[1]  # VERSIONS is (oldest, newest)
ASSIGNMENT_VERSION = ConsumerProtocolAssignment.VERSIONS[1]
VERSION_BYTES = 2

TopicPartition = tuple[str, int]
M = TypeVar("M", bound=Record)


def encode_subscription(topics: Iterable[str], owned: Iterable[TopicPartition] = (), generation_id: int = -1) -> bytes:
    """Encode a member's subscription, which is the protocol metadata in its JoinGroup request."""
    message = ConsumerProtocolSubscription(topics=sorted(topics), owned_partitions=_by_topic(owned), generation_id=generation_id)
    return _encode(message, SUBSCRIPTION_VERSION)


def decode_subscription(data: bytes) -> ConsumerProtocolSubscription:
    return _decode(ConsumerProtocolSubscription, data)


def encode_assignment(partitions: Iterable[TopicPartition], version: int = ASSIGNMENT_VERSION) -> bytes:
    """Encode one member's assignment for a SyncGroup request."""
    return _encode(ConsumerProtocolAssignment(assigned_partitions=_by_topic(partitions)), version)


def decode_assignment(data: bytes) -> list[TopicPartition]:
    """Return the sorted partitions of an assignment. A member without partitions may receive empty bytes."""
    if not data:
        return []
    message = decode_whole_assignment(data)
    return sorted((topic.topic, partition) for topic in message.assigned_partitions for partition in topic.partitions)


def decode_whole_assignment(data: bytes) -> ConsumerProtocolAssignment:
    return _decode(ConsumerProtocolAssignment, data)


def version_of(subscription: bytes) -> int:
    """Return the newest assignment version that the member with this subscription can read."""
    return min(int.from_bytes(subscription[:VERSION_BYTES], "big"), ASSIGNMENT_VERSION)


def assign_range(
    subscriptions: Mapping[str, Iterable[str]], partition_counts: Mapping[str, int]
) -> dict[str, list[TopicPartition]]:
    """Divide each topic into consecutive ranges among its subscribers, sorted by id; the first ones get one more partition."""
    assigned: dict[str, list[TopicPartition]] = {member: [] for member in sorted(subscriptions)}
    wanted = {member: set(topics) for member, topics in subscriptions.items()}
    for topic in sorted(set().union(*wanted.values())):
        members = [member for member in assigned if topic in wanted[member]]
        share, extra = divmod(partition_counts.get(topic, 0), len(members))
        start = 0
        for position, member in enumerate(members):
            count = share + (1 if position < extra else 0)
            assigned[member] += [(topic, partition) for partition in range(start, start + count)]
            start += count
    return assigned


def _by_topic(partitions: Iterable[TopicPartition]) -> list[TopicPartitions]:
    topics: dict[str, list[int]] = {}
    for topic, partition in sorted(partitions):
        topics.setdefault(topic, []).append(partition)
    return [TopicPartitions(topic=topic, partitions=indexes) for topic, indexes in topics.items()]


def _encode(message: Record, version: int) -> bytes:
    return version.to_bytes(VERSION_BYTES, "big") + b"".join(codec.encode(message, version))


def _decode(cls: type[M], data: bytes) -> M:
    if len(data) < VERSION_BYTES:
        raise MalformedMessage(f"{cls.__name__}: {len(data)} bytes are too few for a version")
    version = int.from_bytes(data[:VERSION_BYTES], "big", signed=True)
    if version < 0:
        raise MalformedMessage(f"{cls.__name__}: its version is {version}")
    # Fields that a later version appended are ignored.
    return codec.decode_prefix(cls, min(version, cls.VERSIONS[1]), data, VERSION_BYTES)[0]
