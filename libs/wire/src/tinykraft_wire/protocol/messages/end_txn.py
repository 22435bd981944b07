"""The messages of Kafka's EndTxn API (key 26), which commits or aborts a transaction.

Version 2 adds PRODUCER_FENCED, and version 4 TRANSACTION_ABORTABLE. From version 5 on, each end raises the epoch (KIP-890).
"""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import boolean, int16, int32, int64, string


class EndTxnRequest(Request, key=26, versions="0-5", flexible="3+", listeners=("broker",)):
    """The transaction, and how it ends."""

    transactional_id: str = string()
    producer_id: int = int64()
    producer_epoch: int = int16()
    committed: bool = boolean()


class EndTxnResponse(Response, key=26, versions="0-5", flexible="3+"):
    """Whether the outcome is decided, and the producer id and epoch for the next transaction."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    producer_id: int = int64("5+", default=-1, ignorable=True)
    producer_epoch: int = int16("5+", default=-1, ignorable=True)
