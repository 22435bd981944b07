"""Asks the share coordinator to create and delete the share states of a group's partitions.

A share state is a share group's progress in one partition (KIP-932). The group coordinator lists the partitions that have one in
`group.partitions`, and changes that list by writing a record through its `Journal`. Each operation has three steps: a record
states the intent, the share coordinator is asked once that is committed, and another record states the result. After a failover
the next operation finishes the work. A group has one operation at a time. Source:
``GroupCoordinatorService.persisterInitialize``, ``deleteShareGroupOffsets``.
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

NO_START = -1  # With this start offset, the partition's leader applies `share.auto.offset.reset`.
# The epoch of a state that `restore` recreates. No state has a lower epoch, so `restore` never overwrites one.
RESTORED_EPOCH = 1
RESTORE_RETRY_MS = 5_000
Partition = tuple[UUID, int]  # A topic id and a partition index.
Codes = dict[Partition, ErrorCode]
# A callback that gets the error of the whole operation and, if there is none, the code of each partition.
OnOutcome = Callable[[ErrorCode, Codes], None]


class SharePersister(Protocol):
    """The client of the share coordinators. `done` is called once, in a later turn of the event loop."""

    def initialize(
        self, group_id: str, state_epoch: int, start_offsets: Mapping[Partition, int], done: Callable[[Codes], None]
    ) -> None: ...

    def start_at_zero(
        self, group_id: str, state_epoch: int, partitions: Collection[Partition], done: Callable[[Codes], None]
    ) -> None:
        """Give these states the start offset 0, unless they have one."""

    def delete(self, group_id: str, partitions: Collection[Partition], done: Callable[[Codes], None]) -> None: ...

    def find_missing(self, group_id: str, partitions: Collection[Partition], done: Callable[[Codes], None]) -> None:
        """Pass to `done` NONE for each partition without a state, and the error of each failed lookup. Others are omitted."""


class States:
    def __init__(self, journal: Journal, image: Callable[[], MetadataImage], persister: Callable[[], SharePersister]) -> None:
        self._journal = journal
        self._image = image
        self._persister = persister

    def initialize(self, group: ShareGroup, start_offsets: Mapping[Partition, int], done: OnOutcome) -> None:
        """Give these partitions a fresh state, whose epoch is the group's.

        With `NO_START`, a partition that was added to one of the group's topics starts at 0, because `latest` would skip the
        records that it gets before its first fetch (KAFKA-20742).
        """
        initializing, initialized, deleting = group.partitions
        topic_ids, epoch = {topic for topic, _ in start_offsets}, group.epoch
        # All partitions of a new topic are recorded, and added ones are not, so a retry can tell them apart after a failover.
        original = self._partitions_of(topic_ids.difference(initializing, initialized))
        intended = StatePartitions(_with(initializing, original), initialized, deleting - topic_ids)
        added = [partition for partition, start in start_offsets.items() if start == NO_START and intended.is_added(*partition)]

        def on_created(codes: Codes) -> None:
            # This is a separate write, because a delayed initialization with the offset 0 would undo the group's progress.
            if ready := [partition for partition in added if codes[partition] is ErrorCode.NONE]:
                self._persister().start_at_zero(group.group_id, epoch, ready, lambda more: on_response(codes | more))
            else:
                on_response(codes)

        def on_response(codes: Codes) -> None:
            for partition, code in codes.items():
                # The state's epoch is above the group's, so the group's records were lost. The group adopts the existing state.
                if code is ErrorCode.FENCED_STATE_EPOCH and start_offsets[partition] == NO_START:
                    codes[partition] = ErrorCode.NONE
            created = [partition for partition, code in codes.items() if code is ErrorCode.NONE]
            now = StatePartitions(_without(intended.initializing, created), _with(initialized, created), intended.deleting)
            self._note(group, now, lambda code: done(code, codes))

        ask = partial(self._persister().initialize, group.group_id, epoch, start_offsets, on_created)
        self._note(group, intended, lambda code: ask() if code is ErrorCode.NONE else done(code, {}))

    def delete(self, group: ShareGroup, topic_ids: frozenset[UUID], done: OnOutcome) -> None:
        """Remove the states of all partitions of these topics."""
        initializing, initialized = (
            {key: topics[key] for key in topics if key not in topic_ids} for topics in group.partitions[:2]
        )
        intended = StatePartitions(initializing, initialized, group.partitions.deleting | topic_ids)

        def on_response(all_codes: Codes) -> None:
            # The states of a deleted topic are deleted with it.
            codes: Codes = {
                partition: code for partition, code in all_codes.items() if code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            }
            failed = {topic for (topic, _), code in codes.items() if code is not ErrorCode.NONE}
            self._note(
                group, intended._replace(deleting=intended.deleting - (topic_ids - failed)), lambda code: done(code, codes)
            )

        ask = partial(self._persister().delete, group.group_id, self._partitions_of(topic_ids), on_response)
        self._note(group, intended, lambda code: ask() if code is ErrorCode.NONE else done(code, {}))

    def restore(self, group: ShareGroup) -> None:
        """Recreate share states that the group lists but that were lost, as when all their replicas lose power at once.

        Otherwise their partitions could never be read. This changes no record, and may run concurrently with other operations.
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

    def _partitions_of(self, topic_ids: Iterable[UUID]) -> list[Partition]:
        topics = [topic for topic_id in sorted(topic_ids) if (topic := self._image().topic_by_id(topic_id)) is not None]
        return [(topic.topic_id, index) for topic in topics for index in sorted(topic.partitions)]

    def _note(self, group: ShareGroup, partitions: StatePartitions, done: Done) -> None:
        """Store the group's new list of partitions, if it has changed, and call `done` once the list is committed."""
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
