"""The messages of Kafka's ListTransactions API (key 66), which lists the transactional ids that a broker coordinates (KIP-664).

Version 1 filters by duration, and version 2 by a regular expression.
"""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import array, int16, int32, int64, string


class ListTransactionsRequest(Request, key=66, versions="0-2", flexible="0+", listeners=("broker",)):
    """The filters. An empty one matches everything."""

    state_filters: list[str] = array(string)
    producer_id_filters: list[int] = array(int64)
    duration_filter: int = int64("1+", default=-1)
    transactional_id_pattern: str | None = string("2+", nullable="2+", default=None)


class TransactionState(Struct):
    transactional_id: str = string()
    producer_id: int = int64()
    transaction_state: str = string()


class ListTransactionsResponse(Response, key=66, versions="0-2", flexible="0+"):
    """The ids that pass the filters."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    unknown_state_filters: list[str] = array(string)
    transaction_states: list[TransactionState] = array(TransactionState)
