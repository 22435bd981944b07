"""Tests of requests between brokers, such as WriteTxnMarkers: merging, routing of responses, and failures of the peer.

`broker.peers.send(node_id, request, on_done)` is under test; `on_done` gets a response or a `RequestFailed`.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from tinykraft import peers
from tinykraft.server.api_table import BY_KEY
from tinykraft.server.services import DEFERRED, RequestContext
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTransaction,
)
from tinykraft_wire.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

from .machines import Machines


class Held:
    """A fake WriteTxnMarkers handler that responds only in `answer()`. `producers` has the producer ids of each request."""

    def __init__(self) -> None:
        self.producers: list[list[int]] = []
        self.contexts: list[RequestContext] = []

    def __call__(self, request: WriteTxnMarkersRequest, context: RequestContext, broker: object) -> object:
        self.producers.append([marker.producer_id for marker in request.markers])
        self.contexts.append(context)
        return DEFERRED

    def answer(self) -> None:
        results = [WritableTxnMarkerResult(producer_id=producer_id) for producer_id in reversed(self.producers[-1])]
        self.contexts[-1].respond(WriteTxnMarkersResponse(markers=results))


def serve(monkeypatch: pytest.MonkeyPatch, handler: Callable[..., object], last: int = 2) -> None:
    """Replace the WriteTxnMarkers handler of all brokers. `last` is the highest API version that they offer."""
    row = replace(BY_KEY[ApiKey.WRITE_TXN_MARKERS], last=last)
    row.__dict__["handler"] = handler  # Set the handler on the frozen row.
    monkeypatch.setitem(BY_KEY, row.key.value, row)


@pytest.fixture
def held(monkeypatch: pytest.MonkeyPatch) -> Held:
    serve(monkeypatch, handler := Held())
    return handler


@pytest.fixture
def three() -> Machines:
    """A running cluster in which broker 1 knows all three brokers as unfenced."""
    machines = Machines()
    machines.start()
    machines.until(lambda: sum(not broker.fenced for broker in machines[1].broker.metadata.image.brokers.values()) == 3)
    return machines


def send(three: Machines, node_id: int, producer_id: int) -> list[Any]:
    """Send a marker from broker 1, and return the list that receives the outcome."""
    outcomes: list[Any] = []
    marker = WritableTxnMarker(producer_id=producer_id, topics=[WritableTxnMarkerTopic(name="t", partition_indexes=[0])])
    three[1].broker.peers.send(node_id, WriteTxnMarkersRequest(markers=[marker]), outcomes.append)
    assert outcomes == [], "send must not call back synchronously"
    return outcomes


@pytest.mark.parametrize("node_id", [1, 2], ids=["itself", "another"])
def test_a_request_reaches_the_handler_of_its_broker(three: Machines, node_id: int) -> None:
    three.create(replicas=(node_id,))
    outcomes = send(three, node_id, 7)
    three.until(lambda: bool(outcomes))
    assert outcomes[0].markers[0].topics[0].partitions[0].error_code == ErrorCode.NONE
    assert three[node_id].broker.services.replicas.find("t", 0).high_watermark == 1
    # Only a request to another broker uses a network connection.
    assert any(
        connection.listener_name == "PLAINTEXT" and connection.client_host != "client"
        for connection in three[node_id].broker.acceptor.connections
    ) == (node_id != 1)


def test_queued_requests_are_merged_and_each_gets_its_own_result(three: Machines, held: Held) -> None:
    outcomes = [send(three, 2, 1)]
    three.until(lambda: bool(held.producers))
    outcomes += [send(three, 2, producer_id) for producer_id in (2, 3, 2, 4)]
    for count in (1, 2, 3):
        three.until(lambda count=count: len(held.producers) == count)
        held.answer()
    three.until(lambda: all(outcomes))
    assert held.producers == [[1], [2, 3], [2, 4]], "a merged request has each producer at most once"
    assert [[marker.producer_id for marker in response.markers] for (response,) in outcomes] == [[1], [2], [3], [2], [4]]


def test_a_waiting_marker_holds_up_no_verification(three: Machines, held: Held) -> None:
    """A verification (AddPartitionsToTxn with verify_only) must not queue behind an unanswered marker request."""
    marker = send(three, 2, 1)
    three.until(lambda: bool(held.producers))
    outcomes: list[Any] = []
    request = AddPartitionsToTxnRequest(transactions=[AddPartitionsToTxnTransaction(transactional_id="tx", verify_only=True)])
    three[1].broker.peers.send(2, request, outcomes.append)
    three.until(lambda: bool(outcomes))
    assert isinstance(outcomes[0], AddPartitionsToTxnResponse)
    assert marker == []


def test_request_uses_a_version_that_both_brokers_support(three: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    older = Held()
    serve(monkeypatch, older, last=1)
    monkeypatch.setattr("tinykraft.server.api_table.TABLE", tuple(BY_KEY.values()))
    send(three, 2, 1)
    three.until(lambda: bool(older.contexts))
    assert older.contexts[0].api_version == 1


def test_pending_requests_fail_when_the_peer_dies_and_later_ones_reach_its_restart(three: Machines, held: Held) -> None:
    outcomes = [send(three, 2, 1)]
    three.until(lambda: bool(held.producers))
    outcomes.append(send(three, 2, 2))
    three[2].kill()
    assert three.until(lambda: all(outcomes)) < 1000
    assert all(isinstance(failure, RequestFailed) for (failure,) in outcomes)
    three.start(2)
    three.run(1000)
    send(three, 2, 3)
    three.until(lambda: len(held.producers) == 2)
    assert held.producers == [[1], [3]]


def test_pending_requests_fail_when_a_silent_broker_is_fenced(three: Machines, held: Held) -> None:
    outcomes = send(three, 2, 1)
    three.until(lambda: bool(held.producers))
    for other in ("b1", "b3"):
        three.wires.part("b2", other)
        three.wires.part(other, "b2")
    assert three.until(lambda: bool(outcomes)) < peers.PURPOSES[ApiKey.WRITE_TXN_MARKERS].timeout_ms * 0.8
    assert isinstance(outcomes[0], RequestFailed)
    for node_id in (2, 99):
        refused = send(three, node_id, 1)
        three.run(1)
        assert [str(failure) for failure in refused] == [f"broker {node_id} is not alive"]


@pytest.mark.ci
def test_a_request_without_a_response_times_out(three: Machines, held: Held) -> None:
    outcomes = send(three, 2, 1)
    three.until(lambda: bool(outcomes))
    assert (held.producers, str(outcomes[0])) == ([[1]], "no response in time")


def test_request_fails_when_the_queue_is_full(three: Machines, held: Held, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(peers, "WAITING_MAX", 2)
    outcomes = [send(three, 2, producer_id) for producer_id in range(3)]
    three.until(lambda: bool(held.producers))
    assert held.producers == [[0, 1]]
    assert [[str(outcome) for outcome in per_request] for per_request in outcomes] == [
        [],
        [],
        ["2 requests are already waiting for this broker"],
    ]


def test_exception_in_a_local_handler_fails_only_that_request(three: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    serve(monkeypatch, lambda *arguments: 1 / 0)
    outcomes = send(three, 1, 1)
    three.until(lambda: bool(outcomes))
    assert str(outcomes[0]) == "an internal error while handling WriteTxnMarkersRequest"


def test_no_request_is_sent_or_completed_after_the_stop(three: Machines, held: Held) -> None:
    outcomes = [send(three, 2, 1)]
    three.until(lambda: bool(held.producers))
    three[1].broker.peers.stop()
    outcomes += [send(three, 1, 2), send(three, 2, 3)]
    three.run(1000)
    assert (outcomes, held.producers) == ([[], [], []], [[1]])
