"""Tests of sending transaction markers: a transaction completes only when retries have brought one to every partition.

`Stage` is a transaction coordinator with a simulated clock, which `run` advances by milliseconds. `sent` has its unanswered
marker requests, `take` removes and returns them, and a request's `answer` responds with one error per partition (success by
default). `lead(*brokers)` sets the leaders of topic t's partitions: -1 is no leader, and no arguments delete the topic.
"""

from dataclasses import replace

import pytest
from tinykraft.transaction.markers import RETRY_MS_MAX, RETRY_MS_MIN
from tinykraft.transaction.metadata import State
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.protocol.errors import ErrorCode

from .stage import Stage


@pytest.fixture
def stage() -> Stage:
    """Broker 1 leads t-0, broker 2 leads t-1 and t-2, and a transaction on all three has just been committed."""
    stage = Stage()
    stage.end(stage.begin(0, 1, 2), 2)  # The last 2 is the version of the transaction protocol (KIP-890).
    return stage


def routes(stage: Stage) -> list[tuple[int, list[int]]]:
    """Return the broker and the partitions of each unanswered marker request."""
    return [(sent.leader, sent.indexes) for sent in stage.sent]


def test_each_leader_gets_one_request(stage: Stage) -> None:
    assert routes(stage) == [(1, [0]), (2, [1, 2])]
    first, second = stage.take()
    marker = first.marker
    assert (marker.producer_id, marker.producer_epoch, marker.transaction_result, marker.coordinator_epoch) == (100, 1, True, 1)
    first.answer()
    assert stage.current.state is State.PREPARE_COMMIT
    second.answer()
    assert stage.written == ["EMPTY", "ONGOING", "PREPARE_COMMIT", "COMPLETE_COMMIT"]


@pytest.mark.parametrize(
    "error",
    [
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.TRANSACTION_COORDINATOR_FENCED,
        ErrorCode.UNKNOWN_SERVER_ERROR,
    ],
)
def test_only_the_partition_that_failed_is_tried_again(stage: Stage, error: ErrorCode) -> None:
    first, second = stage.take()
    second.answer(ErrorCode.NONE, error)
    stage.run(RETRY_MS_MIN)
    assert routes(stage) == [(2, [2])]
    first.answer()
    assert stage.current.state is State.PREPARE_COMMIT
    stage.write_markers()
    assert stage.written[-1] == "COMPLETE_COMMIT"


def test_retry_backoff_grows_to_its_limit_and_ends_with_a_new_leader(stage: Stage) -> None:
    first, second = stage.take()
    first.answer()
    waits = []
    for _ in range(9):
        second.on_done(RequestFailed("no connection"))
        began_ms = stage.clock.now_ms
        while not stage.sent:
            stage.clock.step()
        waits.append(stage.clock.now_ms - began_ms)
        (second,) = stage.take()
    assert waits == [5, 10, 20, 40, 80, 160, 320, RETRY_MS_MAX, RETRY_MS_MAX]
    second.on_done(RequestFailed("no connection"))
    stage.lead(1, 3, -1)
    assert routes(stage) == [(3, [1])]
    stage.lead(1, 1, 1)
    assert routes(stage) == [(3, [1]), (1, [2])], "the request for t-1 is still in flight, and is not repeated"


def test_a_deleted_topic_needs_no_marker(stage: Stage) -> None:
    for sent in stage.take():
        sent.on_done(RequestFailed("no connection"))
    stage.lead()
    assert (stage.sent, stage.current.state) == ([], State.COMPLETE_COMMIT)


def test_a_partition_that_knows_a_later_epoch_does_not_block_the_id(stage: Stage, caplog: pytest.LogCaptureFixture) -> None:
    stage.sent.pop(0).answer(ErrorCode.INVALID_PRODUCER_EPOCH)
    stage.write_markers()
    assert stage.current.state is State.COMPLETE_COMMIT
    assert caplog.messages == ["t-0 takes no marker of producer 100, and is left out: INVALID_PRODUCER_EPOCH"]


def test_new_coordinator_resends_all_markers_and_the_old_one_stops(stage: Stage) -> None:
    first, second = stage.take()
    first.answer(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    stage.elect()
    second.answer()
    stage.run(RETRY_MS_MAX)
    assert [(sent.indexes, sent.marker.coordinator_epoch) for sent in stage.write_markers()] == [([0], 2), ([1, 2], 2)]
    assert stage.written[2:] == ["PREPARE_COMMIT", "COMPLETE_COMMIT"]


def test_leader_change_cancels_the_previous_scan_for_waiting_markers(monkeypatch: pytest.MonkeyPatch) -> None:
    """A metadata change (`follow`) starts `hurry_markers`, a generator that retries markers. Here it records its steps."""
    stage, visits = Stage(), []
    stage.end(stage.begin(0), 2)
    monkeypatch.setattr(stage.shard, "hurry_markers", lambda: (visits.append(step) for step in range(10)))
    for _ in range(3):
        stage.coordinator.follow(replace(stage.image, topics={}), stage.image)
    stage.run(100)
    assert sorted(visits) == [0, 0, *range(10)]  # Two scans were cancelled after step 0, and the third ran to its end.
