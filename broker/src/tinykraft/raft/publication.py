"""Delivers committed records of the metadata log to in-process listeners, once and in order, and tells them the Raft leader.

A leader's own listeners learn that it leads only after they have all records of earlier epochs, so a controller never becomes
active with incomplete state. A request that waits for an offset completes only after the listeners have that offset. This
corresponds to Kafka's ``KafkaRaftClient.ListenerContext``.
"""

import logging
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import NO_TIMESTAMP, iter_batches
from tinykraft_wire.record.records import iter_records

from tinykraft.raft.election_store import NOBODY
from tinykraft.raft.messages import EpochEnd
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.storage.port import Buffer

log = logging.getLogger("tinykraft.raft")
READ_BYTES = 1 << 20
# Appends are refused while this many requests wait for a commit.
PENDING_MAX = 100_000
Done = Callable[[ErrorCode], None]


class NotReadable(KafkaError):
    """An I/O error prevented reading committed records. No listener has seen any of them, so the read can be retried."""


class MetadataListener(Protocol):
    """A subscriber of the metadata log."""

    def handle_commit(self, values: Sequence[bytes], last_offset: int) -> None:
        """Apply the record values of one committed batch."""

    def handle_snapshot(self, batches: Iterator[Sequence[bytes]], last_offset: int, last_epoch: int) -> None:
        """Replace all state with a snapshot, which covers the log up to and including `last_offset`."""

    def handle_leader_change(self, leader_id: int, epoch: int) -> None:
        """Note the quorum's new leader; `leader_id` is -1 if there is none."""


class Publication:
    """The listeners of the metadata log, the offset that they have reached, and the callbacks that wait for a commit."""

    def __init__(self, node_id: int, log: QuorumLog) -> None:
        self._node_id = node_id
        self._log = log
        self._listeners: list[MetadataListener] = []
        self._pending: deque[tuple[int, Done]] = deque()
        # The leader's id and the epoch that the listeners were last told.
        self._announced = (NOBODY, -1)
        # The next offset to deliver, the bytes delivered so far, and the largest timestamp among them (wall time).
        self.delivered = 0
        self.delivered_bytes = 0
        self.last_timestamp = NO_TIMESTAMP

    def register(self, listener: MetadataListener) -> None:
        self._listeners.append(listener)

    def load(self, snapshot: EpochEnd) -> None:
        """Give the listeners a snapshot from this node's disk, and continue delivering from its end."""
        for listener in self._listeners:
            listener.handle_snapshot(self._log.snapshots.values(snapshot), snapshot.end_offset - 1, snapshot.epoch)
        self.delivered = snapshot.end_offset

    def deliver(self, high_watermark: int) -> None:
        """Deliver all new records below `high_watermark`. After any error but NotReadable, a listener may have missed some."""
        while self.delivered < high_watermark:
            before = self.delivered
            for buffer in self._read(before, high_watermark):
                for header, batch in iter_batches(buffer):
                    self.delivered = header.next_offset
                    self.delivered_bytes += header.size
                    self.last_timestamp = max(self.last_timestamp, header.max_timestamp)
                    # Control batches, such as LeaderChange, belong to Raft itself and hold no metadata.
                    if not header.is_control:
                        values = [record.value or b"" for record in iter_records(batch, header)]
                        for listener in self._listeners:
                            listener.handle_commit(values, header.last_offset)
            # The log has nothing at a committed offset, so it is damaged. Without this check the loop would never end.
            if self.delivered == before:
                raise KafkaError(ErrorCode.CORRUPT_MESSAGE, "there is no batch")

    def _read(self, offset: int, high_watermark: int) -> list[Buffer]:
        try:
            return self._log.log.read(offset, READ_BYTES, high_watermark)
        except KafkaError as error:
            if isinstance(error.__cause__, OSError):
                raise NotReadable(error.code, error.message) from error.__cause__
            raise

    def announce(self, leader_id: int, epoch: int, epoch_start_offset: int) -> None:
        """Tell the listeners of a changed leader or epoch.

        If this node is the leader, nothing happens until they have all records before `epoch_start_offset`, the first offset of
        its epoch. The driver calls this again after each delivery.
        """
        own = leader_id == self._node_id
        if (leader_id, epoch) == self._announced or (own and self.delivered < epoch_start_offset):
            return
        if own and self._announced[0] == self._node_id:
            # This node was re-elected, and the listeners never heard that it had stopped leading. Tell them that first, so that
            # the controller discards the uncommitted state of its previous epoch.
            self._notify(NOBODY, epoch)
        self._notify(leader_id, epoch)

    def _notify(self, leader_id: int, epoch: int) -> None:
        if leader_id not in (NOBODY, self._node_id):
            log.info("node %d became a follower of node %d in quorum epoch %d", self._node_id, leader_id, epoch)
        self._announced = (leader_id, epoch)
        for listener in self._listeners:
            listener.handle_leader_change(leader_id, epoch)

    # Waiting requests.

    @property
    def is_full(self) -> bool:
        return len(self._pending) >= PENDING_MAX

    def wait(self, offset: int, done: Done) -> None:
        """Call `done` once the record at `offset` has been delivered. Calls must come in the order of their offsets."""
        self._pending.append((offset, done))

    def complete_delivered(self) -> None:
        while self._pending and self._pending[0][0] < self.delivered:
            self._pending.popleft()[1](ErrorCode.NONE)

    def refuse(self) -> None:
        """Fail all waiting requests with NOT_CONTROLLER. This node no longer leads; their records may or may not be committed."""
        pending, self._pending = self._pending, deque()
        for _, done in pending:
            done(ErrorCode.NOT_CONTROLLER)
