"""Limits the data loss that the simulation injects while replicas move and voters change, more strictly than `simulation.budget`.

The "budget" is the loss that replication must survive. A host is `torn` after a power cut or a `wipe` (the loss of its disk),
until it is in sync again. A reassignment may drop all replicas but two, so only one host at a time may be torn.

A dynamic quorum (KIP-853) counts a lost disk as a voter until that voter is removed. So the intact voters must remain a majority,
even if every removal that got no response is still carried out.
"""

from collections.abc import Mapping
from dataclasses import replace

from simulation.budget import Budget
from simulation.growing.voters import Voters
from simulation.metadata_view import MetadataView, PartitionView
from simulation.world import Host


class GrowingBudget(Budget):
    """Decides which disks may be lost, and which voters may be removed."""

    def __init__(self, view: MetadataView, hosts: Mapping[int, Host], voters: Voters) -> None:
        super().__init__(view, hosts)
        self._voters = voters
        self.replicas_min = 2  # the fewest replicas that a reassignment may leave; with 1, no broker may lose any data
        self.leaving: list[int] = []  # the voters whose removal was requested with an unknown outcome
        # Controllers whose disk was replaced, and that have not been added as voters with the new disk.
        self._lost: set[int] = set()

    def allows_wipe(self, host: Host) -> bool:
        is_quorum_safe = not host.config.is_controller or self._keeps_majority(self._lost | {host.config.node_id}, self.leaving)
        return is_quorum_safe and super().allows_wipe(host)

    def allows_removal(self, node_id: int) -> bool:
        return self._keeps_majority(self._lost, [*self.leaving, node_id])

    def _keeps_majority(self, lost: set[int], leaving: list[int]) -> bool:
        # A static quorum has no voters in the committed metadata: there, every controller is a voter.
        voters = set(self._voters.committed) or {node_id for node_id, host in self._hosts.items() if host.config.is_controller}
        return len(voters - lost - set(leaving)) > len(lost)  # the intact voters outnumber the lost ones

    def wipe(self, host: Host) -> None:
        super().wipe(host)
        if host.config.is_controller:
            self._lost.add(host.config.node_id)

    def settle(self) -> list[int]:  # counts recovered hosts as intact again, and returns their node ids
        self._lost = {node_id for node_id in self._lost if not self._voters.has(self._hosts[node_id])}
        return super().settle()

    def _has_other_copies(self, host: Host) -> bool:
        if not host.config.is_broker:
            return True
        is_no_other_torn = self.torn.keys() <= {host.config.node_id}
        return self.replicas_min > 1 and is_no_other_torn and super()._has_other_copies(host)

    def _is_safe(self, partition: PartitionView, dying: int) -> bool:
        """Return whether a complete copy survives node `dying`, on a replica that stays whether a move ends or is cancelled."""
        staying = {*partition.isr, *partition.elr} - {*partition.adding, *partition.removing}  # ELR: eligible leader replicas
        return super()._is_safe(replace(partition, isr=tuple(staying), elr=()), dying)
