"""Encodes and decodes the records of `__share_group_state` in Kafka's schemas. Source: ``ShareCoordinatorRecordHelpers``."""

from collections.abc import Iterable

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.messages.share_state_records import (
    ShareSnapshotKey,
    ShareSnapshotValue,
    ShareUpdateKey,
    ShareUpdateValue,
    StateBatch,
)

from tinykraft.share.ports import SharePartitionKey, StoredBatch

# A key begins with its type, and a value with its schema version, each a 16-bit integer. A snapshot record has the whole delivery
# state of one partition in one share group, and an update record has a change to it.
PREFIX_BYTES = 2
SNAPSHOT, UPDATE, VERSION = b"\0\0", b"\0\1", b"\0\0"
Value = ShareSnapshotValue | ShareUpdateValue


def encode_key(kind: bytes, key: SharePartitionKey) -> bytes:
    cls = ShareSnapshotKey if kind == SNAPSHOT else ShareUpdateKey
    return kind + b"".join(codec.encode(cls(group_id=key.group_id, topic_id=key.topic_id, partition=key.partition), 0))


def encode_value(value: Value) -> bytes:
    return VERSION + b"".join(codec.encode(value, 0))


def decode(key: bytes, value: bytes | None) -> tuple[SharePartitionKey, Value | None]:
    """Decode a record; a value of None is a tombstone. Raises MalformedMessage if it is damaged or from a later release."""
    if not key.startswith((SNAPSHOT, UPDATE)):
        raise MalformedMessage(f"the key has type {int.from_bytes(key[:PREFIX_BYTES])}, and only 0 and 1 are known")
    if value is not None and not value.startswith(VERSION):
        raise MalformedMessage(f"the value has version {int.from_bytes(value[:PREFIX_BYTES])}, and only 0 is known")
    # Both kinds of keys have the same fields.
    stored = codec.decode(ShareSnapshotKey, 0, key, PREFIX_BYTES)
    found = SharePartitionKey(stored.group_id, stored.topic_id, stored.partition)
    if value is None:
        return found, None
    if key.startswith(SNAPSHOT):
        return found, codec.decode(ShareSnapshotValue, 0, value, PREFIX_BYTES)
    return found, codec.decode(ShareUpdateValue, 0, value, PREFIX_BYTES)


def to_wire(batches: Iterable[StoredBatch]) -> list[StateBatch]:
    return [
        StateBatch(first_offset=first, last_offset=last, delivery_state=state, delivery_count=count)
        for first, last, state, count in batches
    ]


def from_wire(batches: Iterable[StateBatch]) -> list[StoredBatch]:
    return [StoredBatch(batch.first_offset, batch.last_offset, batch.delivery_state, batch.delivery_count) for batch in batches]
