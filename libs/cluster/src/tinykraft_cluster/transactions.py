"""Queries one Kafka coordinator for its open transactions, with ListTransactions and DescribeTransactions (KIP-664)."""

from dataclasses import dataclass

from tinykraft_wire.client.exchange import RequestUnsupported
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.values import Transaction

# In all other states, every marker of the transaction has been written.
OPEN_STATES = ("Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence")
TRANSACTIONS_MAX = 200  # At most this many transactions of a coordinator are described, in the order of their ids.
LIST_OPEN = ListTransactionsRequest(state_filters=list(OPEN_STATES))


@dataclass(frozen=True)
class Opened:
    """A coordinator's open transactions. `is_complete` is False if it is loading, lacks these APIs, or has too many."""

    transactions: tuple[Transaction, ...] = ()
    is_complete: bool = True


NONE_OPEN, UNAVAILABLE = Opened(), Opened(is_complete=False)


async def open_transactions(connection: Connection, node_id: int) -> Opened:
    """Return a coordinator's open transactions. This takes one request if there are none, and two otherwise."""
    try:
        listed = await connection.ask(LIST_OPEN, ListTransactionsResponse)
        if listed.error_code != ErrorCode.NONE:
            return UNAVAILABLE
        if not listed.transaction_states:
            return NONE_OPEN
        described = await connection.ask(connection.cache.of(_request, listed), DescribeTransactionsResponse)
    except RequestUnsupported:
        return UNAVAILABLE
    return connection.cache.of(_opened, node_id, listed, described)


def _request(listed: ListTransactionsResponse) -> DescribeTransactionsRequest:
    ids = sorted(state.transactional_id for state in listed.transaction_states)
    return DescribeTransactionsRequest(transactional_ids=ids[:TRANSACTIONS_MAX])


def _opened(node_id: int, listed: ListTransactionsResponse, described: DescribeTransactionsResponse) -> Opened:
    """Convert the descriptions, leaving out transactions that have ended since they were listed."""
    responded = [state for state in described.transaction_states if state.error_code == ErrorCode.NONE]
    found = tuple(
        Transaction(
            state.transactional_id,
            state.transaction_state,
            node_id,
            state.producer_id,
            state.producer_epoch,
            state.transaction_start_time_ms if state.transaction_start_time_ms >= 0 else None,
            state.transaction_timeout_ms,
            tuple(sorted((topic.topic, index) for topic in state.topics for index in topic.partitions)),
        )
        for state in responded
        if state.transaction_state in OPEN_STATES
    )
    return Opened(found, len(responded) == len(listed.transaction_states))
