"""Holds the offsets that were committed in open transactions. Source: ``OffsetMetadataManager``.

An offset is pending, or unstable, from its TxnOffsetCommit until its transaction ends. Of two commits for a partition, the later
one in the log wins, whenever their transactions end. Compaction keeps the later record, so any other rule would give different
results before and after compaction.
"""

from collections.abc import Collection, Iterator

from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue

TopicPartition = tuple[str, int]


class PendingOffsets:
    def __init__(self) -> None:
        # The commits by group, partition and producer id, in log order. None marks one that a later commit has superseded.
        self._by_group: dict[str, dict[TopicPartition, dict[int, OffsetCommitValue | None]]] = {}
        self._by_producer: dict[int, dict[tuple[str, TopicPartition], None]] = {}  # Ordered sets of (group, partition).

    @property
    def groups(self) -> Collection[str]:
        return self._by_group.keys()

    def of(self, group_id: str) -> Collection[TopicPartition]:
        """The partitions of a group whose offsets are not stable."""
        return self._by_group.get(group_id, ())

    def add(self, producer_id: int, group_id: str, key: TopicPartition, value: OffsetCommitValue) -> None:
        commits = self._by_group.setdefault(group_id, {}).setdefault(key, {})
        commits.pop(producer_id, None)  # So that the new commit goes to the end of the order.
        commits[producer_id] = value
        self._by_producer.setdefault(producer_id, {})[group_id, key] = None

    def overtake(self, group_id: str, key: TopicPartition) -> None:
        """Supersede a partition's pending offsets, because an offset was committed outside any transaction."""
        if key in self.of(group_id):
            self._by_group[group_id][key] = dict.fromkeys(self._by_group[group_id][key])  # Sets every value to None.

    def delete(self, group_id: str, key: TopicPartition) -> None:
        """Drop a partition's pending offsets, because of a tombstone."""
        for producer_id in list(self._by_group.get(group_id, {}).get(key, ())):
            self._remove(producer_id, group_id, key)
            del self._by_producer[producer_id][group_id, key]
            if not self._by_producer[producer_id]:
                del self._by_producer[producer_id]

    def end(self, producer_id: int, *, committed: bool) -> Iterator[tuple[str, TopicPartition, OffsetCommitValue]]:
        """End a producer's transaction, and yield the offsets that take effect."""
        for group_id, key in self._by_producer.pop(producer_id, ()):
            commits = self._by_group[group_id][key]
            value = commits[producer_id]
            if committed and value is not None:
                for earlier in commits:  # Supersede the commits that precede this one in the log.
                    if earlier == producer_id:
                        break
                    commits[earlier] = None
                yield group_id, key, value
            self._remove(producer_id, group_id, key)

    def _remove(self, producer_id: int, group_id: str, key: TopicPartition) -> None:
        partitions = self._by_group[group_id]
        del partitions[key][producer_id]
        if not partitions[key]:
            del partitions[key]
        if not partitions:
            del self._by_group[group_id]
