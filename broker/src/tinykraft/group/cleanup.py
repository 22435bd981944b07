"""Deletes committed offsets in the background: expired ones, those of deleted topics, and those of a deleted group.

A shard holds the groups of one `__consumer_offsets` partition, and its journal writes to that partition. Jobs are generators that
yield after each step. An offset's key is (topic, partition). A tombstone is written in the same step that decided on it, because
the group may commit again between two steps. Work stops when the shard's journal closes, and the next coordinator finds the
remaining expired offsets and deleted topics. `offsets` decides when an offset has expired, and `deleted_topics` which ones are
stale.
"""

from collections.abc import Callable, Iterator

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue

from tinykraft.clock.slices import Steps
from tinykraft.coordinator.ports import KeyValue
from tinykraft.group.group import Group
from tinykraft.group.records import offset_record
from tinykraft.group.shard import Shard

# The budget of one step, and the costs of a group and of a tombstone. Examining one offset costs 1.
STEP_COST, GROUP_COST, TOMBSTONE_COST = 1000, 3, 15
# A key costs 1 more for this many bytes, which keeps a batch far below max.message.bytes.
KEY_BYTES_PER_COST = 100
# Cleanup pauses while more records than this wait for the followers, since the commits of clients queue behind them.
UNCOMMITTED_MAX = 2000
RETRY_MS = 1000
IsExpired = Callable[[Group, str, OffsetCommitValue, int], bool]


class _Tombstones:
    """Collects the tombstones of the current step. `error` is the first error with which the log rejected any."""

    def __init__(self, shard: Shard) -> None:
        self.error = ErrorCode.NONE
        self._shard = shard
        self._records: list[KeyValue] = []
        self._cost = 0

    def add(self, record: KeyValue) -> None:
        self._records.append(record)
        self._cost += TOMBSTONE_COST + len(record[0]) // KEY_BYTES_PER_COST

    def ends_step(self, cost: int = 1) -> bool:
        """Count some work. When the step is full, write the tombstones; the caller must then yield."""
        self._cost += cost
        if self._cost < STEP_COST:
            return False
        self.write()
        return True

    def write(self) -> None:
        records, self._records, self._cost = self._records, [], 0
        if self.error is ErrorCode.NONE:
            self.error = self._shard.write_in_parts(records)


def expire_offsets(shard: Shard, is_expired: IsExpired, now_ms: int) -> Steps[None]:
    """Delete expired offsets, and empty groups that have none left. Offsets in open transactions are kept."""
    tombstones = _Tombstones(shard)
    for group_id in list(shard.groups):
        # How many of this group's offsets have a tombstone that is not written yet.
        unwritten = 0
        for key in list(shard.offsets.get(group_id, ())):
            group, value = shard.groups.get(group_id), shard.offsets.get(group_id, {}).get(key)
            if group and value and key not in shard.pending.of(group_id) and is_expired(group, key[0], value, now_ms):
                tombstones.add(offset_record(group_id, *key, None))
                unwritten += 1
            if tombstones.ends_step():
                unwritten = 0
                yield
        group = shard.groups.get(group_id)
        # `pending` has the offsets of open transactions.
        has_offsets = shard.pending.of(group_id) or len(shard.offsets.get(group_id, ())) > unwritten
        if group is not None and group.may_expire and not has_offsets:
            for record in group.tombstones():
                tombstones.add(record)
        if tombstones.ends_step(GROUP_COST):
            yield
        if tombstones.error is not ErrorCode.NONE:
            return
    tombstones.write()


def remove_stale_offsets(shard: Shard) -> Steps[ErrorCode]:
    """Make one pass that deletes the offsets of deleted topics. Return the error of a rejected write, or NONE."""
    tombstones, deletions = _Tombstones(shard), dict(shard.deleted_topics.deletions)
    for group_id in shard.groups_with_offsets():
        for key in shard.partitions_of(group_id):
            if key[0] in deletions and shard.has_stale_offset(group_id, key):
                tombstones.add(offset_record(group_id, *key, None))
            if tombstones.ends_step():
                yield
        if tombstones.ends_step(GROUP_COST):
            yield
        if tombstones.error is not ErrorCode.NONE:
            break
    tombstones.write()
    if tombstones.error is ErrorCode.NONE:
        for topic, deletion in deletions.items():
            # A topic that was deleted once more during this pass needs another.
            if shard.deleted_topics.deletions[topic] is deletion:
                del shard.deleted_topics.deletions[topic]
    return tombstones.error


def remove_offsets_of(shard: Shard, group_id: str) -> Steps[ErrorCode]:
    """Remove all offsets of a group, which must get no commits meanwhile. Returns why the log refused a write, or NONE."""
    tombstones = _Tombstones(shard)
    for key in shard.partitions_of(group_id):
        tombstones.add(offset_record(group_id, *key, None))
        if tombstones.ends_step():
            yield
        if tombstones.error is not ErrorCode.NONE:
            break
    tombstones.write()
    return tombstones.error


class Cleanup:
    """Runs one shard's cleanup: at most one expiry and one removal of stale offsets at a time. `in_slices` schedules a job."""

    def __init__(self, shard: Shard, in_slices: Callable[[Iterator[None]], None]) -> None:
        self._shard = shard
        self._journal = shard.journal
        self._in_slices = in_slices
        self._is_expiring = self._is_removing = False

    def expire(self, steps: Steps[None]) -> None:
        """Run these steps of `expire_offsets`, unless the last expiry has not ended."""

        def run() -> Iterator[None]:
            yield from steps
            self._is_expiring = False

        if not self._is_expiring:
            self._is_expiring = True
            self._in_slices(self._paced(run()))

    def remove_stale(self) -> None:
        """Write the tombstones for the shard's deleted topics. If the log refuses them, try again later."""

        def run() -> Iterator[None]:
            while self._shard.deleted_topics.deletions:
                if (yield from remove_stale_offsets(self._shard)) is not ErrorCode.NONE:
                    self._journal.after(RETRY_MS, lambda: self._in_slices(self._paced(run())))
                    return
            self._is_removing = False

        if self._shard.deleted_topics.deletions and not self._is_removing:
            self._is_removing = True
            self._in_slices(self._paced(run()))

    def _paced(self, steps: Iterator[None]) -> Iterator[None]:
        """Run the steps while the journal is open, with backpressure from the followers."""
        while self._journal.is_open and next(steps, steps) is None:  # A step yields None; the default means the end.
            yield
            if len(self._journal.uncommitted()) > UNCOMMITTED_MAX:
                self._journal.on_commit(lambda: self._in_slices(self._paced(steps)))
                return
