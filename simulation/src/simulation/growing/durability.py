"""Checks in a simulated cluster that a partition reassignment (a "move") makes no record less durable.

A committed record that would have survived a power cut of all machines before the move must also survive one after it. That is
read from the disks, so no power has to fail. Compacted topics and moves that only drop replicas are not checked.
"""

from collections.abc import Iterable

from tinykraft.storage.simulated_nodes import Directory, Inode

from simulation.audit import Audit  # reads the cluster's disks and committed metadata
from simulation.disk_view import PartitionKey, read_partitions
from simulation.metadata_view import PartitionView
from simulation.oracle import InvariantBroken
from simulation.replicas import COMPACTED, WITH_GAPS  # the names of the compacted topics
from simulation.world import DATA


class Durability:
    """Compares a partition's fsynced records at the start and at the end of each move."""

    def __init__(self, audit: Audit) -> None:
        self._audit = audit
        # By moving partition: its replicas before the move, and the offsets of the committed records that were durable there.
        self._before: dict[PartitionKey, tuple[set[int], set[int]]] = {}

    def check(self, key: PartitionKey, before: PartitionView, after: PartitionView) -> None:
        """Raises InvariantBroken if this change of a partition ends a move, and leaves a record without a durable copy."""
        if after.topic in (COMPACTED, *WITH_GAPS) or before.is_moving == after.is_moving:
            return
        if after.is_moving:
            committed = self._audit.committed.get(key, {})
            self._before[key] = set(before.replicas), self._durable(key, after.topic, before.replicas).intersection(committed)
            return
        replicas, durable = self._before.pop(key)
        # Skip a move that brought no new replica into the ISR, and one with a replaced disk, which loses records in any case.
        if replicas.issuperset(after.isr) or self._audit.budget.wiped.intersection(after.replicas):
            return
        # Records below the highest log start offset were deleted on purpose.
        start = max((disk.logs[key].start for disk in self._audit.disks.values() if key in disk.logs), default=0)
        if lost := [offset for offset in durable - self._durable(key, after.topic, after.replicas) if offset >= start]:
            raise InvariantBroken(
                f"{after.topic}-{key[1]}: the record at {min(lost)} was durable before the move to {list(after.replicas)}, "
                "and a power cut would now lose it"
            )
        self._audit.event_counts["durable records moved"] += bool(durable)

    def _durable(self, key: PartitionKey, topic: str, replicas: Iterable[int]) -> set[int]:
        """Return the offsets that would survive any crash on at least one of the replicas."""
        name, offsets = f"{topic}-{key[1]}", set[int]()
        for node_id in replicas:
            data = self._audit.hosts[node_id].storage.inside("/").get(DATA.lstrip("/"))
            directory = data.survives().get(name) if isinstance(data, Directory) else None  # `survives`: what any crash leaves
            entries = directory.survives() if isinstance(directory, Directory) else {}
            files = {f"{DATA}/{name}/{file}": inode.survives() for file, inode in entries.items() if isinstance(inode, Inode)}
            if (contents := read_partitions(files, DATA).get(key)) is not None:
                offsets.update(contents.records)
        return offsets
