"""Tests how snapshots query open Kafka transactions, mostly with a fake coordinator. `tests/conformance` checks real results.

A snapshot of a cluster merges the metadata (`Overview`) with a `Report` of each broker: (node id, log start offsets, end offsets,
names, groups, last stable offsets, open transactions). The last is an `Opened`, or UNAVAILABLE while the coordinator is loading.
`Watch` takes repeated snapshots, and `Transacting` is a transactional producer.
"""

import asyncio
import math
from collections import Counter
from collections.abc import Awaitable
from typing import Any

import pytest
from tinykraft.testing import BrokerThread
from tinykraft_cluster import snapshots, transactions
from tinykraft_cluster.cache import IdentityCache
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.merging import Report, has_all_transactions, with_offsets, with_transactions
from tinykraft_cluster.queries import NO_NAMES, Overview
from tinykraft_cluster.snapshots import TRANSACTIONS_TOPIC, Watch
from tinykraft_cluster.transactions import UNAVAILABLE, Opened, open_transactions
from tinykraft_cluster.values import Partition, Transaction
from tinykraft_wire.client.exchange import RequestUnsupported
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages import describe_transactions as describing
from tinykraft_wire.protocol.messages import list_transactions as listing
from transacting import Transacting
from waiting import TIMEOUT_SECONDS


class Coordinator:
    """A fake coordinator that lists these ids as open, and describes each with its state. None means that the id has moved."""

    def __init__(self, states: dict[str, str | None], error: ErrorCode = ErrorCode.NONE) -> None:
        self.cache, self._states, self._error = IdentityCache(), states, error

    async def ask(self, request: Request, response: type[Response]) -> Response:
        if self._error == ErrorCode.UNSUPPORTED_VERSION:
            raise RequestUnsupported("the broker does not support ListTransactions")
        if isinstance(request, describing.DescribeTransactionsRequest):
            return describing.DescribeTransactionsResponse(transaction_states=list(map(self._state, request.transactional_ids)))
        listed = [listing.TransactionState(transactional_id=name, transaction_state="Ongoing") for name in self._states]
        return listing.ListTransactionsResponse(error_code=self._error, transaction_states=listed)

    def _state(self, name: str) -> describing.TransactionState:
        state = self._states[name]
        error = ErrorCode.NONE if state else ErrorCode.NOT_COORDINATOR
        return describing.TransactionState(error_code=error, transactional_id=name, transaction_state=state or "")


def open_ids(coordinator: Any) -> tuple[list[str], bool]:
    """Return the ids of the coordinator's open transactions, and whether that list is complete."""
    found = asyncio.run(open_transactions(coordinator, 1))
    return [transaction.transactional_id for transaction in found.transactions], found.is_complete


@pytest.mark.parametrize("error", [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.UNSUPPORTED_VERSION])
def test_coordinator_that_is_loading_or_lacks_the_api_gives_an_incomplete_result(error: ErrorCode) -> None:
    assert open_ids(Coordinator({"a": "Ongoing"}, error)) == ([], False)


def test_transaction_that_ended_is_left_out_and_one_that_moved_makes_the_result_incomplete() -> None:
    assert open_ids(Coordinator({"a": "CompleteCommit", "b": "PrepareAbort"})) == (["b"], True)
    assert open_ids(Coordinator({"a": None, "b": "Ongoing"})) == (["b"], False)


def test_transactions_beyond_the_limit_are_not_described(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transactions, "TRANSACTIONS_MAX", 2)
    assert open_ids(Coordinator(dict.fromkeys("cba", "Ongoing"))) == (["a", "b"], False)


def test_transactions_reported_by_a_former_coordinator_are_ignored() -> None:
    key = TRANSACTIONS_TOPIC, 0
    # Broker 1 now leads the transaction log's partition. Broker 2 led it before it hung, and still reports transaction "a".
    seen = Overview("id", {}, {key: Partition(*key, 1, 2, (1, 2), (1,))})
    hung = Report(2, {}, {key: 4}, NO_NAMES, (), None, Opened((Transaction("a", "Ongoing", 2, 7, 0, 0, 1000),)))
    loading, loaded = (Report(1, {}, {key: 9}, NO_NAMES, (), {key: 12}, opened) for opened in (UNAVAILABLE, Opened()))
    partitions = with_offsets(seen, loaded, hung)
    assert partitions[key].last_stable == 9  # The reported 12 is capped at the log end.
    assert with_transactions(partitions, loaded, hung) == {}
    assert [has_all_transactions(partitions, report, hung) for report in (loading, loaded)] == [False, True]


@pytest.mark.ci
def test_no_transaction_requests_are_sent_while_no_transaction_is_open(monkeypatch: pytest.MonkeyPatch) -> None:
    requests, ask = Counter[str](), Connection.ask

    def counted(self: Connection, request: Request, *arguments: Any, **options: Any) -> Awaitable[Any]:
        if "Transactions" in type(request).__name__ or getattr(request, "isolation_level", 0):
            requests[type(request).__name__] += 1
        return ask(self, request, *arguments, **options)

    async def next_snapshot_asks(watch: Watch) -> set[str]:
        requests.clear()
        await watch.snapshot()
        return set(requests)

    async def scenario(servers: str) -> None:
        async with Watch(servers, TIMEOUT_SECONDS) as watch, asyncio.timeout(TIMEOUT_SECONDS):
            assert await next_snapshot_asks(watch) == set()
            assert (await watch.snapshot()).transactions_complete
            writer = Transacting(servers).write("orders", b"a")
            assert (await watch.snapshot()).transactions.keys() == {writer.transactional_id}
            assert await next_snapshot_asks(watch) == {
                "ListOffsetsRequest",
                "ListTransactionsRequest",
                "DescribeTransactionsRequest",
            }
            writer.commit()
            while (await watch.snapshot()).transactions or await next_snapshot_asks(watch):
                pass

    monkeypatch.setattr(Connection, "ask", counted)
    monkeypatch.setattr(snapshots, "SELDOM_SECONDS", math.inf)  # No periodic queries.
    monkeypatch.setattr(snapshots, "SOFT_TIMEOUT_SECONDS", TIMEOUT_SECONDS)  # Wait for every response.
    with BrokerThread({"transaction.state.log.num.partitions": "2"}) as broker:
        asyncio.run(scenario(broker.bootstrap_servers))
