"""Reads records of one Kafka partition for display: the newest ones before an offset, or those from an offset or a time on.

Each function needs a `Connection` to the partition's leader; `conversation.ask_once` provides one. A scan stops after
`READ_BYTES_MAX` bytes. A batch that is damaged, has more than `BATCH_RECORDS_MAX` records, or decompresses to more than
`BATCH_BYTES_MAX` bytes is reported as `Unreadable`. Offsets can have gaps, because of compaction and transaction markers.
"""

from collections import deque
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from tinykraft_wire.record.batch import BatchHeader, iter_batches
from tinykraft_wire.record.markers import read_marker
from tinykraft_wire.record.records import Record, iter_records

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.queries import EARLIEST, LATEST, READ_COMMITTED, READ_UNCOMMITTED, offsets
from tinykraft_cluster.record_times import FETCH_VERSION, batches_of, bytes_of
from tinykraft_cluster.values import TopicPartition

FETCH_BYTES = 1 << 20
READ_BYTES_MAX = 4 << 20
BATCH_BYTES_MAX = 16 << 20
BATCH_RECORDS_MAX = 20_000
# How often the range of offsets is widened (after compaction left too few records) or narrowed (if it has too many bytes).
RANGES_MAX = 5
WIDER, NARROWER = 8, 5  # The factors by which the range grows and shrinks.


@dataclass(frozen=True)
class Unreadable:
    """A batch from `offset` to `last`, and why its records cannot be shown."""

    offset: int
    last: int
    problem: str


@dataclass(frozen=True)
class Marker:
    """A transaction marker: the control record that commits or aborts a producer's transaction in this partition."""

    offset: int
    timestamp: int
    producer_id: int
    committed: bool


class Outcome(StrEnum):
    """The outcome of the transaction that a record belongs to.

    It is UNKNOWN if the record lies after the last stable offset and its marker was not found within `READ_BYTES_MAX` bytes.
    """

    COMMITTED = "committed"
    ABORTED = "aborted"
    OPEN = "open"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Excerpt:
    """Some records of a partition in offset order, with the partition's first offset and its high watermark.

    Only `scan`, `scan_back` and `before(..., with_transactions=True)` include markers in `records` and fill in the remaining
    fields: `last_stable` is the last stable offset, and `producers` and `outcomes` map the offset of each transactional record to
    its producer id and its `Outcome`.
    """

    log_start: int
    log_end: int
    records: tuple[Record | Unreadable | Marker, ...]
    last_stable: int | None = None
    producers: Mapping[int, int] = field(default_factory=dict)
    outcomes: Mapping[int, Outcome] = field(default_factory=dict)


_Batch = tuple[BatchHeader, memoryview]
_Entries = deque[tuple[Record | Unreadable | Marker, BatchHeader]]  # Each record with the header of its batch.


async def before(
    connection: Connection, partition: TopicPartition, offset: int | None, count: int, *, with_transactions: bool = False
) -> Excerpt:
    """Return the last `count` records before `offset`, or before the end of the log if `offset` is None.

    There may be fewer if the records are large or compaction has left wide gaps. `with_transactions` adds the markers and the
    outcome of each record's transaction. Raises KafkaError if the broker does not lead the partition or refuses a fetch.
    """
    log_start, log_end = await _range(connection, partition)
    end = log_end if offset is None else max(log_start, min(offset, log_end))
    size, is_narrowed = count, False
    entries: _Entries = deque(maxlen=count)
    # Read the last `size` offsets. Narrow the range if it has too many bytes, and widen it if it has too few records.
    for _ in range(RANGES_MAX):
        start = max(log_start, end - size)
        entries.clear()
        if not await _collect(connection, partition, range(start, end), entries, with_markers=with_transactions):
            size, is_narrowed = max(1, size // NARROWER), True
        elif len(entries) >= count or start == log_start or is_narrowed:  # A narrowed range is not widened again.
            break
        else:
            size *= WIDER
    excerpt = Excerpt(log_start, log_end, tuple(record for record, _ in entries))
    return await _with_transactions(connection, partition, excerpt, entries) if with_transactions else excerpt


async def scan(connection: Connection, partition: TopicPartition, offset: int, count: int) -> tuple[Excerpt, int]:
    """Return up to `count` records and markers from `offset` on, and the offset at which the next scan continues.

    It stops early once the decompressed records have `FETCH_BYTES`. The log is read to its end when the returned offset is at
    least the excerpt's `log_end`. Raises KafkaError if the broker does not lead the partition or refuses a fetch.
    """
    log_start, log_end = await _range(connection, partition)
    entries: _Entries = deque()
    next_offset = await _collect_first(connection, partition, range(max(offset, log_start), log_end), entries, count)
    excerpt = Excerpt(log_start, log_end, tuple(record for record, _ in entries))
    return await _with_transactions(connection, partition, excerpt, entries), next_offset


async def _collect_first(connection: Connection, partition: TopicPartition, span: range, entries: _Entries, count: int) -> int:
    """Append the first records in a range of offsets to `entries`, and return the first offset that was not read."""
    next_offset, bytes_left = span.stop, FETCH_BYTES  # If there is no batch, compaction has emptied the range.
    async for header, batch in _batches(connection, partition, span):
        for record in _decode_batch(header, batch):
            if _last(record) < span.start:
                continue
            entries.append((record, header))
            bytes_left -= _size(record)
            if len(entries) >= count or bytes_left <= 0:
                return _last(record) + 1
        next_offset = header.next_offset
    return next_offset


async def scan_back(connection: Connection, partition: TopicPartition, offset: int | None, count: int) -> tuple[Excerpt, int]:
    """Return up to `count` records and markers just before `offset`, and the offset before which the next scan continues.

    None stands for the end of the log. Unlike `before`, it leaves out no record between the two offsets. The log is read to its
    start when the returned offset is at most the excerpt's `log_start`. It stops early and raises as `scan` does.
    """
    log_start, log_end = await _range(connection, partition)
    end = log_end if offset is None else max(log_start, min(offset, log_end))
    start, size = end, count
    for _ in range(RANGES_MAX):
        batches, start = await _last_batches(connection, partition, range(max(log_start, start - size), start))
        if batches or start == log_start:
            break
        size *= WIDER  # Compaction has emptied this range.
    entries: _Entries = deque()
    next_offset = _collect_last(batches, range(start, end), entries, count)
    excerpt = Excerpt(log_start, log_end, tuple(record for record, _ in entries))
    return await _with_transactions(connection, partition, excerpt, entries), next_offset


async def _last_batches(connection: Connection, partition: TopicPartition, span: range) -> tuple[list[_Batch], int]:
    """Return the batches at the end of a range of offsets, and the offset from which on they are complete.

    Kafka fetches only forwards. So a range with too many bytes is narrowed until one read reaches its end.
    """
    while True:
        batches = [batch async for batch in _batches(connection, partition, span)]
        reached = max((header.next_offset for header, _ in batches), default=span.stop)
        if reached >= span.stop:
            return [(header, batch) for header, batch in batches if header.base_offset < span.stop], span.start
        size = max(1, (reached - span.start) // NARROWER)
        span = span[-size:]


def _collect_last(batches: list[_Batch], span: range, entries: _Entries, count: int) -> int:
    """Prepend the last records in a range of offsets to `entries`, and return the lowest offset that was read."""
    bytes_left = FETCH_BYTES
    for header, batch in reversed(batches):
        for record in reversed(list(_decode_batch(header, batch))):
            if _last(record) < span.start or record.offset >= span.stop:
                continue
            entries.appendleft((record, header))
            bytes_left -= _size(record)
            if len(entries) >= count or bytes_left <= 0:
                return record.offset
    return span.start


def _size(record: Record | Unreadable | Marker) -> int:
    if isinstance(record, Marker):
        return 0
    if isinstance(record, Unreadable):
        return BATCH_BYTES_MAX  # Up to this much was decompressed in vain.
    header_bytes = sum(1 + len(name) + len(value or b"") for name, value in record.headers)  # An empty header counts too.
    return len(record.key or b"") + len(record.value or b"") + header_bytes


async def _with_transactions(connection: Connection, partition: TopicPartition, excerpt: Excerpt, entries: _Entries) -> Excerpt:
    """Add the last stable offset, and the producer and outcome of each transactional record."""
    log_end = excerpt.log_end
    last_stable = min(log_end, await _offset(connection, partition, LATEST, READ_COMMITTED))
    batches = {record.offset: header for record, header in entries if header.is_transactional and not header.is_control}
    outcomes = await _outcomes(connection, partition, set(batches.values()), range(last_stable, log_end))
    return replace(
        excerpt,
        last_stable=last_stable,
        producers={record_offset: header.producer_id for record_offset, header in batches.items()},
        outcomes={record_offset: outcomes[header] for record_offset, header in batches.items()},
    )


async def offset_at(connection: Connection, partition: TopicPartition, timestamp_ms: int) -> int | None:
    """Return the offset of the first record whose timestamp is `timestamp_ms` or later, or None if there is none.

    Raises KafkaError if the broker does not lead the partition.
    """
    offset = await _offset(connection, partition, timestamp_ms)
    return offset if offset >= 0 else None


async def since(connection: Connection, partition: TopicPartition, offset: int) -> AsyncIterator[Record]:
    """Yield the records from `offset` to the end of the log, but stop after `READ_BYTES_MAX` bytes.

    Markers and unreadable batches are skipped; aborted records are not. Raises KafkaError if the broker does not lead the
    partition or refuses a fetch.
    """
    _, log_end = await _range(connection, partition)
    async for header, batch in _batches(connection, partition, range(offset, log_end)):
        for record in _decode_batch(header, batch):
            if isinstance(record, Record) and record.offset >= offset:
                yield record


async def _range(connection: Connection, partition: TopicPartition) -> tuple[int, int]:
    return await _offset(connection, partition, EARLIEST), await _offset(connection, partition, LATEST)


async def _offset(connection: Connection, partition: TopicPartition, timestamp: int, isolation: int = READ_UNCOMMITTED) -> int:
    """Look up an offset with ListOffsets. Raises KafkaError if this broker does not lead the partition."""
    by_partition = await offsets(connection, [partition], timestamp, isolation)
    if partition not in by_partition:
        raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    return by_partition[partition]


async def _collect(
    connection: Connection, partition: TopicPartition, span: range, entries: _Entries, *, with_markers: bool
) -> bool:
    """Append the records in a range of offsets to `entries`, and return whether the whole range was read."""
    position = span.start
    async for header, batch in _batches(connection, partition, span):
        if header.base_offset < span.stop and (with_markers or not header.is_control):
            entries.extend(
                (record, header)
                for record in _decode_batch(header, batch)
                if span.start <= _last(record) and record.offset < span.stop
            )
        position = header.next_offset
    return position >= span.stop


async def _outcomes(
    connection: Connection, partition: TopicPartition, batches: set[BatchHeader], unstable: range
) -> dict[BatchHeader, Outcome]:
    """Find each batch's outcome: from the leader's aborted list below the last stable offset, and from markers above it."""
    outcomes: dict[BatchHeader, Outcome] = {}
    for target in sorted(batches):  # One fetch usually decides several batches, which are then not fetched again.
        if target.base_offset < unstable.start and target not in outcomes:
            for header, is_aborted in batches_of(await _fetch(connection, partition, target.base_offset, READ_COMMITTED)):
                if header in batches:
                    outcomes[header] = Outcome.ABORTED if is_aborted else Outcome.COMMITTED
    open_batches = {header for header in batches if header.base_offset in unstable}
    position = min((header.base_offset for header in open_batches), default=unstable.stop)
    async for header, batch in _batches(connection, partition, range(position, unstable.stop)):
        position = header.next_offset
        if (marker := read_marker(batch, header)) is not None:  # A marker decides its producer's earlier batches.
            ended_batches = {
                pending
                for pending in open_batches
                if pending.producer_id == header.producer_id and pending.base_offset < header.base_offset
            }
            outcomes |= dict.fromkeys(ended_batches, Outcome.COMMITTED if marker.committed else Outcome.ABORTED)
            open_batches -= ended_batches
        if not open_batches:
            break
    for header in open_batches:
        # Without a marker up to the log's end, a transaction is open. The one at the last stable offset is open by definition.
        if position >= unstable.stop or header.base_offset == unstable.start:
            outcomes[header] = Outcome.OPEN
    return dict.fromkeys(batches, Outcome.UNKNOWN) | outcomes


def _last(record: Record | Unreadable | Marker) -> int:
    return record.last if isinstance(record, Unreadable) else record.offset


async def _batches(
    connection: Connection, partition: TopicPartition, span: range
) -> AsyncIterator[tuple[BatchHeader, memoryview]]:
    """Yield the batches in a range, up to READ_BYTES_MAX. If compaction removed its end, the next batch is yielded too."""
    position, bytes_left = span.start, READ_BYTES_MAX
    while position < span.stop and bytes_left > 0:
        records = bytes_of(await _fetch(connection, partition, position))
        fetch_offset = position
        for header, batch in iter_batches(records):
            yield header, batch
            position = header.next_offset
            bytes_left -= header.size  # A batch that the broker has cut comes again, and counts only then.
            if position >= span.stop:
                return
        if position == fetch_offset:  # the response had no whole batch
            return


async def _fetch(
    connection: Connection, partition: TopicPartition, offset: int, isolation: int = READ_UNCOMMITTED
) -> PartitionData:
    topic, index = partition
    fetch_partition = FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=FETCH_BYTES)
    topics = [FetchTopic(topic=topic, partitions=[fetch_partition])]
    request = FetchRequest(max_bytes=FETCH_BYTES, isolation_level=isolation, topics=topics)
    response = await connection.ask(request, FetchResponse, version_max=FETCH_VERSION)
    result = response.responses[0].partitions[0]
    if result.error_code != ErrorCode.NONE:
        raise KafkaError(error_of(result.error_code))
    return result


def _decode_batch(header: BatchHeader, batch: memoryview) -> Iterator[Record | Unreadable | Marker]:
    if header.records_count > BATCH_RECORDS_MAX:
        yield Unreadable(header.base_offset, header.last_offset, f"{header.records_count} records in one batch")
        return
    try:
        if not header.is_control:
            yield from list(iter_records(batch, header, BATCH_BYTES_MAX))  # decodes all first: a damaged batch yields no record
        elif (marker := read_marker(batch, header)) is not None:
            yield Marker(header.base_offset, header.max_timestamp, header.producer_id, marker.committed)
    except KafkaError as error:
        yield Unreadable(header.base_offset, header.last_offset, str(error))
