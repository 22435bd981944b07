"""Tests how connections reserve memory for large requests in the broker's budget (`queued.max.request.bytes`).

`Client` feeds partial frames into a `Connection` without a socket, and time is simulated.

A frame (a request after its 4-byte length) reserves memory as its bytes arrive, beginning with at most `FRAME_ROOM_BYTES`. Frames
up to `SMALL_FRAME_BYTES` need no reservation to be read. One request at a time may exceed the budget, so that incomplete requests
cannot deadlock.
"""

import pytest
from tinykraft.server.connections.acceptor import SWEEP_MS
from tinykraft.server.connections.frames import FRAME_ROOM_BYTES, SLOW_AFTER_MS, SMALL_FRAME_BYTES, WAITING_BYTES_MIN
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic

from ..wire import Client, frame
from ..world import Node, batch, produce_request, running


@pytest.fixture
def client(node: Node) -> Client:
    node.topic("t")
    return Client(node)


def produce(correlation_id: int = 1, value: bytes = b"v") -> bytes:
    return frame(produce_request("t", batch(value)), 9, correlation_id)


def waiting_fetch(correlation_id: int = 1, max_wait_ms: int = 1000) -> bytes:
    """Encode a Fetch that waits for `max_wait_ms`, so that later requests of its connection have to queue."""
    topic = FetchTopic(topic="t", partitions=[FetchPartition(partition=0, partition_max_bytes=1000)])
    return frame(FetchRequest(max_wait_ms=max_wait_ms, min_bytes=10_000, topics=[topic]), 12, correlation_id)


def test_large_request_holds_budget_until_it_has_run(node: Node, client: Client) -> None:
    budget = node.broker.acceptor.budget
    data = produce(1, b"x" * 500_000)
    client.feed(data[:400_000])
    assert budget.used_bytes == len(data) - 4
    client.feed(data[400_000:])
    assert (client.correlation_ids, budget.used_bytes) == ([1], 0)
    assert node.partition("t").log.log_end_offset == 1


def test_queued_large_request_holds_budget(node: Node, client: Client) -> None:
    budget = node.broker.acceptor.budget
    client.feed(waiting_fetch(1))
    data = produce(2, b"x" * 500_000)
    client.feed(data)
    assert (client.correlation_ids, budget.used_bytes) == ([], len(data) - 4)
    assert not client.transport.reading
    node.pass_time(1000)
    assert (client.correlation_ids, budget.used_bytes) == ([1, 2], 0)
    assert client.transport.reading


@pytest.mark.parametrize("end", ["go", "abort"])
def test_closed_connection_releases_its_budget(node: Node, client: Client, end: str) -> None:
    budget = node.broker.acceptor.budget
    client.feed(waiting_fetch(1))
    client.feed(produce(2, b"x" * 500_000))
    client.feed(produce(3, b"x" * 500_000)[:300_000])
    assert budget.used_bytes > 900_000
    if end == "go":
        client.go()
    else:
        client.connection.abort("for the test")
        node.pass_time(0)
    assert budget.used_bytes == 0
    assert client.connection not in node.broker.acceptor.connections


def test_connection_is_not_read_while_the_budget_is_exhausted() -> None:
    """One request may exceed the budget; the next one is not read until memory is released."""
    with running(queued_max_request_bytes="600000") as node:
        node.topic("t")
        clients = [Client(node) for _ in range(3)]
        data = produce(1, b"x" * 500_000)
        for client in clients:
            client.feed(data[:300_000])
        assert [client.transport.reading for client in clients] == [True, True, False]
        assert clients[2].unread, "the third client's bytes must stay unread"
        clients[0].feed(data[300_000:])
        assert clients[2].transport.reading
        for client in clients[1:]:
            client.feed(data[300_000:])
        assert [client.correlation_ids for client in clients] == [[1], [1], [1]]
        assert node.broker.acceptor.budget.used_bytes == 0
        # A frame larger than the whole budget may come, too.
        clients[0].feed(produce(2, b"x" * 700_000))
        assert clients[0].correlation_ids == [1, 2]


def test_queued_small_requests_are_counted_and_shrink_reads() -> None:
    with running(queued_max_request_bytes="600000") as node:
        node.topic("t")
        client = Client(node)
        client.feed(waiting_fetch(1) + b"".join(produce(number, b"x" * 50_000) for number in range(2, 16)))
        assert node.broker.acceptor.budget.used_bytes > 14 * 50_000
        assert len(Client(node).connection.get_buffer(-1)) == SMALL_FRAME_BYTES
        node.pass_time(1000)
        assert (client.correlation_ids, node.broker.acceptor.budget.used_bytes) == ([*range(1, 16)], 0)


def test_queued_tiny_requests_are_charged_a_minimum_size(node: Node, client: Client) -> None:
    client.feed(waiting_fetch(1) + 1000 * ((8).to_bytes(4, "big") + bytes(8)))
    assert node.broker.acceptor.budget.used_bytes == 1000 * WAITING_BYTES_MIN


def test_partial_frames_that_fill_the_budget_do_not_deadlock() -> None:
    """Each frame holds its first reservation, and needs more before any frame is complete."""
    with running(queued_max_request_bytes=str(4 * FRAME_ROOM_BYTES)) as node:
        budget = node.broker.acceptor.budget
        node.topic("t", max_message_bytes="3000000")
        clients = [Client(node) for _ in range(12)]
        left = {client: produce(1, b"x" * 2_500_000) for client in clients}
        largest = 0
        while any(left.values()):
            for client, data in left.items():
                if client.transport.reading:
                    client.feed(data[:200_000])
                    left[client] = data[200_000:]
                largest = max(largest, budget.used_bytes)
        assert [client.correlation_ids for client in clients] == [[1]] * len(clients)
        assert 4 * FRAME_ROOM_BYTES < largest < 4 * FRAME_ROOM_BYTES + 2_600_000
        assert budget.used_bytes == 0


def test_stalled_sender_is_disconnected_when_others_wait_for_memory(caplog: pytest.LogCaptureFixture) -> None:
    with running(queued_max_request_bytes=str(2 * FRAME_ROOM_BYTES)) as node:
        node.topic("t", max_message_bytes="3000000")
        data = produce(1, b"x" * 1_500_000)
        stalled = [Client(node) for _ in range(5)]
        for client in stalled[:2]:
            client.feed(data[:100_000])
        node.pass_time(2 * SLOW_AFTER_MS)
        assert not any(client.transport.aborted for client in stalled), "stalling is allowed while nobody waits for memory"
        for client in stalled[2:]:
            client.feed(data[:100_000])
        honest = Client(node)
        honest.feed(data)
        assert honest.correlation_ids == []
        for _ in range(3):
            node.pass_time(SLOW_AFTER_MS + 2 * SWEEP_MS)
            honest.feed(b"")  # delivers the bytes that the broker has not read yet
        assert honest.correlation_ids == [1]
        assert all(client.transport.aborted for client in stalled[:3])
        assert "queued.max.request.bytes" in caplog.text


def test_paused_connection_is_not_disconnected_as_slow() -> None:
    """Others wait for the memory of its incomplete request, but the delay is the broker's, which has stopped reading."""
    with running(queued_max_request_bytes=str(2 * FRAME_ROOM_BYTES)) as node:
        node.topic("t")
        data = produce(3, b"x" * 900_000)
        held, *others = (Client(node) for _ in range(4))
        held.feed(waiting_fetch(1, max_wait_ms=4 * SLOW_AFTER_MS) + waiting_fetch(2, max_wait_ms=0) + data[:50_000])
        assert not held.transport.reading
        for client in others:
            client.feed(data[:100_000])
        node.pass_time(2 * SLOW_AFTER_MS)
        assert (held.transport.aborted, others[0].transport.aborted) == (False, True)
        node.pass_time(2 * SLOW_AFTER_MS)
        held.feed(data[50_000:])
        assert held.correlation_ids == [1, 2, 3]


def test_memory_is_reserved_as_bytes_arrive_not_by_claimed_length(node: Node, client: Client) -> None:
    """Claiming a large length costs a client nothing, so it must not exhaust the budget."""
    budget = node.broker.acceptor.budget
    other = Client(node)
    other.feed((100 * 2**20).to_bytes(4, "big") + bytes(1000))
    assert budget.used_bytes == FRAME_ROOM_BYTES
    other.feed(bytes(FRAME_ROOM_BYTES - 1000))
    assert budget.used_bytes == 2 * FRAME_ROOM_BYTES
    other.go()
    node.topic("large", max_message_bytes=str(10 * 2**20))
    expected = bytes(range(256)) * 20_000
    large = frame(produce_request("large", batch(expected)), 9, 3)
    for position in range(0, len(large), 100_000):
        client.feed(large[position : position + 100_000])
    assert (client.correlation_ids, budget.used_bytes) == ([3], 0)
    assert expected in b"".join(map(bytes, node.partition("large").log.read(0, 10**8, 1)))


def test_small_requests_need_no_room_in_the_budget() -> None:
    with running(queued_max_request_bytes="600000") as node:
        node.topic("t")
        greedy, modest = Client(node), Client(node)
        greedy.feed(produce(1, b"x" * 590_000)[:1000])
        data = produce(1, b"x" * (SMALL_FRAME_BYTES - 500))
        modest.feed(data[:1000])
        modest.feed(data[1000:])
        assert modest.correlation_ids == [1]
        for client in (modest, Client(node)):
            client.feed(produce(2, b"x" * SMALL_FRAME_BYTES)[:1000])
        assert not client.transport.reading
