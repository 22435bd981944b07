"""Tests of `RaftDriver` with a single voter on a simulated disk: it acknowledges records only once they are durable.

`answers` maps each appended value to the error code of its response, `listener.values` has the committed values, `listener.heard`
describes each callback (a commit as "values @last offset"), and `failures` has the disk errors that would stop the node.
"""

import errno
import random

import pytest
from tinykraft.raft.driver import READ_RETRIES_MAX, READ_RETRY_MS
from tinykraft.raft.election_store import ElectionState
from tinykraft.raft.publication import PENDING_MAX, Publication
from tinykraft.storage.port import ReadError
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.raft_records import LeaderChangeMessage
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.builder import ControlType, control_type
from tinykraft_wire.record.records import iter_records

from .quorum import DIRECTORY, Voter


def test_epoch_begins_with_a_leader_change_record() -> None:
    voter = Voter()
    voter.lead()
    (buffer,) = voter.log.read(0, 10_000, voter.log.log_end_offset)
    ((header, batch),) = iter_batches(buffer)
    (record,) = iter_records(batch, header)
    assert (header.is_control, header.partition_leader_epoch) == (True, 1)
    assert control_type(record.key) == ControlType.LEADER_CHANGE
    message = codec.decode(LeaderChangeMessage, 0, record.value or b"", 0)
    assert (message.leader_id, [listed.voter_id for listed in message.voters]) == (1, [1])
    assert [listed.voter_id for listed in message.granting_voters] == [1]
    assert voter.log.epochs.entries == [(1, 0)]  # (epoch, first offset)


def test_vote_is_durable_before_the_node_leads() -> None:
    voter = Voter()
    voter.driver.start()
    assert voter.log.log_end_offset == 0
    voter.quorum.clock.step()
    assert voter.log.log_end_offset == 0
    voter.settle()
    assert voter.store.read() == ElectionState(1, 1, 1)  # epoch, voted for, leader
    assert voter.listener.heard == ["nobody leads epoch 1", "1 leads epoch 1"]


def test_single_voter_leads_within_three_fsyncs() -> None:
    voter = Voter()
    voter.driver.start()
    voter.settle(10)
    voter.append("a")
    voter.settle(10)
    assert voter.answers == {"a": ErrorCode.NONE}


def test_election_recovers_from_a_rename_that_failed_on_a_full_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    voter = Voter()

    def refuse(source: str, target: str) -> None:
        raise OSError(errno.ENOSPC, "no room for the name", target)

    with monkeypatch.context() as patch:
        patch.setattr(voter.storage, "rename", refuse)
        voter.driver.start()
        voter.settle(100)
    assert (voter.driver.is_leader, voter.failures) == (False, [])
    voter.settle(2000)
    assert voter.driver.is_leader


def test_rename_that_fails_with_an_io_error_stops_the_node(monkeypatch: pytest.MonkeyPatch) -> None:
    voter = Voter()

    def refuse(source: str, target: str) -> None:
        raise OSError(errno.EIO, "Input/output error", target)

    monkeypatch.setattr(voter.storage, "rename", refuse)
    voter.driver.start()
    voter.settle(100)
    assert len(voter.failures) == 1


def test_committed_metadata_is_read_again_before_the_node_gives_up() -> None:
    voter = Voter()
    voter.lead()
    voter.append("a")
    path = f"{DIRECTORY}/{0:020d}.log"
    voter.storage.fail_reads(path)
    voter.settle(READ_RETRY_MS)
    assert (voter.answers, voter.failures) == ({}, [])
    voter.storage.heal_reads()
    voter.settle(2 * READ_RETRY_MS)
    assert voter.answers == {"a": ErrorCode.NONE}
    voter.append("b")
    voter.storage.fail_reads(path)
    voter.settle((READ_RETRIES_MAX + 2) * READ_RETRY_MS)
    assert (len(voter.failures), "b" in voter.answers) == (1, False)


def test_a_response_waits_for_the_fsync() -> None:
    voter = Voter()
    voter.lead()
    voter.append("a", "b")
    assert (voter.answers, voter.listener.values) == ({}, [])
    voter.settle()
    assert voter.answers == {"a b": ErrorCode.NONE}
    assert voter.listener.heard[-1] == "a b @2"


def test_appends_during_an_fsync_share_the_next_one() -> None:
    voter = Voter()
    voter.lead()
    voter.append("a")
    voter.settle(0)
    voter.append("b")
    voter.append("c")
    voter.settle(2)
    assert list(voter.answers) == ["a"]
    voter.settle(2)
    assert list(voter.answers) == ["a", "b", "c"]
    assert voter.listener.heard[-3:] == ["a @1", "b @2", "c @3"]


def test_when_committed_waits_for_earlier_appends() -> None:
    voter = Voter()
    voter.lead()
    responded: list[str] = []
    voter.driver.when_committed(lambda code: responded.append("at once"))
    voter.append("a")
    voter.driver.when_committed(lambda code: responded.append("later"))
    assert responded == ["at once"]
    voter.settle()
    assert responded == ["at once", "later"]


@pytest.mark.full
@pytest.mark.parametrize("mode", ["process", "torn"])
def test_acknowledged_records_survive_crashes(mode: str) -> None:
    for seed in range(60):
        voter = Voter()
        rng = random.Random(seed)
        voter.lead()
        appended: list[str] = []
        for incarnation in range(3):
            for number in range(rng.randrange(6)):
                appended.append(f"{incarnation}.{number}")
                voter.append(appended[-1])
                voter.settle(rng.randrange(4))
            responded = [name for name in appended if voter.answers.get(name) is ErrorCode.NONE]
            voter.crash(seed, "torn" if mode == "torn" else "process")
            voter.lead()
            values = [value.decode() for value in voter.listener.values]
            assert values == appended[: len(values)], f"seed {seed}"
            assert len(values) >= (len(responded) if mode == "torn" else len(appended)), f"seed {seed}"
            assert voter.driver.epoch > incarnation + 1
            # The new epoch has also committed the records that survived without having been acknowledged.
            appended = values
            voter.answers = dict.fromkeys(values, ErrorCode.NONE)
        assert voter.failures == []


def test_restart_after_a_clean_stop_begins_a_new_epoch() -> None:
    voter = Voter()
    voter.lead()
    voter.append("a")
    voter.settle()
    voter.stop()
    voter.open()
    voter.lead()
    assert voter.listener.heard == ["nobody leads epoch 2", "a @1", "1 leads epoch 2"]
    assert voter.log.epochs.entries == [(1, 0), (2, 2)]


def test_pending_appends_fail_when_the_node_stops() -> None:
    voter = Voter()
    voter.lead()
    voter.append("a")
    voter.driver.stop()
    assert voter.answers == {"a": ErrorCode.NOT_CONTROLLER}
    with pytest.raises(KafkaError) as caught:
        voter.append("b")
    assert caught.value.code is ErrorCode.NOT_CONTROLLER


def test_append_before_the_election_is_rejected() -> None:
    voter = Voter()
    with pytest.raises(KafkaError) as caught:
        voter.append("a")
    assert caught.value.code is ErrorCode.NOT_CONTROLLER


def test_full_disk_rejects_appends_until_there_is_space() -> None:
    voter = Voter()
    voter.lead()
    voter.storage.capacity_bytes = voter.storage.used_bytes + 10
    with pytest.raises(KafkaError) as caught:
        voter.append("a")
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    voter.storage.capacity_bytes = None
    voter.append("b")
    voter.settle()
    assert voter.answers == {"b": ErrorCode.NONE}
    assert voter.failures == []


@pytest.mark.parametrize("left", [0, 50, 140, 200])
def test_an_election_waits_for_space(left: int) -> None:
    voter = Voter()
    voter.storage.capacity_bytes = voter.storage.used_bytes + left
    voter.driver.start()
    voter.settle(5000)
    assert not voter.driver.is_leader
    voter.storage.capacity_bytes = None
    voter.settle(20_000)
    voter.append("a")
    voter.settle()
    assert voter.answers == {"a": ErrorCode.NONE}
    assert voter.failures == []


@pytest.mark.parametrize("fsync_ms", [1000, 3000, 10_000])
def test_a_disk_that_is_slower_than_an_election_is_waited_for(fsync_ms: int) -> None:
    """The node must not start one epoch after another, each of which would need its own write."""
    voter = Voter()
    voter.storage.fsync_delay_ms = fsync_ms
    voter.driver.start()
    voter.settle(8 * fsync_ms)
    assert (voter.driver.is_leader, voter.driver.epoch) == (True, 1)
    voter.append("a")
    voter.settle(2 * fsync_ms)
    assert voter.answers == {"a": ErrorCode.NONE}


@pytest.mark.parametrize("number", [errno.EIO, errno.ENOSPC])
def test_nothing_is_acknowledged_after_a_failed_fsync(number: int) -> None:
    voter = Voter()
    voter.lead()
    voter.append("a")
    voter.storage.fail_fsync, voter.storage.fsync_errno = True, number
    voter.append("b")
    voter.settle()
    voter.storage.fail_fsync = False
    voter.settle(20_000)
    assert voter.answers == {}
    assert [failure.errno for failure in voter.failures] == [number]


@pytest.mark.ci
def test_append_is_rejected_when_too_many_are_pending() -> None:
    voter = Voter()
    voter.lead()
    for _ in range(PENDING_MAX):
        voter.driver._publication.wait(99, lambda code: None)  # waits for an offset that is never committed
    with pytest.raises(KafkaError, match="waiting for the disk") as caught:
        voter.append("a")
    assert caught.value.code is ErrorCode.REQUEST_TIMED_OUT


def test_a_log_that_cannot_be_read_ends_the_start_with_a_message() -> None:
    """The node must not wait forever for a batch that it cannot read."""
    voter = Voter()
    voter.lead()
    voter.append("a")
    voter.append("b")
    voter.settle()
    voter.stop()
    voter.open()
    path = f"{DIRECTORY}/{0:020d}.log"
    data = bytearray(voter.storage.read(path))
    second = next(header.size for header, _ in iter_batches(data))
    data[second + 16] = 9  # an invalid magic byte in the second batch
    file = voter.storage.open(path)
    file.truncate(0)
    file.append([data])
    voter.lead()
    (failure,) = voter.failures
    assert "failed to read the metadata log from offset 1" in str(failure)
    assert not any(text.startswith("1 leads") for text in voter.listener.heard)


def test_read_error_in_a_listener_stops_the_node() -> None:
    """The listener failed to read another file. Retrying as for the metadata log would skip the records that it has missed."""
    voter = Voter()
    voter.lead()

    def read(values: object, last_offset: int) -> None:
        try:
            raise OSError(errno.EIO, "Input/output error")
        except OSError as error:
            raise ReadError(error.errno, error.strerror, "/data/t-0/partition.metadata") from error

    voter.listener.handle_commit = read  # type: ignore[method-assign]
    voter.append("a")
    voter.settle()
    assert "ReadError" in str(voter.failures[0])
    assert voter.answers == {}


def test_record_that_a_listener_cannot_decode_stops_the_node() -> None:
    voter = Voter()

    def refuse(values: object, last_offset: int) -> None:
        raise codec.MalformedMessage("a record of tomorrow")

    voter.listener.handle_commit = refuse  # type: ignore[method-assign]
    voter.lead()
    voter.append("a")
    voter.settle()
    assert "failed to read the metadata log from offset" in str(voter.failures[0])
    assert "a record of tomorrow" in str(voter.failures[0])
    assert voter.answers == {}


def test_an_fsync_that_cannot_start_is_repeated_before_anything_is_confirmed(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    voter = Voter()
    voter.lead()
    with monkeypatch.context() as patch:
        patch.setattr(voter.log, "flush_soon", lambda done: done(OSError(errno.EMFILE, "no descriptor")))
        voter.append("a")
        voter.settle(1500)
    line = f"failed to write the votes and metadata of this node to disk, will retry: [Errno {errno.EMFILE}] no descriptor"
    assert (caplog.messages, voter.answers) == ([line] * 2, {})
    voter.settle(600)
    assert (voter.answers, voter.failures) == ({"a": ErrorCode.NONE}, [])


def test_listeners_learn_that_an_epoch_has_ended_before_the_same_node_leads_the_next() -> None:
    voter = Voter()
    publication = Publication(1, voter.driver.quorum_log)
    publication.register(voter.listener)
    for epoch in (1, 1, 2):
        publication.announce(1, epoch, epoch_start_offset=0)  # node 1 leads this epoch
    assert voter.listener.heard == ["1 leads epoch 1", "nobody leads epoch 2", "1 leads epoch 2"]
