"""Transfers a metadata snapshot to a follower that is too far behind: `give` serves FetchSnapshot, and `Download` sends it.

It corresponds to Kafka's ``KafkaRaftClient.handleFetchSnapshotRequest`` and ``handleFetchSnapshotResponse`` (KIP-630).
"""

import logging
from collections.abc import Callable
from typing import Any

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.messages.fetch_snapshot import (
    FetchSnapshotRequest,
    FetchSnapshotResponse,
    LeaderIdAndEpoch,
    ResponsePartitionSnapshot,
    ResponseSnapshotId,
    ResponseTopicSnapshot,
)

from tinykraft.log.log_manager import METADATA_TOPIC
from tinykraft.raft.core import RaftCore
from tinykraft.raft.messages import NO_EPOCH, EpochEnd, LoadSnapshot
from tinykraft.raft.peers import Peers
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.raft.roles import Role
from tinykraft.raft.wire import Wire
from tinykraft.storage.port import File

log = logging.getLogger("tinykraft.raft")
PIECE_BYTES = 8 << 20  # The largest chunk of the file in one response.


def give(request: FetchSnapshotRequest, core: RaftCore, quorum_log: QuorumLog, now: int) -> Response:
    """Build the response to FetchSnapshot: one chunk of the snapshot file, or an error, such as when this node does not lead."""
    if len(request.topics) != 1 or len(request.topics[0].partitions) != 1:
        return FetchSnapshotResponse(error_code=ErrorCode.INVALID_REQUEST)
    topic, asked = request.topics[0], request.topics[0].partitions[0]
    snapshot = EpochEnd(asked.snapshot_id.epoch, asked.snapshot_id.end_offset)
    data = ResponsePartitionSnapshot(
        index=asked.partition,
        snapshot_id=ResponseSnapshotId(end_offset=snapshot.end_offset, epoch=snapshot.epoch),
        current_leader=LeaderIdAndEpoch(leader_id=core.leader_id, leader_epoch=core.epoch),
        position=asked.position,
        unaligned_records=b"",
    )
    try:
        if topic.name != METADATA_TOPIC or asked.partition != 0:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        _check_leader(core, asked.current_leader_epoch)
        if snapshot not in quorum_log.snapshots.ids:
            raise KafkaError(ErrorCode.SNAPSHOT_NOT_FOUND)
        core.observe_snapshot_fetch(request.replica_id, now, asked.replica_directory_id)  # Shows that the follower is alive.
        data.size = quorum_log.snapshots.size(snapshot)
        if not 0 <= asked.position < data.size:
            raise KafkaError(ErrorCode.POSITION_OUT_OF_RANGE)
        data.unaligned_records = quorum_log.snapshots.read(snapshot, asked.position, min(max(1, request.max_bytes), PIECE_BYTES))
    except KafkaError as error:
        data.error_code = error.code
    except OSError as error:
        log.error("failed to read a metadata snapshot: %s", error)
        data.error_code = ErrorCode.KAFKA_STORAGE_ERROR
    return FetchSnapshotResponse(topics=[ResponseTopicSnapshot(name=topic.name, partitions=[data])])


def _check_leader(core: RaftCore, epoch: int) -> None:
    if epoch != NO_EPOCH and epoch < core.epoch:
        raise KafkaError(ErrorCode.FENCED_LEADER_EPOCH)
    if epoch > core.epoch:
        raise KafkaError(ErrorCode.UNKNOWN_LEADER_EPOCH)
    if core.role is not Role.LEADER:
        raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)


class Download:
    """Fetches one snapshot from the leader, chunk by chunk, into a temporary file.

    `load` is the Raft core's order, which names the snapshot and the leader. `done(disk error or None, whether the snapshot is
    complete)` is called once, unless `is_wanted` has become false meanwhile. `on_progress` is called after each chunk.
    """

    def __init__(
        self,
        load: LoadSnapshot,
        *,
        quorum_log: QuorumLog,
        peers: Peers,
        wire: Wire,
        timeout_ms: int,
        is_wanted: Callable[[], bool],
        on_progress: Callable[[], None],
        done: Callable[[OSError | None, bool], None],
    ) -> None:
        self._load = load
        self._log = quorum_log
        self._peers = peers
        self._wire = wire
        self._timeout_ms = timeout_ms
        self._is_wanted = is_wanted
        self._on_progress = on_progress
        self._done = done

    def start(self) -> None:
        log.info("fetching the metadata snapshot at offset %d from node %d", self._load.snapshot.end_offset, self._load.leader_id)
        try:
            file = self._log.snapshots.begin(self._load.snapshot)
        except OSError as error:
            self._done(error, False)
            return
        self._ask(file)

    def _ask(self, file: File) -> None:
        request = self._wire.snapshot_request(self._load.snapshot, self._load.epoch, file.size, PIECE_BYTES)
        self._peers.ask(self._load.leader_id, request, self._timeout_ms, lambda outcome: self._on_response(file, outcome))

    def _on_response(self, file: File, outcome: Outcome) -> None:
        """Append a chunk to the file, then request the next one or finish. A download that is no longer wanted is dropped."""
        if not self._is_wanted():
            self._log.snapshots.abandon(self._load.snapshot, file)
            return
        try:
            data = self._piece(outcome, file.size)
            with self._log.log.using_reserve(len(data.unaligned_records)):  # On a full disk, use the space set aside.
                file.append([data.unaligned_records])
        except KafkaError as error:
            log.warning("failed to fetch the snapshot from node %d: %s", self._load.leader_id, error)
            self._give_up(file, None)
            return
        except OSError as error:
            self._give_up(file, error)
            return
        self._on_progress()
        if file.size < data.size:
            self._ask(file)
        else:
            self._log.snapshots.finish(self._load.snapshot, file, self._finished)

    @staticmethod
    def _piece(outcome: Outcome, position: int) -> Any:
        """Return the partition data of a response. Raises KafkaError if the request failed or the chunk is not at `position`."""
        if isinstance(outcome, RequestFailed):
            raise KafkaError(ErrorCode.NETWORK_EXCEPTION, str(outcome))
        assert isinstance(outcome, FetchSnapshotResponse)
        if outcome.error_code != ErrorCode.NONE:
            raise KafkaError(error_of(outcome.error_code))
        data = outcome.topics[0].partitions[0] if outcome.topics and outcome.topics[0].partitions else None
        if data is None or data.position != position or (data.error_code == ErrorCode.NONE and not data.unaligned_records):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the response does not match the request")
        if data.error_code != ErrorCode.NONE:
            raise KafkaError(error_of(data.error_code))
        return data

    def _give_up(self, file: File, error: OSError | None) -> None:
        self._log.snapshots.abandon(self._load.snapshot, file)
        self._done(error, False)

    def _finished(self, error: OSError | None) -> None:
        if self._is_wanted():
            self._done(error, error is None)
