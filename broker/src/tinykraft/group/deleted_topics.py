"""Tracks the committed offsets that belong to deleted topics and still wait for their tombstones.

The tombstones are written in time slices (`cleanup`), and meanwhile a topic of the same name may be created and get commits. So
the old offsets are *stale* from the moment of the deletion: no fetch returns them, and no newer offset is mistaken for one.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.types import UUID, ZERO_UUID

from tinykraft.group.pending import TopicPartition
from tinykraft.metadata.image import MetadataImage


@dataclass(slots=True, eq=False)
class Deletion:
    # For a deletion that was found during a load: the id of the topic that has the name now, whose offsets are not stale.
    successor_id: UUID | None = None
    # (group, partition) of the offsets that were committed since.
    recommitted: set[tuple[str, int]] = field(default_factory=set)


class DeletedTopics:
    def __init__(self) -> None:
        # By topic name, until all its stale offsets have tombstones.
        self.deletions: dict[str, Deletion] = {}

    def add(self, topics: Iterable[str]) -> None:
        """Mark all current offsets of these topics as stale."""
        self.deletions |= {topic: Deletion() for topic in topics}

    def add_missed(self, loaded: Iterable[tuple[str, UUID]], image: MetadataImage) -> None:
        """Find the deletions that no coordinator has completed, given the (name, id) of the topics of all loaded offsets.

        The image must be at least as new as this node's election. It then has every topic that an earlier coordinator knew.
        An offset without a topic id proves no deletion, and is left to expire.
        """
        for name, topic_id in loaded:
            topic = image.topics.get(name)
            successor_id = None if topic is None else topic.topic_id
            if topic_id not in (ZERO_UUID, successor_id):
                self.deletions[name] = Deletion(successor_id)

    def note_commit(self, group_id: str, key: TopicPartition) -> None:
        if (deletion := self.deletions.get(key[0])) is not None:
            deletion.recommitted.add((group_id, key[1]))

    def is_stale(self, group_id: str, key: TopicPartition, value: OffsetCommitValue | None) -> bool:
        """Return whether an offset is stale. `value` is the stored offset, or None if only an open transaction has one."""
        deletion = self.deletions.get(key[0])
        if deletion is None or (group_id, key[1]) in deletion.recommitted:
            return False
        # An offset without a topic id may belong to the successor.
        return deletion.successor_id is None or (value is not None and value.topic_id not in (ZERO_UUID, deletion.successor_id))
