"""Tests of `PartitionLog` on a simulated disk: appending, duplicates, rolling segments, reading, timestamps and retention.

`batch(n)` builds a batch of n records whose timestamps grow by `step`, and `append(log, n)` appends one as a leader.
`records(log)` and `headers(log)` read the log back. `log.read` takes an offset, a byte limit and an exclusive upper offset. A
timestamp search runs in steps; `finish` completes it, and returns (timestamp, offset, leader epoch).
"""

from collections.abc import Callable
from itertools import pairwise
from typing import Any

import pytest
from tinykraft.clock.simulated import WALL_START_MS
from tinykraft.clock.slices import finish
from tinykraft.log.file_names import LEADER_EPOCHS
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.reader import ENDS_MAX
from tinykraft.storage.simulated import CrashMode
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import TimestampType, iter_batches
from tinykraft_wire.record.builder import RecordBatchBuilder, build_batch
from tinykraft_wire.record.records import iter_records

from .disk import Config, Disk, append, batch, headers, records

Later = list[tuple[int, Callable[[], None]]]  # Scheduled file removals, as (delay in ms, callback).


def code(call: Callable[[], object]) -> ErrorCode:
    """Return the code of the KafkaError that `call` must raise."""
    with pytest.raises(KafkaError) as caught:
        call()
    return caught.value.code


def several_segments(disk: Disk, batches: int = 30, **settings: Any) -> PartitionLog:
    """Return a log of batches with two records each (60 records by default), 100 ms apart."""
    log = disk.open(Config(**settings))
    for number in range(batches):
        append(log, 2, timestamp=WALL_START_MS + number * 100)
    assert len(log.segments) >= 3
    return log


# Appending.


def test_offsets_are_given_in_order() -> None:
    log = Disk().open()
    assert [append(log, count).first_offset for count in (3, 1, 2)] == [0, 3, 4]
    assert append(log).last_offset == 6
    assert log.log_end_offset == 7
    assert [header.partition_leader_epoch for header in headers(log)] == [0, 0, 0, 0]


def test_records_are_read_back_unchanged() -> None:
    log = Disk().open()
    made = batch(3, value=b"\0\xffvalue", timestamp=123)
    log.append_as_leader(made, 4, WALL_START_MS)  # The leader epoch and the current time follow the batch.
    expected = [record._replace(offset=number) for number, record in enumerate(iter_records(made))]
    assert records(log) == expected
    (buffer,) = log.read(0, 10_000, 3)
    assert bytes(buffer)[16:] == made[16:], "the batch is stored as it came, but for offset and epoch"


def test_duplicate_batch_gets_its_original_offsets() -> None:
    log = Disk().open()
    first = append(log, 3, producer_id=1, producer_epoch=0, base_sequence=0, timestamp=77)
    append(log, 2, producer_id=1, producer_epoch=0, base_sequence=3)
    again = append(log, 3, producer_id=1, producer_epoch=0, base_sequence=0)
    assert (again.first_offset, again.last_offset, again.duplicate) == (first.first_offset, first.last_offset, True)
    assert again.log_append_time_ms == 79, "as in Kafka, a duplicate gets the original batch's max timestamp"
    assert log.log_end_offset == 5
    assert code(lambda: append(log, producer_id=1, producer_epoch=0, base_sequence=9)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert log.log_end_offset == 5


def test_log_append_time_replaces_the_clients_timestamps() -> None:
    log = Disk().open(Config(message_timestamp_type="LogAppendTime"))
    info = log.append_as_leader(batch(3, timestamp=5), 0, WALL_START_MS + 7)
    assert info.log_append_time_ms == WALL_START_MS + 7
    (header,) = headers(log)
    assert (header.timestamp_type, header.max_timestamp) == (TimestampType.LOG_APPEND_TIME, WALL_START_MS + 7)
    assert {record.timestamp for record in records(log)} == {WALL_START_MS + 7}
    assert finish(log.offset_for_timestamp(WALL_START_MS + 7, 3)) == (WALL_START_MS + 7, 0, 0)


def test_create_time_topic_returns_no_log_append_time() -> None:
    assert append(Disk().open()).log_append_time_ms == -1


@pytest.mark.parametrize(
    ("config", "made", "expected"),
    [
        (Config(max_message_bytes=100), batch(), ErrorCode.MESSAGE_TOO_LARGE),
        (Config(segment_bytes=100), batch(), ErrorCode.RECORD_LIST_TOO_LARGE),
        (Config(cleanup_policy="compact"), build_batch([(None, b"v")]), ErrorCode.INVALID_RECORD),
        (Config(cleanup_policy="compact,delete"), build_batch([(None, b"v")]), ErrorCode.INVALID_RECORD),
        (Config(message_timestamp_after_max_ms=1000), batch(timestamp=WALL_START_MS + 1001), ErrorCode.INVALID_TIMESTAMP),
        (Config(message_timestamp_before_max_ms=1000), batch(timestamp=WALL_START_MS - 1001), ErrorCode.INVALID_TIMESTAMP),
        (Config(), batch() + batch(), ErrorCode.INVALID_RECORD),
        (Config(), batch()[:-1], ErrorCode.INVALID_RECORD),
        (Config(), batch()[:-1] + b"\xff", ErrorCode.CORRUPT_MESSAGE),
    ],
    ids=["large", "segment", "key", "key of both", "future", "past", "two", "cut", "crc"],
)
def test_rejected_batch_leaves_the_log_empty(config: Config, made: bytes, expected: ErrorCode) -> None:
    disk = Disk()
    log = disk.open(config)
    assert code(lambda: log.append_as_leader(made, 0, WALL_START_MS)) is expected
    assert (log.log_end_offset, log.size_bytes, log.epochs.entries) == (0, 0, [])


def test_new_settings_apply_to_an_open_log() -> None:
    log = Disk().open()
    append(log)
    log.configure(Config(max_message_bytes=50))
    assert code(lambda: append(log)) is ErrorCode.MESSAGE_TOO_LARGE


def test_brokers_own_batches_ignore_max_message_bytes() -> None:
    log = Disk().open(Config(max_message_bytes=50))
    assert log.append_own(batch(2), 3, WALL_START_MS).last_offset == 1
    assert log.epochs.entries == [(3, 0)]


# Rolling.


def test_segment_rolls_at_segment_bytes() -> None:
    log = several_segments(Disk(), segment_bytes=500)
    assert all(segment.size <= 500 for segment in log.segments)
    assert [segment.base_offset for segment in log.segments] == sorted({segment.base_offset for segment in log.segments})
    assert [record.offset for record in records(log)] == list(range(60))


def test_segment_rolls_after_segment_ms() -> None:
    log = Disk().open(Config(segment_ms=1000, segment_bytes=10**6))
    for timestamp in (0, 500, 1000, 1001, 2001, 2002):
        append(log, timestamp=WALL_START_MS + timestamp)
    assert [segment.base_offset for segment in log.segments] == [0, 3, 5]


@pytest.mark.parametrize("index_bytes", [4, 23, 24, 48])
def test_segment_rolls_when_an_index_is_full(index_bytes: int) -> None:
    disk = Disk()
    log = disk.open(Config(segment_index_bytes=index_bytes, index_interval_bytes=0, segment_bytes=10**6))
    for number in range(20):
        append(log, timestamp=WALL_START_MS + number)
    bases = [segment.base_offset for segment in log.segments]
    assert len(bases) > 3
    assert len(set(bases)) == len(bases), "no two segments share their files"
    assert [record.offset for record in records(log)] == list(range(20))
    if index_bytes >= 24:
        log.active.seal()
        assert all(segment.time_index.size_bytes <= index_bytes for segment in log.segments)


def test_a_roll_leaves_a_snapshot_of_the_producers() -> None:
    disk = Disk()
    log = disk.open(Config(segment_bytes=500))
    for number in range(10):
        append(log, producer_id=3, producer_epoch=0, base_sequence=number)
    assert len(log.segments) > 1
    for segment in log.segments[1:]:
        assert f"{segment.base_offset:020d}.snapshot" in disk.names()


# Reading.


def test_log_can_be_read_to_its_end_from_every_offset() -> None:
    log = several_segments(Disk())
    for offset in range(log.log_end_offset):
        first = next(headers(log, offset))
        assert first.base_offset <= offset <= first.last_offset
        assert [header.next_offset for header in headers(log, offset)][-1] == log.log_end_offset


@pytest.mark.parametrize("max_bytes", [1, 200, 500, 10**6])
def test_read_returns_only_whole_batches(max_bytes: int) -> None:
    log = several_segments(Disk())
    for offset in range(0, log.log_end_offset, 3):
        (buffer,) = log.read(offset, max_bytes, log.log_end_offset)
        found = list(iter_batches(buffer))
        assert sum(header.size for header, _ in found) == len(buffer)
        assert len(buffer) <= max_bytes or len(found) == 1
        assert log.slice(offset, 1, log.log_end_offset, at_least_one=False) is None


def test_read_stops_at_the_upper_offset() -> None:
    log = several_segments(Disk())
    for upper in range(0, log.log_end_offset + 1, 2):
        buffers = log.read(0, 10**6, upper)
        assert all(header.next_offset <= upper for buffer in buffers for header, _ in iter_batches(buffer))
        assert bool(buffers) == (upper > 0)


def test_read_at_or_beyond_the_end_returns_nothing() -> None:
    log = Disk().open()
    assert log.read(0, 100, 0) == []
    append(log)
    assert log.read(1, 100, 1) == []
    assert log.read(5, 100, 9) == []


def test_reads_are_correct_with_more_readers_than_cached_positions() -> None:
    """The readers take turns, so they evict each other's cached file positions."""
    log = several_segments(Disk())
    positions = [number % 7 for number in range(ENDS_MAX * 2)]
    while any(position < log.log_end_offset for position in positions):
        for reader, position in enumerate(positions):
            if position >= log.log_end_offset:
                continue
            (buffer,) = log.read(position, 300, log.log_end_offset)
            found = [header for header, _ in iter_batches(buffer)]
            assert found[0].base_offset <= position <= found[0].last_offset
            positions[reader] = found[-1].next_offset
    append(log)
    assert len(log.read(log.log_end_offset - 1, 300, log.log_end_offset)) == 1, "a reader at the old end finds the new batch"


def test_reader_at_the_end_of_a_segment_continues_after_a_roll() -> None:
    """The reader ended at the end of a segment that was active then."""
    log = Disk().open()
    append(log)
    log.read(0, 10**6, 1)
    log.roll(WALL_START_MS)
    append(log)
    assert [header.base_offset for header in headers(log, 1)] == [1]


# Times.


def test_timestamp_lookup_finds_the_first_record_at_or_after_it() -> None:
    log = several_segments(Disk())
    every = records(log)
    for wanted in range(WALL_START_MS - 1, WALL_START_MS + 3000, 37):
        expected = next(((r.timestamp, r.offset) for r in every if r.timestamp >= wanted), None)
        found = finish(log.offset_for_timestamp(wanted, log.log_end_offset))
        assert (found[:2] if found else None) == expected


def test_timestamp_lookup_handles_out_of_order_timestamps() -> None:
    log = Disk().open(Config(segment_bytes=300))
    for timestamp in (500, 900, 100, 200, 950, 300):
        append(log, timestamp=timestamp)
    assert len(log.segments) > 2
    found = {wanted: finish(log.offset_for_timestamp(wanted, 6)) for wanted in (100, 501, 901, 951)}
    assert {wanted: match and match.offset for wanted, match in found.items()} == {100: 0, 501: 1, 901: 4, 951: None}


def test_timestamp_lookup_ignores_records_above_the_upper_offset() -> None:
    log = Disk().open()
    append(log, 1, timestamp=100)
    append(log, 1, timestamp=200)
    assert finish(log.offset_for_timestamp(150, 2)) is not None
    assert finish(log.offset_for_timestamp(150, 1)) is None


def test_timestamp_lookup_returns_the_records_leader_epoch() -> None:
    log = Disk().open()
    append(log, epoch=2, timestamp=100)
    append(log, epoch=6, timestamp=200)
    assert finish(log.offset_for_timestamp(101, 2)) == (200, 1, 6)


def test_max_timestamp_lookup_finds_the_first_record_with_it() -> None:
    log = Disk().open(Config(segment_bytes=300))
    assert finish(log.max_timestamp_offset(log.log_end_offset)) is None
    for timestamp in (500, 900, 100, 900, 300):
        append(log, 2, timestamp=timestamp, step=0)
    assert finish(log.max_timestamp_offset(log.log_end_offset)) == (900, 2, 0)


@pytest.mark.parametrize("wrong_offset", [2, 2**31 - 1])
def test_timestamp_lookups_continue_after_a_record_whose_offset_is_beyond_the_log(wrong_offset: int) -> None:
    log, builder = Disk().open(), RecordBatchBuilder()
    builder.append(100, None, b"a", offset=wrong_offset)
    builder.append(110, None, b"b")
    log.append_own(builder.build(), 0, 0)
    assert finish(log.offset_for_timestamp(105, 2)) == finish(log.max_timestamp_offset(2)) == (110, 1, 0)
    assert finish(log.offset_for_timestamp(100, 2)) is None
    assert finish(log.offset_for_timestamp(105, 1)) is None


def test_timestamp_lookups_ignore_records_without_a_timestamp() -> None:
    log = Disk().open()
    append(log, timestamp=-1, step=0)
    assert finish(log.max_timestamp_offset(log.log_end_offset)) is None
    assert finish(log.offset_for_timestamp(0, 1)) is None


# Leader epochs.


def test_end_offset_of_an_epoch_is_the_start_of_the_next() -> None:
    log = Disk().open()
    for epoch in (1, 1, 4):
        append(log, epoch=epoch)
    assert [log.end_offset_for_epoch(epoch) for epoch in (0, 1, 3, 4, 5)] == [(0, 0), (1, 2), (1, 2), (4, 3), (-1, -1)]


def test_epoch_checkpoint_is_written_with_the_first_records_or_the_next_flush() -> None:
    """Writing it lazily avoids file I/O when many partitions change their leader at once."""
    disk = Disk()
    log = disk.open()
    log.assign_epoch(0, 0)
    assert LEADER_EPOCHS not in disk.names()
    append(log, epoch=1)
    assert disk.read(LEADER_EPOCHS) == b"0\n1\n1 0\n"  # Version, count, and one "epoch offset" line per entry.
    log.assign_epoch(5, 1)
    assert disk.read(LEADER_EPOCHS) == b"0\n1\n1 0\n"
    log.flush_soon(lambda error: None)
    disk.settle()
    assert disk.read(LEADER_EPOCHS) == b"0\n2\n1 0\n5 1\n"
    log.assign_epoch(7, 1)
    log.close(clean=True)
    assert disk.read(LEADER_EPOCHS) == b"0\n2\n1 0\n7 1\n"


@pytest.mark.parametrize("mode", ["process", "torn"])
@pytest.mark.parametrize("flushed", [0, 1, 2, 3])
def test_epochs_that_were_not_written_are_read_from_the_batches(flushed: int, mode: CrashMode) -> None:
    """The node crashes at different points between the leader changes and the flush."""
    disk = Disk()
    log = disk.open()
    log.assign_epoch(0, 0)
    for epoch in (1, 4, 6):
        log.assign_epoch(epoch, log.log_end_offset)
        append(log, 2, epoch=epoch)
        if epoch <= (0, 1, 4, 6)[flushed]:  # Only the first `flushed` epochs are fsynced.
            log.flush_soon(lambda error: None)
            disk.settle()
    durable, point = log.persisted_end_offset, log.durability.recovery_point
    before = log.epochs.entries
    disk.crash(3, mode)
    again = disk.open(recovery_point=point)
    assert durable == 2 * flushed <= again.log_end_offset
    assert again.epochs.entries == [entry for entry in before if entry[1] < again.log_end_offset]


# Retention.


def retained(disk: Disk, log: PartitionLog, now_ms: int, high_watermark: int | None = None) -> tuple[int, Later]:
    """Apply retention; return the number of deleted segments, and the file removals that it has scheduled."""
    later: Later = []
    upper = log.log_end_offset if high_watermark is None else high_watermark
    log.call_later = lambda delay_ms, call: later.append((delay_ms, call))
    list(log.scan_expired(now_ms))
    return log.apply_retention(now_ms, upper), later


def test_segments_older_than_retention_ms_are_deleted() -> None:
    disk = Disk()
    log = several_segments(disk, retention_ms=1000)
    second = log.segments[1]
    now = log.segments[0].max_timestamp + 1000
    assert retained(disk, log, now)[0] == 0, "a segment exactly retention.ms old is kept"
    dropped, later = retained(disk, log, now + 1)
    assert dropped == 1
    assert (log.log_start_offset, log.segments[0]) == (second.base_offset, second)
    assert log.epochs.entries == [(0, second.base_offset)]
    assert [record.offset for record in records(log)] == list(range(second.base_offset, 60))
    assert sum(name.endswith(".deleted") for name in disk.names()) == 3
    ((delay, remove),) = later
    assert delay == 60_000
    remove()
    assert sum(name.endswith(".deleted") for name in disk.names()) == 3, "a worker removes the files, which may be large"
    disk.settle()
    assert not any(name.endswith(".deleted") for name in disk.names())


def test_retention_ms_can_delete_all_records() -> None:
    disk = Disk()
    log = several_segments(disk, retention_ms=1000)
    assert retained(disk, log, WALL_START_MS + 10**9)[0] >= 3
    assert (log.log_start_offset, log.log_end_offset, len(log.segments), log.size_bytes) == (60, 60, 1, 0)
    assert append(log).first_offset == 60
    disk.crash()
    again = disk.open()
    assert (again.log_start_offset, again.log_end_offset) == (60, 61)


def test_an_empty_log_is_left_alone() -> None:
    disk = Disk()
    log = disk.open(Config(retention_ms=1, retention_bytes=0))
    assert retained(disk, log, WALL_START_MS + 10**9)[0] == 0
    assert len(log.segments) == 1


def test_segments_beyond_retention_bytes_are_deleted() -> None:
    disk = Disk()
    log = several_segments(disk)
    keep = log.segments[-1].size + log.segments[-2].size
    log.configure(Config(retention_bytes=keep))
    before = len(log.segments)
    assert retained(disk, log, WALL_START_MS)[0] == before - 2
    assert log.size_bytes == keep
    log.configure(Config(retention_bytes=keep - 1))
    assert retained(disk, log, WALL_START_MS)[0] == 0, "at least retention.bytes must remain"


def test_retention_keeps_segments_above_the_high_watermark() -> None:
    disk = Disk()
    log = several_segments(disk, retention_ms=1, retention_bytes=0)
    border = log.segments[1].base_offset
    assert retained(disk, log, WALL_START_MS + 10**9, border - 1)[0] == 0
    assert retained(disk, log, WALL_START_MS + 10**9, border)[0] == 1


def test_unlimited_retention_deletes_nothing() -> None:
    disk = Disk()
    log = several_segments(disk)
    assert retained(disk, log, WALL_START_MS + 10**15)[0] == 0


@pytest.mark.parametrize(("policy", "goes"), [("compact", False), ("delete", True), ("compact,delete", True)])
def test_retention_applies_only_if_the_cleanup_policy_includes_delete(policy: str, goes: bool) -> None:
    disk = Disk()
    log = several_segments(disk, cleanup_policy=policy, retention_ms=1, retention_bytes=0)
    assert bool(retained(disk, log, WALL_START_MS + 10**9)[0]) is goes


def test_producer_snapshot_is_deleted_with_its_segment() -> None:
    disk = Disk()
    log = several_segments(disk, retention_ms=1000)
    base = log.segments[1].base_offset
    assert f"{base:020d}.snapshot" in disk.names()
    retained(disk, log, log.segments[1].max_timestamp + 1001)
    assert f"{base:020d}.snapshot" not in disk.names()


def test_read_of_a_deleted_offset_starts_at_the_log_start() -> None:
    disk = Disk()
    log = several_segments(disk, retention_ms=1000)
    log.read(0, 300, 60)
    retained(disk, log, log.segments[0].max_timestamp + 1001)
    found = next(headers(log, 2))
    assert found.base_offset == log.log_start_offset


def test_jitter_closes_each_segment_at_another_age() -> None:
    log = Disk().open(Config(segment_ms=1000, segment_jitter_ms=500))
    for now_ms in range(0, 8000, 50):
        log.append_as_leader(build_batch([(b"k", b"v")], now_ms), 0, now_ms)
    ages_ms = {50 * (after.base_offset - before.base_offset) for before, after in pairwise(log.segments)}
    assert len(ages_ms) > 2
    assert 500 < min(ages_ms) <= max(ages_ms) <= 1050


def test_a_failed_roll_at_a_large_gap_leaves_the_end_offset() -> None:
    disk = Disk()
    log = disk.open()
    append(log)
    far = batch(base_offset=2**32, leader_epoch=0)
    disk.storage.capacity_bytes = disk.storage.used_bytes
    assert code(lambda: log.append_as_follower(far)) is ErrorCode.KAFKA_STORAGE_ERROR
    assert log.log_end_offset == 1
    disk.storage.capacity_bytes = None
    log.append_as_follower(far)
    assert [header.base_offset for header in headers(log)] == [0, 2**32]


def test_a_follower_copies_batches_from_before_segment_bytes_was_lowered() -> None:
    log = Disk().open(Config(segment_bytes=100))
    log.append_as_follower(batch(base_offset=0, leader_epoch=0) + batch(base_offset=1, leader_epoch=0))
    assert [segment.base_offset for segment in log.segments] == [0, 1]


def test_a_reader_that_continues_where_it_stopped_needs_no_lookup_in_the_index(monkeypatch: pytest.MonkeyPatch) -> None:
    log = Disk().open()
    for _ in range(3):
        append(log)
    log.read(0, 1, log.log_end_offset)
    monkeypatch.delattr(type(log.active), "position_of")  # An index lookup would now raise.
    assert [header.base_offset for header in headers(log, 1, max_bytes=1)] == [1, 2]
