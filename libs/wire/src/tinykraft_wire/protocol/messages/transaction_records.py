"""Declares the key and value that Kafka stores in `__transaction_state`, and the value of a transaction marker.

On disk, a key is preceded by its type number, and a value by its version, each as an int16.
"""

from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import array, int8, int16, int32, int64, string


class TransactionLogKey(Record, key=0, versions="0"):
    transactional_id: str = string("0")


class PartitionsSchema(Struct):
    topic: str = string()
    partition_ids: list[int] = array(int32)


class TransactionLogValue(Record, key=0, versions="0-1", flexible="1+"):
    """The producer of a transactional id, and the state of its last transaction."""

    producer_id: int = int64()
    previous_producer_id: int = int64("1+", default=-1, tag=0)
    next_producer_id: int = int64("1+", default=-1, tag=1)
    producer_epoch: int = int16()
    next_producer_epoch: int = int16("1+", default=-1, tag=3)
    last_producer_epoch: int = int16("1+", default=-1, tag=4)  # Kafka has it since KAFKA-20357; releases before that skip it.
    transaction_timeout_ms: int = int32()
    transaction_status: int = int8()
    transaction_partitions: list[PartitionsSchema] | None = array(PartitionsSchema, nullable="0+")
    transaction_last_update_timestamp_ms: int = int64()
    transaction_start_timestamp_ms: int = int64()
    client_transaction_version: int = int16("1+", tag=2)


class EndTxnMarker(Record, versions="0"):
    """The value of a COMMIT or ABORT control record."""

    coordinator_epoch: int = int32()
