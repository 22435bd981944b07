"""Finds the evidence for the event trace: which groups have read a record, and what the console saw when the record was new.

The present ISR does not tell which brokers had a record at first, and an offset past a record does not tell that it was read.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import lru_cache, partial

from servicekit.consuming.read_ranges import ReadRange
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.group_details import commit_metadata
from tinykraft_cluster.values import Cluster, Position, TopicPartition
from tinykraft_wire.record.records import Record

from board_web.kafka.console import snapshots
from board_web.kafka.console.brokers import ask_each
from board_web.kafka.console.certainty import is_isr_known
from board_web.kafka.console.snapshot_store import HELD_MS
from board_web.kafka.console.snapshots import CURRENT_MS, Snapshot

# The precision of the binary search over snapshots, of which there are two a second.
PRECISION_MS = 250
CACHE_ENTRIES = 2048


@dataclass(frozen=True)
class SeenIsr:
    """The in-sync replicas of a partition in the snapshot of `at_ms`."""

    brokers: tuple[int, ...]
    at_ms: int


def confirmed_reads(cluster: Cluster, groups: Iterable[str], partition: TopicPartition, record: Record) -> dict[str, bool]:
    """Return whether each group's latest commit says that it has read the record. One without a response is left out."""
    groups_by_coordinator = defaultdict[int, list[str]](list)
    for name in groups:
        if name in cluster.groups:
            groups_by_coordinator[cluster.groups[name].coordinator].append(name)

    async def ask(names: list[str], connection: Connection) -> dict[str, bool]:
        ranges = {name: ReadRange.parse(text) for name, text in (await commit_metadata(connection, names, partition)).items()}
        return {name: read is not None and read.includes(record.offset, record.timestamp) for name, read in ranges.items()}

    responses = ask_each(cluster, [(coordinator, partial(ask, names)) for coordinator, names in groups_by_coordinator.items()])
    return {name: has_read for response in responses if response for name, has_read in response.items()}


def position_of(cluster: Cluster, group: str, partition: TopicPartition) -> Position | None:
    positions = cluster.groups[group].positions if group in cluster.groups else ()
    return next((position for position in positions if (position.topic, position.partition) == partition), None)


def commit_seen_ms(group: str, partition: TopicPartition, record: Record) -> int | None:
    """Return when the console saw a member of the group commit past the record, or None if it has not seen that."""
    try:
        return _commit_seen_ms(group, partition, record.offset, record.timestamp)
    except LookupError:
        return None


@lru_cache(CACHE_ENTRIES)
def _commit_seen_ms(group: str, partition: TopicPartition, offset: int, written_ms: int) -> int:
    """Raises LookupError, which is not cached. The result is, because a search decodes a dozen snapshots and pages repeat it."""

    def has_passed(snapshot: Snapshot) -> bool:
        position = position_of(snapshot.cluster, group, partition)
        return position is not None and (position.committed or 0) > offset

    before, after = _search(has_passed, written_ms, int(time.time() * 1000))
    if before is None or position_of(before.cluster, group, partition) is None or after.at_ms - before.at_ms > HELD_MS:
        raise LookupError  # The console was not looking when the offset moved.
    if not after.cluster.groups[group].members:
        raise LookupError  # Without members, a tool may have moved the offset.
    return after.at_ms


def isr_seen(partition: TopicPartition, record: Record, acknowledged_ms: int) -> SeenIsr | None:
    """Return the ISR that had the record just after its acknowledgement, or None if the console has not seen one."""
    try:
        return _isr_seen(partition, record.offset, record.timestamp, acknowledged_ms)
    except LookupError:
        return None


@lru_cache(CACHE_ENTRIES)
def _isr_seen(partition: TopicPartition, offset: int, written_ms: int, acknowledged_ms: int) -> SeenIsr:
    """Raises LookupError, which is not cached."""

    def is_replicated(snapshot: Snapshot) -> bool:
        cluster = snapshot.cluster
        log = cluster.partitions.get(partition)
        if log is None or snapshot.at_ms < written_ms or (log.log_end or 0) <= offset:
            return False
        # The ISR is read before the high watermark, so it can still list a broker that has died without this record.
        return is_isr_known(cluster, log, is_current=snapshot.is_current) and {*log.isr} <= {*cluster.alive}

    end_ms = acknowledged_ms + CURRENT_MS
    _, first = _search(is_replicated, acknowledged_ms, end_ms)
    if first.at_ms > end_ms:  # Even the oldest snapshot is too late.
        raise LookupError
    return SeenIsr(tuple(sorted(first.cluster.partitions[partition].isr)), first.at_ms)


def _search(condition: Callable[[Snapshot], bool], begin_ms: int, end_ms: int) -> tuple[Snapshot | None, Snapshot]:
    """Return the snapshots before and after the condition became true. The first is None if it was true from the beginning.

    Raises LookupError if it is not true at the end.
    """
    before, after = snapshots.past(begin_ms), snapshots.past(end_ms)
    if before is None or after is None or not condition(after):
        raise LookupError
    if condition(before):
        return None, before
    while end_ms - begin_ms > PRECISION_MS:
        middle_ms = (begin_ms + end_ms) // 2
        snapshot = snapshots.past(middle_ms)
        if snapshot is None:
            raise LookupError
        if condition(snapshot):
            after, end_ms = snapshot, middle_ms
        else:
            before, begin_ms = snapshot, middle_ms
    return before, after
