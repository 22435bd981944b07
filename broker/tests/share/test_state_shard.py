"""Tests of the share coordinator's state (KIP-932): fencing by epochs, snapshot and update records, and trimming its log.

The share coordinator stores the delivery state of each share partition (a topic partition as one share group consumes it).
`Stage` runs one on an in-memory log. Its `ask(api, key, **fields)` returns the state in the response or the name of the error,
`change` asserts that the request succeeds, and `run(ms)` lets time pass. `written` has a letter for each record in the log: S for
a snapshot, U for an update, T for a tombstone. `KEY`, the default key, is partition 0 of a topic in the group g.

`elect` reloads the state from the log, as a new coordinator does. `log.starts` has the offsets that the log was trimmed to,
`log.refuse` fails an append, and `log.disk` is the outcome of each fsync. `accepted(*offsets)` builds the ranges of acknowledged
records. A `ShareState` is (state epoch, leader epoch, start offset, delivery complete count, batches). `OTHER_KEY` is a second
partition, and `UNKNOWN_KEY` does not exist.
"""

import pytest
from tinykraft.share import state_records, state_shard
from tinykraft.share.ports import NO_STATE, UNSET, ShareState
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .stage import DELETE, INITIALIZE, KEY, LEADER_EPOCH, OTHER_KEY, READ, SUMMARIZE, UNKNOWN_KEY, WRITE, Stage, accepted


def initialized(**settings: int) -> Stage:
    """Return a stage in which `KEY` has a state with state epoch 5 and start offset 10."""
    stage = Stage(**settings)
    stage.change(INITIALIZE, state_epoch=5, start_offset=10)
    return stage


def test_a_state_begins_with_or_without_a_start_offset() -> None:
    stage = initialized()
    stage.change(INITIALIZE, OTHER_KEY, state_epoch=2)
    assert stage.ask(READ) == ShareState(5, LEADER_EPOCH, 10, 0, [])
    assert stage.ask(READ, OTHER_KEY) == ShareState(2, 0, UNSET, UNSET, [])
    assert (stage.written, stage.coordinator.writes) == ("SS", 0)


@pytest.mark.parametrize("reloads", [False, True])
def test_earlier_epochs_are_fenced(reloads: bool) -> None:
    stage = initialized()
    for _ in range(2):
        stage.ask(READ, leader_epoch=8)
    assert stage.written == "SU"
    stage.change(INITIALIZE, state_epoch=6, start_offset=4)
    if reloads:
        stage.elect()
    assert [stage.ask(api, leader_epoch=7) for api in (READ, WRITE)] == ["FENCED_LEADER_EPOCH"] * 2
    assert [stage.ask(api, state_epoch=5) for api in (INITIALIZE, WRITE)] == ["FENCED_STATE_EPOCH"] * 2
    stage.change(WRITE, state_epoch=6, leader_epoch=8)
    assert stage.ask(SUMMARIZE).start_offset == 4


def test_unset_or_older_start_offset_in_a_write_does_not_move_the_start() -> None:
    stage = initialized()
    for start_offset, count, expected in ((UNSET, 1, (10, 1)), (10, 2, (10, 2)), (12, 3, (12, 3)), (11, 4, (12, 3))):
        stage.change(WRITE, start_offset=start_offset, delivery_complete_count=count, batches=accepted(0, 20))
        assert stage.ask(SUMMARIZE) == ShareState(5, LEADER_EPOCH, *expected, ())
    assert (stage.coordinator.writes, len(stage.values[-1].state_batches)) == (4, 2)


def test_requests_for_unknown_states_or_partitions_are_rejected() -> None:
    stage = initialized()
    assert [stage.ask(api, OTHER_KEY) for api in (READ, WRITE, SUMMARIZE, DELETE)] == ["INVALID_REQUEST"] * 2 + [NO_STATE] * 2
    assert stage.ask(SUMMARIZE, KEY._replace(partition=-1)) == "INVALID_REQUEST"
    assert stage.ask(INITIALIZE, UNKNOWN_KEY) == "UNKNOWN_TOPIC_OR_PARTITION"
    stage.image = type(stage.image)()  # empty metadata, without the topic
    assert {stage.ask(api) for api in (INITIALIZE, READ, WRITE, SUMMARIZE, DELETE)} == {"UNKNOWN_TOPIC_OR_PARTITION"}
    assert stage.written == "S"


def test_a_failed_append_or_fsync_fails_the_request() -> None:
    stage = initialized()
    stage.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    assert stage.ask(INITIALIZE, state_epoch=6) == "COORDINATOR_NOT_AVAILABLE"
    stage.log.disk = ErrorCode.NOT_COORDINATOR
    assert stage.ask(INITIALIZE, state_epoch=6) == "NOT_COORDINATOR"


def test_a_deleted_state_stays_deleted_for_the_next_coordinator() -> None:
    stage = initialized()
    stage.change(DELETE)
    stage.elect()
    assert (stage.ask(SUMMARIZE), stage.written) == (NO_STATE, "ST")


@pytest.mark.parametrize("is_coordinator", [False, True])
def test_the_states_of_a_deleted_topic_are_deleted_at_once_or_by_the_next_coordinator(is_coordinator: bool) -> None:
    stage = initialized()
    if not is_coordinator:
        stage.coordinator.runtime.on_resigned(0)
    stage.delete_topic()
    assert stage.written == ("ST" if is_coordinator else "S")
    stage.elect()
    assert stage.written == "ST"


def test_a_snapshot_follows_the_configured_number_of_updates() -> None:
    stage = initialized(snapshot_update_records_per_snapshot=2)
    for offset in range(12, 24, 2):
        stage.change(WRITE, batches=accepted(offset))
    assert stage.written == "SUUSUUS"
    assert [value.snapshot_epoch for value in stage.values] == [0, 0, 0, 1, 1, 1, 2]
    assert state_records.from_wire(stage.values[-1].state_batches) == accepted(*range(12, 24, 2))


def test_the_batches_of_a_write_and_of_all_updates_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state_shard, "BATCHES_MAX", 2)
    stage = initialized()
    assert stage.ask(WRITE, batches=accepted(12, 14, 16)) == "INVALID_REQUEST"
    for _ in range(3):
        stage.change(WRITE, batches=accepted(12, 14))
    assert stage.written == "SUUS"


def test_too_many_needless_records_are_trimmed_without_waiting_for_the_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state_shard, "SPARE_RECORDS_MAX", 2)
    stage = initialized()
    for offset in range(12, 30, 2):
        stage.change(WRITE, batches=accepted(offset))
        stage.run()
    assert (stage.written, stage.log.starts) == ("SUUUUUSUUUUS", [6, 11])
    del stage.log.partitions[0][:11]
    stage.elect()
    assert stage.ask(READ).batches == accepted(*range(12, 30, 2))


def test_cold_snapshots_are_renewed_so_that_the_log_can_be_trimmed() -> None:
    """A snapshot is cold if it was not rewritten for the configured interval. The log cannot be trimmed past it."""
    stage = initialized(cold_partition_snapshot_interval_ms=1000, state_topic_prune_interval_ms=1100)
    stage.run(1)
    stage.change(INITIALIZE, OTHER_KEY, state_epoch=1)
    stage.change(WRITE, batches=accepted(12))
    stage.run(1100)
    first, _, _, renewed = stage.values
    assert (renewed.create_timestamp, renewed.write_timestamp) == (first.create_timestamp, first.write_timestamp + 1000)
    assert stage.log.starts == [1]
    stage.run(5000)
    assert (stage.written, stage.log.starts) == ("SSUSSS", [1, 4])


def test_the_log_is_not_trimmed_before_its_snapshots_are_on_disk() -> None:
    stage = initialized(state_topic_prune_interval_ms=1000)
    stage.change(INITIALIZE, state_epoch=6)
    stage.log.disk = ErrorCode.NOT_COORDINATOR
    stage.run(1000)
    assert stage.log.starts == []


def test_a_closed_coordinator_serves_nobody_and_leaves_no_timer() -> None:
    stage = initialized()
    stage.coordinator.close()
    assert (stage.ask(READ), stage.clock.step()) == ("NOT_COORDINATOR", False)


def test_a_coordinator_is_found_by_group_topic_id_and_partition() -> None:
    coordinator = Stage().coordinator
    assert coordinator.leader_of_text(f"with:colons:{KEY}") == 1
    for text in ("g", "g:short:0", f"{KEY}x", str(KEY._replace(group_id=" "))):
        with pytest.raises(KafkaError, match="GROUP:TOPIC_ID:PARTITION"):
            coordinator.leader_of_text(text)


@pytest.mark.parametrize(("key", "value", "text"), [(b"\0\2", None, "key has type 2"), (b"\0\1", b"\0\1", "value has version 1")])
def test_records_of_a_later_release_are_named_as_such(key: bytes, value: bytes | None, text: str) -> None:
    with pytest.raises(MalformedMessage, match=text):
        state_records.decode(key, value)


def test_keys_have_kafkas_types() -> None:
    stage = initialized()
    stage.change(WRITE)
    fields = b"\0\1g" + KEY.topic_id.bytes + bytes(4)  # the group "g", the topic id and partition 0
    assert [key for ((key, _),) in stage.log.batches] == [b"\0\0" + fields, b"\0\1" + fields]  # type 0 is a snapshot, 1 an update
