"""Encodes and decodes the records of `__transaction_state` in Kafka's schemas, as its ``TransactionLog`` does.

The key is a transactional id, and the value is its whole state.
"""

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.messages.transaction_records import PartitionsSchema, TransactionLogKey, TransactionLogValue

from tinykraft.transaction.metadata import NO_PARTITIONS, State, TransactionMetadata, by_topic

# A key begins with its type, and a value with its schema version: 0 (plain) or 1 (flexible, with tagged fields), as an int16.
PREFIX_BYTES = 2
KEY_TYPE, PLAIN_VALUE, FLEXIBLE_VALUE = b"\0\0", b"\0\0", b"\0\1"


def encode_key(transactional_id: str) -> bytes:
    return KEY_TYPE + b"".join(codec.encode(TransactionLogKey(transactional_id=transactional_id), 0))


def encode_value(metadata: TransactionMetadata, level: int) -> bytes:
    """Encode a state. At `transaction.version` (`level`) 0, the value lacks `last_epoch` and the fields of protocol version 2."""
    topics = [PartitionsSchema(topic=topic, partition_ids=indexes) for topic, indexes in by_topic(metadata.partitions).items()]
    value = TransactionLogValue(
        producer_id=metadata.producer_id,
        producer_epoch=metadata.producer_epoch,
        transaction_timeout_ms=metadata.timeout_ms,
        transaction_status=metadata.state,
        transaction_partitions=None if metadata.state is State.EMPTY else topics,
        transaction_last_update_timestamp_ms=metadata.updated_ms,
        transaction_start_timestamp_ms=metadata.started_ms,
    )
    if level == 0:
        return PLAIN_VALUE + b"".join(codec.encode(value, 0))
    value.previous_producer_id = metadata.previous_producer_id
    value.next_producer_id = metadata.next_producer_id
    value.last_producer_epoch = metadata.last_epoch
    value.client_transaction_version = metadata.client_version
    return FLEXIBLE_VALUE + b"".join(codec.encode(value, 1))


def check_known(key: bytes, value: bytes | None) -> None:
    """Raise MalformedMessage if the key type or the value's version is unknown, as in a record that a newer release wrote."""
    if not key.startswith(KEY_TYPE):
        raise MalformedMessage(f"the key has type {int.from_bytes(key[:PREFIX_BYTES])}, and only 0 is known")
    if value is not None and not value.startswith((PLAIN_VALUE, FLEXIBLE_VALUE)):
        raise MalformedMessage(f"the value has version {int.from_bytes(value[:PREFIX_BYTES])}, and only 0 and 1 are known")


def decode(key: bytes, value: bytes) -> tuple[str, TransactionMetadata]:
    """Decode a record that has passed `check_known`. Raises MalformedMessage if it is damaged."""
    transactional_id = codec.decode_prefix(TransactionLogKey, 0, key, PREFIX_BYTES)[0].transactional_id
    stored = codec.decode_prefix(TransactionLogValue, int.from_bytes(value[:PREFIX_BYTES]), value, PREFIX_BYTES)[0]
    if not State.EMPTY <= stored.transaction_status <= State.COMPLETE_ABORT:
        raise MalformedMessage(f"{transactional_id!r} has state {stored.transaction_status}, and only 0 to 5 are ever written")
    state = State(stored.transaction_status)
    topics = stored.transaction_partitions if State.ONGOING <= state <= State.PREPARE_ABORT else None
    return transactional_id, TransactionMetadata(
        stored.producer_id,
        stored.producer_epoch,
        stored.transaction_timeout_ms,
        state,
        frozenset((topic.topic, index) for topic in topics for index in topic.partition_ids) if topics else NO_PARTITIONS,
        stored.transaction_start_timestamp_ms,
        stored.transaction_last_update_timestamp_ms,
        stored.client_transaction_version,
        stored.previous_producer_id,
        stored.next_producer_id,
        stored.last_producer_epoch,
    )
