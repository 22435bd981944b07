"""The share coordinator's state machine for one partition of `__share_group_state`. Source: ``ShareCoordinatorShard``.

A share partition is one topic partition in one share group. Its state is a start offset, before which all records are finished,
and batches: ranges of later offsets with their delivery states. The log holds it as a snapshot and the updates after it. Within a
state epoch, which grows with each offset reset, the start offset never decreases. The log is trimmed only before snapshots that
are committed and fsynced on this node. Every operation takes and returns a `ShareState`, of which it uses the fields that its API
has. The `Journal` appends records to the log and passes them to `replay`. The generators are background work, and yield to let
requests run.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_state_records import ShareSnapshotValue, ShareUpdateValue
from tinykraft_wire.record.records import Record

from tinykraft.clock.slices import Slices
from tinykraft.coordinator.journal import Journal
from tinykraft.coordinator.ports import CoordinatorLog, Done
from tinykraft.coordinator.runtime import RECORDS_PER_STEP
from tinykraft.metadata.image import MetadataImage
from tinykraft.share import state_records
from tinykraft.share.ports import BATCHES_MAX, NO_STATE, UNSET, OnState, SharePartitionKey, ShareState, StoredBatch
from tinykraft.share.state_batches import merge
from tinykraft.share.state_records import SNAPSHOT, UPDATE, encode_key, encode_value, from_wire, to_wire

# After this many obsolete records the log is trimmed regardless of the intervals, since a new coordinator reads them all.
SPARE_RECORDS_MAX = 5_000


class ShareStateLog(CoordinatorLog, Protocol):
    """`__share_group_state` as its coordinator sees it."""

    def when_durable(self, partition: int, done: Done) -> None:
        """Call `done` once: when all that the partition has now is fsynced on this node, or that has failed."""

    def delete_before(self, partition: int, offset: int) -> None:
        """Move the log start offset to a committed offset."""


@dataclass(frozen=True)
class Node:
    """What the shards of one node share."""

    topic: ShareStateLog
    slices: Slices
    image: Callable[[], MetadataImage]
    updates_per_snapshot: int

    def has(self, key: SharePartitionKey) -> bool:
        """Whether the partition exists, as far as this node knows."""
        topic = self.image().topic_by_id(key.topic_id)
        return topic is not None and key.partition in topic.partitions


@dataclass(slots=True)
class _Stored:
    """One share partition. `state.batches` are those of the snapshot; `added` has those of later updates, not yet merged."""

    state: ShareState
    snapshot_epoch: int
    snapshot_offset: int
    created_ms: int
    written_ms: int
    # The highest leader epoch ever seen; older leaders are rejected. `state.leader_epoch` starts anew with each state epoch.
    fence: int
    update_key: bytes  # the encoded key of its update records, cached
    updates: int = 0  # since the snapshot
    added: list[StoredBatch] = field(default_factory=list)

    def update(self, change: ShareState) -> None:
        epoch, leader_epoch, start_offset, _, batches = self.state
        leader_epoch = leader_epoch if change.leader_epoch == UNSET else change.leader_epoch
        start_offset = start_offset if change.start_offset == UNSET else change.start_offset
        self.state = ShareState(epoch, leader_epoch, start_offset, change.delivery_complete_count, batches)
        self.fence = max(self.fence, leader_epoch)
        self.updates += 1
        self.added += change.batches

    def whole(self) -> ShareState:
        return self.state._replace(batches=merge((*self.state.batches, *self.added), self.state.start_offset))


class ShareStateShard:
    """Each operation either raises KafkaError, or calls `done` once when its outcome is committed."""

    def __init__(self, node: Node, journal: Journal) -> None:
        self.states: dict[SharePartitionKey, _Stored] = {}
        self._node = node
        self._journal = journal
        # How many records were added since all states last had a fresh snapshot, those snapshots included.
        self._records = 0
        self._trimmed_to = 0

    def replay(self, record: Record, producer_id: int) -> None:
        assert record.key is not None
        self._records += 1
        key, value = state_records.decode(record.key, record.value)
        known = self.states.get(key)
        if value is None:
            self.states.pop(key, None)
            return
        numbers = (value.leader_epoch, value.start_offset, value.delivery_complete_count)
        if isinstance(value, ShareSnapshotValue):
            state = ShareState(value.state_epoch, *numbers, from_wire(value.state_batches))
            fence = max(value.leader_epoch, known.fence if known is not None else UNSET)
            times = (value.create_timestamp, value.write_timestamp)
            self.states[key] = _Stored(state, value.snapshot_epoch, record.offset, *times, fence, encode_key(UPDATE, key))
        elif known is not None:
            # An update without a known state is ignored: its snapshot was trimmed, and a later one follows.
            known.update(ShareState(UNSET, *numbers, from_wire(value.state_batches)))

    def replay_marker(self, producer_id: int, *, committed: bool) -> None:
        """Do nothing, since this topic has no transactions."""

    def on_loaded(self) -> Iterator[None]:
        return self.forget_deleted_topics()

    def on_unloaded(self) -> None:
        """Do nothing, since requests wait only for the journal or the disk."""

    def initialize(self, key: SharePartitionKey, wanted: ShareState, done: OnState) -> None:
        """Replace the state by an empty one that starts at `wanted.start_offset`."""
        known = self.states.get(key)
        if known is not None and UNSET != wanted.state_epoch < known.state.state_epoch:  # the epoch is given, and stale
            raise KafkaError(ErrorCode.FENCED_STATE_EPOCH)
        self._check_exists(key)

        def committed(code: ErrorCode) -> None:
            # The group coordinator records the initialization and never repeats it, so it must be fsynced to survive a power cut.
            if code is ErrorCode.NONE:
                self._node.topic.when_durable(self._journal.partition, partial(_complete, done, NO_STATE))
            else:
                done(code, NO_STATE)

        if known is not None and (wanted.state_epoch, wanted.start_offset) == (known.state.state_epoch, UNSET):
            # This is a duplicate of the request that created the state. It may arrive after records were acknowledged.
            self._journal.when_committed(committed)
        elif wanted.start_offset == UNSET:
            self._snapshot(key, ShareState(wanted.state_epoch, 0, UNSET, UNSET, ()), committed)
        else:
            # Store the current leader epoch. With 0, as in Kafka, a leader could think that the offset was lost (`truncation`).
            image = self._node.image()
            leader_epoch = image.topics[image.names_by_id[key.topic_id]].partitions[key.partition].leader_epoch
            self._snapshot(key, ShareState(wanted.state_epoch, leader_epoch, wanted.start_offset, 0, ()), committed)

    def read(self, key: SharePartitionKey, asked: ShareState, done: OnState) -> None:
        """Return the whole state. A new leader's epoch is written, which fences earlier leaders."""
        known = self._led_by(key, asked.leader_epoch)
        self._check_exists(key)
        respond = partial(_complete, done, known.whole())
        if asked.leader_epoch in (UNSET, known.state.leader_epoch):
            self._journal.when_committed(respond)
        else:
            self._change(key, known, known.state._replace(leader_epoch=asked.leader_epoch, batches=()), respond)

    def write(self, key: SharePartitionKey, change: ShareState, done: OnState) -> None:
        known = self._led_by(key, change.leader_epoch)
        state = known.state
        if UNSET != change.state_epoch < state.state_epoch:
            raise KafkaError(ErrorCode.FENCED_STATE_EPOCH)
        self._check_exists(key)
        if len(change.batches) > BATCHES_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"{len(change.batches)} state batches; at most {BATCHES_MAX} are allowed")
        # A write that timed out may arrive after later ones. If its start offset is behind, keep the stored count.
        newer = state if UNSET != change.start_offset < state.start_offset else change
        start_offset = max(change.start_offset, state.start_offset)
        batches = merge(change.batches, 0)
        change = ShareState(state.state_epoch, state.leader_epoch, start_offset, newer.delivery_complete_count, batches)
        self._change(key, known, change, partial(_complete, done, NO_STATE))

    def summarize(self, key: SharePartitionKey, asked: ShareState, done: OnState) -> None:
        """The state without batches; `NO_STATE` for a share partition that has none."""
        self._check_exists(key)
        known = self.states.get(key)
        self._journal.when_committed(partial(_complete, done, NO_STATE if known is None else known.state._replace(batches=())))

    def delete(self, key: SharePartitionKey, asked: ShareState, done: OnState) -> None:
        self._check_exists(key)
        if key in self.states:
            self._journal.write([(encode_key(SNAPSHOT, key), None)], partial(_complete, done, NO_STATE))
        else:
            self._journal.when_committed(partial(_complete, done, NO_STATE))

    def _check_exists(self, key: SharePartitionKey) -> None:
        if not self._node.has(key):
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

    def _led_by(self, key: SharePartitionKey, leader_epoch: int) -> _Stored:
        """Return the stored state for a leader in this epoch. Raises KafkaError if there is none, or a later leader was seen."""
        known = self.states.get(key)
        if known is None:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"the share partition {key} is not initialized")
        if UNSET != leader_epoch < known.fence:
            raise KafkaError(ErrorCode.FENCED_LEADER_EPOCH)
        return known

    def _change(self, key: SharePartitionKey, known: _Stored, change: ShareState, done: Done) -> None:
        """Write an update, or a snapshot if one is due. `change` has the new value of every number, and the batches to add."""
        if self._records > SPARE_RECORDS_MAX + 2 * len(self.states):  # the log has grown far beyond what the states need
            self._records = 0
            self._node.slices.add(self._snapshot_all_and_trim())
        if known.updates >= self._node.updates_per_snapshot or len(known.added) > BATCHES_MAX:
            batches = merge((*known.state.batches, *known.added, *change.batches), change.start_offset)
            self._snapshot(key, change._replace(batches=batches), done)
            return
        value = ShareUpdateValue(
            snapshot_epoch=known.snapshot_epoch,
            leader_epoch=change.leader_epoch,
            start_offset=change.start_offset,
            delivery_complete_count=change.delivery_complete_count,
            state_batches=to_wire(change.batches),
        )
        self._records += 1
        self._journal.write([(known.update_key, encode_value(value))], done, apply=partial(known.update, change))

    def _snapshot(self, key: SharePartitionKey, state: ShareState, done: Done | None, created_ms: int | None = None) -> None:
        known, now_ms = self.states.get(key), self._node.slices.clock.wall_ms()
        value = ShareSnapshotValue(
            snapshot_epoch=0 if known is None else (known.snapshot_epoch + 1) % 2**31,
            state_epoch=state.state_epoch,
            leader_epoch=state.leader_epoch,
            start_offset=state.start_offset,
            delivery_complete_count=state.delivery_complete_count,
            create_timestamp=now_ms if created_ms is None else created_ms,
            write_timestamp=now_ms,
            state_batches=to_wire(state.batches),
        )
        self._journal.write([(encode_key(SNAPSHOT, key), encode_value(value))], done)

    def forget_deleted_topics(self) -> Iterator[None]:
        for number, key in enumerate(list(self.states), start=1):
            if key in self.states and key.topic_id not in self._node.image().names_by_id:
                self._journal.write([(encode_key(SNAPSHOT, key), None)])
                yield
            elif number % RECORDS_PER_STEP == 0:
                yield

    def snapshot_cold(self, before_ms: int) -> Iterator[None]:
        """Renew the snapshots written by `before_ms`, so that the log can be trimmed. A log of only snapshots is left alone."""
        if self._records > len(self.states):
            if all(known.written_ms <= before_ms for known in self.states.values()):
                self._records = 0
            yield from self._snapshot_each(lambda known: known.written_ms <= before_ms)

    def trim(self) -> Iterator[None]:
        """Delete the log before the oldest snapshot."""
        journal, topic = self._journal, self._node.topic
        yield
        offset = min((known.snapshot_offset for known in self.states.values()), default=journal.uncommitted().stop)

        def durable(code: ErrorCode) -> None:
            if code is ErrorCode.NONE and journal.is_open:
                topic.delete_before(journal.partition, offset)

        if offset > self._trimmed_to:
            self._trimmed_to = offset
            journal.on_commit(lambda: topic.when_durable(journal.partition, durable))

    def _snapshot_all_and_trim(self) -> Iterator[None]:
        # Wait for the calling operation to end, since it holds a state that a snapshot would replace.
        yield
        yield from self._snapshot_each(lambda known: True)
        yield from self.trim()

    def _snapshot_each(self, is_due: Callable[[_Stored], bool]) -> Iterator[None]:
        for key in list(self.states):
            known = self.states.get(key)
            if known is not None and is_due(known):
                self._snapshot(key, known.whole(), None, known.created_ms)
            yield


def _complete(done: OnState, state: ShareState, code: ErrorCode) -> None:
    done(code, state if code is ErrorCode.NONE else NO_STATE)
