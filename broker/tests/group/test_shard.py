"""Tests of `Shard`, the in-memory state of one partition of `__consumer_offsets`: replaying its log, and writing to it.

`MemoryLog` is an in-memory stand-in for the partition: `hold` delays commits until `release()`, and `refuse` fails the next
append with that error. `shard.journal.write(records, done)` appends records, and calls `done` with an error code. A simple group
is one that only commits offsets, and has no members.
"""

import logging

import pytest
from tinykraft.coordinator.journal import APPEND_ERRORS, Producer
from tinykraft.group import shard as shard_module
from tinykraft.group.classic_group import GroupState
from tinykraft.group.records import decode, group_record, offset_record
from tinykraft.group.shard import PART_BYTES, Shard
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.group_records import GroupMetadataValue, MemberMetadata, OffsetCommitValue

from ..coordinator.memory_log import MemoryLog
from .offsets_log import loaded_coordinator


def offset(group: str, number: int | None, topic: str = "t", partition: int = 0) -> tuple[bytes, bytes | None]:
    """Return the key and value of an offset commit record, or of its tombstone if `number` is None."""
    value = None if number is None else OffsetCommitValue(offset=number, commit_timestamp=1)
    return offset_record(group, topic, partition, value)


def generation(group: str, number: int, *members: str) -> tuple[bytes, bytes | None]:
    """Return the key and value of a group's metadata record for the generation `number`."""
    value = GroupMetadataValue(
        protocol_type="consumer",
        generation=number,
        protocol="range" if members else None,
        leader=members[0] if members else None,
        members=[MemberMetadata(member_id=name, subscription=b"\0\0\0\0\0\0") for name in members],
    )
    return group_record(group, value)


def loaded(*records: tuple[bytes, bytes | None]) -> Shard:
    """Return a shard that has replayed these records."""
    log = MemoryLog()
    log.add(records)
    return shard_on(log)


def shard_on(log: MemoryLog) -> Shard:
    return loaded_coordinator(log).shard


def test_last_record_of_a_key_wins() -> None:
    shard = loaded(
        generation("g", 1, "a", "b"),
        offset("g", 5),
        offset("g", 6, partition=1),
        generation("g", 2, "b"),
        offset("g", 7),
        offset("g", None, partition=1),
    )
    group = shard.groups["g"]
    assert (group.state, group.generation, list(group.members), group.leader_id) == (GroupState.STABLE, 2, ["b"], "b")
    assert {key: value.offset for key, value in shard.offsets["g"].items()} == {("t", 0): 7}


def test_load_decodes_only_the_last_record_of_each_key(monkeypatch: pytest.MonkeyPatch) -> None:
    """Decoding is two thirds of a load, and Apache Kafka leaves up to 100 MB of replaced records."""
    decoded = []
    monkeypatch.setattr(shard_module, "decode", lambda *record: decoded.append(record) or decode(*record))
    loaded(*(record for number in range(9) for record in (offset("g", number), generation("g", number, "a"))))
    assert decoded == [offset("g", 8), generation("g", 8, "a")]


@pytest.mark.parametrize("is_legacy", [False, True])
@pytest.mark.parametrize(("committed", "expected"), [(False, [1, 3, None]), (True, [2, 3, None])])
def test_records_before_and_within_a_transaction_keep_their_order(committed: bool, expected: list[int], is_legacy: bool) -> None:
    log = MemoryLog()
    first = [offset("g", 1, partition=index) for index in range(3)]
    # A key begins with its version; the legacy version 0 names the same offset as the current one.
    log.add([(b"\0\0" + key[2:] if is_legacy else key, value) for key, value in first])
    log.add([offset("g", 2, partition=index) for index in range(3)], producer=Producer(7, 0))
    log.add([offset("g", 3, partition=1), offset("g", None, partition=2)])
    log.add_marker(7, committed=committed)
    known = shard_on(log).offsets["g"]
    assert [known["t", index].offset if ("t", index) in known else None for index in range(3)] == expected


def test_tombstones_remove_groups_and_offsets() -> None:
    shard = loaded(
        generation("g", 1, "a"),
        offset("g", 5),
        offset("simple", 1),
        offset("g", None),
        group_record("g", None),
        offset("simple", None),
        offset("never", None),
        group_record("never", None),
    )
    assert (shard.groups, shard.offsets) == ({}, {})


def test_offsets_without_a_group_record_create_a_simple_group() -> None:
    shard = loaded(offset("simple", 1))
    assert (shard.groups["simple"].state, shard.groups["simple"].protocol_type) == (GroupState.EMPTY, None)


def test_unreadable_records_are_skipped_with_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    key, value = generation("g", 1, "a")
    assert value is not None
    with caplog.at_level(logging.WARNING, "tinykraft.coordinator"):
        # A truncated value, a key of another version, and a valid record.
        shard = loaded((key, value[:10]), (b"\0\5later", b"x"), offset("h", 3))
    assert list(shard.groups) == ["h"]
    assert "skipped record 0 of __consumer_offsets-0" in caplog.text


def test_written_offset_is_visible_only_after_its_commit() -> None:
    log = MemoryLog(hold=True)
    shard = shard_on(log)
    codes: list[ErrorCode] = []
    shard.group("g", create=True)
    shard.journal.write([offset("g", 5)], codes.append)
    assert (codes, shard.committed_offsets("g")) == ([], {})
    log.release()
    assert codes == [ErrorCode.NONE]
    assert shard.committed_offsets("g")["t", 0].offset == 5


def test_a_read_sees_none_of_several_changes_that_are_not_committed() -> None:
    log = MemoryLog()
    shard = shard_on(log)
    shard.journal.write([offset("g", 1), offset("g", 2, partition=1), offset("h", 3)])
    log.hold = True
    for records in [offset("g", 4)], [offset("g", 5), offset("g", None, partition=1)], [offset("g", 6, partition=2)]:
        shard.journal.write(records)
    log.release(ErrorCode.REQUEST_TIMED_OUT)  # The writers time out, but their records stay in the log, uncommitted.
    assert {key: value.offset for key, value in shard.committed_offsets("g").items()} == {("t", 0): 1, ("t", 1): 2}
    log.release()
    assert {key: value.offset for key, value in shard.committed_offsets("g").items()} == {("t", 0): 5, ("t", 2): 6}


@pytest.mark.parametrize("code", [*APPEND_ERRORS, ErrorCode.INVALID_RECORD], ids=lambda code: code.name)
def test_failed_write_changes_nothing(code: ErrorCode) -> None:
    shard = shard_on(MemoryLog(refuse=code))
    codes: list[ErrorCode] = []
    shard.journal.write([offset("g", 5)], codes.append)
    assert codes == [APPEND_ERRORS.get(code, code)]  # APPEND_ERRORS maps the log's errors to those that a coordinator returns.
    assert shard.offsets == {}


def test_empty_write_succeeds_without_appending() -> None:
    log = MemoryLog()
    codes: list[ErrorCode] = []
    shard_on(log).journal.write([], codes.append)
    assert (codes, log.batches) == ([ErrorCode.NONE], [])


def test_a_group_is_dead_when_its_tombstone_is_committed() -> None:
    shard = shard_on(MemoryLog())
    group = shard.group("g", create=True)
    assert group is shard.group("g")
    assert group is not None
    shard.journal.write([group_record("g", None)], lambda _: None)
    assert group.state is GroupState.DEAD
    assert shard.group("g") is None


def test_large_cleanup_is_split_into_several_batches() -> None:
    log = MemoryLog()
    shard = shard_on(log)
    records = [offset("g" * 200, 1, topic="t" * 249, partition=number) for number in range(3000)]
    shard.write_in_parts(records)
    sizes = [sum(len(key) + len(value or b"") for key, value in batch) for batch in log.batches]
    assert [record for batch in log.batches for record in batch] == records
    assert len(sizes) == 3
    assert max(sizes) < PART_BYTES + 1000


def test_cleanup_stops_at_the_first_error(caplog: pytest.LogCaptureFixture) -> None:
    log = MemoryLog(refuse=ErrorCode.KAFKA_STORAGE_ERROR)
    shard = shard_on(log)
    with caplog.at_level(logging.WARNING, "tinykraft.group"):
        shard.write_in_parts([offset("g" * 200, 1, topic="t" * 249, partition=number) for number in range(3000)])
    assert log.batches == []
    assert "failed to remove expired records from __consumer_offsets-0: NOT_COORDINATOR" in caplog.text
