"""Simulated network faults between nodes that stay alive and reachable: connection floods, and slow or failing DNS lookups.

The controller must not fence (declare dead) a broker for any of them; the module `calm` checks that. These faults affect only new
connections, so a node's existing connections are closed ("cut") while a fault lasts. `wires` is the simulated network.
"""

import asyncio
import random
import socket
from collections.abc import Callable

from tinykraft.network.simulated import SimulatedNetwork

from simulation.world import PORT, Host, Simulation

FAULTS = ("clients-leak", "client-stops-reading", "backlog-full", "names-slow", "names-fail")
PORTS = (PORT, PORT + 1)  # the broker's listener and the controller's
LEAK_EVERY_MS = 2  # an application opens connections at this interval, and never closes one
CUT_EVERY_MS = 1000
# A peer that loses a connection reconnects twice to probe the node (ADR 0010). Three cuts within this time could end both probes
# and make a live node count as unreachable, so `_cut` allows only two.
PROBES_MS = 400
ERRORS = (  # a temporary and a permanent DNS failure
    socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution"),
    socket.gaierror(socket.EAI_NONAME, "Name or service not known"),
)


class IdleConnection(asyncio.BufferedProtocol):
    """A connection that its client never uses."""

    def get_buffer(self, sizehint: int) -> memoryview:
        return memoryview(bytearray(1))


class NetworkFaults:
    """Injects connection leaks, full backlogs, clients that stop reading, and DNS faults."""

    def __init__(self, simulation: Simulation, rng: random.Random) -> None:
        self._simulation = simulation
        self._rng = rng
        self._leaks = 0
        self._cuts_ms = (-PROBES_MS, -PROBES_MS)  # when connections were cut the last two times
        self._stopped: set[str] = set()  # clients that were made to stop reading at some time
        self._over = False

    def strikes(self) -> dict[str, Callable[[Host], None]]:
        """Return the function that injects each fault into a host, by the fault's name."""
        return {
            "clients-leak": self._leak,
            "client-stops-reading": self._stop_reading,
            "backlog-full": self._fill_backlog,
            "names-slow": lambda host: self._break_dns(host, self._rng.randint(100, 8000), None),
            "names-fail": lambda host: self._break_dns(host, self._rng.choice((0, 20, 3000)), self._rng.choice(ERRORS)),
        }

    def mend(self) -> None:
        """End these faults."""
        self._over = True
        self._simulation.wires.full.clear()
        for client in sorted(self._stopped):
            self._simulation.wires.resume(client)
        for host in self._simulation.hosts.values():
            host.network.lookup_ms, host.network.lookup_error = 0, None

    def _leak(self, host: Host) -> None:
        """Open more and more connections to a port of the broker, far beyond max.connections."""
        self._leaks += 1
        application = SimulatedNetwork(self._simulation.wires, f"leak-{self._leaks}")
        port = self._rng.choice(PORTS)
        duration_ms = self._rng.randint(2000, 7000)
        until_ms = self._simulation.clock.now_ms + duration_ms

        def leak() -> None:
            if self._simulation.clock.now_ms < until_ms and not self._over:
                application.connect(host.name, port, IdleConnection, lambda error: None)
                self._simulation.later(LEAK_EVERY_MS, leak)
            else:
                self._simulation.later(self._rng.randint(0, 3000), application.crash)

        leak()
        self._cut_during(duration_ms, host)

    def _stop_reading(self, host: Host) -> None:
        """Let a client of the broker send requests without reading the responses, and resume later."""
        wires, brokers = self._simulation.wires, self._simulation.hosts
        clients = sorted({remote[0] for local, remote in wires.transports if local[0] == host.name} - brokers.keys())
        if clients:
            client = self._rng.choice(clients)
            self._stopped.add(client)
            wires.pause(client)
            self._simulation.later(self._rng.randint(100, 8000), lambda: wires.resume(client))

    def _fill_backlog(self, host: Host) -> None:
        """Leave new connections unanswered, for less than the nodes' connection timeout."""
        address = host.name, self._rng.choice(PORTS)
        self._simulation.wires.full.add(address)  # this listener's accept backlog is full
        self._simulation.later(self._rng.randint(100, 900), lambda: self._simulation.wires.full.discard(address))
        self._cut(host)

    def _break_dns(self, host: Host, lookup_ms: int, error: socket.gaierror | None) -> None:
        """Make the resolver of one machine slow or failing."""
        network = host.network
        network.lookup_ms, network.lookup_error = lookup_ms, error

        def restore() -> None:
            if (network.lookup_ms, network.lookup_error) == (lookup_ms, error):
                network.lookup_ms, network.lookup_error = 0, None

        duration_ms = self._rng.randint(500, 8000)
        self._simulation.later(duration_ms, restore)
        self._cut_during(duration_ms, host)

    def _cut(self, host: Host) -> None:
        """Close a host's connections with other nodes. Clients stay connected, and may use up max.connections."""
        now = self._simulation.clock.now_ms
        if now - self._cuts_ms[0] < PROBES_MS:
            return
        self._cuts_ms = (self._cuts_ms[1], now)
        for other in self._simulation.hosts:
            if other != host.name and not self._over:
                self._simulation.wires.cut_connections(other, host.name)

    def _cut_during(self, duration_ms: int, host: Host) -> None:
        """Close a host's connections with other nodes repeatedly."""
        for at_ms in range(0, duration_ms, CUT_EVERY_MS):
            self._simulation.later(at_ms, lambda: self._cut(host))
