"""Limits the data loss that the simulation injects while replicas move and voters change, more strictly than `simulation.budget`.

A reassignment may drop all replicas but two, so only one host at a time may have lost data. A dynamic quorum counts a lost disk
as a voter until it is removed, so the intact voters must be a majority, even if an unanswered removal is still carried out.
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
        # The fewest replicas that a move may leave. With one, no broker may lose anything.
        self.replicas_min = 2
        # The voters whose removal was requested with an unknown outcome.
        self.leaving: list[int] = []
        # Controllers whose disk was replaced, and that have not been added with the new one.
        self._lost: set[int] = set()

    def allows_wipe(self, host: Host) -> bool:
        is_quorum_safe = not host.config.is_controller or self._keeps_majority(self._lost | {host.config.node_id}, self.leaving)
        return is_quorum_safe and super().allows_wipe(host)

    def allows_removal(self, node_id: int) -> bool:
        return self._keeps_majority(self._lost, [*self.leaving, node_id])

    def _keeps_majority(self, lost: set[int], leaving: list[int]) -> bool:
        voters = set(self._voters.committed) or {node_id for node_id, host in self._hosts.items() if host.config.is_controller}
        return len(voters - lost - set(leaving)) > len(lost)

    def wipe(self, host: Host) -> None:
        super().wipe(host)
        if host.config.is_controller:
            self._lost.add(host.config.node_id)

    def settle(self) -> list[int]:
        self._lost = {node_id for node_id in self._lost if not self._voters.has(self._hosts[node_id])}
        return super().settle()

    def _has_other_copies(self, host: Host) -> bool:
        if not host.config.is_broker:
            return True
        return self.replicas_min > 1 and self.torn.keys() <= {host.config.node_id} and super()._has_other_copies(host)

    def _is_safe(self, partition: PartitionView, dying: int) -> bool:
        """Count only the replicas that remain whether the reassignment completes or is cancelled."""
        staying = {*partition.isr, *partition.elr} - {*partition.adding, *partition.removing}
        return super()._is_safe(replace(partition, isr=tuple(staying), elr=()), dying)
