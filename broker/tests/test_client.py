"""Tests of `ClientConnection`, with which a node sends requests to another, on a fake network and a simulated clock.

It connects on demand, reconnects after a failure, and completes every request with a response or an error.

The tests play the peer. `broker_side` handles the bytes: `read_requests` parses frames into `Received` requests, `answer` encodes
a response, and `versions` builds an ApiVersions response. Every test request is a Heartbeat, named by its group id.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Any

import pytest
from broker_side import Received, answer, read_requests, versions
from tinykraft.client import ClientConnection
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.network.port import Listener, ProtocolFactory
from tinykraft_wire.client.exchange import ConnectionFailed, Outcome
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tinykraft_wire.protocol.types import Buffer


class FakeTransport:
    """Records what is written; the test acts as the peer."""

    def __init__(self, protocol: asyncio.BufferedProtocol) -> None:
        self.protocol = protocol
        self.written = b""
        self.closed = False

    def writelines(self, parts: Iterable[Buffer]) -> None:
        assert not self.closed
        self.written += b"".join(bytes(part) for part in parts)

    def close(self) -> None:
        self.closed = True

    abort = close

    def take(self) -> list[Received]:
        """Return the requests that were written since the last call."""
        written, self.written = self.written, b""
        return read_requests(written)

    def deliver(self, data: bytes, piece: int = 1 << 20) -> None:
        """Feed `data` to the protocol in pieces no larger than `piece` or its buffer."""
        while data:
            buffer = self.protocol.get_buffer(len(data))
            part = data[: min(len(buffer), piece)]
            buffer[: len(part)] = part  # type: ignore[index]
            self.protocol.buffer_updated(len(part))
            data = data[len(part) :]


class FakeNetwork:
    """Keeps connection attempts pending until the test opens or refuses them."""

    connections_max = 10_000

    def __init__(self) -> None:
        self.pending: list[tuple[ProtocolFactory, Callable[[OSError], None]]] = []
        self.addresses: list[tuple[str, int]] = []
        self.refuse_at_once = False

    def connect(
        self,
        host: str,
        port: int,
        protocol_factory: ProtocolFactory,
        on_failure: Callable[[OSError], None],
        *,
        on_resolved: Callable[[], None] = lambda: None,
    ) -> None:
        self.addresses.append((host, port))
        if self.refuse_at_once:
            on_failure(ConnectionRefusedError("refused"))
        else:
            self.pending.append((protocol_factory, on_failure))

    def listen(self, host: str, port: int, protocol_factory: ProtocolFactory) -> Listener:
        raise NotImplementedError

    def open(self) -> FakeTransport:
        protocol = self.pending.pop(0)[0]()
        transport = FakeTransport(protocol)
        protocol.connection_made(transport)  # type: ignore[arg-type]
        return transport

    def refuse(self) -> None:
        self.pending.pop(0)[1](ConnectionRefusedError("refused"))


class World:
    """The connection under test with its fake network and clock, and the outcomes of its requests."""

    def __init__(self) -> None:
        self.network, self.clock = FakeNetwork(), SimulatedClock()
        self.lost: list[str] = []  # The reason of each lost connection.
        self.outcomes: list[tuple[str, Outcome]] = []
        self.connection = ClientConnection(self.network, self.clock, "peer", 9093, "tests", on_lost=self.lost.append)

    def ask(self, name: str, timeout_ms: int = 1000) -> None:
        """Submit a request. Its outcome is recorded under `name`."""
        request = HeartbeatRequest(group_id=name, generation_id=1, member_id="m")
        self.connection.submit(request, timeout_ms, lambda outcome: self.outcomes.append((name, outcome)))

    def open(self) -> FakeTransport:
        """Open the pending connection and complete the ApiVersions handshake."""
        transport = self.network.open()
        (hello,) = transport.take()
        assert isinstance(hello.request, ApiVersionsRequest)
        transport.deliver(answer(hello, versions()))
        return transport

    def run_for(self, milliseconds: int) -> None:
        self.clock.run_until(self.clock.monotonic_ms() + milliseconds)

    @property
    def results(self) -> list[tuple[str, Any]]:
        """The name of each completed request with its error code, or with the message of its exception."""
        return [(name, str(outcome) if isinstance(outcome, Exception) else outcome.error_code) for name, outcome in self.outcomes]  # type: ignore[attr-defined]


@pytest.fixture
def world() -> World:
    return World()


def heartbeat_response(received: Received, code: int = 0) -> bytes:
    """Encode a Heartbeat response to a received request."""
    return answer(received, HeartbeatResponse(error_code=code))


def test_first_request_opens_the_connection(world: World) -> None:
    assert world.network.addresses == []
    world.ask("a")
    world.ask("b")
    assert world.network.addresses == [("peer", 9093)]
    assert not world.connection.connected
    transport = world.open()
    assert world.connection.connected
    first, second = transport.take()
    transport.deliver(heartbeat_response(first, 3) + heartbeat_response(second, 4))
    assert world.results == [("a", 3), ("b", 4)]


def test_response_may_arrive_byte_by_byte(world: World) -> None:
    world.ask("a")
    transport = world.open()
    (received,) = transport.take()
    transport.deliver(heartbeat_response(received), piece=1)
    assert world.results == [("a", 0)]


@pytest.mark.parametrize("at_once", [True, False])
def test_refused_connection_fails_waiting_requests_and_next_request_reconnects(world: World, at_once: bool) -> None:
    world.network.refuse_at_once = at_once
    world.ask("a")
    if not at_once:
        world.network.refuse()
    assert world.results == [("a", "cannot connect to peer:9093: refused")]
    assert world.lost == ["cannot connect to peer:9093: refused"]
    world.network.refuse_at_once = False
    world.ask("b")
    transport = world.open()
    transport.deliver(heartbeat_response(transport.take()[0]))
    assert world.results[-1] == ("b", 0)


def test_connection_attempt_is_abandoned_when_its_last_request_times_out(world: World) -> None:
    world.ask("hasty", 100)
    world.ask("patient", 300)
    world.run_for(100)
    assert [name for name, _ in world.results] == ["hasty"]
    assert world.lost == []
    world.run_for(200)
    assert [name for name, _ in world.results] == ["hasty", "patient"]
    assert world.lost == ["cannot connect to peer:9093 in time"]
    world.ask("next")
    assert len(world.network.addresses) == 2
    late = world.network.open()
    assert late.closed
    transport = world.open()
    transport.deliver(heartbeat_response(transport.take()[0]))
    assert world.results[-1] == ("next", 0)


def test_connection_attempt_times_out_even_while_new_requests_arrive(world: World) -> None:
    """Otherwise a stuck attempt would hide that the peer has become reachable again."""
    for number in range(21):  # The attempt is abandoned after 20 requests (10 s), and the last request starts a new one.
        world.ask(f"{number}", 5000)
        world.run_for(500)
    assert world.lost == ["cannot connect to peer:9093 in time"]
    assert [name for name, _ in world.results] == [f"{number}" for number in range(20)]
    assert len(world.network.addresses) == 2


@pytest.mark.parametrize("error", [None, OSError("reset")])
def test_lost_connection_fails_pending_requests_and_next_request_reconnects(world: World, error: OSError | None) -> None:
    world.ask("a")
    transport = world.open()
    transport.protocol.connection_lost(error)
    assert [name for name, _ in world.results] == ["a"]
    assert len(world.lost) == 1
    assert ("reset" in world.lost[0]) == (error is not None)
    assert not world.connection.connected
    world.ask("b")
    transport = world.open()
    transport.deliver(heartbeat_response(transport.take()[0]))
    assert world.results[-1] == ("b", 0)
    assert len(world.lost) == 1


def test_response_timeout_closes_the_connection(world: World) -> None:
    world.ask("a", 500)
    transport = world.open()
    world.run_for(499)
    assert world.results == []
    world.run_for(1)
    assert world.results == [("a", "no response in time")]
    assert transport.closed
    assert world.lost == ["no response in time"]
    # A later callback of the closed transport is ignored.
    transport.protocol.connection_lost(None)
    assert len(world.lost) == 1


def test_each_request_has_its_own_deadline(world: World) -> None:
    world.ask("a", 500)
    transport = world.open()
    (first,) = transport.take()
    world.run_for(400)
    transport.deliver(heartbeat_response(first))
    world.ask("b", 500)
    (second,) = transport.take()
    world.run_for(400)
    transport.deliver(heartbeat_response(second))
    world.run_for(10_000)
    assert world.results == [("a", 0), ("b", 0)]
    assert world.connection.connected


@pytest.mark.parametrize("timeout_ms", [100, 5000])
def test_timer_of_an_answered_request_does_not_change_the_next_deadline(world: World, timeout_ms: int) -> None:
    world.ask("a", 500)
    transport = world.open()
    (first,) = transport.take()
    transport.deliver(heartbeat_response(first))
    world.ask("b", timeout_ms)
    world.run_for(timeout_ms - 1)
    assert world.results == [("a", 0)]
    world.run_for(1)
    assert world.results == [("a", 0), ("b", "no response in time")]


def test_malformed_response_closes_the_connection(world: World) -> None:
    world.ask("a")
    transport = world.open()
    transport.deliver(b"HTTP/1.1 400 Bad Request\r\n\r\n")
    assert transport.closed
    assert "does not follow Kafka's protocol" in world.lost[0]
    assert [type(outcome) for _, outcome in world.outcomes] == [ConnectionFailed]


def test_callback_of_a_failed_request_may_submit_another(world: World) -> None:
    request = HeartbeatRequest(group_id="g", generation_id=1, member_id="m")
    world.connection.submit(request, 1000, lambda outcome: world.ask("again"))
    world.network.refuse()
    assert len(world.network.addresses) == 2
    transport = world.open()
    transport.deliver(heartbeat_response(transport.take()[0]))
    assert world.results == [("again", 0)]


def test_close_fails_pending_requests_and_rejects_new_ones(world: World) -> None:
    world.ask("a")
    transport = world.open()
    world.connection.close()
    world.connection.close()
    assert world.results == [("a", "this side closed the connection")]
    assert transport.closed
    with pytest.raises(RuntimeError, match="peer:9093 is closed"):
        world.ask("late")


def test_close_while_connecting_fails_requests_and_closes_the_late_connection(world: World) -> None:
    world.ask("a")
    world.connection.close()
    assert [name for name, _ in world.results] == ["a"]
    assert world.network.open().closed
