"""Tests that live nodes are not fenced when clients exhaust their connections, or when DNS is slow or failing.

Each test injects its fault first, and then cuts all connections between the nodes so that they must reconnect.

A node's `lookup_ms` and `lookup_error` set the duration and failure of its DNS lookups.
"""

import asyncio
import logging
import socket
from itertools import permutations

import pytest
from tinykraft.network.simulated import SimulatedNetwork
from tinykraft_wire.protocol.errors import ErrorCode

from .machines import IDS, Machines

SESSION_MS = 9000  # broker.session.timeout.ms
PORTS = (9092, 9093)  # The client listener and the controller listener.
AGAIN = socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
UNKNOWN = socket.gaierror(socket.EAI_NONAME, "Name or service not known")


class Idle(asyncio.BufferedProtocol):
    """A leaked client connection that sends nothing. When it is closed, its port is appended to `ended`."""

    def __init__(self, ended: list[int], port: int) -> None:
        self._ended = ended
        self._port = port

    def get_buffer(self, sizehint: int) -> memoryview:
        return memoryview(bytearray(1))

    def buffer_updated(self, nbytes: int) -> None:
        raise AssertionError("nothing was asked")

    def connection_lost(self, exc: Exception | None) -> None:
        self._ended.append(self._port)


def cut_everything(machines: Machines) -> None:
    for node_id, other in permutations(IDS, 2):
        machines.wires.cut_connections(machines[node_id].host, machines[other].host)


def assert_nobody_is_fenced(machines: Machines, caplog: pytest.LogCaptureFixture) -> None:
    """Cut all connections repeatedly for longer than a session, and check that the cluster is unchanged."""
    controller = machines.controller
    for _ in range(10):
        cut_everything(machines)
        machines.run(SESSION_MS // 5)
        assert machines.produce() is ErrorCode.NONE
    machines.run(SESSION_MS)
    assert [line for line in caplog.messages if "fencing" in line or "considered dead" in line] == []
    assert machines.controller == controller
    assert machines.partition().isr == IDS


@pytest.mark.full
@pytest.mark.parametrize("ports", [PORTS, PORTS[:1], PORTS[1:]], ids=["both", "clients", "controller"])
def test_broker_at_its_connection_limit_is_not_fenced(ports: tuple[int, ...], caplog: pytest.LogCaptureFixture) -> None:
    """Clients open one connection more than max.connections. The oldest is evicted, and other nodes can always connect."""
    caplog.set_level(logging.INFO)
    machines = Machines(max_connections="3")
    machines.start()
    machines.create()
    machines.wait_until_in_sync()
    leak, ended = SimulatedNetwork(machines.wires, "leak"), list[int]()
    for machine in machines.up:
        for port in ports:
            for _ in range(4):
                leak.connect(machine.host, port, lambda port=port: Idle(ended, port), lambda error: None)  # type: ignore[misc]
    machines.run(1000)
    assert_nobody_is_fenced(machines, caplog)


@pytest.mark.full
@pytest.mark.parametrize("lookup_ms", [100, 1000, 30_000])
def test_slow_dns_fences_no_broker(machines: Machines, lookup_ms: int, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    for machine in machines.up:
        machine.network.lookup_ms = lookup_ms
    assert_nobody_is_fenced(machines, caplog)


@pytest.mark.full
@pytest.mark.parametrize("error", [AGAIN, UNKNOWN], ids=["again", "unknown"])
@pytest.mark.parametrize("lookup_ms", [0, 5000])
def test_failing_dns_fences_no_broker(
    machines: Machines, error: socket.gaierror, lookup_ms: int, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    for machine in machines.up:
        machine.network.lookup_error, machine.network.lookup_ms = error, lookup_ms
    assert_nobody_is_fenced(machines, caplog)
