"""Tests of compacting single batches, without a disk: which records, tombstones and transaction markers remain.

A delete horizon is the time, stored in a batch's header, after which its tombstones or its marker may be removed.

`NewestOffsets` is the offset map: the newest offset of each key in the dirty (not yet compacted) part. An empty one stands for a
later round, in which the batches are in the clean part. The second argument of `build_batch` is the timestamp, and `finish` runs
a stepwise generator to its result.
"""

import random
from collections.abc import Iterable, Iterator, Mapping

import pytest
from tinykraft.clock.slices import finish
from tinykraft.log.compaction import HASH_BYTES, LATEST_MS, OFFSETS_PER_STEP, Compaction, NewestOffsets
from tinykraft.log.decoding import DECOMPRESSED_PER_STEP_BYTES
from tinykraft.log.producer_state import NO_OFFSET
from tinykraft.log.record_scan import LISTED_PER_STEP
from tinykraft_wire.record.batch import Buffer, TimestampType, check_crc, read_header
from tinykraft_wire.record.builder import ControlType, RecordBatchBuilder, build_batch, build_control_batch
from tinykraft_wire.record.compression import CODEC_NAMES, LZ4
from tinykraft_wire.record.records import Record, iter_records

pytestmark = pytest.mark.usefixtures("each_form")
NOW_MS, RETENTION_MS = 1_000_000, 5_000


def newest_of(batches: Iterable[bytes], start_offset: int = 0, *, aborted: range = range(0), **settings: int) -> NewestOffsets:
    """Build the offset map of these batches. Those whose base offset is in `aborted` belong to an aborted transaction."""
    newest = NewestOffsets(start_offset, **settings)
    for batch in batches:
        for _ in newest.add(read_header(batch), batch, is_aborted=read_header(batch).base_offset in aborted):
            pass
    return newest


def compacted(
    batches: list[bytes], newest: NewestOffsets | None = None, now_ms: int = NOW_MS, last_offsets: Mapping[int, int] | None = None
) -> list[Buffer | None]:
    """Return what remains of each batch, or None if it is removed.

    `last_offsets` maps each active producer's id to its last offset, or to `NO_OFFSET` if only its marker is known.
    """
    compaction = Compaction(newest or newest_of(batches), last_offsets or {}, now_ms=now_ms, delete_retention_ms=RETENTION_MS)
    return [finish(compaction.compact(read_header(batch), batch)) for batch in batches]


def records_in(batches: Iterable[Buffer | None]) -> Iterator[Record]:
    """Yield the records of the remaining batches, after checking their checksums."""
    for batch in batches:
        if batch is not None:
            check_crc(batch, read_header(batch))
            yield from iter_records(batch)


def test_batch_that_loses_no_record_is_unchanged() -> None:
    batches = [build_batch([(b"a", b"1"), (b"b", b"2")], 5), build_batch([(b"c", b"3")], 5, base_offset=2)]
    assert compacted(batches) == batches


def test_remaining_records_keep_their_offsets_times_and_sequence_numbers() -> None:
    records = [
        Record(0, 10 + number, key, b"v%d" % number, (("h", b"x"),)) for number, key in enumerate([b"a", b"b", b"a", b"c"])
    ]
    first = build_batch(records, codec=4, base_offset=7, leader_epoch=3, producer_id=5, producer_epoch=1, base_sequence=20)
    second = build_batch([(b"c", b"new")], 50, base_offset=11)
    remains, untouched = compacted([first, second])
    assert remains is not None
    assert untouched == second
    assert [(record.offset, record.timestamp, record.value) for record in records_in([remains])] == [
        (8, 11, b"v1"),
        (9, 12, b"v2"),
    ]
    assert next(records_in([remains])).headers == [("h", b"x")]
    before, after = read_header(first), read_header(remains)
    changed = {name for name, value in before._asdict().items() if getattr(after, name) != value}
    assert changed <= {"batch_length", "crc", "base_timestamp", "max_timestamp", "records_count"}
    assert (after.max_timestamp, after.records_count) == (12, 2)


def test_tombstone_gets_a_delete_horizon_and_is_removed_after_it() -> None:
    batches = [build_batch([(b"a", b"1"), (b"b", b"2")], 5), build_batch([(b"a", None)], 6, base_offset=2)]
    first, second = compacted(batches)
    assert second is not None
    assert [record.value for record in records_in([first])] == [b"2"]
    assert [(record.offset, record.timestamp, record.value) for record in records_in([second])] == [(2, 6, None)]
    assert read_header(second).delete_horizon_ms == NOW_MS + RETENTION_MS
    kept = [bytes(first or b""), bytes(second)]
    next_round = NewestOffsets(start_offset=3)
    assert compacted(kept, next_round, NOW_MS + RETENTION_MS - 1) == kept
    assert compacted(kept, next_round, NOW_MS + RETENTION_MS) == [first, None]


def test_a_tombstone_with_the_horizon_of_another_replica_gets_a_new_one() -> None:
    """A follower that was away has the value, and fetches the tombstone after its leader has compacted both."""
    value, later = build_batch([(b"a", b"1")], 5), NOW_MS + RETENTION_MS
    _, copied = compacted([value, build_batch([(b"a", None)], 6, base_offset=1)])
    assert copied is not None
    first, second = compacted([value, bytes(copied)], now_ms=later)
    assert first is None and second is not None
    assert [(record.offset, record.timestamp, record.value) for record in records_in([second])] == [(1, 6, None)]
    assert read_header(second).delete_horizon_ms == later + RETENTION_MS


def test_log_append_time_is_kept_when_a_delete_horizon_is_set() -> None:
    batch = build_batch([(b"a", None)], 6, timestamp_type=TimestampType.LOG_APPEND_TIME)
    (marked,) = compacted([batch])
    assert [record.timestamp for record in records_in([marked])] == [6]


@pytest.mark.parametrize("codec", CODEC_NAMES)
@pytest.mark.parametrize("value_bytes", [40, pytest.param(DECOMPRESSED_PER_STEP_BYTES, marks=pytest.mark.ci)])
def test_records_are_unchanged_by_getting_and_outliving_a_delete_horizon(codec: str, value_bytes: int) -> None:
    replaced = Record(0, 900, b"a", b"old")
    values = [Record(1, 5, b"a", bytes(value_bytes), [("h", None)]), Record(2, 5, b"b", b""), Record(3, -1, b"c", b"v")]
    tombstone = Record(4, 70, b"d", None)
    (marked,) = compacted([build_batch([replaced, *values, tombstone], codec=CODEC_NAMES.index(codec))])
    assert list(records_in([marked])) == [*values, tombstone]
    (rest,) = compacted([marked], NewestOffsets(start_offset=5), NOW_MS + RETENTION_MS)
    assert list(records_in([rest])) == values
    assert [read_header(batch).max_timestamp for batch in (marked, rest)] == [70, 5]
    assert CODEC_NAMES[read_header(rest).codec] == codec


def test_a_negative_timestamp_stays_readable_with_the_latest_horizon() -> None:
    remains = compacted([build_batch([(b"a", None)], -5)], now_ms=LATEST_MS)
    assert list(records_in(remains)) == [Record(0, -1, b"a", None)]


@pytest.mark.parametrize("length", [0, HASH_BYTES - 1, HASH_BYTES, HASH_BYTES + 1])
def test_a_key_of_any_length_replaces_only_itself(length: int) -> None:
    batch = build_batch([(bytes(length), b"1"), (bytes(length + 1), b"2"), (bytes(length), b"3")])
    assert [record.value for record in records_in(compacted([batch]))] == [b"2", b"3"]


@pytest.mark.parametrize(
    "offsets",
    [(2, 3), (2, 2), (1, 3), (2, 5)],
    ids=["right", "repeated", "before the batch", "after the batch"],
)
def test_wrong_offsets_neither_lose_a_key_nor_keep_a_replaced_value(offsets: tuple[int, int]) -> None:
    builder = RecordBatchBuilder(base_offset=2)
    builder.append(5, b"c", b"new", offset=offsets[0])
    builder.append(5, b"e", b"old", offset=offsets[1])
    first = build_batch([(b"a", b"new"), (b"d", b"old")])
    last = build_batch([(b"d", b"old"), (b"d", b"new"), (b"e", b"new")], base_offset=4)
    found = records_in(compacted([first, builder.build(last_offset=3), last]))
    assert [(record.key, record.value) for record in found] == [(key, b"new") for key in (b"a", b"c", b"d", b"e")]


def test_a_well_compressed_lz4_batch_does_not_grow() -> None:
    rng = random.Random(0)
    words = [rng.randbytes(4) for _ in range(20)]
    batch = build_batch([(b"%d" % (number % 49), b"".join(rng.choices(words, k=100))) for number in range(50)], codec=LZ4)
    (remains,) = compacted([batch])
    assert len(remains) < len(batch)


def test_no_key_of_a_large_map_is_lost() -> None:
    batch = build_batch([(b"%d" % number, b"") for number in range(OFFSETS_PER_STEP + 1)])
    assert compacted([batch]) == [batch]


def test_records_without_a_key_are_removed() -> None:
    assert [record.value for record in records_in(compacted([build_batch([(None, b"1"), (b"a", b"2")])]))] == [b"2"]


def test_the_last_batch_of_a_producer_stays_without_records() -> None:
    settings = {"producer_id": 5, "producer_epoch": 1}
    batches = [
        build_batch([(b"a", b"1")], base_sequence=0, **settings),
        build_batch([(b"a", b"2"), (b"a", b"3")], base_offset=1, base_sequence=1, codec=1, **settings),
        build_batch([(b"a", b"4")], base_offset=3),
    ]
    first, second, third = compacted(batches, last_offsets={5: 2})
    assert (first, third) == (None, batches[2])
    assert second is not None
    header = read_header(second)
    assert list(records_in([second])) == []
    assert (header.base_offset, header.last_offset, header.last_sequence, header.producer_epoch) == (1, 2, 2, 1)
    assert compacted([bytes(second)], newest_of(batches)) == [None], "the empty batch is removed once its producer has expired"


def test_long_keys_with_a_common_prefix_are_distinguished() -> None:
    batches = [build_batch([(b"x" * 100 + b"%d" % number, b"v") for number in range(3)], base_offset=offset) for offset in (0, 3)]
    assert [record.offset for record in records_in(compacted(batches))] == [3, 4, 5]


def test_keys_beyond_the_map_capacity_are_compacted_in_later_rounds() -> None:
    keys = [b"%d" % number for number in range(3 * LISTED_PER_STEP)]
    batches = [build_batch([(key, b"v") for key in keys], base_offset=offset) for offset in (0, len(keys))]
    newest = newest_of(batches, keys_max=LISTED_PER_STEP)
    assert (newest.is_full, newest.end_offset) == (True, LISTED_PER_STEP)
    assert len(list(records_in(compacted(batches, newest)))) == 2 * len(keys)
    for _ in range(5):
        newest = newest_of(batches, newest.end_offset, keys_max=LISTED_PER_STEP)
        batches = [bytes(batch) for batch in compacted(batches, newest) if batch is not None]
    assert newest.end_offset == 2 * len(keys)
    assert [record.offset for record in records_in(batches)] == list(range(len(keys), 2 * len(keys)))


def marker(kind: ControlType, offset: int) -> bytes:
    return build_control_batch(kind, bytes(6), 9, base_offset=offset, producer_id=5, producer_epoch=0, transactional=True)


def transactional(value: bytes, offset: int) -> bytes:
    settings = {"producer_id": 5, "producer_epoch": 0, "base_sequence": offset}
    return build_batch([(b"a", value)], 9, base_offset=offset, transactional=True, **settings)


def test_only_a_committed_transaction_replaces_records() -> None:
    before = build_batch([(b"a", b"1")])
    committed = [before, transactional(b"2", 1), marker(ControlType.COMMIT, 2)]
    assert compacted(committed) == [None, *committed[1:]]
    aborted = [before, transactional(b"2", 1), marker(ControlType.ABORT, 2)]
    compaction = Compaction(newest_of(aborted, aborted=range(1, 3)), {}, now_ms=NOW_MS, delete_retention_ms=RETENTION_MS)
    remains = [finish(compaction.compact(read_header(batch), batch, is_aborted=batch is not before)) for batch in aborted]
    assert remains[:2] == [before, None]
    assert read_header(remains[2] or b"").delete_horizon_ms == NOW_MS + RETENTION_MS


def test_marker_is_removed_a_retention_period_after_its_transactions_records() -> None:
    newest = newest_of([transactional(b"1", 0), marker(ControlType.COMMIT, 1), build_batch([(b"a", b"2")], base_offset=2)])
    (marked,) = compacted([marker(ControlType.COMMIT, 1)], newest)
    assert marked is not None
    assert read_header(marked).delete_horizon_ms == NOW_MS + RETENTION_MS
    # After the horizon the marker is removed, or left as an empty batch if its producer is still active.
    newest, later = NewestOffsets(start_offset=3), NOW_MS + RETENTION_MS
    assert compacted([bytes(marked)], newest, later) == [None]
    (empty,) = compacted([bytes(marked)], newest, later, {5: NO_OFFSET})
    assert empty is not None
    assert (read_header(empty).records_count, read_header(empty).producer_id) == (0, 5)
    # A follower that copies the marker while it still has the transaction's record clears the horizon.
    _, copied = compacted([transactional(b"1", 0), bytes(marked)], now_ms=later)
    assert copied is not None and read_header(copied).delete_horizon_ms is None
    # In the clean part too, the marker stays while a batch of its transaction is left.
    _, needed = compacted([transactional(b"1", 0), bytes(marked)], newest, later)
    assert needed is not None and read_header(needed).records_count == 1


def test_only_the_marker_of_a_producers_current_epoch_is_kept() -> None:
    """In transaction version 2 every marker begins an epoch, so the producer's state has no batch between transactions."""
    (marked,) = compacted([marker(ControlType.COMMIT, 1)])
    assert marked is not None
    for epoch, stays in ((0, True), (1, False)):
        later = NOW_MS + RETENTION_MS
        compaction = Compaction(NewestOffsets(3), {5: NO_OFFSET}, now_ms=later, delete_retention_ms=0, epochs={5: epoch})
        assert (finish(compaction.compact(read_header(marked), marked)) is not None) is stays
