"""Tests a broker's client connection: framing, the order of responses, timeouts, malformed requests, closing and metrics.

`Client` feeds bytes into a `Connection` without a socket, and time is simulated.
"""

import gc
import logging
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest
from tinykraft.server.api_table import BY_KEY, CLIENTS, NODES, TABLE, Api
from tinykraft.server.connections.connection import FRAME_MS, WRITE_STALL_MS, Slot
from tinykraft.server.connections.requests import OTHER_REQUEST_BYTES_MAX
from tinykraft.server.services import DEFERRED, NO_RESPONSE, CloseConnection, RequestContext
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from tinykraft_wire.protocol.messages.controller_registration import ControllerRegistrationRequest
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from tinykraft_wire.protocol.messages.envelope import EnvelopeRequest
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.messages.produce import ProduceResponse

from ..wire import Client, frame
from ..world import Node, batch, produce_request, running

Handler = Callable[..., Any]


@pytest.fixture
def client(node: Node) -> Client:
    node.topic("t")
    return Client(node)


@pytest.fixture
def deferred(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[RequestContext]]:
    """Replace the Produce handler by one that never responds, and collect its contexts so that the test can respond."""
    contexts: list[RequestContext] = []

    def handle(request: Any, context: RequestContext, broker: Any) -> Any:
        contexts.append(context)
        return DEFERRED

    replace_handler(monkeypatch, ApiKey.PRODUCE, handle)
    return contexts


def replace_handler(monkeypatch: pytest.MonkeyPatch, key: ApiKey, handler: Handler) -> None:
    """Replace the handler of an API."""
    row = replace(BY_KEY[key])
    row.__dict__["handler"] = handler  # `handler` is a cached property
    monkeypatch.setitem(BY_KEY, key.value, row)


def metadata(correlation_id: int = 1) -> bytes:
    return frame(MetadataRequest(topics=[]), 9, correlation_id)


def produce(correlation_id: int = 1, value: bytes = b"v", acks: int = -1) -> bytes:
    return frame(produce_request("t", batch(value), acks=acks), 9, correlation_id)


def waiting_fetch(correlation_id: int = 1, max_wait_ms: int = 1000) -> bytes:
    """Encode a Fetch that waits for `max_wait_ms`, because it asks for more bytes than there are."""
    topic = FetchTopic(topic="t", partitions=[FetchPartition(partition=0, partition_max_bytes=1000)])
    return frame(FetchRequest(max_wait_ms=max_wait_ms, min_bytes=10_000, topics=[topic]), 12, correlation_id)


# Frames.


def test_a_request_is_answered(client: Client) -> None:
    client.send(ApiVersionsRequest(client_software_name="test", client_software_version="1"), 3, correlation_id=7)
    assert client.correlation_ids == [7]
    (response,) = client.answers((ApiVersionsResponse, 3))
    assert response.error_code == ErrorCode.NONE


def test_requests_may_be_split_at_any_byte(node: Node) -> None:
    node.topic("t")
    data = metadata(1) + produce(2) + metadata(3)
    for cut in range(1, len(data)):
        client = Client(node)
        client.feed(data[:cut])
        client.feed(data[cut:])
        assert client.correlation_ids == [1, 2, 3], cut
    client = Client(node)
    for position in range(len(data)):
        client.feed(data[position : position + 1])
    assert client.correlation_ids == [1, 2, 3]
    assert node.broker.acceptor.budget.used_bytes == 0


def test_many_requests_in_one_read_are_answered_in_order(client: Client) -> None:
    client.feed(b"".join(metadata(number) for number in range(100)))
    assert client.correlation_ids == list(range(100))


@pytest.mark.parametrize("length", [-1, 0, 7, 104_857_601, 2**31 - 1, -(2**31)])
def test_invalid_frame_length_closes_the_connection(client: Client, length: int, caplog: pytest.LogCaptureFixture) -> None:
    client.feed(length.to_bytes(4, "big", signed=True) + bytes(100))
    assert client.transport.aborted
    assert f"invalid request size {length}" in caplog.text
    assert "10.1.2.3" in caplog.text


# Order.


def test_produce_requests_are_pipelined_and_answered_in_order(client: Client, deferred: list[RequestContext]) -> None:
    client.feed(produce(1) + produce(2) + produce(3))
    assert len(deferred) == 3
    deferred[2].respond(ProduceResponse())
    deferred[1].respond(ProduceResponse())
    assert client.correlation_ids == []
    deferred[0].respond(ProduceResponse())
    assert client.correlation_ids == [1, 2, 3]


@pytest.mark.parametrize(("most", "writes"), [("500", 1), ("2", 3)])
def test_requests_that_arrive_together_are_answered_together(most: str, writes: int) -> None:
    with running(queued_max_requests=most) as node:
        node.topic("t")
        client = Client(node)
        client.feed(b"".join(map(produce, range(5))))
        assert (client.correlation_ids, client.transport.writes) == ([0, 1, 2, 3, 4], writes)


def test_other_requests_that_arrive_together_run_without_waiting(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client.transport, "pause_reading", lambda: pytest.fail("a request had to wait"))
    client.feed(b"".join(map(metadata, range(5))))
    assert client.correlation_ids == [0, 1, 2, 3, 4]


def test_earlier_responses_are_sent_before_a_malformed_request_closes(client: Client) -> None:
    client.feed(produce(7) + bytes(8))
    assert (client.correlation_ids, client.transport.aborted) == ([7], True)


def test_other_request_waits_for_earlier_produces(client: Client, deferred: list[RequestContext]) -> None:
    client.feed(produce(1) + metadata(2) + produce(3))
    assert len(deferred) == 1
    assert not client.transport.reading
    deferred[0].respond(ProduceResponse())
    assert client.correlation_ids == [1, 2]
    assert len(deferred) == 2
    assert client.transport.reading
    deferred[1].respond(ProduceResponse())
    assert client.correlation_ids == [1, 2, 3]


def test_produce_waits_for_an_earlier_request_of_another_api(node: Node, client: Client) -> None:
    topic = CreatableTopic(name="u", num_partitions=1, replication_factor=1)
    client.feed(frame(CreateTopicsRequest(topics=[topic], timeout_ms=1000), 7, 1) + produce(2) + metadata(3))
    assert client.correlation_ids == []
    assert node.partition("t").log.log_end_offset == 0
    node.until(lambda: client.correlation_ids == [1, 2, 3])
    created, produced, _ = client.answers((CreateTopicsResponse, 7), (ProduceResponse, 9), (MetadataResponse, 9))
    assert created.topics[0].error_code == produced.responses[0].partition_responses[0].error_code == ErrorCode.NONE


def test_acks_0_gets_no_response_and_keeps_the_order(client: Client, deferred: list[RequestContext]) -> None:
    client.feed(produce(1))
    BY_KEY[0].__dict__["handler"] = lambda request, context, broker: NO_RESPONSE  # API key 0 is Produce
    client.feed(produce(2, acks=0) + metadata(3))
    assert client.correlation_ids == []
    deferred[0].respond(ProduceResponse())
    assert client.correlation_ids == [1, 3]


def test_queued_max_requests_limits_unanswered_requests(deferred: list[RequestContext]) -> None:
    with running(queued_max_requests="3") as node:
        client = Client(node)
        client.feed(b"".join(produce(number) for number in range(5)))
        assert len(deferred) == 3
        assert not client.transport.reading
        deferred[0].respond(ProduceResponse())
        assert len(deferred) == 4
        for context in deferred[1:4]:
            context.respond(ProduceResponse())
        deferred[4].respond(ProduceResponse())
        assert client.correlation_ids == [0, 1, 2, 3, 4]
        assert client.transport.reading


def test_thousands_of_queued_requests_run_without_recursion(node: Node, client: Client) -> None:
    client.feed(waiting_fetch(0) + b"".join(metadata(number) for number in range(1, 3000)))
    node.pass_time(1000)
    assert client.correlation_ids == list(range(3000))


# Clients that read slowly, send slowly, or are idle.


def test_requests_do_not_run_while_writing_is_paused(node: Node, client: Client) -> None:
    client.connection.pause_writing()
    client.feed(metadata(1))
    assert (client.correlation_ids, client.transport.reading) == ([], False)
    client.connection.resume_writing()
    assert (client.correlation_ids, client.transport.reading) == ([1], True)


def test_client_that_does_not_read_is_disconnected(node: Node, client: Client, caplog: pytest.LogCaptureFixture) -> None:
    client.connection.pause_writing()
    node.pass_time(WRITE_STALL_MS)
    assert not client.transport.aborted
    node.pass_time(2000)
    assert client.transport.aborted
    assert "client did not read" in caplog.text


def test_client_with_an_unfinished_request_is_disconnected(node: Node, client: Client, caplog: pytest.LogCaptureFixture) -> None:
    client.feed(metadata(1)[:10])
    for _ in range(int(FRAME_MS / 10_000) - 1):
        node.pass_time(10_000)
        client.feed(b"\0")
    assert not client.transport.aborted
    node.pass_time(12_000)
    assert client.transport.aborted
    assert "client did not finish a request" in caplog.text


def test_frame_timeout_does_not_count_while_reading_is_paused(node: Node, client: Client) -> None:
    """Request 3 stays incomplete only because the broker stops reading while request 2 waits for request 1."""
    client.feed(waiting_fetch(1, max_wait_ms=4 * 60_000) + metadata(2) + metadata(3)[:10])
    assert not client.transport.reading
    node.pass_time(4 * 60_000)
    assert (client.correlation_ids, client.transport.reading) == ([1, 2], True)
    node.pass_time(FRAME_MS - 10_000)
    assert not client.transport.aborted
    client.feed(metadata(3)[10:])
    assert client.correlation_ids == [1, 2, 3]


def test_idle_client_is_disconnected(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO")
    with running(connections_max_idle_ms="30000") as node:
        node.topic("t")
        idle, busy, waits = Client(node), Client(node), Client(node)
        waits.feed(waiting_fetch(1, max_wait_ms=40_000))
        node.pass_time(20_000)
        busy.feed(metadata(1))
        node.pass_time(12_000)
        assert (idle.transport.aborted, busy.transport.aborted, waits.transport.aborted) == (True, False, False)
        assert [record.levelname for record in caplog.records if "connections.max.idle.ms" in record.message] == ["INFO"]


@pytest.mark.parametrize("request_of_a_node", [EnvelopeRequest(), ControllerRegistrationRequest()])
def test_idle_connection_from_another_node_stays_open(request_of_a_node: Request) -> None:
    """Closing the connection would look like the death of a node."""
    with running(connections_max_idle_ms="30000") as node:
        client = Client(node, "CONTROLLER")
        client.feed(frame(request_of_a_node, 0))
        assert client.correlation_ids == [1]
        node.pass_time(60_000)
        assert not client.transport.aborted


# Malformed requests and bugs.


@pytest.mark.parametrize(
    ("data", "why"),
    [
        # A header is: API key (2 bytes), version (2), correlation id (4), and the length of the client id (2; -1 for null).
        (b"\0\x63\0\0\0\0\0\1\xff\xff", "API key 99 is not served on listener PLAINTEXT"),
        (b"\0\3\0\x63\0\0\0\1\xff\xff", "version 99 of METADATA is not supported; supported are 0 to 13"),
        (b"\0\0\0\2\0\0\0\1\xff\xff", "version 2 of PRODUCE is not supported; supported are 3 to 13"),
        (b"\0\3\0\0\0\0\0\1\0\x40", "client_id"),
        (b"\0\3\0\0\0\0\0\1\xff\xff\x7f\xff\xff\xff", "MetadataRequest"),
        (b"\0\3\0\0\0\0\0\1", "the frame is truncated"),
    ],
)
def test_malformed_requests_end_the_connection(client: Client, data: bytes, why: str, caplog: pytest.LogCaptureFixture) -> None:
    client.feed(len(data).to_bytes(4, "big") + data)
    assert client.transport.aborted
    assert why in caplog.text


def test_controller_listener_serves_only_controller_apis(node: Node) -> None:
    client = Client(node, "CONTROLLER")
    client.send(ApiVersionsRequest(client_software_name="test", client_software_version="1"), 3)
    (response,) = client.answers((ApiVersionsResponse, 3))
    keys = {api.api_key for api in response.api_keys}
    assert ApiKey.DESCRIBE_QUORUM in keys
    assert ApiKey.PRODUCE not in keys
    client.feed(metadata(2))
    assert client.transport.aborted


@pytest.mark.full
@pytest.mark.parametrize(
    ("listener", "api"),
    [("PLAINTEXT", api) for api in TABLE if api.listeners == NODES]
    + [("CONTROLLER", api) for api in TABLE if api.listeners == CLIENTS],
    ids=lambda value: getattr(value, "module", value),
)
def test_api_of_the_other_listener_closes_the_connection(
    node: Node, listener: str, api: Api, caplog: pytest.LogCaptureFixture
) -> None:
    client = Client(node, listener)
    client.send(api.request(), api.last)
    assert client.transport.aborted
    assert f"API key {api.key.value} is not served on listener {listener}" in caplog.text


def test_trailing_bytes_after_a_request_are_ignored(client: Client) -> None:
    data = metadata(1)[4:] + b"rest"
    client.feed(len(data).to_bytes(4, "big") + data)
    assert client.correlation_ids == [1]


def test_oversized_request_other_than_produce_closes_the_connection(client: Client, caplog: pytest.LogCaptureFixture) -> None:
    data = metadata(1)[4:] + bytes(OTHER_REQUEST_BYTES_MAX)
    client.feed(len(data).to_bytes(4, "big") + data)
    client.node.pass_time(0)  # The first read was large, so the request runs in the next turn of the event loop.
    assert client.transport.aborted
    assert f"more than {OTHER_REQUEST_BYTES_MAX}" in caplog.text


@pytest.mark.parametrize(
    "error", [CloseConnection("enough"), MalformedMessage("enough"), KafkaError(ErrorCode.INVALID_REQUEST, "enough")]
)
def test_a_handler_may_end_the_connection(
    client: Client, error: Exception, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def handle(request: Any, context: Any, broker: Any) -> Any:
        raise error

    replace_handler(monkeypatch, ApiKey.METADATA, handle)
    client.feed(metadata(1) + metadata(2))
    assert client.transport.aborted
    assert "enough" in caplog.text


def test_handler_bug_is_logged_and_closes_only_its_connection(
    node: Node, client: Client, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def handle(request: Any, context: Any, broker: Any) -> Any:
        raise ZeroDivisionError("a defect")

    with monkeypatch.context() as patch:
        replace_handler(patch, ApiKey.METADATA, handle)
        client.feed(metadata(1))
    assert client.transport.aborted
    assert "ZeroDivisionError: a defect" in caplog.text
    other = Client(node)
    other.feed(metadata(1))
    assert other.correlation_ids == [1]


@pytest.mark.parametrize("cluster_id", [5, "x" * 2**16])
def test_unencodable_response_closes_the_connection(
    client: Client, deferred: list[RequestContext], caplog: pytest.LogCaptureFixture, cluster_id: Any
) -> None:
    client.feed(produce(1))
    deferred[0].respond(MetadataResponse(cluster_id=cluster_id))
    assert client.transport.aborted
    assert "failed to write MetadataResponse" in caplog.text


# Closing.


def slots_alive() -> int:
    """Count the `Slot` objects in memory. A connection has one for each request that it has not answered yet."""
    return sum(isinstance(tracked, Slot) for tracked in gc.get_objects())


@pytest.mark.full
def test_finished_requests_leave_no_reference_cycles(node: Node, client: Client) -> None:
    gc.collect()
    gc.disable()
    try:
        # The slots that other tests have left.
        others = slots_alive()
        client.feed(produce(1) + metadata(2) + waiting_fetch(3, max_wait_ms=500))
        assert slots_alive() == others + 1
        node.pass_time(500)
        assert client.correlation_ids == [1, 2, 3]
        assert slots_alive() == others
        client.feed(waiting_fetch(4))
        client.go()
        assert slots_alive() == others
    finally:
        gc.enable()


def test_disconnect_cancels_a_waiting_fetch(node: Node, client: Client) -> None:
    client.feed(waiting_fetch(1))
    partition = node.partition("t")
    assert len(partition.consumers) == 1
    client.go()
    assert len(partition.consumers) == 0
    node.produce("t", b"x" * 20_000)
    node.pass_time(5000)
    assert client.correlation_ids == []


def test_responses_after_a_disconnect_are_dropped(client: Client, deferred: list[RequestContext]) -> None:
    client.feed(produce(1) + produce(2) + metadata(3))
    client.go()
    for context in deferred:
        context.respond(ProduceResponse())
    assert client.transport.written == b""


def test_stopping_node_closes_connections_without_a_warning(node: Node, client: Client, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.WARNING):
        node.stop()
    assert (client.transport.closed, client.transport.aborted) == (True, False)
    assert "closing the connection" not in caplog.text


def test_client_id_and_host_reach_the_handler(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[RequestContext] = []

    def handle(request: Any, context: RequestContext, broker: Any) -> Any:
        seen.append(context)
        return DEFERRED

    replace_handler(monkeypatch, ApiKey.FIND_COORDINATOR, handle)
    client.feed(frame(FindCoordinatorRequest(key="g"), 3, 1, client_id="독자"))  # "reader": a client id that is not ASCII
    context = seen[0]
    assert (context.client_id, context.client_host, context.listener_name, context.api_version) == (
        "독자",
        "10.1.2.3",
        "PLAINTEXT",
        3,
    )


# Metrics.


def test_requests_are_counted_when_they_are_answered(client: Client, deferred: list[RequestContext]) -> None:
    node, frames = client.node, [produce(1), metadata(2)]
    requests = node.broker.acceptor.requests
    requests.clear()
    client.feed(b"".join(frames))
    node.pass_time(40)
    assert [figures.total_ms.count for figures in requests.values()] == [0]
    deferred[0].respond(ProduceResponse(responses=[]))
    first, second = requests["Produce"], requests["Metadata"]
    assert (first.queued_ms.sum, first.total_ms.sum, first.bytes) == (0, 40, len(frames[0]) - 4)
    assert (second.queued_ms.sum, second.total_ms.sum, second.bytes) == (40, 40, len(frames[1]) - 4)


def test_consumer_and_follower_fetches_have_separate_metrics(client: Client) -> None:
    requests = client.node.broker.acceptor.requests
    requests.clear()
    client.feed(waiting_fetch(max_wait_ms=30))
    client.node.pass_time(100)
    client.send(FetchRequest(replica_id=2, max_wait_ms=0), 12)
    client.node.pass_time(100)
    assert {api: (figures.total_ms.count, figures.total_ms.sum) for api, figures in requests.items()} == {
        "FetchConsumer": (1, 30),
        "FetchFollower": (1, 0),
    }


def test_unsent_responses_count_as_held_bytes(client: Client, deferred: list[RequestContext]) -> None:
    client.feed(produce(1) + produce(2))
    assert client.connection.held_bytes == 0
    deferred[1].respond(ProduceResponse(responses=[]))
    assert client.connection.held_bytes > 10
    deferred[0].respond(ProduceResponse(responses=[]))
    assert client.connection.held_bytes == 0
