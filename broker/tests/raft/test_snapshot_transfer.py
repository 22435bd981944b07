"""Tests of FetchSnapshot: a follower that is far behind downloads a snapshot, despite bad responses and disk errors.

`listener.values` has the committed values, `listener.heard` describes each callback (a commit as "values @last offset"), and
`failures` has the disk errors that would stop the node.
"""

import errno
import logging
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from tinykraft.raft import snapshot_transfer
from tinykraft.raft.settings import QuorumSettings
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch_snapshot import FetchSnapshotResponse

from .quorum import Quorum, Voter

CHUNK_BYTES = 1000
VALUES = [b"a" * 1200, b"b" * 1200]


class Behind(Quorum):
    """Three voters. The follower `far` is down, and the leader (`source`) has deleted the records that `far` lacks.

    `change` may replace the leader's responses to FetchSnapshot. It gets each one with its number, from 1.
    `positions` has the byte position of each request, so every 0 in it is the start of a download.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(3, settings=QuorumSettings(snapshot_bytes=1000, retention_bytes=0))
        self.change: Callable[[int, Any], Any] = lambda number, response: response
        self.positions: list[int] = []
        self._give = snapshot_transfer.give  # the leader's real FetchSnapshot handler
        monkeypatch.setattr(snapshot_transfer, "PIECE_BYTES", CHUNK_BYTES)
        monkeypatch.setattr(snapshot_transfer, "give", self._respond)
        self.start()
        self.source, self.far = self.leader, self.followers()[0]
        self.far.kill()
        # The log is cut at the second snapshot.
        for value in VALUES:
            self.source.append(value.decode())
            self.settle()
        self.snapshots = self.source.driver.quorum_log.snapshots
        self.snapshot = self.snapshots.latest
        assert self.source.log.log_start_offset == self.snapshot.end_offset == 3

    def _respond(self, request: Any, *arguments: Any) -> Any:
        self.positions.append(request.topics[0].partitions[0].position)
        return self.change(len(self.positions), self._give(request, *arguments))

    def bring_back(self) -> None:
        """Restart `far`, and give it time to download the snapshot."""
        self.far.open()
        self.far.driver.start()
        self.settle(2500)

    def on_response(self, wanted: int, act: Callable[[Any], object]) -> None:
        """Call `act` with the partition's data in the response number `wanted`, before the follower gets it."""

        def change(number: int, response: Any) -> Any:
            if number == wanted:
                act(response.topics[0].partitions[0])
            return response

        self.change = change

    def ask(self, node: Voter, **fields: Any) -> Any:
        """Pass a FetchSnapshot with these fields changed to a node's handler, and return the partition's response."""
        request = node.driver.wire.snapshot_request(self.snapshot, node.driver.epoch, 0, fields.pop("max_bytes", 100))
        request.topics[0].name = fields.pop("topic", request.topics[0].name)
        for name, value in fields.items():
            setattr(request.topics[0].partitions[0], name, value)
        (topic,) = self._give(request, node.driver.core, node.driver.quorum_log, node.driver.now).topics
        assert topic.name == request.topics[0].name
        return topic.partitions[0]

    def assert_caught_up(self) -> None:
        assert self.far.listener.values == self.source.listener.values == VALUES
        assert (self.far.failures, self.far.unfinished_snapshots()) == ([], [])


@pytest.fixture
def quorum(monkeypatch: pytest.MonkeyPatch) -> Behind:
    return Behind(monkeypatch)


def test_a_snapshot_comes_in_chunks(quorum: Behind, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "tinykraft.raft")
    quorum.bring_back()
    quorum.assert_caught_up()
    assert quorum.positions == [0, 1000, 2000]
    assert f"fetching the metadata snapshot at offset 3 from node {quorum.source.node_id}" in caplog.messages
    assert f"snapshot of 2 @2 epoch {quorum.snapshot.epoch}" in quorum.far.listener.heard


@pytest.mark.parametrize(
    ("field", "value", "reason"),
    [
        ("position", 0, "the response does not match the request"),
        ("unaligned_records", b"", "the response does not match the request"),
        ("error_code", ErrorCode.SNAPSHOT_NOT_FOUND, "SNAPSHOT_NOT_FOUND"),
    ],
)
def test_a_bad_chunk_starts_the_download_again(
    quorum: Behind, caplog: pytest.LogCaptureFixture, field: str, value: object, reason: str
) -> None:
    quorum.on_response(2, lambda data: setattr(data, field, value))
    quorum.bring_back()
    quorum.assert_caught_up()
    assert quorum.positions == [0, 1000, 0, 1000, 2000]
    (line,) = caplog.messages
    assert line.startswith(f"failed to fetch the snapshot from node {quorum.source.node_id}: ")
    assert line.endswith(reason)


@pytest.mark.parametrize("code", [ErrorCode.INCONSISTENT_CLUSTER_ID, ErrorCode.NONE])
def test_a_response_without_the_partition_starts_the_download_again(
    quorum: Behind, caplog: pytest.LogCaptureFixture, code: ErrorCode
) -> None:
    quorum.change = lambda number, response: FetchSnapshotResponse(error_code=code) if number == 1 else response
    quorum.bring_back()
    quorum.assert_caught_up()
    assert caplog.messages[0].endswith(code.name if code else "the response does not match the request")


def test_a_download_from_a_leader_that_dies_is_repeated_from_the_next(quorum: Behind, caplog: pytest.LogCaptureFixture) -> None:
    quorum.on_response(2, lambda data: quorum.clock.call_soon(quorum.source.kill))
    quorum.bring_back()
    quorum.settle(6000)
    quorum.assert_caught_up()
    assert (
        f"failed to fetch the snapshot from node {quorum.source.node_id}: the other side closed the connection" in caplog.messages
    )


def test_a_follower_that_stops_leaves_no_unfinished_file(quorum: Behind) -> None:
    quorum.on_response(2, lambda data: quorum.far.driver.stop())
    quorum.bring_back()
    assert (quorum.positions, quorum.far.unfinished_snapshots(), quorum.far.listener.values) == ([0, 1000], [], [])


def test_a_follower_with_a_full_disk_tries_again_slowly_until_it_has_room(quorum: Behind) -> None:
    disk = quorum.far.storage
    quorum.on_response(2, lambda data: setattr(disk, "capacity_bytes", disk.used_bytes))
    quorum.bring_back()
    assert (quorum.far.listener.values, quorum.far.failures) == ([], [])
    assert quorum.positions.count(0) <= 3
    disk.capacity_bytes = None
    quorum.settle(1500)
    quorum.assert_caught_up()


def test_downloads_that_cannot_be_put_in_place_do_not_fill_the_disk(quorum: Behind, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        no_room = Mock(side_effect=OSError(errno.ENOSPC, "no room for the name"))
        quorum.on_response(1, lambda data: patch.setattr(quorum.far.storage, "rename", no_room))
        quorum.bring_back()
    assert (quorum.positions.count(0), quorum.far.unfinished_snapshots()) == (3, [])
    quorum.settle(1500)
    quorum.assert_caught_up()


@pytest.mark.parametrize("fault", ["fail_writes", "fail_fsync"])
def test_a_disk_that_fails_during_the_download_stops_the_follower(quorum: Behind, fault: str) -> None:
    quorum.on_response(2, lambda data: setattr(quorum.far.storage, fault, True))
    quorum.bring_back()
    assert (len(quorum.far.failures), quorum.far.listener.values, quorum.positions.count(0)) == (1, [], 1)


def test_a_damaged_snapshot_stops_the_follower_before_its_listeners_use_it(quorum: Behind) -> None:
    quorum.on_response(2, lambda data: setattr(data, "unaligned_records", bytes(CHUNK_BYTES)))
    quorum.bring_back()
    (failure,) = quorum.far.failures
    assert f"the snapshot from node {quorum.source.node_id} is unusable" in str(failure)
    assert "remove it when the other controllers have it, or restore it" in str(failure)
    assert quorum.far.listener.values == []


def test_the_leader_serves_any_part_of_the_file_within_its_limit(quorum: Behind) -> None:
    leader = quorum.source
    content = leader.storage.read(quorum.snapshots.path(quorum.snapshot))
    for position, max_bytes, length in [(0, 0, 1), (7, 20, 20), (0, 10**6, CHUNK_BYTES), (len(content) - 1, 20, 1)]:
        data = quorum.ask(leader, position=position, max_bytes=max_bytes, current_leader_epoch=-1)
        assert (data.error_code, data.size, data.position) == (ErrorCode.NONE, len(content), position)
        assert data.unaligned_records == content[position : position + length]
        assert (data.snapshot_id.epoch, data.snapshot_id.end_offset) == quorum.snapshot


def test_each_refusal_names_the_leader(quorum: Behind, caplog: pytest.LogCaptureFixture) -> None:
    leader, epoch = quorum.source, quorum.source.driver.epoch
    refusals = [
        (quorum.ask(leader, topic="t"), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (quorum.ask(leader, partition=1), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (quorum.ask(leader, current_leader_epoch=epoch - 1), ErrorCode.FENCED_LEADER_EPOCH),
        (quorum.ask(leader, current_leader_epoch=epoch + 1), ErrorCode.UNKNOWN_LEADER_EPOCH),
        (quorum.ask(leader, position=-1), ErrorCode.POSITION_OUT_OF_RANGE),
        (quorum.ask(leader, position=quorum.snapshots.size(quorum.snapshot)), ErrorCode.POSITION_OUT_OF_RANGE),
        (quorum.ask(quorum.followers()[0]), ErrorCode.NOT_LEADER_OR_FOLLOWER),
    ]
    leader.storage.fail_reads(quorum.snapshots.path(quorum.snapshot))
    refusals.append((quorum.ask(leader), ErrorCode.KAFKA_STORAGE_ERROR))
    for data, code in refusals:
        assert (data.error_code, data.unaligned_records) == (code, b"")
        assert (data.current_leader.leader_id, data.current_leader.leader_epoch) == (leader.node_id, epoch)
    assert refusals[1][0].index == 1
    assert caplog.messages[-1].startswith("failed to read a metadata snapshot: [Errno 5]")
