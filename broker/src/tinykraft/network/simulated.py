"""Simulates the network: connections between the nodes of one simulation, on its virtual clock.

`Wires` has what all nodes share: addresses, delays, fragment sizes and faults. `SimulatedNetwork` is one node's view of it, and
`simulated_transport` has the two ends of a connection. Everything is determined by the random source and the clock.

Tests inject faults: a crash of a process or a whole machine (`crash`), connection resets (`cut_connections`), network partitions
(`part`, `mend`, `heal`), a paused node whose sockets and backlog still fill up (`pause`, `resume`), and slow or failing DNS
(`lookup_ms`, `lookup_error`). Packet loss is not simulated, since TCP turns it into delay.
"""

import asyncio
import errno
from collections import deque
from collections.abc import Callable
from typing import Any, Protocol

from tinykraft.network.names import Addresses, Names, OnFound
from tinykraft.network.port import ProtocolFactory
from tinykraft.network.simulated_transport import Address, SimulatedFileSender, SimulatedTransport

FIRST_FREE_PORT = 32768
DELAY_MS_MAX = 3
# An unanswered SYN is retransmitted after this time, which then doubles with each attempt.
SYN_RETRANSMIT_MS = 1000
CONNECT_TIMEOUT_MS = 30_000
EVERY_ADDRESS = frozenset({"", "0.0.0.0", "::"})
BACKLOG = 1024
CONNECTIONS_MAX = 10_000


class Clock(Protocol):
    """The part of `tinykraft.clock.port.Clock` that is used here. This layer may not import it."""

    def monotonic_ms(self) -> int: ...

    def call_at(self, deadline_ms: int, callback: Callable[[], None], /) -> object: ...


class RandomSource(Protocol):
    def randint(self, a: int, b: int, /) -> int: ...

    def randrange(self, stop: int, /) -> int: ...


Watch = Callable[[str], None]


class Wires:
    """What the nodes of one simulation share. `watch` gets a line for every event."""

    def __init__(
        self, clock: Clock, rng: RandomSource, *, delay_ms_max: int = DELAY_MS_MAX, watch: Watch = lambda line: None
    ) -> None:
        self._clock = clock
        self.rng = rng
        self.delay_ms_max = delay_ms_max
        self.watch = watch
        # A hook that observes traffic: it gets the writing end of a connection and the buffers of each write.
        self.tap: Callable[[SimulatedTransport, Any], None] | None = None
        self.listeners: dict[Address, SimulatedListener] = {}
        # The open ends by (local, remote) address, in the order of their creation.
        self.transports: dict[tuple[Address, Address], SimulatedTransport] = {}
        self.full: set[Address] = set()  # Listeners that behave as if their backlog were full.
        # Machines without power: nothing there responds, not even with a refusal.
        self.dark: set[str] = set()
        self._parted: set[tuple[str, str]] = set()  # The (source, target) hosts between which `part` blocks traffic.
        self._cut_off: set[Address] = set()  # The (host, port) pairs that `cut_off` blocks.
        # By paused node: the callbacks of its protocols to run when it resumes.
        self._held: dict[str, list[Callable[[], None]]] = {}

    def later(self, callback: Callable[[], None], delay_ms: int | None = None) -> None:
        """Call after a delay, a seeded one by default."""
        delay = self.rng.randint(0, self.delay_ms_max) if delay_ms is None else delay_ms
        self._clock.call_at(self._clock.monotonic_ms() + delay, callback)

    def part(self, source: str, target: str) -> None:
        """Block all traffic from `source` to `target`. The other direction is not affected."""
        self._parted.add((source, target))

    def mend(self, source: str, target: str) -> None:
        """Undo `part`: let traffic pass from `source` to `target` again."""
        self._parted.discard((source, target))

    def cut_off(self, host: str, port: int) -> None:
        """Block this node's connections to and from a port number, as a firewall would. Other ports still work."""
        self._cut_off.add((host, port))

    def let_in(self, host: str, port: int) -> None:
        """Undo `cut_off`."""
        self._cut_off.discard((host, port))

    def heal(self) -> None:
        """Undo every `part` and `cut_off`."""
        self._cut_off.clear()
        self._parted.clear()

    def pause(self, host: str) -> None:
        """Hold back this node's callbacks until `resume`."""
        self._held.setdefault(host, [])

    def resume(self, host: str) -> None:
        for callback in self._held.pop(host, []):
            self.later(callback, 0)

    def holds(self, host: str, callback: Callable[[], None]) -> bool:
        """If the node is paused, queue the callback until it resumes, and return True."""
        held = self._held.get(host)
        if held is None:
            return False
        held.append(callback)
        return True

    @property
    def is_whole(self) -> bool:
        """Whether every node can reach every other."""
        return not self._parted and not self._cut_off and not self.dark

    def responds(self, source: str, target: Address) -> bool:
        """Return whether a connection attempt gets any response, even a refusal."""
        both_ways = self.passes(source, target[0]) and self.passes(target[0], source)
        return both_ways and target[0] not in self.dark and not self.is_cut_off((source, target[1]), target)

    def passes(self, source: str, target: str) -> bool:
        return (source, target) not in self._parted

    def is_cut_off(self, local: Address, other: Address) -> bool:
        """Whether `cut_off` blocks a connection with these ends."""
        return bool(self._cut_off) and any(
            (end[0], port) in self._cut_off for end in (local, other) for port in (local[1], other[1])
        )

    def cut_connections(self, host: str, other: str) -> int:
        """Reset all connections between two nodes, and return their number."""
        found = [t for t in self.transports.values() if (t.local[0], t.remote[0]) == (host, other)]
        for transport in found:
            transport.cut()
        return len(found)

    def is_up(self, host: str) -> bool:
        """Whether a node with listeners runs there."""
        return any(address[0] == host for address in self.listeners)

    def piece(self, available: int) -> int:
        """Return how many of the available bytes arrive at once: usually all, and sometimes fewer."""
        return available if self.rng.randrange(3) else self.rng.randint(1, available)


class SimulatedListener:
    """A bound address. Connections wait in the backlog until they are accepted; while it is full, attempts get no response."""

    def __init__(self, wires: Wires, host: str, port: int, protocol_factory: ProtocolFactory) -> None:
        self.host = host
        self.port = port
        self._wires = wires
        self._factory = protocol_factory
        self._accepting = False
        self._backlog: deque[SimulatedTransport] = deque()

    def accept(self) -> None:
        self._accepting = True
        for _ in self._backlog:
            self._wires.later(self._accept_next, 0)

    def arrived(self, near: SimulatedTransport) -> bool:
        """Queue a connection from the client's end `near`. Return False if the backlog is full."""
        if len(self._backlog) >= BACKLOG or (self.host, self.port) in self._wires.full:
            return False
        self._backlog.append(near.accepted())
        if self._accepting:
            self._wires.later(self._accept_next, 0)
        return True

    def _accept_next(self) -> None:
        if self._wires.holds(self.host, self._accept_next) or not self._backlog:
            return
        transport = self._backlog.popleft()
        if not transport.is_closing():
            transport.start(self._factory())

    def close(self) -> None:
        self._wires.listeners.pop((self.host, self.port), None)
        for transport in self._backlog:
            transport.cut()
        self._backlog.clear()


class SimulatedNetwork:
    """One node's network. It outlives the node: call `crash`, and then start a new node on it."""

    def __init__(self, wires: Wires, host: str) -> None:
        self._wires = wires
        self.host = host
        self.connections_max = CONNECTIONS_MAX
        self._next_port = FIRST_FREE_PORT
        # How long this node's DNS lookups take, and the error with which they fail, if any.
        self.lookup_ms = 0
        self.lookup_error: OSError | None = None
        self._names = Names(self._look_up, wires.later)

    def file_sender(self, transport: asyncio.Transport) -> SimulatedFileSender:
        assert isinstance(transport, SimulatedTransport)
        return SimulatedFileSender(transport)

    def listen(self, host: str, port: int, protocol_factory: ProtocolFactory) -> SimulatedListener:
        if host not in EVERY_ADDRESS and host != self.host:
            raise OSError(errno.EADDRNOTAVAIL, f"cannot listen on {host}:{port}: Cannot assign requested address")
        address = (self.host, port or self._free_port())
        if address in self._wires.listeners:
            raise OSError(errno.EADDRINUSE, f"cannot listen on {host or '*'}:{port}: Address already in use")
        self._wires.dark.discard(self.host)
        listener = self._wires.listeners[address] = SimulatedListener(self._wires, *address, protocol_factory)
        return listener

    def _free_port(self) -> int:
        self._next_port += 1
        return self._next_port

    def connect(
        self,
        host: str,
        port: int,
        protocol_factory: ProtocolFactory,
        on_failure: Callable[[OSError], None],
        *,
        on_resolved: Callable[[], None] = lambda: None,
    ) -> None:
        names = self._names

        def found(addresses: Addresses | OSError) -> None:
            if names is not self._names:
                return  # The asking node has died: `crash` has replaced its resolver.
            if self._wires.holds(self.host, lambda: found(addresses)):
                return
            if isinstance(addresses, OSError):
                self._wires.watch(f"{self.host} cannot look up {host}: {addresses.strerror}")
                on_failure(addresses)
                return
            on_resolved()
            self._connect((addresses[0], port), protocol_factory, on_failure)

        names.resolve(host, found)

    def _look_up(self, host: str, on_found: OnFound) -> None:
        """Resolve a host to itself, so that only the delay and the failure of a lookup are simulated."""
        result: Addresses | OSError = self.lookup_error or (host,)
        if self.lookup_ms or self.lookup_error:
            self._wires.later(lambda: on_found(result), self.lookup_ms)
        else:
            on_found(result)

    def _connect(self, remote: Address, protocol_factory: ProtocolFactory, on_failure: Callable[[OSError], None]) -> None:
        wires = self._wires
        near = SimulatedTransport(wires, (self.host, self._free_port()), remote)

        def fail(error: OSError) -> None:
            if wires.holds(self.host, lambda: fail(error)):
                return
            if near.forget():
                wires.watch(f"{near.name}: {error.strerror}")
                on_failure(error)

        near.on_failure = on_failure

        def made() -> None:
            if not wires.holds(self.host, made) and not near.is_closing():
                near.start(protocol_factory())

        def send_syn(waited_ms: int = 0) -> None:
            """Send a SYN, and retransmit it while there is no response."""
            again_ms = min(waited_ms + SYN_RETRANSMIT_MS, CONNECT_TIMEOUT_MS - waited_ms)
            if near.is_closing():
                return
            listener = wires.listeners.get(remote)
            if wires.responds(self.host, remote) and listener is None:
                wires.later(lambda: fail(ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")))
            elif listener is not None and wires.responds(self.host, remote) and listener.arrived(near):
                wires.later(made)
            elif again_ms > 0:
                wires.later(lambda: send_syn(waited_ms + again_ms), again_ms)
            else:
                fail(TimeoutError(errno.ETIMEDOUT, "Connection timed out"))

        wires.later(send_syn)

    def pause(self) -> None:
        """Hold back the node's callbacks until `resume`, while its sockets keep receiving."""
        self._wires.pause(self.host)

    def resume(self) -> None:
        self._wires.resume(self.host)

    def crash(self, *, silently: bool = False) -> None:
        """Kill the node, so that none of its callbacks runs again. Peers notice, unless the whole machine died (`silently`)."""
        self._names = Names(self._look_up, self._wires.later)  # A new resolver, so `connect` drops the pending lookups.
        if silently:
            self._wires.dark.add(self.host)
        self._wires.resume(self.host)
        for address in [address for address in self._wires.listeners if address[0] == self.host]:
            self._wires.listeners.pop(address).close()
        for transport in list(self._wires.transports.values()):
            if transport.local[0] == self.host:
                transport.die(silently=silently)
