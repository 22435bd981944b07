"""Tracks the committed offsets that belong to deleted topics and still wait for their tombstones.

The module `cleanup` writes the tombstones gradually, and meanwhile a topic of the same name (the successor) may be created and
get commits. So the old offsets are *stale* from the moment of the deletion: no fetch returns them, and newer offsets are told
apart from them. A load is a new group coordinator's replay of its partition of `__consumer_offsets`.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.types import UUID, ZERO_UUID

from tinykraft.group.pending import TopicPartition
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS


def is_of_deleted_topic(name: str, value: OffsetCommitValue, image: MetadataImage) -> bool:
    """Return whether the offset's topic id proves that its topic is gone. Metadata that is still empty proves nothing.

    A transaction's offset can be written, or take effect, after the tombstones of its topic. It then stays until it is replaced,
    expires or is found by a load, and only this check hides it.
    """
    if value.topic_id == ZERO_UUID or CONSUMER_OFFSETS not in image.topics:
        return False
    topic = image.topics.get(name)
    return topic is None or topic.topic_id != value.topic_id


@dataclass(slots=True, eq=False)
class Deletion:
    # For a deletion that was found during a load: the id of the topic that has the name now, whose offsets are not stale.
    successor_id: UUID | None = None
    recommitted: set[tuple[str, int]] = field(default_factory=set)  # (group, partition) of the commits since the deletion.


class DeletedTopics:
    def __init__(self) -> None:
        self.deletions: dict[str, Deletion] = {}  # By topic name, until all the topic's stale offsets have tombstones.

    def add(self, topics: Iterable[str]) -> None:
        """Mark all current offsets of these topics as stale."""
        self.deletions |= {topic: Deletion() for topic in topics}

    def add_missed(self, loaded: Iterable[tuple[str, UUID]], image: MetadataImage) -> None:
        """Find the deletions that no coordinator has completed, given the (name, id) of the topics of all loaded offsets.

        The metadata `image` must be as new as this node's election, so that it has every topic that earlier coordinators knew.
        An offset without a topic id proves a deletion only if no topic has its name now.
        """
        for name, topic_id in loaded:
            topic = image.topics.get(name)
            if topic is None:
                self.deletions[name] = Deletion()
            elif topic_id not in (ZERO_UUID, topic.topic_id):  # ZERO_UUID means that the offset has no topic id.
                self.deletions[name] = Deletion(topic.topic_id)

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
