"""Tests of the simulated network's faults (crashes, partitions, pauses, full backlogs, slow DNS) and its determinism.

`Wires` carries the traffic between all nodes, with seeded random delays, and a `SimulatedNetwork` is one node's interface to it.
`cut_connections` resets open connections. `crash()` kills a process, whose sockets the kernel closes; `crash(silently=True)`
powers off its machine.
"""

import asyncio
import random
import socket

import pytest
from repeats import soak_after
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.network.simulated import (
    CONNECT_TIMEOUT_MS,
    SYN_RETRANSMIT_MS,
    SimulatedListener,
    SimulatedNetwork,
    Wires,
)
from tinykraft.network.simulated_transport import RETRANSMIT_MS, SOCKET_BYTES, SimulatedTransport

SEEDS = range(50)
PORT = 9092


class End(asyncio.BufferedProtocol):
    """One end of a connection, which records what it receives and how the connection ended."""

    def __init__(self) -> None:
        self.received = bytearray()
        self.pieces: list[int] = []
        self.lost: list[Exception | None] = []
        self._buffer = memoryview(bytearray(1 << 20))

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, SimulatedTransport)
        self.transport = transport

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.received += self._buffer[:nbytes]
        self.pieces.append(nbytes)

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost.append(exc)


class Lab:
    """Two nodes on one simulated network: `one` is the client, and `two` the server. `lines` is the network's trace."""

    def __init__(self, seed: int) -> None:
        self.clock = SimulatedClock()
        self.lines: list[str] = []
        self.wires = Wires(self.clock, random.Random(seed), watch=lambda line: self.lines.append(f"{self.clock.now_ms} {line}"))
        self.one, self.two = SimulatedNetwork(self.wires, "one"), SimulatedNetwork(self.wires, "two")
        self.failures: list[OSError] = []
        self.accepted: list[End] = []
        self.listener = self.listen()

    def listen(self) -> SimulatedListener:
        listener = self.two.listen("two", PORT, self._accept)
        listener.accept()
        return listener

    def _accept(self) -> End:
        self.accepted.append(End())
        return self.accepted[-1]

    def connect(self) -> End:
        end = End()
        self.one.connect("two", PORT, lambda: end, self.failures.append)
        return end

    def connected(self) -> tuple[End, End]:
        client = self.connect()
        self.run()
        return client, self.accepted[-1]

    def run(self, duration_ms: int = 1000) -> None:
        self.clock.run_until(self.clock.now_ms + duration_ms)


@pytest.fixture(params=soak_after(5, SEEDS))
def lab(request: pytest.FixtureRequest) -> Lab:
    """Run the test once per seed; those after the first five only in the soak tier."""
    return Lab(request.param)


def was_reset(end: End) -> bool:
    return [type(error) for error in end.lost] == [ConnectionResetError]


def test_process_crash_closes_its_connections(lab: Lab) -> None:
    """Data in its socket buffer still arrives, the rest is lost, and none of its callbacks run again."""
    client, server = lab.connected()
    client.transport.pause_reading()
    lab.run()
    server.transport.write(bytes(10 * SOCKET_BYTES))
    lab.two.crash()
    client.transport.resume_reading()
    lab.run()
    assert len(client.received) == SOCKET_BYTES
    assert client.lost == [None]  # None is an orderly close.
    assert server.lost == []
    assert lab.wires.transports == {}
    lab.connect()
    lab.run()
    assert [type(error) for error in lab.failures] == [ConnectionRefusedError]


def test_bytes_that_a_dead_process_did_not_read_reset_the_connection(lab: Lab) -> None:
    client, server = lab.connected()
    server.transport.pause_reading()
    client.transport.write(b"unread")
    lab.run()
    lab.two.crash()
    lab.run()
    assert was_reset(client)


def test_machine_crash_goes_unnoticed_until_it_restarts(lab: Lab) -> None:
    client, _ = lab.connected()
    lab.two.crash(silently=True)
    client.transport.write(b"hello?")
    lab.run(60_000)
    assert client.lost == []
    lab.listen()
    lab.run()
    assert was_reset(client)


def test_crash_ends_connections_in_the_backlog(lab: Lab) -> None:
    lab.listener.close()
    lab.two.listen("", PORT, End)
    client = lab.connect()
    lab.run()
    lab.two.crash()
    lab.run()
    assert len(client.lost) == 1


def test_a_cut_resets_both_sides_and_loses_what_was_under_way(lab: Lab) -> None:
    client, server = lab.connected()
    client.transport.write(b"x" * 1000)
    assert lab.wires.cut_connections("one", "two") == 1
    lab.run()
    assert was_reset(client)
    assert was_reset(server)
    assert server.received == b""
    again, _ = lab.connected()
    assert again.lost == []


def test_cut_during_connect_is_reported_exactly_once(lab: Lab) -> None:
    outcomes = set()
    for duration_ms in range(8):
        client = lab.connect()
        lab.failures.clear()
        lab.run(duration_ms)
        lab.wires.cut_connections("one", "two")
        lab.run()
        assert len(lab.failures) + len(client.lost) == 1
        assert all(type(error) is ConnectionResetError for error in [*lab.failures, *client.lost])
        outcomes.add(len(lab.failures))
    assert outcomes == {0, 1}  # Cuts happened both before and after the connection was established.


def test_data_is_delivered_after_a_partition_heals(lab: Lab) -> None:
    client, server = lab.connected()
    lab.wires.part("one", "two")
    client.transport.write(b"question")
    server.transport.write(b"the other direction")
    lab.run(20 * RETRANSMIT_MS)
    assert server.received == b""
    assert client.received == b"the other direction"
    lab.wires.heal()
    lab.run()
    assert server.received == b"question"
    assert client.lost == server.lost == []


def test_connecting_across_a_partition_times_out(lab: Lab) -> None:
    lab.wires.part("two", "one")
    lab.connect()
    lab.run(CONNECT_TIMEOUT_MS - 1)
    assert lab.failures == []
    lab.run()
    assert [type(error) for error in lab.failures] == [TimeoutError]


def test_node_that_crashes_while_connecting_gets_no_callback(lab: Lab) -> None:
    lab.connect()
    lab.one.crash()
    lab.listener.close()
    lab.connect().transport = None  # type: ignore[assignment]
    lab.one.crash()
    lab.run(CONNECT_TIMEOUT_MS * 2)
    assert lab.failures == []


def test_bytes_for_an_end_that_is_closed_reset_the_sender(lab: Lab) -> None:
    client, server = lab.connected()
    server.transport.close()
    client.transport.write(b"x")
    lab.run()
    assert len(client.lost) == 1
    assert server.lost == [None]


def test_pieces_and_delays_differ_and_follow_from_the_seed() -> None:
    def story(seed: int) -> tuple[list[str], list[int]]:
        lab = Lab(seed)
        client, server = lab.connected()
        for _ in range(20):
            client.transport.write(bytes(1000))
            lab.run(2)
        lab.run()
        return lab.lines, server.pieces

    stories = [story(seed) for seed in SEEDS]
    assert stories == [story(seed) for seed in SEEDS]
    assert len({str(lines) for lines, _ in stories}) == len(SEEDS)
    pieces = [piece for _, sizes in stories for piece in sizes]
    assert {1000} < set(pieces), "whole writes, parts of them, and several in one"
    assert min(pieces) < 100
    assert max(pieces) > 1000


def test_exception_in_a_protocol_propagates_out_of_the_simulation(lab: Lab) -> None:
    class Broken(End):
        def buffer_updated(self, nbytes: int) -> None:
            raise LookupError("a defect")

    lab.listener.close()
    lab.two.listen("", PORT, Broken).accept()
    client = lab.connect()
    lab.run()
    client.transport.write(b"x")
    with pytest.raises(LookupError, match="a defect"):
        lab.run()


def test_paused_node_handles_data_and_connections_after_resuming(lab: Lab) -> None:
    client, server = lab.connected()
    lab.two.pause()
    client.transport.write(b"while it sleeps")
    late = lab.connect()
    lab.run()
    assert (server.received, len(lab.accepted)) == (b"", 1)
    assert late.transport is not None, "the kernel of a paused node still accepts connections"
    client.transport.close()
    lab.run()
    assert server.lost == []
    lab.two.resume()
    lab.run()
    assert (server.received, server.lost, len(lab.accepted)) == (b"while it sleeps", [None], 2)


def test_node_that_crashes_while_paused_gets_no_callback(lab: Lab) -> None:
    client, server = lab.connected()
    lab.two.pause()
    client.transport.write(b"x")
    lab.run()
    lab.two.crash()
    lab.run()
    assert (server.received, server.lost) == (b"", [])
    assert len(client.lost) == 1


def test_one_direction_of_a_partition_can_be_healed(lab: Lab) -> None:
    lab.wires.part("one", "two")
    lab.wires.part("two", "one")
    lab.wires.mend("one", "two")
    assert (lab.wires.passes("one", "two"), lab.wires.passes("two", "one")) == (True, False)
    lab.wires.mend("one", "two")


def test_full_backlog_neither_accepts_nor_refuses_a_connection(lab: Lab) -> None:
    """As with a real kernel, the SYN is retransmitted after one second, and then after two."""
    lab.wires.full.add(("two", PORT))  # This listener's backlog is full.
    client = lab.connect()
    lab.run(SYN_RETRANSMIT_MS + 500)
    lab.wires.full.clear()
    lab.run(SYN_RETRANSMIT_MS)
    assert (lab.accepted, lab.failures) == ([], [])
    lab.run(SYN_RETRANSMIT_MS)
    assert (len(lab.accepted), client.lost) == (1, [])


def test_a_paused_node_takes_as_many_connections_as_its_backlog_has_room_for(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    backlog = 8
    monkeypatch.setattr("tinykraft.network.simulated.BACKLOG", backlog)
    lab.two.pause()
    clients = [lab.connect() for _ in range(backlog + 1)]
    lab.run(SYN_RETRANSMIT_MS // 2)
    assert [hasattr(client, "transport") for client in clients].count(False) == 1
    lab.two.resume()
    lab.run(2 * SYN_RETRANSMIT_MS)
    assert len(lab.accepted) == backlog + 1


def test_connecting_to_a_powered_off_machine_times_out(lab: Lab) -> None:
    lab.two.crash(silently=True)
    lab.connect()
    lab.run(CONNECT_TIMEOUT_MS - 1)
    assert lab.failures == []
    lab.run()
    assert [type(error) for error in lab.failures] == [TimeoutError]
    lab.listen()
    lab.connected()


def test_names_resolve_late_or_not_at_all(lab: Lab) -> None:
    lab.one.lookup_ms = 5000
    client = lab.connect()
    lab.run(4999)
    assert (lab.accepted, lab.wires.transports) == ([], {})
    lab.run(10)
    assert client.transport
    lab.one.crash()
    lab.one.lookup_error = socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
    lab.connect()
    lab.run(5000)
    assert lab.failures == [lab.one.lookup_error]


def test_node_that_crashes_during_a_lookup_gets_no_callback(lab: Lab) -> None:
    lab.one.lookup_ms = 100
    lab.connect()
    lab.one.crash()
    lab.run()
    assert (lab.accepted, lab.failures) == ([], [])
