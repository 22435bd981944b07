"""Tests of `FailureDetector`, which probes a node's port after its connections end, on a fake network.

A dead node must be detected quickly, while a slow or restarted one must not be declared dead.

`suspect(n)` starts a probe, a connection attempt, after node n's connections have ended; `heard(n)` reports a sign of life.
`recently_closed()` lists the nodes that were just declared dead, and `in_doubt(n)` is also true during a probe. A node is dead
after two refusals `SECOND_PROBE_AFTER_MS` apart, or after `UNREACHABLE_AFTER_MS` of silence. It is alive if a probe stays open
for `STAYS_OPEN_MS`.
"""

import asyncio
import errno
import logging
import os
import socket
from collections.abc import Callable

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.network.port import ProtocolFactory
from tinykraft.node.failure_detector import (
    CONSIDERED_DEAD_MS,
    RESOLVE_MS,
    SECOND_PROBE_AFTER_MS,
    SECOND_PROBE_MS,
    STAYS_OPEN_MS,
    UNREACHABLE_AFTER_MS,
    FailureDetector,
)

# The longest time to detect a dead node whose port refuses connections.
WITHIN_MS = SECOND_PROBE_AFTER_MS + SECOND_PROBE_MS
PendingProbe = tuple[ProtocolFactory, Callable[[OSError], None]]


class Transport(asyncio.BaseTransport):
    """The probing end of a connection."""

    def __init__(self) -> None:
        super().__init__()
        self.closed = False

    def close(self) -> None:
        self.closed = True


class World:
    """Acts as the detector's network: the test opens or refuses each probe. `closed` lists the nodes declared dead."""

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.probes: list[PendingProbe] = []
        self.addresses: list[tuple[str, int]] = []
        self.closed: list[int] = []
        # If true, name lookups wait in `lookups` until the test completes them.
        self.names_are_slow = False
        self.lookups: list[Callable[[], None]] = []
        self.failure_detector = FailureDetector(self, self.clock, {2: ("b2", 9093), 3: ("b3", 9093)}, self.closed.append)  # type: ignore[arg-type]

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
        if self.names_are_slow:
            self.lookups.append(on_resolved)
        else:
            on_resolved()
        self.probes.append((protocol_factory, on_failure))

    def turn(self, milliseconds: int) -> None:
        """Advance the simulated clock."""
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def refuse(self, number: int = errno.ECONNREFUSED) -> None:
        """Fail the oldest pending probe with this errno."""
        self.probes.pop(0)[1](OSError(number, os.strerror(number)))

    def die(self) -> None:
        """Have node 2 declared dead, by refusing two probes."""
        self.failure_detector.suspect(2)
        self.refuse()
        self.turn(SECOND_PROBE_AFTER_MS)
        self.refuse()

    def open(self) -> asyncio.BaseProtocol:
        """Accept the oldest pending probe, and return its protocol."""
        protocol = self.probes.pop(0)[0]()
        self.transport = Transport()
        protocol.connection_made(self.transport)
        return protocol


@pytest.fixture
def world() -> World:
    return World()


def test_two_refused_probes_declare_the_node_dead(world: World) -> None:
    world.failure_detector.suspect(2)
    assert world.addresses == [("b2", 9093)]
    world.refuse()
    assert world.closed == []
    world.turn(WITHIN_MS)
    world.refuse()
    assert (world.closed, world.failure_detector.recently_closed()) == ([2], [2])
    world.turn(60_000)
    assert world.probes == []


def test_a_broker_that_is_no_voter_is_probed_as_well(world: World) -> None:
    world.failure_detector.suspect(4)
    assert not world.addresses
    for host in ("b4", "c4"):
        world.failure_detector.add(4, host, 9092)
        world.failure_detector.suspect(4)
        world.open()
        world.turn(STAYS_OPEN_MS)
    assert world.addresses == [("b4", 9092), ("c4", 9092)]


def test_probe_timeout_declares_the_node_dead(world: World) -> None:
    """A machine that is gone refuses nothing. The timeout is long enough to allow for a lost packet."""
    world.failure_detector.suspect(2)
    world.turn(UNREACHABLE_AFTER_MS - 1)
    assert (len(world.probes), world.closed) == (2, [])
    world.turn(1)
    assert world.closed == [2]
    world.open()
    assert world.transport.closed
    world.turn(60_000)
    assert world.closed == [2], "a late answer must not change the verdict"


def test_timeout_after_a_refusal_declares_the_node_dead(world: World) -> None:
    """When a container stops, its process disappears first and then its address."""
    world.failure_detector.suspect(2)
    world.refuse()
    world.turn(WITHIN_MS)
    assert world.closed == [2]


def test_connection_reset_by_the_network_does_not_shorten_the_timeout(world: World) -> None:
    """The network ended the connection, so it does not count as a refusal by the node."""
    world.failure_detector.suspect(2)
    world.open().connection_lost(ConnectionResetError())
    world.turn(UNREACHABLE_AFTER_MS - SECOND_PROBE_MS)
    assert world.closed == []
    world.open()
    world.turn(60_000)
    assert world.closed == []


def test_unread_response_after_a_process_pause_is_not_a_timeout(world: World) -> None:
    """After a pause, the timer and the responses in the sockets are both due, and the timer runs first."""
    world.failure_detector.suspect(2)
    world.turn(UNREACHABLE_AFTER_MS - STAYS_OPEN_MS)
    del world.probes[0]
    world.open()
    world.turn(60_000)
    assert world.closed == []


@pytest.mark.parametrize("answer", ["open", "refused", "silent"])
def test_confirm_decides_with_one_short_probe(world: World, answer: str) -> None:
    world.die()
    world.closed.clear()
    world.failure_detector.confirm(2)
    if answer == "open":
        world.open()
    elif answer == "refused":
        world.refuse()
        assert world.closed == [2]
    world.turn(SECOND_PROBE_MS)
    assert world.closed == world.failure_detector.recently_closed() == ([] if answer == "open" else [2])


def test_name_lookup_does_not_count_towards_the_timeout(world: World) -> None:
    world.names_are_slow = True
    world.failure_detector.suspect(2)
    world.turn(RESOLVE_MS - 1)
    world.lookups.pop()()
    world.turn(UNREACHABLE_AFTER_MS - 1)
    assert world.closed == []
    world.open()
    world.turn(60_000)
    assert world.closed == []


@pytest.mark.parametrize("late", [True, False], ids=["late", "never"])
def test_a_name_that_is_not_found_in_time_proves_nothing(world: World, late: bool) -> None:
    world.names_are_slow = True
    world.failure_detector.suspect(2)
    world.turn(RESOLVE_MS)
    assert not world.failure_detector.in_doubt(2), "a slow lookup must not keep clients away from the node"
    if late:
        world.lookups.pop()()
        world.refuse()
    world.turn(60_000)
    assert (world.closed, world.failure_detector.recently_closed()) == ([], [])


@pytest.mark.parametrize("number", [socket.EAI_AGAIN, socket.EAI_NONAME, errno.EMFILE, errno.ENETUNREACH])
def test_local_and_dns_errors_do_not_declare_the_node_dead(world: World, number: int) -> None:
    for _ in range(3):
        world.failure_detector.suspect(2)
        world.refuse(number)
        world.turn(60_000)
    assert (world.closed, world.failure_detector.in_doubt(2)) == ([], False)


@pytest.mark.parametrize("is_dead", [True, False], ids=["dead", "alive"])
def test_after_a_reset_the_second_probe_decides(world: World, is_dead: bool) -> None:
    """A killed process may close its listener after its connections, with the first probe in the backlog."""
    world.failure_detector.suspect(2)
    world.refuse(errno.ECONNRESET)
    assert (world.closed, world.failure_detector.in_doubt(2)) == ([], True)
    world.turn(SECOND_PROBE_AFTER_MS)
    if is_dead:
        world.refuse()
    else:
        world.open()
        world.turn(60_000)
    assert (world.closed, world.failure_detector.in_doubt(2)) == ([2] if is_dead else [], is_dead)


@pytest.mark.parametrize("is_dead", [True, False])
def test_probes_reset_after_a_wait_do_not_declare_the_node_dead(world: World, is_dead: bool) -> None:
    """Such probes may have waited in a live node's full backlog until something in the network reset them."""
    world.failure_detector.suspect(2)
    for _ in range(2):
        world.turn(SECOND_PROBE_MS + 1)
        world.refuse(errno.ECONNRESET)
        world.turn(SECOND_PROBE_AFTER_MS)
    assert (world.closed, world.failure_detector.in_doubt(2)) == ([], True)
    if is_dead:
        world.refuse()
    else:
        world.open()
        world.turn(60_000)
    assert world.closed == ([2] if is_dead else [])


def test_open_port_means_the_node_is_alive(world: World) -> None:
    world.failure_detector.suspect(2)
    world.open()
    world.turn(STAYS_OPEN_MS)
    assert world.transport.closed
    world.turn(60_000)
    assert (world.closed, world.probes, world.failure_detector.recently_closed()) == ([], [], [])


def test_node_that_accepts_the_second_probe_is_alive(world: World) -> None:
    """A process that is restarting is not dead."""
    world.failure_detector.suspect(2)
    world.refuse()
    world.turn(WITHIN_MS // 2)
    world.open()
    world.turn(60_000)
    assert world.closed == []


def test_connections_that_end_at_once_count_as_refusals(world: World) -> None:
    """They may have been accepted by a proxy, or by the listener of a dying process."""
    world.failure_detector.suspect(2)
    for _ in range(2):
        protocol = world.open()
        protocol.connection_lost(None)
        world.turn(SECOND_PROBE_AFTER_MS)
    assert world.closed == [2]


def test_each_node_has_one_probe_at_a_time(world: World) -> None:
    for _ in range(5):
        world.failure_detector.suspect(2)
    assert len(world.probes) == 1
    world.failure_detector.suspect(3)
    assert world.addresses[1:] == [("b3", 9093)]
    world.failure_detector.suspect(9)
    assert len(world.probes) == 2, "a node without a known address is not probed"


def test_dead_status_expires(world: World) -> None:
    world.die()
    assert world.failure_detector.recently_closed() == [2]
    world.turn(CONSIDERED_DEAD_MS + 1)
    assert world.failure_detector.recently_closed() == []


def test_message_from_a_node_clears_its_dead_status(world: World) -> None:
    world.die()
    world.failure_detector.heard(2)
    assert world.failure_detector.recently_closed() == []


@pytest.mark.parametrize("refused", [False, True], ids=["first probe", "second probe"])
def test_probe_started_before_a_node_returned_is_ignored(world: World, refused: bool) -> None:
    """The node has a new address, so the old one stays silent."""
    world.failure_detector.suspect(2)
    if refused:
        world.refuse()
    world.turn(SECOND_PROBE_AFTER_MS // 2)
    world.failure_detector.heard(2)
    world.turn(UNREACHABLE_AFTER_MS - 1)
    assert world.closed == []
    world.probes = world.probes[-1:]
    world.open()
    world.turn(60_000)
    assert (world.closed, world.failure_detector.in_doubt(2)) == ([], False)


def test_an_old_message_does_not_hide_a_death(world: World) -> None:
    world.failure_detector.suspect(2)
    world.failure_detector.heard(2)
    world.turn(UNREACHABLE_AFTER_MS)
    assert world.closed == [2]


def test_node_is_in_doubt_until_it_is_heard_or_accepts_a_probe(world: World) -> None:
    """The doubt begins when its connections end."""
    assert not world.failure_detector.in_doubt(2)
    world.failure_detector.suspect(2)
    assert [world.failure_detector.in_doubt(node_id) for node_id in (2, 3)] == [True, False]
    world.turn(UNREACHABLE_AFTER_MS)
    assert world.closed == [2] and world.failure_detector.in_doubt(2)
    world.failure_detector.heard(2)
    assert not world.failure_detector.in_doubt(2)
    world.probes.clear()
    world.failure_detector.suspect(2)
    world.open()
    world.turn(STAYS_OPEN_MS)
    assert not world.failure_detector.in_doubt(2)


def test_stopped_detector_neither_probes_nor_reports(world: World) -> None:
    world.failure_detector.suspect(2)
    world.failure_detector.stop()
    world.refuse()
    world.turn(60_000)
    world.failure_detector.suspect(2)
    assert (world.closed, world.probes) == ([], [])


def test_death_is_logged_once_but_reported_every_time(world: World, caplog: pytest.LogCaptureFixture) -> None:
    """A node that waits for a peer that is down must not log every attempt."""
    caplog.set_level(logging.INFO)

    def closed() -> None:
        world.die()

    closed()
    assert (caplog.messages, world.closed) == ([], [2]), "a node never heard from is reported, but not logged"
    for _ in range(2):
        world.failure_detector.heard(2)
        for _ in range(3):
            closed()
    assert len(world.closed) == 7, "the callback is called for every death"
    assert caplog.messages == ["node 2 has closed its connections and accepts no new ones: considered dead"] * 2
    assert {record.levelname for record in caplog.records} == {"INFO"}, "every orderly stop of a cluster logs this"
