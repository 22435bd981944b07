"""EndTxn (26): commit or abort a transaction.

2 knows PRODUCER_FENCED, 4 TRANSACTION_ABORTABLE; with 5 every transaction ends with a new epoch (KIP-890).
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
