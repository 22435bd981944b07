"""The messages of Kafka's AddOffsetsToTxn API (key 25), which adds a group's offsets partition to a transaction.

Version 2 adds the error PRODUCER_FENCED, and version 4 TRANSACTION_ABORTABLE.
"""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import int16, int32, int64, string


class AddOffsetsToTxnRequest(Request, key=25, versions="0-4", flexible="3+", listeners=("broker",)):
    """The transaction, and the group whose offsets it will commit."""

    transactional_id: str = string()
    producer_id: int = int64()
    producer_epoch: int = int16()
    group_id: str = string()


class AddOffsetsToTxnResponse(Response, key=25, versions="0-4", flexible="3+"):
    throttle_time_ms: int = int32()
    error_code: int = int16()
