"""Tests of `TransactionShard`, one partition of `__transaction_state`: ordering, timeouts, expiry, loading and limits.

`Stage` is a coordinator with a simulated clock (`run` advances it by milliseconds) and an in-memory log. `init`, `add`, `verify`
and `end(producer, protocol version)` send InitProducerId, AddPartitionsToTxn, its verify-only form, and EndTxn, which commits by
default. Each returns a list that receives the response, and `errors` gives the error names. `begin(*partitions)` opens a
transaction on topic t with a new producer; ids start at 100.

With `stage.log.hold`, appends stay uncommitted until `release`; `stage.log.refuse` fails the next append. A request that arrives
while its transaction is ending is held for up to HOLD_MS.
"""

from collections.abc import Callable

import pytest
from tinykraft.clock import simulated
from tinykraft.clock.grace_period import PAUSE_MS
from tinykraft.transaction import records, shard
from tinykraft.transaction.metadata import TWO_PHASE_TIMEOUT_MS, Producer, State, TransactionMetadata
from tinykraft.transaction.shard import BYTES_PER_ID, COMPLETE_RETRY_MS, HOLD_MS
from tinykraft_wire.protocol.errors import ErrorCode

from .stage import ID, TIMEOUT_MS, Stage, errors

HOUR_MS = 3_600_000


@pytest.fixture
def stage() -> Stage:
    return Stage(transactional_id_expiration_ms=str(HOUR_MS))


def test_no_response_or_marker_is_sent_before_the_log_record_is_committed(stage: Stage) -> None:
    producer = stage.begin(0)
    stage.log.hold = True
    added, verified, ended = stage.add(producer, 1), stage.verify(producer, 1), stage.end(producer, 0)
    assert (added, verified, ended, stage.sent) == ([], [], [], [])
    stage.log.release()
    assert (errors(added + verified + ended), len(stage.sent)) == (["NONE"] * 3, 2)


def test_an_outcome_that_is_committed_after_its_time_out_is_carried_out(stage: Stage) -> None:
    producer = stage.begin(0)
    stage.log.hold = True
    ended = stage.end(producer, 2)
    stage.log.release(ErrorCode.REQUEST_TIMED_OUT)
    assert (errors(ended), stage.sent) == (["COORDINATOR_NOT_AVAILABLE"], [])
    stage.log.release()
    retried = stage.end(producer, 2)
    stage.write_markers()
    assert (errors(retried), retried[0].producer) == (["NONE"], Producer(100, 1))


def test_a_write_that_is_refused_changes_nothing(stage: Stage) -> None:
    producer = stage.begin(0)
    before = stage.current
    stage.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    assert errors(stage.end(producer, 2)) == ["COORDINATOR_NOT_AVAILABLE"]
    assert (stage.current, stage.sent) == (before, [])


def test_complete_record_is_retried_after_a_failed_append(stage: Stage) -> None:
    stage.end(stage.begin(0), 0)
    stage.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    stage.write_markers()
    assert stage.written[-1] == "PREPARE_COMMIT"
    stage.run(COMPLETE_RETRY_MS)
    assert (stage.written[-1], stage.sent) == ("COMPLETE_COMMIT", [])


def test_the_next_transaction_waits_for_the_markers_of_the_last(stage: Stage) -> None:
    producer = stage.begin(0)
    stage.end(producer, 0)
    added = stage.add(producer, 1)
    stage.run(HOLD_MS - 1)
    assert added == []
    stage.write_markers()
    stage.run(HOLD_MS)
    assert (errors(added), stage.current.partitions) == (["NONE"], {("t", 1)})
    assert stage.written[2:] == ["PREPARE_COMMIT", "COMPLETE_COMMIT", "ONGOING"]


def test_requests_waiting_for_a_stuck_transaction_are_limited_in_number_and_time(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shard, "HELD_MAX", 1)
    producer = stage.begin(0)
    stage.end(producer, 0)
    held, one_too_many = stage.add(producer, 1), stage.add(producer, 2)
    assert errors(held + one_too_many) == ["CONCURRENT_TRANSACTIONS"]
    stage.run(HOLD_MS)
    assert errors(held + stage.add(producer, 1)) == ["CONCURRENT_TRANSACTIONS"] * 2


def test_waiting_requests_get_not_coordinator_after_a_resignation(stage: Stage) -> None:
    producer = stage.begin(0)
    stage.end(producer, 0)
    asking: list[Callable[[ErrorCode, int], None]] = []
    stage.next_producer_id = asking.append  # New producer ids arrive only when the test calls back.
    held, without_id = stage.add(producer, 1), stage.init(transactional_id="other")
    stage.coordinator.runtime.on_resigned(0)
    asking.pop()(ErrorCode.NONE, 500)
    assert errors(held + without_id) == ["NOT_COORDINATOR"] * 2
    assert (stage.coordinator.metrics.id_bytes, stage.coordinator.metrics.open_partitions) == (0, 0)


def test_two_producers_that_wait_for_an_id_do_not_share_an_epoch(stage: Stage) -> None:
    asking: list[Callable[[ErrorCode, int], None]] = []
    stage.next_producer_id = asking.append
    first, second, third = stage.init(), stage.init(), stage.init()
    asking[0](ErrorCode.NONE, 500)
    asking[1](ErrorCode.NONE, 501)
    asking[2](ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, -1)
    assert [response.producer for response in first + second] == [(500, 0), (500, 1)]
    assert errors(third) == ["COORDINATOR_LOAD_IN_PROGRESS"]


def test_a_time_out_counts_from_the_first_partition_and_across_coordinators(stage: Stage) -> None:
    producer = stage.begin(0)
    stage.run(TIMEOUT_MS - 1000)
    stage.add(producer, 1)
    stage.elect()
    stage.run(1000)
    assert stage.current.state is State.ONGOING
    stage.run(10_000)
    assert [sent.marker.transaction_result for sent in stage.write_markers()] == [False, False]
    metrics = stage.coordinator.metrics
    assert (stage.written[-1], metrics.timeouts, metrics.aborts, metrics.commits) == ("COMPLETE_ABORT", 1, 1, 0)


def test_idle_ids_expire_and_open_transactions_do_not(stage: Stage) -> None:
    stage.inherit(TransactionMetadata(7, 0, TWO_PHASE_TIMEOUT_MS, State.ONGOING, frozenset({("t", 0)}), 0, 0))
    for number in range(1200):
        stage.init(transactional_id=f"idle-{number}")
    stage.run(HOUR_MS - 1)
    stage.init(transactional_id="idle-5")
    stage.run(1)
    for _ in range(2):
        assert sorted(stage.shard.transactions) == [ID, "idle-5"]
        assert stage.coordinator.metrics.id_bytes == 2 * BYTES_PER_ID + len(ID + "idle-5")
        stage.elect()
    assert max(map(len, stage.log.batches)) < 500, "tombstones are written in steps"
    assert stage.current.state is State.ONGOING


def test_ids_do_not_expire_just_after_a_long_sleep(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    stage.init()
    monkeypatch.setattr(simulated, "WALL_START_MS", simulated.WALL_START_MS + 30 * PAUSE_MS)
    stage.run(HOUR_MS)
    assert list(stage.shard.transactions) == [ID]
    stage.run(HOUR_MS)
    assert not stage.shard.transactions


def test_a_closed_coordinator_leaves_no_timer(stage: Stage) -> None:
    stage.coordinator.close()
    assert not stage.clock.step()


def test_loading_skips_what_it_cannot_read(stage: Stage, caplog: pytest.LogCaptureFixture) -> None:
    stage.begin(0)
    before = stage.current
    # An unknown key type, an unknown value version, and a truncated value.
    stage.log.add([(b"\0\x09later", b"\0\0"), (records.encode_key(ID), b"\0\x02later"), (records.encode_key("cut"), b"\0\0\1")])
    stage.elect()
    assert stage.shard.transactions == {ID: before}
    assert len(caplog.messages) == 3


def test_new_ids_are_rejected_at_the_size_limit_but_known_ones_work(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(shard, "ID_BYTES_MAX", 2 * BYTES_PER_ID + 100)
    responses = [stage.init(transactional_id=name)[0] for name in (ID, "x" * 100, "short", "third", ID)]
    refused = "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"
    assert errors(responses) == ["NONE", refused, "NONE", refused, "NONE"]
    (warning,) = caplog.messages
    assert "lower transactional.id.expiration.ms" in warning


def test_partitions_wait_past_the_bound_until_a_transaction_ends(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shard, "OPEN_PARTITIONS_MAX", 3)
    first, second = stage.begin(0, 1), stage.begin(0, transactional_id="other")
    assert errors(stage.add(second, 1, transactional_id="other")) == ["COORDINATOR_LOAD_IN_PROGRESS"]
    stage.end(first, 0)
    stage.write_markers()
    assert errors(stage.add(second, 1, transactional_id="other")) == ["NONE"]
