"""Tests of the transaction coordinator's rules for epochs, fencing and retries in protocol versions 0 and 2 (KIP-890).

`Stage` is a coordinator with a simulated clock (`run` advances it by milliseconds) and an in-memory log. `init`, `add`, `verify`
and `end(producer, protocol version)` send InitProducerId, AddPartitionsToTxn, its verify-only form, and EndTxn, which commits by
default. Each returns a list that receives the response, and `errors` gives the error names. `begin(*partitions)` opens a
transaction on topic t with a new producer; ids start at 100. `level` is the cluster's feature level `transaction.version`. Epochs
are 16-bit numbers, so a producer id is exhausted at epoch 32766.
"""

import pytest
from tinykraft.transaction.decisions import ResponseData
from tinykraft.transaction.metadata import Producer, State, TransactionMetadata

from .stage import TIMEOUT_MS, Stage, errors

T0 = frozenset({("t", 0)})
FENCED, UNKNOWN, WRONG_STATE = "PRODUCER_FENCED", "INVALID_PRODUCER_ID_MAPPING", "INVALID_TXN_STATE"
CONCURRENT = "CONCURRENT_TRANSACTIONS"


def assigned(producer_id: int, epoch: int) -> list[ResponseData]:
    """Return the successful response that gives the producer this id and epoch."""
    return [ResponseData(producer=Producer(producer_id, epoch))]


def at(state: State, epoch: int = 5, level: int = 2) -> Stage:
    """Return a coordinator whose transactional id belongs to producer 7 and is in this state."""
    stage = Stage(level)
    partitions = T0 if State.ONGOING <= state <= State.PREPARE_ABORT else frozenset()
    stage.inherit(TransactionMetadata(7, epoch, TIMEOUT_MS, state, partitions, stage.clock.wall_ms(), stage.clock.wall_ms()))
    return stage


def test_a_new_producer_fences_the_last_one() -> None:
    stage = Stage()
    assert [stage.init(), stage.init()] == [assigned(100, 0), assigned(100, 1)]
    old = Producer(100, 0)
    assert (
        errors(stage.add(old, 0) + stage.verify(old, 0) + stage.end(old, 0) + stage.end(old, 2) + stage.init(old)) == [FENCED] * 5
    )


def test_unknown_transactional_id_or_producer_id_is_rejected() -> None:
    for stage in (Stage(), at(State.ONGOING)):
        other = Producer(8, 5)
        assert errors(stage.add(other, 0) + stage.verify(other, 0) + stage.end(other, 0) + stage.end(other, 2)) == [UNKNOWN] * 4
    assert errors(stage.init(other)) == [FENCED]
    assert Stage().init(other) == assigned(100, 0), "a producer whose transactional id has expired may begin again"


def test_retried_init_raises_the_epoch_only_once() -> None:
    stage = at(State.COMPLETE_ABORT)
    assert [stage.init(Producer(7, 5)) for _ in range(2)] == [assigned(7, 6)] * 2
    assert errors(stage.init(Producer(7, 4)) + stage.init(Producer(7, 7))) == [FENCED] * 2
    assert stage.init() == assigned(7, 7)
    assert errors(stage.init(Producer(7, 6))) == [FENCED]


@pytest.mark.parametrize("level", [1, 2])
@pytest.mark.parametrize(("epoch", "successor"), [(5, (7, 6)), (32766, (100, 0))])
def test_each_new_coordinator_recognises_a_retried_init(epoch: int, successor: tuple[int, int], level: int) -> None:
    stage = at(State.COMPLETE_ABORT, epoch, level)
    for _ in range(3):
        assert stage.init(Producer(7, epoch)) == assigned(*successor)
        stage.elect()
    stage.init()
    stage.elect()
    assert errors(stage.init(Producer(7, epoch)) + stage.init(Producer(*successor))) == [FENCED] * 2


def test_a_new_coordinator_recognises_the_retry_of_an_init_that_aborted_its_own_transaction() -> None:
    stage = at(State.ONGOING)
    assert errors(stage.init(Producer(7, 5))) == [CONCURRENT]
    stage.write_markers()
    stage.elect()
    assert stage.init(Producer(7, 5)) == assigned(7, 6)


@pytest.mark.parametrize(("level", "marker_version"), [(0, 0), (1, 0), (2, 2)])
def test_new_producer_aborts_the_open_transaction_in_an_epoch_of_its_own(level: int, marker_version: int) -> None:
    stage = at(State.ONGOING, level=level)
    assert errors(stage.init()) == [CONCURRENT]
    retry = stage.init()
    (sent,) = stage.write_markers()
    assert (sent.marker.transaction_result, sent.marker.producer_epoch, sent.marker.transaction_version) == (
        False,
        6,
        marker_version,
    )
    assert retry == assigned(7, 7)


@pytest.mark.parametrize(("level", "answer"), [(0, FENCED), (2, "NONE")])
def test_producer_can_continue_after_a_transaction_timeout_only_at_level_2(level: int, answer: str) -> None:
    stage = at(State.ONGOING, level=level)
    stage.run(TIMEOUT_MS + 10_000)
    stage.write_markers()
    assert errors(stage.end(Producer(7, 5), 0) + stage.end(Producer(7, 5), 2)) == [FENCED, FENCED]
    assert errors(stage.init(Producer(7, 5))) == [answer]


@pytest.mark.parametrize(("epoch", "successor"), [(5, (7, 6)), (32766, (100, 0))])
def test_a_commit_after_the_timeout_is_fenced_and_an_abort_succeeds(epoch: int, successor: tuple[int, int]) -> None:
    stage, late = at(State.ONGOING, epoch), Producer(7, epoch)
    stage.run(TIMEOUT_MS + 10_000)
    during_the_abort = stage.end(late, 2)
    stage.write_markers()
    stage.elect()
    assert errors(during_the_abort + stage.end(late, 2)) == [FENCED] * 2
    assert stage.end(late, 2, commit=False) == assigned(*successor)


def test_partitions_are_added_once_and_verified() -> None:
    stage = Stage()
    producer = stage.begin(0)
    started_ms = stage.current.started_ms
    stage.run(10)
    assert stage.add(producer, 0) + stage.add(producer, 0, 1) == [ResponseData()] * 2
    assert (stage.written, stage.current.started_ms) == (["EMPTY", "ONGOING", "ONGOING"], started_ms)
    assert stage.verify(producer, 1, 2) == [ResponseData(missing=frozenset({("t", 2)}))]
    stage.end(producer, 0)
    assert errors(stage.verify(producer, 1)) == [CONCURRENT]
    stage.write_markers()
    assert stage.verify(producer, 0) == [ResponseData(missing=T0)]


@pytest.mark.parametrize(
    ("state", "abort", "commit"),
    [
        (State.EMPTY, WRONG_STATE, WRONG_STATE),
        (State.PREPARE_ABORT, CONCURRENT, CONCURRENT),
        (State.PREPARE_COMMIT, CONCURRENT, CONCURRENT),
        (State.COMPLETE_ABORT, "NONE", WRONG_STATE),
        (State.COMPLETE_COMMIT, WRONG_STATE, "NONE"),
    ],
)
def test_version_0_ends_only_an_open_transaction(state: State, abort: str, commit: str) -> None:
    stage = at(state)
    assert errors(stage.end(Producer(7, 5), 0, commit=False) + stage.end(Producer(7, 5), 0)) == [abort, commit]
    assert stage.written == [state.name]


@pytest.mark.parametrize(
    ("state", "outcomes"),
    [
        # The outcomes are for: abort in epoch 4 (a retry), abort in epoch 5, commit in 4, commit in 5. A number is the new epoch.
        (State.EMPTY, [FENCED, 6, FENCED, WRONG_STATE]),
        (State.ONGOING, [FENCED, 6, FENCED, 6]),
        (State.COMPLETE_ABORT, [5, 6, FENCED, WRONG_STATE]),
        (State.COMPLETE_COMMIT, [WRONG_STATE, 6, 5, WRONG_STATE]),
    ],
)
def test_version_2_recognises_a_retry_by_its_epoch(state: State, outcomes: list[str | int]) -> None:
    responses = [at(state).end(Producer(7, epoch), 2, commit=commit)[0] for commit in (False, True) for epoch in (4, 5)]
    assert [response.error.name if response.error else response.producer.epoch for response in responses] == outcomes
    assert errors([at(state).end(Producer(7, epoch), 2, commit=False)[0] for epoch in (3, 6)]) == [FENCED] * 2


def test_a_delayed_end_of_version_2_leaves_the_next_transaction_open() -> None:
    stage = at(State.ONGOING)
    assert stage.end(Producer(7, 5), 2) == assigned(7, 6)
    added, delayed = stage.add(Producer(7, 6), 1), stage.end(Producer(7, 5), 2)
    stage.write_markers()
    assert (errors(added + delayed), stage.current.state) == (["NONE", FENCED], State.ONGOING)


@pytest.mark.parametrize("failover", [False, True])
def test_the_last_epoch_ends_with_a_new_producer_id(failover: bool) -> None:
    stage, last = at(State.ONGOING, 32766), Producer(7, 32766)
    assert stage.end(last, 2) == assigned(100, 0)
    if failover:
        stage.take()
        stage.elect()
    (sent,) = stage.write_markers()
    assert (sent.marker.producer_id, sent.marker.producer_epoch) == (7, 32767)
    if failover:
        stage.elect()
    assert stage.end(last, 2) == assigned(100, 0)
    assert errors(stage.end(last, 2, commit=False) + stage.add(Producer(100, 0), 0)) == [WRONG_STATE, "NONE"]
    assert errors(stage.end(last, 2)) == [UNKNOWN]


def test_an_exhausted_producer_id_is_replaced_at_the_start() -> None:
    stage = at(State.EMPTY, 32765)
    assert [stage.init(Producer(7, 32765)) for _ in range(2)] == [assigned(7, 32766)] * 2
    assert [stage.init(Producer(7, 32766)) for _ in range(2)] == [assigned(100, 0)] * 2
    assert at(State.EMPTY, 32766).init() == assigned(100, 0)


@pytest.mark.parametrize(("level", "epoch"), [(0, 0), (2, 1)])
@pytest.mark.parametrize("exhausted", [32766, 32767])
def test_an_exhausted_producer_can_still_be_fenced(exhausted: int, level: int, epoch: int) -> None:
    stage = at(State.ONGOING, exhausted, level)
    assert errors(stage.init()) == [CONCURRENT]
    assert [(sent.marker.producer_id, sent.marker.producer_epoch) for sent in stage.write_markers()] == [(7, 32767)]
    assert stage.init() == assigned(100, epoch)


def test_adding_no_partition_begins_a_transaction_as_in_kafka() -> None:
    stage, producer = at(State.COMPLETE_ABORT, level=0), Producer(7, 5)
    assert errors(stage.end(producer, 0)) == [WRONG_STATE]
    assert errors(stage.add(producer) + stage.end(producer, 0)) == ["NONE", "NONE"]
