"""Detects at once that a node has died: its connections end, and its port refuses new ones.

When a connection with a node is lost, this node probes it: it opens a test connection to that node's controller listener, or to
its broker listener if the node is no voter of the metadata quorum. "Closed" in the names below means found dead. The possible
results (docs/adr/0010):

- refused twice, or closed immediately: the process is dead;
- no response for `UNREACHABLE_AFTER_MS`, long enough to resend a lost packet: the node is unreachable, and considered dead. A
  second probe uses the last `SECOND_PROBE_MS` of that time, so that a network that has healed meanwhile is noticed;
- no address, or a local error: nothing is known, and the session timeout decides.

Kafka waits for broker.session.timeout.ms instead. A false alarm is harmless, because fencing and pre-votes are always safe.
"""

import asyncio
import errno
import logging
from collections.abc import Callable, Mapping, Sequence
from enum import Enum

from tinykraft.clock.port import Clock, Timer
from tinykraft.network.port import Network

log = logging.getLogger("tinykraft.node")
# TCP retransmits an unanswered SYN after one second.
UNREACHABLE_AFTER_MS = 1_500
# The second probe's delay and short timeout. After a refusal, silence means death too: a stopping container loses its address.
SECOND_PROBE_AFTER_MS = 50
SECOND_PROBE_MS = 150
# A probe is inconclusive unless its name resolves within this time. A cached name always does (`network/names.py`).
RESOLVE_MS = 150
# A connection that stays open for this long was accepted by the node.
STAYS_OPEN_MS = 20
# A node that was found dead counts as dead for this long, unless it is heard from.
CONSIDERED_DEAD_MS = 2_000
# Errors that come from the peer, or from the route to it. All others, except a reset, are local.
REFUSALS = frozenset({errno.ECONNREFUSED, errno.EHOSTUNREACH})
OnClosed = Callable[[int], None]
Address = tuple[str, int]  # Host and port.


class ProbeResult(Enum):
    OPEN = "open"
    REFUSED = "refused"
    ENDED = "ended"  # The connection was accepted, but closed or reset at once.
    # A reset after a long wait, as in a full backlog. The node may have died only just now, so the next probe decides.
    BROKEN_OFF = "broken off"
    NO_RESPONSE = "no response"
    NONE = "none"  # Inconclusive: a DNS failure or a local error.


# The results that prove a node dead: for the first probe, after a connection that ended at once, after a refusal, and when
# confirming an earlier finding.
Proof = tuple[ProbeResult, ...]
FIRST: Proof = ()
AFTER_AN_END: Proof = (ProbeResult.REFUSED, ProbeResult.ENDED)
AFTER_A_REFUSAL: Proof = (ProbeResult.REFUSED, ProbeResult.ENDED, ProbeResult.NO_RESPONSE)
CONFIRMING: Proof = (ProbeResult.REFUSED, ProbeResult.NO_RESPONSE)


class _Probe(asyncio.BufferedProtocol):
    """One test connection. `on_result` is called once, unless the probe is cancelled."""

    def __init__(self, clock: Clock, timeout_ms: int, on_result: Callable[[ProbeResult], None]) -> None:
        self._clock = clock
        self._timeout_ms = timeout_ms
        self._on_result = on_result
        self._transport: asyncio.BaseTransport | None = None
        self._over = False
        self._timer: Timer | None = None
        self._began_ms = clock.monotonic_ms()
        self._wait(RESOLVE_MS, lambda: self._finish(ProbeResult.NONE))

    def cancel(self) -> None:
        self._over = True
        if self._timer is not None:
            self._timer.cancel()
        if self._transport is not None:
            self._transport.close()

    def resolved(self) -> None:
        """Start the connect timeout, now that the address is known.

        Its end is a second timer, so that after a pause of this process the loop first reads a response that arrived meanwhile.
        """
        if not self._over:
            self._began_ms = self._clock.monotonic_ms()
            self._wait(self._timeout_ms - STAYS_OPEN_MS, self._last_moments)

    def _last_moments(self) -> None:
        self._wait(STAYS_OPEN_MS, lambda: self._finish(ProbeResult.NO_RESPONSE))

    def failed(self, error: OSError) -> None:
        if error.errno == errno.ECONNRESET:
            # The connection was in the backlog when an ending process closed its listener.
            at_once = self._clock.monotonic_ms() - self._began_ms <= SECOND_PROBE_MS
            self._finish(ProbeResult.ENDED if at_once else ProbeResult.BROKEN_OFF)
        else:
            self._finish(ProbeResult.REFUSED if error.errno in REFUSALS else ProbeResult.NONE)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self._over:
            transport.close()
            return
        self._transport = transport
        self._wait(STAYS_OPEN_MS, lambda: self._finish(ProbeResult.OPEN))

    def connection_lost(self, exc: Exception | None) -> None:
        """Report a connection that ended at once: a proxy accepted it, or a process that was exiting."""
        self._transport = None
        self._finish(ProbeResult.ENDED)

    def get_buffer(self, sizehint: int) -> memoryview:
        return memoryview(bytearray(1))

    def buffer_updated(self, nbytes: int) -> None:
        """Ignore any data."""

    def _wait(self, delay_ms: int, callback: Callable[[], None]) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._clock.call_at(self._clock.monotonic_ms() + delay_ms, callback)

    def _finish(self, result: ProbeResult) -> None:
        if not self._over:
            self.cancel()
            self._on_result(result)


class FailureDetector:
    """Probes the other voters and the registered brokers. `on_closed(node id)` is called for each one found dead."""

    def __init__(self, network: Network, clock: Clock, addresses: Mapping[int, tuple[str, int]], on_closed: OnClosed) -> None:
        self._network = network
        self._clock = clock
        self._addresses = dict(addresses)
        self._on_closed = on_closed
        self._probing: dict[int, _Probe | Timer] = {}  # The probes that are running or scheduled.
        self._found_dead_at_ms: dict[int, int] = {}
        # Nodes that were alive when they were last heard: only their death is logged.
        self._alive: dict[int, None] = {}
        # Nodes whose last probe got no response: unlike a refusal, that may be because this node is cut off.
        self.silent: set[int] = set()
        # The address at which `reach` has found each node, and its running probes. These do not make a node suspect.
        self._reached: dict[int, Address] = {}
        self._reaching: dict[int, _Probe] = {}
        self._stopped = False

    def add(self, node_id: int, host: str, port: int) -> None:
        """Note the address of a voter or a registered broker, which may be another than before."""
        self._addresses[node_id] = host, port

    def reach(self, node_id: int, addresses: Sequence[Address]) -> None:
        """Try the addresses in order, and keep the first that accepts a connection. Does nothing if one of them has before."""
        if probe := self._reaching.pop(node_id, None):
            probe.cancel()
        if self._stopped or (self.has_reached(node_id) and self._reached[node_id] in addresses):
            return
        self._reached.pop(node_id, None)

        def probed(result: ProbeResult) -> None:
            del self._reaching[node_id]
            if result is ProbeResult.OPEN:
                self._addresses[node_id] = self._reached[node_id] = addresses[0]
            else:
                self.reach(node_id, addresses[1:])

        if addresses:
            attempt = self._reaching[node_id] = _Probe(self._clock, UNREACHABLE_AFTER_MS, probed)
            self._network.connect(*addresses[0], lambda: attempt, attempt.failed, on_resolved=attempt.resolved)

    def has_reached(self, node_id: int) -> bool:
        """Whether `reach` has connected to the node's present address. If not, there may be no route to it."""
        return node_id in self._reached and self._reached[node_id] == self._addresses[node_id]

    def suspect(self, node_id: int) -> None:
        """Probe a node whose connection has ended, unless a probe is already running."""
        if node_id in self._addresses and node_id not in self._probing and not self._stopped:
            self._probe(node_id, FIRST)

    def confirm(self, node_id: int) -> None:
        """Check with one short probe whether a node that was just found dead still is."""
        probe = self._probing.pop(node_id, None)
        if probe is not None:
            probe.cancel()
        if not self._stopped:
            self._probe(node_id, CONFIRMING)

    def heard(self, node_id: int) -> None:
        """Note that a node is alive, and restart any probe, whose result would concern its former process or address.

        The probe cannot simply be dropped: the sign of life may be old, and the node may have died since.
        """
        if node_id in self._addresses:
            self._alive[node_id] = None
        self._found_dead_at_ms.pop(node_id, None)
        probe = self._probing.pop(node_id, None)
        if probe is not None:
            probe.cancel()
            self.suspect(node_id)

    def in_doubt(self, node_id: int) -> bool:
        """Return whether a node is being probed, or was recently found dead."""
        return node_id in self._probing or node_id in self.recently_closed()

    def recently_closed(self) -> list[int]:
        """Nodes that were found dead a moment ago."""
        since = self._clock.monotonic_ms() - CONSIDERED_DEAD_MS
        return sorted(node_id for node_id, at_ms in self._found_dead_at_ms.items() if at_ms >= since)

    def stop(self) -> None:
        self._stopped = True
        for probe in (*self._probing.values(), *self._reaching.values()):
            probe.cancel()
        self._probing.clear()

    def _probe(self, node_id: int, proof: Proof) -> None:
        timeout_ms = SECOND_PROBE_MS if ProbeResult.NO_RESPONSE in proof else UNREACHABLE_AFTER_MS - SECOND_PROBE_MS
        probe = _Probe(self._clock, timeout_ms, lambda result: self._probed(node_id, result, proof))
        self._probing[node_id] = probe
        self._network.connect(*self._addresses[node_id], lambda: probe, probe.failed, on_resolved=probe.resolved)

    def _probed(self, node_id: int, result: ProbeResult, proof: Proof) -> None:
        del self._probing[node_id]
        (self.silent.add if result is ProbeResult.NO_RESPONSE else self.silent.discard)(node_id)
        if result is ProbeResult.OPEN:
            self.heard(node_id)
        elif result in proof:
            self._declare_dead(node_id)
        elif result is ProbeResult.NO_RESPONSE:
            self._probe(node_id, CONFIRMING)
        elif result is not ProbeResult.NONE:
            # Wait a moment before the second probe, since the node may be restarting and about to listen.
            at_ms = self._clock.monotonic_ms() + SECOND_PROBE_AFTER_MS
            second = AFTER_A_REFUSAL if result is ProbeResult.REFUSED else AFTER_AN_END
            self._probing[node_id] = self._clock.call_at(at_ms, lambda: self._probe(node_id, second))

    def _declare_dead(self, node_id: int) -> None:
        if node_id in self._alive:
            del self._alive[node_id]
            # The node may have been stopped on purpose. If it was not, the controller warns when it fences it.
            log.info("node %d has closed its connections and accepts no new ones: considered dead", node_id)
        self._found_dead_at_ms[node_id] = self._clock.monotonic_ms()
        self._on_closed(node_id)
