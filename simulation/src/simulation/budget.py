"""How much a cluster may lose and still keep its promises, judged from outside.

Any number of processes may die. A host may lose power, and with it data that was not fsynced, if each of its partitions has
another live replica that may lead: one in the ISR or the ELR. Until the host is back in all its ISRs, its replicas are *torn*,
and the death of another process also counts if it leaves such a partition without a possible leader: Kafka cannot distinguish the
two and removes every broker that did not stop cleanly from ISR and ELR. A power failure after a clean stop costs nothing.
"""

from collections.abc import Mapping

from tinykraft.storage.simulated import CrashMode

from simulation.metadata_view import MetadataView, PartitionView
from simulation.world import Host


class Budget:
    """See the module. `hosts` by node id."""

    def __init__(self, view: MetadataView, hosts: Mapping[int, Host]) -> None:
        self._view = view
        self._hosts = hosts
        self._ids = {host.name: node_id for node_id, host in hosts.items()}
        # Hosts whose power failed and that have not been in all their ISRs since.
        self.torn: dict[int, None] = {}
        self.exceeded = 0

    def allows(self, host: Host, mode: CrashMode) -> bool:
        """Whether every partition still has a possible leader after this death."""
        dying = self._ids[host.name]
        torn = self.torn.keys() | ({dying} if mode == "torn" else set())
        return all(self._is_safe(partition, torn, dying) for partition in self._view.partitions.values())

    def _is_safe(self, partition: PartitionView, torn: set[int], dying: int) -> bool:
        """Whether a partition has no torn replicas, or a live replica that may lead it."""
        if not any(one in torn for one in partition.replicas):
            return True
        return any(one != dying and one not in torn and self._hosts[one].ready for one in {*partition.isr, *partition.elr})

    def died(self, host: Host, mode: CrashMode) -> bool:
        """Record a death; returns whether it was within the budget."""
        allowed = self.allows(host, mode)
        self.exceeded += not allowed
        if mode == "torn":
            self.torn[self._ids[host.name]] = None
        return allowed

    def settle(self) -> list[int]:
        """Remove hosts that are back in all their ISRs; returns them."""
        back = []
        for node_id in list(self.torn):
            mine = [one for one in self._view.partitions.values() if node_id in one.replicas]
            if self._hosts[node_id].ready and all(node_id in one.isr for one in mine):
                del self.torn[node_id]
                back.append(node_id)
        return back
