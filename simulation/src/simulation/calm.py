"""Checks in a simulated cluster that the controller never fences (declares dead) a broker that is alive and reachable.

A fencing is excused only if, within the last FORGOTTEN_MS, a machine was down, paused, slow or short of disk space, or the
network (`wires`) was slow or partitioned. Full listen backlogs and failing DNS lookups are no excuse. Neither is a network
partition that had healed before the fencing controller was elected. `view` is the committed metadata.
"""

from collections.abc import Sequence

from simulation.faults import USUAL_FSYNC_MS
from simulation.metadata_view import BrokerView, MetadataView
from simulation.oracle import InvariantBroken
from simulation.world import Host, Simulation

# How long a fault may still cause a fencing: a broker session (3 s), plus the time to commit and observe it.
FORGOTTEN_MS = 5000


class FencingCheck:
    """Checks that no broker is fenced while it is alive and reachable."""

    def __init__(self, simulation: Simulation, hosts: Sequence[Host], view: MetadataView) -> None:
        self._simulation = simulation
        self._hosts = hosts
        self._view = view
        self._usual_delay_ms = simulation.wires.delay_ms_max
        self._last_fault_ms = 0  # When a fault of a machine or of the network was last seen.
        self._last_machine_fault_ms = 0  # The same, without the faults of the network.
        self._healed_epoch: int | None = None  # The quorum's epoch when all faults were first seen gone; None during a fault.
        # Each broker's epoch and number of fencings at the last check. A fencing may begin and end between two checks.
        self._last_states: dict[int, tuple[int, int]] = {}

    def check(self) -> None:
        """Raises InvariantBroken if a broker was fenced without a reason."""
        now = self._simulation.clock.now_ms
        if not self._is_fault_free():
            self._last_fault_ms = now
        if not all(self._is_healthy(host) for host in self._hosts):
            self._last_machine_fault_ms = now
        if self._last_fault_ms == now or self._simulation.wires.full:  # A full listen backlog also delays the healing.
            self._healed_epoch = None
        elif self._healed_epoch is None:
            self._healed_epoch = self._view.quorum_epoch
        for node_id, broker in self._view.brokers.items():
            epoch, times_fenced = self._last_states.get(node_id, (None, 0))
            self._last_states[node_id] = broker.epoch, broker.times_fenced
            if epoch == broker.epoch and times_fenced < broker.times_fenced and not self._is_excused(broker, now):
                calm_ms = now - self._last_fault_ms
                raise InvariantBroken(f"broker {node_id} was fenced, though it was alive and reachable for {calm_ms} ms")

    def _is_excused(self, broker: BrokerView, now_ms: int) -> bool:
        if now_ms - self._last_fault_ms > FORGOTTEN_MS:
            return False
        # `fenced_in` is the fencing controller's epoch. If it was elected after the healing, only a machine's fault is an excuse.
        by_a_later_controller = self._healed_epoch is not None and broker.fenced_in > self._healed_epoch
        return not by_a_later_controller or now_ms - self._last_machine_fault_ms <= FORGOTTEN_MS

    def _is_fault_free(self) -> bool:
        wires = self._simulation.wires
        is_network_healthy = wires.delay_ms_max <= self._usual_delay_ms and wires.is_whole
        return is_network_healthy and all(self._is_healthy(host) for host in self._hosts)

    def _is_healthy(self, host: Host) -> bool:
        storage = host.storage
        return host.ready and not host.paused and storage.fsync_delay_ms <= USUAL_FSYNC_MS and storage.capacity_bytes is None
