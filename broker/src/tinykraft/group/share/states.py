"""Has the share coordinator make and remove the states of a group's partitions.

Each operation has three steps: a record says what will be asked; when that is committed the share coordinator is asked; another
record says what it has done. After a failover the next operation finishes the work. Invariant: one operation at a time for each
group. Source: ``GroupCoordinatorService.persisterInitialize``, ``deleteShareGroupOffsets``.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Protocol
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode

from tinykraft.coordinator.journal import Journal
from tinykraft.coordinator.ports import Done
from tinykraft.group.assignors import Assignment
from tinykraft.group.shard import log
from tinykraft.group.share.group import ShareGroup, StatePartitions
from tinykraft.metadata.image import MetadataImage

# With this start offset the leader of the partition goes by `share.auto.offset.reset`.
NO_START = -1
# The state epoch of a state that is made again. Every other has a higher one, and so is never replaced by it.
RESTORED_EPOCH = 1
RESTORE_RETRY_MS = 5_000
Partition = tuple[UUID, int]
Codes = dict[Partition, ErrorCode]
# Gets the error of the whole, and without one that of each partition.
OnOutcome = Callable[[ErrorCode, Codes], None]


class SharePersister(Protocol):
    """The share coordinators. `done` is called once, in a later turn of the loop."""

    def initialize(
        self, group_id: str, state_epoch: int, start_offsets: Mapping[Partition, int], done: Callable[[Codes], None]
    ) -> None: ...

    def delete(self, group_id: str, partitions: Collection[Partition], done: Callable[[Codes], None]) -> None: ...

    def find_missing(self, group_id: str, partitions: Collection[Partition], done: Callable[[Codes], None]) -> None:
        """`done` gets NONE for those that have no state, the errors of others, and nothing of the rest."""


class States:
    """Has the share coordinator create and delete the states of partitions, for the share groups of one shard."""

    def __init__(self, journal: Journal, image: Callable[[], MetadataImage], persister: Callable[[], SharePersister]) -> None:
        self._journal = journal
        self._image = image
        self._persister = persister

    def initialize(self, group: ShareGroup, start_offsets: Mapping[Partition, int], done: OnOutcome) -> None:
        """Give these partitions a fresh state, whose epoch is the group's."""
        initializing, initialized, deleting = group.partitions
        new = [(topic, index) for topic, index in start_offsets if index not in initialized.get(topic, ())]
        noted = StatePartitions(_with(initializing, new), initialized, deleting - {topic for topic, _ in start_offsets})

        def on_response(codes: Codes) -> None:
            for partition, code in codes.items():
                # A state that is newer than the group: the group's records were lost, and it goes on where it was.
                if code is ErrorCode.FENCED_STATE_EPOCH and start_offsets[partition] == NO_START:
                    codes[partition] = ErrorCode.NONE
            made = [partition for partition, code in codes.items() if code is ErrorCode.NONE]
            now = StatePartitions(_without(noted.initializing, made), _with(initialized, made), noted.deleting)
            self._note(group, now, lambda code: done(code, codes))

        ask = partial(self._persister().initialize, group.group_id, group.epoch, start_offsets, on_response)
        self._note(group, noted, lambda code: ask() if code is ErrorCode.NONE else done(code, {}))

    def delete(self, group: ShareGroup, topic_ids: frozenset[UUID], done: OnOutcome) -> None:
        """Remove the states of all partitions of these topics."""
        initializing, initialized = ({key: one[key] for key in one if key not in topic_ids} for one in group.partitions[:2])
        noted = StatePartitions(initializing, initialized, group.partitions.deleting | topic_ids)
        topics = [topic for topic_id in sorted(topic_ids) if (topic := self._image().topic_by_id(topic_id)) is not None]
        partitions = [(topic.topic_id, index) for topic in topics for index in sorted(topic.partitions)]

        def on_response(all_codes: Codes) -> None:
            # The states of a deleted topic go with it.
            codes: Codes = {one: code for one, code in all_codes.items() if code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
            left = {topic for (topic, _), code in codes.items() if code is not ErrorCode.NONE}
            self._note(group, noted._replace(deleting=noted.deleting - (topic_ids - left)), lambda code: done(code, codes))

        ask = partial(self._persister().delete, group.group_id, partitions, on_response)
        self._note(group, noted, lambda code: ask() if code is ErrorCode.NONE else done(code, {}))

    def restore(self, group: ShareGroup) -> None:
        """Make states again that the group counts on and that are gone, as when all their replicas have lost power at once.

        Their partitions could never be read otherwise. This changes no record, and may run beside the other operations.
        """

        def initialized() -> list[Partition]:
            known = group.partitions.initialized if self._journal.is_open else {}
            return [(topic, index) for topic, indexes in known.items() for index in sorted(indexes)]

        def found(codes: Codes) -> None:
            if lost := [partition for partition in initialized() if codes.get(partition) is ErrorCode.NONE]:
                log.warning("the state of %d partitions of share group %r is lost; they begin anew", len(lost), group.group_id)
                restored = dict.fromkeys(lost, NO_START)
                self._persister().initialize(group.group_id, RESTORED_EPOCH, restored, lambda more: ended(codes | more))
            else:
                ended(codes)

        def ended(codes: Codes) -> None:
            if ErrorCode.COORDINATOR_NOT_AVAILABLE in codes.values():
                self._journal.after(RESTORE_RETRY_MS, partial(self.restore, group))

        self._persister().find_missing(group.group_id, initialized(), found)

    def _note(self, group: ShareGroup, partitions: StatePartitions, done: Done) -> None:
        if partitions == group.partitions:
            self._journal.when_committed(done)
        else:
            self._journal.write([group.partitions_record(partitions, self._image().names_by_id)], done)


def _by_topic(partitions: Iterable[Partition]) -> dict[UUID, set[int]]:
    topics: dict[UUID, set[int]] = {}
    for topic, index in partitions:
        topics.setdefault(topic, set()).add(index)
    return topics


def _with(known: Assignment, partitions: Iterable[Partition]) -> Assignment:
    return {**known, **{topic: known.get(topic, frozenset()) | more for topic, more in _by_topic(partitions).items()}}


def _without(known: Assignment, partitions: Iterable[Partition]) -> Assignment:
    gone = _by_topic(partitions)
    return {topic: left for topic, indexes in known.items() if (left := indexes - gone.get(topic, set()))}
