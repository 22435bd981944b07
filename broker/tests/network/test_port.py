"""Contract tests of the `Network` interface. Each runs on real sockets and on the simulated network, which must behave alike.

`Network` is the broker's abstraction for listening and connecting, and hands out asyncio transports. `listen` only binds;
connections are served after the listener's `accept()`. A file sender writes a file's bytes straight to the socket, as sendfile
does: `send` returns how many fit, and `when_ready` calls back when there is room again.
"""

import asyncio
import contextlib
import errno
import random
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from repeats import soak_after
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.network.port import Network
from tinykraft.network.real import RealNetwork
from tinykraft.network.simulated import SimulatedNetwork, Wires
from tinykraft.node.runtime import new_loop
from tinykraft.storage.system_calls import pread

HOST = "127.0.0.1"
TIMEOUT_S = 30.0
# More bytes than the buffers of the sockets and transports can hold.
OVERFLOW_BYTES = 32 * 2**20


class Implementation:
    """A network under test, with `run_until(condition)`, which runs its event loop or simulated clock."""

    def __init__(self, network: Network, run_until: Callable[[Callable[[], bool]], None], settle: Callable[[], None]) -> None:
        self.network = network
        self.run_until = run_until
        # Runs long enough for all pending events to happen.
        self.settle = settle


def real_implementation() -> Iterator[Implementation]:
    loop = new_loop()

    async def until(condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            assert time.monotonic() < deadline, "the condition did not hold in time"
            await asyncio.sleep(0.001)

    try:
        yield Implementation(
            RealNetwork(loop),
            lambda condition: loop.run_until_complete(until(condition)),
            lambda: loop.run_until_complete(asyncio.sleep(0.1)),
        )
        loop.run_until_complete(asyncio.sleep(0.01))
    finally:
        loop.close()


def simulated_implementation(seed: int) -> Iterator[Implementation]:
    clock = SimulatedClock()

    def run_until(condition: Callable[[], bool]) -> None:
        while not condition():
            assert clock.step(), "the simulation is idle, and the condition does not hold"

    yield Implementation(
        SimulatedNetwork(Wires(clock, random.Random(seed)), HOST), run_until, lambda: clock.run_until(clock.now_ms + 1000)
    )


# All but the first three run only in the soak tier.
@pytest.fixture(params=soak_after(3, ["real", *(f"simulated-{seed}" for seed in range(10))]))
def implementation(request: pytest.FixtureRequest) -> Iterator[Implementation]:
    kind, _, seed = request.param.partition("-")
    yield from real_implementation() if kind == "real" else simulated_implementation(int(seed))


class End(asyncio.BufferedProtocol):
    """One end of a connection, which records its events and the bytes it receives."""

    def __init__(self, buffer_bytes: int = 64 * 1024) -> None:
        self.events: list[str] = []
        self.received = bytearray()
        self.keep_open_at_eof = False
        self._buffer = memoryview(bytearray(buffer_bytes))

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.events.append("made")
        self.transport: asyncio.Transport = transport  # type: ignore[assignment]

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.received += self._buffer[:nbytes]

    def eof_received(self) -> bool:
        self.events.append("eof")
        return self.keep_open_at_eof

    def pause_writing(self) -> None:
        self.events.append("pause")

    def resume_writing(self) -> None:
        self.events.append("resume")

    def connection_lost(self, exc: Exception | None) -> None:
        self.events.append("lost")

    @property
    def is_lost(self) -> bool:
        return "lost" in self.events


class Pair:
    """A listener and both ends of a connection to it."""

    def __init__(self, implementation: Implementation, buffer_bytes: int = 64 * 1024) -> None:
        self.accepted: list[End] = []

        def accept() -> End:
            self.accepted.append(End(buffer_bytes))
            return self.accepted[-1]

        self.listener = implementation.network.listen(HOST, 0, accept)
        self.listener.accept()
        self.client = End(buffer_bytes)
        implementation.network.connect(HOST, self.listener.port, lambda: self.client, _unexpected)
        implementation.run_until(lambda: bool(self.client.events) and bool(self.accepted) and bool(self.accepted[0].events))
        self.server = self.accepted[0]


def _unexpected(error: OSError) -> None:
    raise AssertionError(f"no failure was expected: {error}")


@pytest.fixture
def pair(implementation: Implementation) -> Iterator[Pair]:
    made = Pair(implementation)
    yield made
    made.listener.close()
    for end in (made.client, made.server):
        with contextlib.suppress(AttributeError):
            end.transport.abort()
    implementation.run_until(lambda: made.client.is_lost and made.server.is_lost)


class SmallFile:
    """A real file with the interface that the file sender needs."""

    def __init__(self, path: Path, content: bytes) -> None:
        path.write_bytes(content)
        self._file = path.open("rb", buffering=0)

    def pread(self, length: int, position: int) -> bytes:
        return pread(self.fileno(), length, position)

    def fileno(self) -> int:
        return self._file.fileno()

    def close(self) -> None:
        self._file.close()


@pytest.mark.full
def test_file_sender_sends_only_as_fast_as_the_peer_reads(implementation: Implementation, pair: Pair, tmp_path: Path) -> None:
    """The file's bytes bypass the transport's write buffer."""
    content = random.randbytes(OVERFLOW_BYTES)
    file, sender = SmallFile(tmp_path / "f", content), implementation.network.file_sender(pair.server.transport)
    pair.client.transport.pause_reading()
    sent, ready = 0, [True]  # `ready` is empty while the sender waits for room.

    def send() -> None:
        nonlocal sent
        while count := sender.send(file, min(1 << 20, OVERFLOW_BYTES - sent), sent):
            sent += count
            if sent == OVERFLOW_BYTES:
                return
        ready.clear()
        sender.when_ready(lambda: (ready.append(True), send())[0])

    send()
    implementation.settle()
    assert sent < OVERFLOW_BYTES
    assert ready == []
    pair.client.transport.resume_reading()
    implementation.run_until(lambda: len(pair.client.received) == OVERFLOW_BYTES)
    assert pair.client.received == content
    sender.close()
    pair.server.transport.write(b"and on")
    implementation.run_until(lambda: pair.client.received[OVERFLOW_BYTES:] == b"and on")
    file.close()


def test_both_ends_are_connected_and_know_the_peer_address(implementation: Implementation, pair: Pair) -> None:
    assert pair.client.events == pair.server.events == ["made"]
    assert (pair.listener.host, pair.client.transport.get_extra_info("peername")[1]) == (HOST, pair.listener.port)
    for this, other in ((pair.client, pair.server), (pair.server, pair.client)):
        assert this.transport.get_extra_info("sockname")[:2] == other.transport.get_extra_info("peername")[:2]
    assert pair.client.transport.get_extra_info("nothing of the kind") is None
    assert not pair.client.transport.is_closing()
    assert pair.client.transport.is_reading()


def test_bytes_arrive_in_order_in_both_directions(implementation: Implementation, pair: Pair) -> None:
    rng = random.Random(5)
    sent = [rng.randbytes(rng.randrange(1, 5000)) for _ in range(200)]
    for data in sent:
        pair.client.transport.write(data)
    pair.server.transport.writelines([sent[0], bytearray(sent[1]), memoryview(sent[2])])
    pair.server.transport.writelines([])
    pair.server.transport.write(b"")
    implementation.run_until(lambda: len(pair.server.received) == sum(map(len, sent)))
    assert pair.server.received == b"".join(sent)
    implementation.run_until(lambda: len(pair.client.received) == sum(map(len, sent[:3])))
    assert pair.client.received == b"".join(sent[:3])


def test_a_small_buffer_gets_everything_piece_by_piece(implementation: Implementation) -> None:
    pair = Pair(implementation, buffer_bytes=7)
    data = random.Random(6).randbytes(10_000)
    pair.client.transport.write(data)
    implementation.run_until(lambda: len(pair.server.received) == len(data))
    assert pair.server.received == data
    pair.listener.close()
    pair.client.transport.abort()
    implementation.run_until(lambda: pair.server.is_lost and pair.client.is_lost)


def test_paused_reader_gets_no_data_until_it_resumes(implementation: Implementation, pair: Pair) -> None:
    pair.server.transport.pause_reading()
    pair.server.transport.pause_reading()
    assert not pair.server.transport.is_reading()
    implementation.settle()
    pair.client.transport.write(b"late")
    implementation.settle()
    assert pair.server.received == b""
    pair.server.transport.resume_reading()
    pair.server.transport.resume_reading()
    assert pair.server.transport.is_reading()
    implementation.run_until(lambda: pair.server.received == b"late")


@pytest.mark.full
def test_a_writer_is_paused_while_the_other_does_not_read(implementation: Implementation, pair: Pair) -> None:
    pair.server.transport.pause_reading()
    data = random.Random(7).randbytes(OVERFLOW_BYTES)
    pair.client.transport.write(data)
    implementation.settle()
    assert pair.client.events == ["made", "pause"]
    waiting = pair.client.transport.get_write_buffer_size()
    assert 0 < waiting < OVERFLOW_BYTES
    pair.client.transport.write(b"!")
    assert pair.client.events == ["made", "pause"], "pause_writing is called only once"
    pair.server.transport.resume_reading()
    implementation.run_until(lambda: len(pair.server.received) == OVERFLOW_BYTES + 1)
    assert pair.client.events == ["made", "pause", "resume"]
    assert pair.client.transport.get_write_buffer_size() == 0
    assert pair.server.received == data + b"!"


def test_write_buffer_limits_can_be_raised_and_are_validated(implementation: Implementation, pair: Pair) -> None:
    pair.client.transport.set_write_buffer_limits(high=OVERFLOW_BYTES * 2, low=1)
    pair.server.transport.pause_reading()
    pair.client.transport.write(bytes(OVERFLOW_BYTES))
    implementation.settle()
    assert pair.client.events == ["made"]
    with pytest.raises(ValueError, match="high"):
        pair.client.transport.set_write_buffer_limits(high=1, low=2)


@pytest.mark.full
def test_close_sends_buffered_data_first(implementation: Implementation, pair: Pair) -> None:
    data = random.Random(8).randbytes(OVERFLOW_BYTES)
    pair.server.transport.pause_reading()
    pair.client.transport.write(data)
    pair.client.transport.close()
    pair.client.transport.close()
    assert pair.client.transport.is_closing()
    implementation.settle()
    assert not pair.client.is_lost, "the connection stays until its buffer is sent"
    pair.server.transport.resume_reading()
    implementation.run_until(lambda: pair.client.is_lost and pair.server.is_lost)
    assert pair.server.received == data
    assert pair.server.events == ["made", "eof", "lost"]
    assert pair.client.events[-1] == "lost"


def test_nothing_arrives_at_an_end_that_closed(implementation: Implementation, pair: Pair) -> None:
    pair.client.transport.close()
    pair.server.transport.write(b"too late")
    implementation.run_until(lambda: pair.client.is_lost and pair.server.is_lost)
    assert pair.client.received == b""
    pair.client.transport.resume_reading()
    pair.client.transport.pause_reading()
    implementation.settle()
    assert pair.client.events == ["made", "lost"]


def test_aborting_ends_both_sides_and_does_not_wait(implementation: Implementation, pair: Pair) -> None:
    pair.server.transport.pause_reading()
    pair.client.transport.write(bytes(OVERFLOW_BYTES))
    pair.client.transport.abort()
    pair.client.transport.abort()
    assert pair.client.transport.is_closing()
    assert not pair.client.is_lost, "connection_lost is called in a later loop iteration"
    implementation.run_until(lambda: pair.client.is_lost)
    pair.server.transport.resume_reading()
    implementation.run_until(lambda: pair.server.is_lost)
    assert len(pair.server.received) < OVERFLOW_BYTES
    assert pair.client.events.count("lost") == pair.server.events.count("lost") == 1


def test_abort_ends_a_close_that_is_stuck(implementation: Implementation, pair: Pair) -> None:
    pair.server.transport.pause_reading()
    pair.client.transport.write(bytes(OVERFLOW_BYTES))
    pair.client.transport.close()
    implementation.settle()
    assert not pair.client.is_lost
    pair.client.transport.abort()
    implementation.run_until(lambda: pair.client.is_lost)


def test_half_closed_connection_can_still_receive(implementation: Implementation, pair: Pair) -> None:
    pair.server.keep_open_at_eof = True
    pair.client.transport.write(b"question")
    assert pair.client.transport.can_write_eof()
    pair.client.transport.write_eof()
    implementation.run_until(lambda: pair.server.events == ["made", "eof"])
    assert pair.server.received == b"question"
    pair.server.transport.write(b"answer")
    pair.server.transport.close()
    implementation.run_until(lambda: pair.client.is_lost and pair.server.is_lost)
    assert pair.client.received == b"answer"


def test_an_end_closes_itself_when_the_other_has_ended(implementation: Implementation, pair: Pair) -> None:
    pair.client.transport.write_eof()
    implementation.run_until(lambda: pair.client.is_lost and pair.server.is_lost)
    assert pair.server.events == ["made", "eof", "lost"]


def test_connections_wait_until_the_listener_accepts(implementation: Implementation) -> None:
    server, client = End(), End()
    listener = implementation.network.listen(HOST, 0, lambda: server)
    implementation.network.connect(HOST, listener.port, lambda: client, _unexpected)
    implementation.run_until(lambda: client.events == ["made"])
    client.transport.write(b"early")
    implementation.settle()
    assert server.events == []
    listener.accept()
    implementation.run_until(lambda: server.received == b"early")
    listener.close()
    client.transport.close()
    implementation.run_until(lambda: client.is_lost and server.is_lost)


def test_refused_connection_is_reported_asynchronously(implementation: Implementation) -> None:
    listener = implementation.network.listen(HOST, 0, End)
    port = listener.port
    listener.close()
    client = End()
    failures: list[OSError] = []
    implementation.network.connect(HOST, port, lambda: client, failures.append)
    assert failures == [], "the failure is reported in a later loop iteration"
    implementation.run_until(lambda: bool(failures))
    implementation.settle()
    assert [type(failure) for failure in failures] == [ConnectionRefusedError]
    assert client.events == []


def test_on_resolved_is_called_once_the_address_is_known(implementation: Implementation, pair: Pair) -> None:
    """Callers use it to tell a DNS failure, which says nothing about the peer, from a failure to connect."""
    events: list[str] = []
    client = End()
    implementation.network.connect(
        HOST, pair.listener.port, lambda: client, _unexpected, on_resolved=lambda: events.append("resolved")
    )
    implementation.run_until(lambda: bool(client.events))
    assert events == ["resolved"]
    client.transport.abort()
    implementation.run_until(lambda: client.is_lost)


def test_a_closed_listener_leaves_its_connections_alone(implementation: Implementation, pair: Pair) -> None:
    pair.listener.close()
    pair.client.transport.write(b"still here")
    implementation.run_until(lambda: pair.server.received == b"still here")
    failures: list[OSError] = []
    implementation.network.connect(HOST, pair.listener.port, End, failures.append)
    implementation.run_until(lambda: bool(failures))


def test_address_in_use_cannot_be_bound_again(implementation: Implementation) -> None:
    first = implementation.network.listen(HOST, 0, End)
    with pytest.raises(OSError, match=f"cannot listen on {HOST}:{first.port}: [A-Z]") as caught:
        implementation.network.listen(HOST, first.port, End)
    assert caught.value.errno == errno.EADDRINUSE
    second = implementation.network.listen(HOST, 0, End)
    assert first.port != second.port
    first.close()
    second.close()
    again = implementation.network.listen(HOST, first.port, End)
    again.close()


def test_listening_on_a_foreign_address_fails(implementation: Implementation) -> None:
    with pytest.raises(OSError, match=r"cannot listen on 192\.0\.2\.1:1234: "):
        implementation.network.listen("192.0.2.1", 1234, End)
