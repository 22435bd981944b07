"""Declares the subscriptions and assignments that the members of a classic Kafka consumer group exchange.

The coordinator passes them on as opaque bytes, each preceded by a two-byte version. Version 1 adds the partitions that a member
owns, v2 their generation, and v3 its rack. A newer version is read as the newest known one.
"""

from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import array, blob, int32, string


class TopicPartitions(Struct):
    topic: str = string()
    partitions: list[int] = array(int32)


class ConsumerProtocolSubscription(Record, versions="0-3"):
    """The topics that a member subscribes to, and the partitions that it owns."""

    topics: list[str] = array(string)
    user_data: bytes | None = blob(nullable="0+", default=None)
    owned_partitions: list[TopicPartitions] = array(TopicPartitions, "1+", ignorable=True)
    generation_id: int = int32("2+", default=-1, ignorable=True)
    rack_id: str | None = string("3+", nullable="3+", default=None, ignorable=True)


class ConsumerProtocolAssignment(Record, versions="0-3"):
    """The partitions assigned to a member."""

    assigned_partitions: list[TopicPartitions] = array(TopicPartitions)
    user_data: bytes | None = blob(nullable="0+", default=None)
