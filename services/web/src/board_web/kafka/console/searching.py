"""Searches a topic across its partitions, oldest or newest record first, in steps of bounded size.

Kafka has no index of keys or texts, so a search reads the log. The server keeps no state: each step returns a `Cursor`, which
has passed exactly the records that were examined. So the next step misses and repeats none. A partition is finished when a step
reaches its other end. One that cannot be read stays in the cursor.
"""

import heapq
import math
import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import NamedTuple, Self

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Query
from tinykraft_cluster.records import Excerpt, Marker, Unreadable, offset_at, scan, scan_back
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.kafka.console import contents
from board_web.kafka.console.brokers import ask_each
from board_web.kafka.console.matching import Criteria, matches
from board_web.kafka.console.topic_pages import Topic

# The bounds of one step. `scan` also bounds the bytes from each partition.
RECORDS_MAX, PARTITIONS_MAX, MATCHES_MAX = 2000, 8, 25
CURSOR_PARTITIONS_MAX = 100  # This keeps a URL short, however many partitions the topic has.
CHUNK_RECORDS = 100  # The services tell of this many posts or comments in one request whether they are public.
_NOT_BEGUN = 0  # As an offset in a cursor. A backward search that reaches 0 is finished, so the value is free there too.
_CURSOR = re.compile(rf"\d{{1,9}}(_\d{{1,9}}-\d{{1,18}}){{0,{CURSOR_PARTITIONS_MAX}}}", re.ASCII)


@dataclass(frozen=True)
class Cursor:
    """Where a search continues: at `offsets` by partition. The partitions from `next_partition` on are not begun.

    A search that begins with the newest record continues before these offsets.
    """

    next_partition: int
    offsets: Mapping[int, int]

    def encode(self, topic: Topic) -> str:
        """Return a text such as `TOPIC-ID.3_0-120_2-98`. A recreated topic has another id, and other records at these offsets."""
        pairs = "".join(f"_{index}-{offset}" for index, offset in self.offsets.items())
        return f"{topic.partitions[0].topic_id}.{self.next_partition}{pairs}"

    @classmethod
    def decode(cls, text: str, topic: Topic) -> Self:
        """Raises ValueError if the text is no cursor of this topic."""
        topic_id, _, position = text.rpartition(".")
        if topic_id != topic.partitions[0].topic_id or not _CURSOR.fullmatch(position):
            raise ValueError(f"{text!r} is no cursor of {topic.name}")
        next_partition, *numbers = map(int, re.split("[_-]", position))
        offsets = dict(zip(numbers[::2], numbers[1::2], strict=True))
        if not max(offsets, default=-1) < next_partition <= len(topic.partitions):
            raise ValueError(f"{text!r} names a partition that {topic.name} does not have")
        return cls(next_partition, offsets)


START = Cursor(0, {})


@dataclass(frozen=True)
class Step:
    """The result of one step. `rows` has the matches and the unreadable batches, each with its partition's index."""

    rows: list[tuple[int, contents.Entry]]
    cursor: Cursor
    unavailable: list[int]


class _Item(NamedTuple):
    partition: int
    record: Record | Unreadable | Marker
    cursor_offset: int  # A cursor with this offset continues with this record.


class _Scan(NamedTuple):
    """What a step has read of one partition. `items` are in the order of the search, and `has_more` tells if others follow."""

    excerpt: Excerpt
    items: list[_Item]
    next_offset: int
    has_more: bool


_NOTHING = _Scan(Excerpt(0, 0, ()), [], 0, has_more=False)


def step(
    cluster: Cluster, topic: Topic, criteria: Criteria, cursor: Cursor, *, for_staff: bool, newest_first: bool = False
) -> Step:
    """Search on from the cursor. Raises Unavailable if a service cannot tell what is public."""
    next_partition = min(len(topic.partitions), cursor.next_partition + CURSOR_PARTITIONS_MAX - len(cursor.offsets))
    offsets = {**cursor.offsets, **dict.fromkeys(range(cursor.next_partition, next_partition), _NOT_BEGUN)}
    scans, unavailable = _scan_partitions(cluster, topic, offsets, criteria.from_ms, newest_first=newest_first)
    items = islice(_merged(scans, newest_first=newest_first), RECORDS_MAX)

    found: list[_Item] = []
    examined: Counter[int] = Counter()
    for item, is_shown in _examine(items, criteria, topic.name, for_staff=for_staff):
        examined[item.partition] += 1
        if is_shown:
            found.append(item)
        if len(found) == MATCHES_MAX:
            break
    for index, scanned in scans.items():
        # This also passes the offsets that have no record, as after compaction.
        if unexamined := scanned.items[examined[index] :]:
            offsets[index] = unexamined[0].cursor_offset
        elif scanned.has_more:
            offsets[index] = scanned.next_offset
        else:
            del offsets[index]

    entries = contents.entries(topic.name, [item.record for item in found], for_staff=for_staff)
    rows = [
        (item.partition, contents.with_outcome(entry, scans[item.partition].excerpt))
        for item, entry in zip(found, entries, strict=True)
    ]
    return Step(rows, Cursor(next_partition, offsets), unavailable)


def is_finished(topic: Topic, cursor: Cursor) -> bool:
    return not cursor.offsets and cursor.next_partition == len(topic.partitions)


def progress(topic: Topic, cursor: Cursor, *, newest_first: bool = False) -> tuple[int, int]:
    """Return how many offsets the cursor has passed, and how many there are in the partitions whose size is known."""
    passed = total = 0
    for partition in topic.partitions:
        start, end = partition.log_start, partition.log_end
        if start is None or end is None:
            continue
        total += end - start
        offset = cursor.offsets.get(partition.index)
        if partition.index >= cursor.next_partition or offset == _NOT_BEGUN:
            continue
        if offset is None:
            passed += end - start
        else:
            within_log = min(max(offset, start), end)
            passed += end - within_log if newest_first else within_log - start
    return passed, total


def _scan_partitions(
    cluster: Cluster, topic: Topic, offsets: Mapping[int, int], from_ms: int | None, *, newest_first: bool
) -> tuple[dict[int, _Scan], list[int]]:
    """Read on in some partitions. Return the scans by partition, and the partitions that cannot be read."""
    partitions = [partition for partition in topic.partitions if partition.index in offsets]
    # Those whose leader was silent in the snapshot come last, so that they do not hold up the others.
    partitions.sort(key=lambda partition: partition.log_end is None)
    requests: dict[int, tuple[int, Query[_Scan]]] = {}
    read = _scan_back if newest_first else _scan
    unavailable: list[int] = []
    for partition in partitions:
        if partition.leader is None:
            unavailable.append(partition.index)
        elif len(requests) < PARTITIONS_MAX:
            requests[partition.index] = partition.leader, partial(read, partition, offsets[partition.index], from_ms)
    responses = zip(requests, ask_each(cluster, requests.values()), strict=True)
    scans = {index: response for index, response in responses if response is not None}
    return scans, sorted([*unavailable, *requests.keys() - scans.keys()])


async def _scan(partition: Partition, offset: int, from_ms: int | None, connection: Connection) -> _Scan:
    address = partition.topic, partition.index
    # The time index gives the start. It cannot give the end, because a later record may have an earlier timestamp.
    if from_ms is not None and offset == _NOT_BEGUN:
        first_offset = await offset_at(connection, address, max(0, from_ms))
        if first_offset is None:
            return _NOTHING
        offset = first_offset
    excerpt, next_offset = await scan(connection, address, offset, RECORDS_MAX)
    items = [_Item(partition.index, record, record.offset) for record in excerpt.records]
    return _Scan(excerpt, items, next_offset, has_more=next_offset < excerpt.log_end)


async def _scan_back(partition: Partition, offset: int, from_ms: int | None, connection: Connection) -> _Scan:
    address = partition.topic, partition.index
    first_offset = 0 if from_ms is None else await offset_at(connection, address, max(0, from_ms))
    if first_offset is None:
        return _NOTHING
    excerpt, next_offset = await scan_back(connection, address, None if offset == _NOT_BEGUN else offset, RECORDS_MAX)
    records = [record for record in reversed(excerpt.records) if _offset_after(record) > first_offset]
    items = [_Item(partition.index, record, _offset_after(record)) for record in records]
    return _Scan(excerpt, items, next_offset, has_more=next_offset > max(first_offset, excerpt.log_start))


def _merged(scans: Mapping[int, _Scan], *, newest_first: bool) -> Iterator[_Item]:
    """Yield the records by timestamp, but those of one partition always by offset."""

    def rank(item: _Item) -> float:
        if isinstance(item.record, Unreadable):
            return -math.inf  # It has no timestamp, and must not hold up the records that follow it.
        return -item.record.timestamp if newest_first else item.record.timestamp

    for item in heapq.merge(*(scanned.items for scanned in scans.values()), key=rank):
        yield item
        scanned = scans[item.partition]
        if item is scanned.items[-1] and scanned.has_more:
            return  # This partition's next record may come before what is left of the others.


def _examine(items: Iterator[_Item], criteria: Criteria, topic: str, *, for_staff: bool) -> Iterator[tuple[_Item, bool]]:
    """Yield each item, and whether it is shown. An unreadable batch is, because it may hold a match."""
    while chunk := list(islice(items, CHUNK_RECORDS)):
        records = [item.record for item in chunk if isinstance(item.record, Record)]
        results = iter(matches(criteria, topic, records, for_staff=for_staff))
        for item in chunk:
            yield item, next(results) if isinstance(item.record, Record) else isinstance(item.record, Unreadable)


def _offset_after(record: Record | Unreadable | Marker) -> int:
    return (record.last if isinstance(record, Unreadable) else record.offset) + 1
