"""The open transactions of one coordinator (KIP-664): it lists them, and describes those that it has listed."""

from dataclasses import dataclass

from tinykraft_wire.client.exchange import RequestUnsupported
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.values import Transaction

# In the other states every marker is written.
OPEN_STATES = ("Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence")
# Of each coordinator, in the order of their ids.
TRANSACTIONS_MAX = 200
LIST_OPEN = ListTransactionsRequest(state_filters=list(OPEN_STATES))


@dataclass(frozen=True)
class Opened:
    """`is_complete` is False while the coordinator loads, when it lacks these APIs, and beyond TRANSACTIONS_MAX."""

    transactions: tuple[Transaction, ...] = ()
    is_complete: bool = True


NONE_OPEN, NOT_TOLD = Opened(), Opened(is_complete=False)


async def open_transactions(connection: Connection, node_id: int) -> Opened:
    """One request when there are none, two otherwise."""
    try:
        listed = await connection.ask(LIST_OPEN, ListTransactionsResponse)
        if listed.error_code != ErrorCode.NONE:
            return NOT_TOLD
        if not listed.transaction_states:
            return NONE_OPEN
        described = await connection.ask(connection.cache.of(_request, listed), DescribeTransactionsResponse)
    except RequestUnsupported:
        return NOT_TOLD
    return connection.cache.of(_opened, node_id, listed, described)


def _request(listed: ListTransactionsResponse) -> DescribeTransactionsRequest:
    ids = sorted(one.transactional_id for one in listed.transaction_states)
    return DescribeTransactionsRequest(transactional_ids=ids[:TRANSACTIONS_MAX])


def _opened(node_id: int, listed: ListTransactionsResponse, described: DescribeTransactionsResponse) -> Opened:
    """Without those that have ended since they were listed."""
    responded = [one for one in described.transaction_states if one.error_code == ErrorCode.NONE]
    found = tuple(
        Transaction(
            one.transactional_id,
            one.transaction_state,
            node_id,
            one.producer_id,
            one.producer_epoch,
            one.transaction_start_time_ms if one.transaction_start_time_ms >= 0 else None,
            one.transaction_timeout_ms,
            tuple(sorted((topic.topic, index) for topic in one.topics for index in topic.partitions)),
        )
        for one in responded
        if one.transaction_state in OPEN_STATES
    )
    return Opened(found, len(responded) == len(listed.transaction_states))
