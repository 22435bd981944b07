"""How much a cluster may lose and still keep its promises, judged from outside.

Any number of processes may die, at any time. A host may lose power, and with it data that was not fsynced, if each of its
partitions has another replica with all committed records, running or not: one in the ISR or the ELR that is not *torn*. A
replica is torn from a power cut until its host is back in all its ISRs. A power failure after a clean stop costs nothing, and
neither does any when every record is fsynced before it is acknowledged.

A host may lose its whole disk under the same condition, whatever was fsynced, and only when the last host that did is back in all
its ISRs: the quorum has to keep a copy of the committed metadata too.
"""

from collections.abc import Mapping

from tinykraft.storage.simulated import CrashMode

from simulation.metadata_view import MetadataView, PartitionView
from simulation.world import Host


class Budget:
    """Decides how much data a cluster may lose and still be held to its guarantees. `hosts` by node id."""

    def __init__(self, view: MetadataView, hosts: Mapping[int, Host]) -> None:
        self._view = view
        self._hosts = hosts
        self._ids = {host.name: node_id for node_id, host in hosts.items()}
        # Hosts whose power failed and that have not been in all their ISRs since.
        self.torn: dict[int, None] = {}
        # Those of them that have lost their whole disk.
        self.wiped: set[int] = set()
        self.exceeded = 0
        # flush.messages=1: a power cut may take nothing that was promised.
        self.unlimited = False

    def allows(self, host: Host, mode: CrashMode) -> bool:
        """Whether every partition still has an intact replica after this death."""
        if mode != "torn" or self.unlimited:
            return True
        return self._has_other_copies(host)

    def allows_wipe(self, host: Host) -> bool:
        """Whether every partition and the metadata survive the loss of this host's disk."""
        return self.wiped <= {self._ids[host.name]} and self._has_other_copies(host)

    def wipe(self, host: Host) -> None:
        """Record the loss of a disk."""
        self.exceeded += not self.allows_wipe(host)
        self.torn[self._ids[host.name]] = None
        self.wiped.add(self._ids[host.name])

    def _has_other_copies(self, host: Host) -> bool:
        dying = self._ids[host.name]
        return all(self._is_safe(partition, dying) for partition in self._view.partitions.values())

    def _is_safe(self, partition: PartitionView, dying: int) -> bool:
        complete = {*partition.isr, *partition.elr} - self.torn.keys()
        return dying not in partition.replicas or bool(complete - {dying})

    def died(self, host: Host, mode: CrashMode) -> bool:
        """Record a death; returns whether it was within the budget."""
        allowed = self.allows(host, mode)
        self.exceeded += not allowed
        if mode == "torn" and not self.unlimited:
            self.torn[self._ids[host.name]] = None
        return allowed

    def settle(self) -> list[int]:
        """Remove hosts that are back in all their ISRs; returns them."""
        back = []
        for node_id in list(self.torn):
            mine = [one for one in self._view.partitions.values() if node_id in one.replicas]
            if self._hosts[node_id].ready and all(node_id in one.isr for one in mine):
                del self.torn[node_id]
                self.wiped.discard(node_id)
                back.append(node_id)
        return back
