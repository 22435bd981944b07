"""Searches a topic across its partitions, oldest record first, in steps of bounded size.

Kafka has no index of keys or texts, so a search reads the log. The server keeps no state: each step returns a `Cursor`, which
has passed exactly the records that were examined. So the next step misses and repeats none. A partition is finished when a step
reaches its end. One that cannot be read stays in the cursor.
"""

import heapq
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import NamedTuple, Self

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Query
from tinykraft_cluster.records import Excerpt, Marker, Unreadable, offset_at, scan
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.console import contents
from board_web.console.brokers import ask_each
from board_web.console.matching import Criteria, matches
from board_web.console.topic_pages import Topic

# The bounds of one step. `scan` also bounds the bytes from each partition.
RECORDS_MAX, PARTITIONS_MAX, MATCHES_MAX = 2000, 8, 25
CURSOR_PARTITIONS_MAX = 100  # This keeps a URL short, however many partitions the topic has.
CHUNK_RECORDS = 100  # The services tell of this many posts or comments in one request whether they are public.
_CURSOR = re.compile(rf"\d{{1,9}}(_\d{{1,9}}-\d{{1,18}}){{0,{CURSOR_PARTITIONS_MAX}}}", re.ASCII)


@dataclass(frozen=True)
class Cursor:
    """Where a search continues: at `offsets` by partition, and at the start of each partition from `next_partition` on."""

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
    next_offset: int


def step(cluster: Cluster, topic: Topic, criteria: Criteria, cursor: Cursor, *, for_staff: bool) -> Step:
    """Search on from the cursor. Raises Unavailable if a service cannot tell what is public."""
    next_partition = min(len(topic.partitions), cursor.next_partition + CURSOR_PARTITIONS_MAX - len(cursor.offsets))
    offsets = {**cursor.offsets, **dict.fromkeys(range(cursor.next_partition, next_partition), 0)}
    scans, unavailable = _scan_partitions(cluster, topic, offsets, criteria.from_ms)

    found: list[_Item] = []
    for item, is_shown in _examine(islice(_merged(scans), RECORDS_MAX), criteria, topic.name, for_staff=for_staff):
        offsets[item.partition] = item.next_offset
        if is_shown:
            found.append(item)
        if len(found) == MATCHES_MAX:
            break
    for index, (excerpt, next_offset) in scans.items():
        # This also passes the offsets that have no record, as after compaction.
        unexamined = (record.offset for record in excerpt.records if _offset_after(record) > offsets[index])
        offsets[index] = next(unexamined, next_offset)
        if offsets[index] >= excerpt.log_end:
            del offsets[index]

    entries = contents.entries(topic.name, [item.record for item in found], for_staff=for_staff)
    rows = [
        (item.partition, contents.with_outcome(entry, scans[item.partition][0]))
        for item, entry in zip(found, entries, strict=True)
    ]
    return Step(rows, Cursor(next_partition, offsets), unavailable)


def is_finished(topic: Topic, cursor: Cursor) -> bool:
    return not cursor.offsets and cursor.next_partition == len(topic.partitions)


def progress(topic: Topic, cursor: Cursor) -> tuple[int, int]:
    """Return how many offsets the cursor has passed, and how many there are in the partitions whose size is known."""
    passed = total = 0
    for partition in topic.partitions:
        start, end = partition.log_start, partition.log_end
        if start is not None and end is not None:
            position = cursor.offsets.get(partition.index, end if partition.index < cursor.next_partition else start)
            passed += max(0, min(position, end) - start)
            total += end - start
    return passed, total


def _scan_partitions(
    cluster: Cluster, topic: Topic, offsets: Mapping[int, int], from_ms: int | None
) -> tuple[dict[int, tuple[Excerpt, int]], list[int]]:
    """Read on in some partitions. Return the results of `scan` by partition, and the partitions that cannot be read."""
    partitions = [partition for partition in topic.partitions if partition.index in offsets]
    # Those whose leader was silent in the snapshot come last, so that they do not hold up the others.
    partitions.sort(key=lambda partition: partition.log_end is None)
    requests: dict[int, tuple[int, Query[tuple[Excerpt, int]]]] = {}
    unavailable: list[int] = []
    for partition in partitions:
        if partition.leader is None:
            unavailable.append(partition.index)
        elif len(requests) < PARTITIONS_MAX:
            requests[partition.index] = partition.leader, partial(_scan, partition, offsets[partition.index], from_ms)
    responses = zip(requests, ask_each(cluster, requests.values()), strict=True)
    scans = {index: response for index, response in responses if response is not None}
    return scans, sorted([*unavailable, *requests.keys() - scans.keys()])


async def _scan(partition: Partition, offset: int, from_ms: int | None, connection: Connection) -> tuple[Excerpt, int]:
    address = partition.topic, partition.index
    # The time index gives the start. It cannot give the end, because a later record may have an earlier timestamp.
    if from_ms is not None and offset == 0:
        first_offset = await offset_at(connection, address, max(0, from_ms))
        if first_offset is None:
            return Excerpt(0, 0, ()), 0
        offset = first_offset
    return await scan(connection, address, offset, RECORDS_MAX)


def _merged(scans: Mapping[int, tuple[Excerpt, int]]) -> Iterator[_Item]:
    """Yield the records by timestamp, but those of one partition always by offset."""
    logs = [[_Item(index, record, _offset_after(record)) for record in excerpt.records] for index, (excerpt, _) in scans.items()]
    for item in heapq.merge(*logs, key=lambda item: 0 if isinstance(item.record, Unreadable) else item.record.timestamp):
        yield item
        excerpt, next_offset = scans[item.partition]
        if item.record is excerpt.records[-1] and next_offset < excerpt.log_end:
            return  # This partition's next record may be older than what is left of the others.


def _examine(items: Iterator[_Item], criteria: Criteria, topic: str, *, for_staff: bool) -> Iterator[tuple[_Item, bool]]:
    """Yield each item, and whether it is shown. An unreadable batch is, because it may hold a match."""
    while chunk := list(islice(items, CHUNK_RECORDS)):
        records = [item.record for item in chunk if isinstance(item.record, Record)]
        results = iter(matches(criteria, topic, records, for_staff=for_staff))
        for item in chunk:
            yield item, next(results) if isinstance(item.record, Record) else isinstance(item.record, Unreadable)


def _offset_after(record: Record | Unreadable | Marker) -> int:
    return (record.last if isinstance(record, Unreadable) else record.offset) + 1
