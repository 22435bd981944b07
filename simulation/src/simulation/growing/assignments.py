"""Checks each committed change of a partition in a simulated cluster against Kafka's rules for placing and moving replicas.

- the leader, the ISR and the ELR (eligible leader replicas, KIP-966) are among the replicas
- a new partition uses as many racks as it can, and no cordoned broker (one that is closed to new replicas)
- a change that drops a replica raises the leader epoch
- a reassignment ("move") completes only when its new replicas are in sync, or all replicas if it lowers the replication factor
- a record that would have survived a power cut before a reassignment would also survive one after it (`durability`)
"""

from tinykraft.metadata.topic_names import INTERNAL

from simulation.audit import Audit
from simulation.disk_view import PartitionKey
from simulation.growing.durability import Durability
from simulation.metadata_view import NOBODY, PartitionView  # NOBODY is the leader id -1
from simulation.oracle import InvariantBroken
from simulation.replicas import COMPACTED, LATEST  # the names of two compacted test topics


class Assignments:
    """Follows the partitions in the committed metadata. A violation raises InvariantBroken from `Audit.scan`."""

    def __init__(self, audit: Audit) -> None:
        self._view = audit.view
        self._event_counts = audit.event_counts
        self.racks = {node_id: host.settings["broker.rack"] for node_id, host in audit.hosts.items() if host.config.is_broker}
        self.isrs: dict[PartitionKey, list[tuple[int, ...]]] = {}  # by partition: the ISR of each partition epoch
        self._durability = Durability(audit)
        self._note = audit.simulation.note
        audit.view.on_partition = self._check

    def _check(
        self, key: PartitionKey, before: PartitionView | None, after: PartitionView
    ) -> None:  # `before` is None if it is new
        where = f"{after.topic}-{key[1]}"
        self._note(
            "metadata",
            f"{where} has leader {after.leader} in epoch {after.leader_epoch}, replicas {list(after.replicas)} "
            f"+{list(after.adding)} -{list(after.removing)}, ISR {list(after.isr)}, ELR {list(after.elr)}",
        )
        self.isrs.setdefault(key, []).append(after.isr)
        if strangers := {after.leader, *after.isr, *after.elr, *after.adding, *after.removing} - {NOBODY, *after.replicas}:
            raise InvariantBroken(
                f"{where}: broker {min(strangers)} has a part in it, and is none of the replicas {list(after.replicas)}"
            )
        if before is None:
            self._check_placement(where, after)
        elif dropped := set(before.replicas) - set(after.replicas):
            self._check_drop(where, before, after, dropped)
        elif (before.adding, before.removing) != (after.adding, after.removing) and after.is_moving:
            self._event_counts["move given a new target" if before.is_moving else "move begun"] += 1
        if before is not None:
            self._durability.check(key, before, after)

    def _check_placement(self, where: str, partition: PartitionView) -> None:
        brokers = self._view.brokers
        if cordoned := [node_id for node_id in partition.replicas if brokers[node_id].cordoned]:
            raise InvariantBroken(f"{where} was placed on broker {cordoned[0]}, which is cordoned")
        usable_racks = {
            self.racks[node_id] for node_id, broker in brokers.items() if not (broker.fenced or broker.leaving or broker.cordoned)
        }
        used_racks = {self.racks[node_id] for node_id in partition.replicas}
        if len(used_racks) < min(len(usable_racks), len(partition.replicas)):
            raise InvariantBroken(
                f"{where} was placed on {list(partition.replicas)}, in {len(used_racks)} of {len(usable_racks)} racks"
            )

    def _check_drop(self, where: str, before: PartitionView, after: PartitionView, dropped: set[int]) -> None:
        """Check a change that removes replicas, which either cancels or completes a move."""
        if after.leader_epoch == before.leader_epoch:
            raise InvariantBroken(f"{where}: replica {min(dropped)} was dropped within leader epoch {after.leader_epoch}")
        if before.isr and not after.isr:
            raise InvariantBroken(f"{where}: all of the ISR {list(before.isr)} was dropped")
        if dropped <= set(before.adding):  # only replicas that the move was adding are gone
            self._event_counts["move cancelled"] += 1
            return
        old_replicas = set(before.replicas) - set(before.adding)
        lowers_factor = len(after.replicas) < len(old_replicas)  # the replication factor
        must_be_in_sync = set(after.replicas) if lowers_factor else set(after.replicas) - old_replicas
        if lagging := must_be_in_sync - set(after.isr):
            raise InvariantBroken(
                f"{where}: the move to {list(after.replicas)} completed without broker {min(lagging)} in the ISR"
            )
        self._event_counts["move completed"] += 1
        self._event_counts[f"{after.topic} moved"] += after.topic in (*INTERNAL, COMPACTED, LATEST)
        self._event_counts["leader moved away"] += before.leader in dropped
