"""A broker that is alive and reachable is not fenced.

That is judged from outside: all machines run, and none has been slow, partitioned or broken for long enough that earlier faults
have no effect. Full listeners and failing name look-ups are no excuse.
"""

from collections.abc import Sequence

from simulation.faults import USUAL_FSYNC_MS
from simulation.ledger import broken
from simulation.metadata_view import MetadataView
from simulation.world import Host, Simulation

# A session (3 s), and the time until a fencing is committed and seen.
FORGOTTEN_MS = 5000


class Calm:
    """See the module."""

    def __init__(self, simulation: Simulation, hosts: Sequence[Host], view: MetadataView) -> None:
        self._simulation = simulation
        self._hosts = hosts
        self._view = view
        self._usual_delay_ms = simulation.wires.delay_ms_max
        self._since_ms = 0
        # The epochs of brokers that were unfenced at the last check.
        self._alive: dict[int, int] = {}

    def look(self) -> None:
        """InvariantBroken when a broker was fenced without a reason."""
        now = self._simulation.clock.now_ms
        if not self._is_calm():
            self._since_ms = now
        for node_id, broker in self._view.brokers.items():
            if not broker.fenced:
                self._alive[node_id] = broker.epoch
            elif self._alive.pop(node_id, None) == broker.epoch and now - self._since_ms > FORGOTTEN_MS:
                raise broken(f"broker {node_id} was fenced, though it was alive and reachable for {now - self._since_ms} ms")

    def _is_calm(self) -> bool:
        wires = self._simulation.wires
        quiet = wires.delay_ms_max <= self._usual_delay_ms and wires.is_whole
        return quiet and all(self._is_well(host) for host in self._hosts)

    def _is_well(self, host: Host) -> bool:
        storage = host.storage
        return host.ready and not host.paused and storage.fsync_delay_ms <= USUAL_FSYNC_MS and storage.capacity_bytes is None
