"""Copies records from one leader for all partitions that this node follows there, in an incremental fetch session (KIP-227).

One Fetch is in flight at a time. Each partition fetches from its log end offset and sends the epoch of its last record, so the
leader can tell where the logs diverge; records that the leader lacks are truncated before anything is appended. A response is
used only if the partition still follows in the leader epoch of the request.

A partition is left out of the requests while it backs off after an error, while it waits for the throttle
(`throttled_partitions`), and while an fsync is due, because a fetch offset would acknowledge records that are not on disk yet.
While the disk is full, every partition asks for 0 bytes: the leader learns of the full disk, and still sends its log start.

This corresponds to Kafka's ``AbstractFetcherThread``, ``ReplicaFetcherThread`` and ``FetchSessionHandler``.
"""

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    ForgottenTopic,
    PartitionData,
    ReplicaState,
)
from tinykraft_wire.protocol.types import UUID

from tinykraft.client import ClientConnection
from tinykraft.clock.port import Clock, Timer
from tinykraft.replication.metrics import PartitionMetrics
from tinykraft.replication.missed_tombstones import may_have_missed_tombstones
from tinykraft.replication.partition import DivergingEpoch, Partition
from tinykraft.replication.throttle import Throttle
from tinykraft.replication.throttled_partitions import ThrottledPartitions
from tinykraft.storage.port import Buffer

log = logging.getLogger("tinykraft.replication")
VERSION = 17  # The highest version of Fetch to send.
NO_SESSION, INITIAL_EPOCH = 0, 0
EPOCH_MAX = 2**31 - 1
# `SKEW` lists the errors which mean that the leader or this node has stale metadata. Their backoff starts at this and doubles.
SKEW_REST_MS = 10
SKEW = (
    ErrorCode.UNKNOWN_LEADER_EPOCH,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.UNKNOWN_TOPIC_ID,
)
# The request timeout is the time for which the leader may hold the fetch, plus this.
REQUEST_SLACK_MS = 30_000
# A fetch that waits at the leader cannot be recalled when an fsync ends. So the next fetch is delayed up to this long for
# running fsyncs, unless partitions that need none have traffic.
FLUSH_HOLD_MS = 40
# A fetch that is sent during fsyncs may wait only this long at the leader.
FLUSH_WAIT_MS = 5
# Each round trip costs an fsync, so a partition with large batches asks for more than Kafka's default (docs/adr/0164).
# Appending that many bytes of small batches would block the event loop for too long.
LARGE_MAX_BYTES = 4 << 20
LARGE_BATCH_BYTES = 8 << 10
Key = tuple[UUID, int]  # (topic id, partition index)
# (fetch offset, last fetched epoch, log start offset, leader epoch, whether the disk is full), as last sent to the leader.
FetchPosition = tuple[int, int, int, int, bool]


@dataclass(frozen=True)
class FetchLimits:
    """The `replica.fetch.*` settings, which bound one request."""

    partition_max_bytes: int
    response_max_bytes: int
    min_bytes: int
    max_wait_ms: int
    backoff_ms: int
    large_max_bytes: int | None = None  # If set, a partition with large batches asks for this instead of `partition_max_bytes`.


class ReplicaFetcher:
    """The fetch loop for one leader. `own_epoch` returns this broker's current broker epoch."""

    def __init__(
        self,
        node_id: int,
        leader_id: int,
        connection: ClientConnection,
        clock: Clock,
        limits: FetchLimits,
        *,
        own_epoch: Callable[[], int],
    ) -> None:
        self._node_id = node_id
        self.leader_id = leader_id
        self._connection = connection
        self._clock = clock
        self._limits = limits
        self._own_epoch = own_epoch
        self._partitions: dict[Key, Partition] = {}
        # The partitions that are backing off after an error, and until when.
        self._paused_until: dict[Key, int] = {}
        # Each partition's next exponential backoff. A successful fetch resets it.
        self._next_backoff_ms: dict[Key, int] = {}
        # The partitions that wait for an fsync, and the timer that limits how long the next fetch waits for them.
        self._flushing: set[Key] = set()
        self._hold: Timer | None = None
        # Called with each partition whose log may have grown.
        self.on_fetched: Callable[[Partition], None] = lambda partition: None
        # Maps the configured maximum wait to the one to request, which may be shorter.
        self.wait_ms: Callable[[int], int] = lambda configured_ms: configured_ms
        # Tells whether this node's disk is full. `_asks_for_nothing` is its result when the last request was built.
        self.is_disk_full: Callable[[], bool] = lambda: False
        self._asks_for_nothing = False
        # The replica manager replaces the throttle and the metrics with those of the whole node.
        self.throttled = ThrottledPartitions(Throttle(clock), leader_id, limits.partition_max_bytes)
        self.metrics = PartitionMetrics()
        # What the next request must tell the session: partitions that may have a new position, and partitions to forget.
        self._changed: dict[Key, None] = {}
        self._dropped: dict[Key, None] = {}
        self._session_id, self._session_epoch = NO_SESSION, INITIAL_EPOCH
        self._sent_positions: dict[Key, FetchPosition] = {}
        self._in_flight = False
        self._timer: Timer | None = None
        self._closed = False

    def __len__(self) -> int:
        return len(self._partitions)

    # Which partitions are fetched.

    def follow(self, partitions: Iterable[Partition]) -> None:
        if self.throttled.waiting and self._timer is not None:
            # The timer waits for the throttle, which may have changed and does not apply to every new partition.
            self._timer.cancel()
            self._timer = None
        for partition in partitions:
            key = (partition.topic_id, partition.index)
            if key not in self._partitions:
                self._partitions[key] = partition
                self._changed[key] = None
        self._schedule()

    def release_unthrottled(self) -> None:
        """Fetch the partitions again that a change of the metadata has freed from the throttle."""
        self._include(self.throttled.release())

    def start_stored(self, partition: Partition) -> None:
        """Have the next request tell the leader the partition's new log start offset."""
        key = (partition.topic_id, partition.index)
        if self._partitions.get(key) is partition and self._is_fetchable(key):
            self._changed[key] = None

    def _include(self, partitions: Iterable[Partition]) -> None:
        self._changed.update(((partition.topic_id, partition.index), None) for partition in partitions)

    def remove(self, partition: Partition) -> None:
        key = (partition.topic_id, partition.index)
        if self._partitions.get(key) is partition:
            del self._partitions[key]
            self._paused_until.pop(key, None)
            self._next_backoff_ms.pop(key, None)
            self._flushing.discard(key)
            self.throttled.remove(partition)
            self._drop(key)

    def flushed(self, partition: Partition) -> None:
        """Resume fetching a partition that was waiting for an fsync, if none is due any more."""
        key = (partition.topic_id, partition.index)
        if key in self._flushing and not partition.is_flush_due:
            self._flushing.remove(key)
            self._changed[key] = None
            # A fetch that was delayed for fsyncs is sent as soon as the last of them ends.
            if self._hold is None:
                self._schedule()
            elif not self._flushing:
                self._send()

    def _leave_out_unflushed(self, keys: Iterable[Key]) -> None:
        for key in [key for key in keys if key not in self._paused_until and self._partitions[key].is_flush_due]:
            self._flushing.add(key)
            self.throttled.end_turn(self._partitions[key])
            self._drop(key)

    def _pause_while_rebuilding(self, keys: Iterable[Key]) -> None:
        """Back off partitions that are rebuilding their producer state: they cannot append, and must not join the ISR."""
        for key in list(keys):
            partition = self._partitions[key]
            if partition.log.is_rebuilding_producers and key not in self._paused_until and key not in self._flushing:
                self._pause(key, partition, "its producer state is being rebuilt", self._doubled_backoff_ms(key))

    def _apply_throttle(self, keys: Iterable[Key]) -> bool:
        """Leave out the partitions that wait for the throttle, and include those it admits. Return whether it admitted any."""
        for key in list(keys):
            if self._is_fetchable(key) and self.throttled.hold(self._partitions[key]):
                self._drop(key)
        admitted = self.throttled.admit()
        self._include(admitted)
        return bool(admitted)

    def _is_fetchable(self, key: Key) -> bool:
        return not (key in self._paused_until or key in self._flushing or self._partitions[key] in self.throttled.waiting)

    def _drop(self, key: Key) -> None:
        """Leave a partition out of the requests for now, and have the leader's session forget it."""
        self._changed.pop(key, None)
        if key in self._sent_positions:
            self._dropped[key] = None

    def close(self) -> None:
        self._closed = True
        self._partitions.clear()
        if self._timer is not None:
            self._timer.cancel()
        self._connection.close()

    # Requests.

    def _schedule(self, delay_ms: int = 0) -> None:
        if self._timer is None and not self._in_flight and not self._closed:
            self._timer = self._clock.call_at(self._clock.monotonic_ms() + delay_ms, self._send)

    def _send(self) -> None:
        """Send the next Fetch. If every partition is left out, send nothing until one of them may be fetched again."""
        if self._timer is not None:
            self._timer.cancel()
        if self._hold is not None:
            self._hold.cancel()
        self._timer = self._hold = None
        if self._closed or self._in_flight:
            return
        if self._paused_until:
            self._resume_paused()
        if self.is_disk_full() != self._asks_for_nothing:
            self._asks_for_nothing = not self._asks_for_nothing
            self._changed.update(dict.fromkeys(filter(self._is_fetchable, self._partitions)))
        due = self._partitions if self._session_id == NO_SESSION else self._changed
        for key in due:
            partition = self._partitions[key]
            if partition.log.is_rebuilding_producers or partition.is_flush_due:  # Both are rare.
                self._pause_while_rebuilding(due)
                self._leave_out_unflushed(due)
                break
        has_admitted = self.throttled.throttle.is_on and self._apply_throttle(due)
        left_out = len(self._paused_until) + len(self._flushing) + len(self.throttled.waiting)
        if left_out == len(self._partitions):
            if left_out > len(self._flushing):
                self._schedule(self._until_next_resume_ms(max(1, self._limits.backoff_ms)))
            return
        wait_ms = self.wait_ms(self._limits.max_wait_ms)
        if left_out:
            # A partition that the throttle admitted may have nothing to copy, and must not block those queued behind it.
            wait_ms = 0 if has_admitted else self._until_next_resume_ms(wait_ms)
        self._in_flight = True
        timeout_ms = self._limits.max_wait_ms + REQUEST_SLACK_MS
        self._connection.submit(self._request(wait_ms), timeout_ms, self._on_response, version_max=VERSION)

    def _until_next_resume_ms(self, longest_ms: int) -> int:
        """Return the time until a partition that is left out may be fetched again, at most `longest_ms`."""
        waits = [longest_ms]
        if self._flushing:
            waits.append(FLUSH_WAIT_MS)
        if self._paused_until:
            waits.append(max(1, min(self._paused_until.values()) - self._clock.monotonic_ms()))
        if self.throttled.waiting and not self.throttled.admitted:
            waits.append(max(1, self.throttled.throttle.wait_ms(self.leader_id)))
        return min(waits)

    def _resume_paused(self) -> None:
        now = self._clock.monotonic_ms()
        for key in [key for key, until in self._paused_until.items() if until <= now]:
            del self._paused_until[key]
            self._changed[key] = None

    def _request(self, wait_ms: int) -> FetchRequest:
        """Build the next Fetch. Without a session it lists all partitions; in a session, only the changed and forgotten ones."""
        if self._session_id == NO_SESSION:
            self._sent_positions, self._dropped = {}, {}
            self._changed = dict.fromkeys(filter(self._is_fetchable, self._partitions))
        changed, self._changed = self._changed, {}
        dropped, self._dropped = self._dropped, {}
        topics: dict[UUID, FetchTopic] = {}
        is_full = self._asks_for_nothing
        for key in changed:
            if dropped:
                dropped.pop(key, None)
            partition = self._partitions[key]
            position = (
                partition.log.log_end_offset,
                partition.log.epochs.latest,
                partition.acknowledged_start,
                partition.leader_epoch,
                is_full,
            )
            if self._sent_positions.get(key) != position:
                self._sent_positions[key] = position
                offset, last_epoch, start, leader_epoch, _ = position
                max_bytes = self._limits.partition_max_bytes
                if partition in self.throttled.admitted:
                    max_bytes = self.throttled.admitted[partition]
                elif partition.log.mean_batch_bytes >= LARGE_BATCH_BYTES and self._limits.large_max_bytes is not None:
                    max_bytes = self._limits.large_max_bytes
                data = FetchPartition(
                    partition=key[1],
                    current_leader_epoch=leader_epoch,
                    fetch_offset=offset,
                    last_fetched_epoch=last_epoch,
                    log_start_offset=start,
                    partition_max_bytes=0 if is_full else max_bytes,
                )
                topics.setdefault(key[0], FetchTopic(topic_id=key[0])).partitions.append(data)
        forgotten: dict[UUID, ForgottenTopic] = {}
        for key in dropped:
            del self._sent_positions[key]
            forgotten.setdefault(key[0], ForgottenTopic(topic_id=key[0])).partitions.append(key[1])
        return FetchRequest(
            replica_state=ReplicaState(replica_id=self._node_id, replica_epoch=self._own_epoch()),
            max_wait_ms=wait_ms,
            min_bytes=self._limits.min_bytes,
            max_bytes=self._limits.response_max_bytes,
            session_id=self._session_id,
            session_epoch=self._session_epoch,
            topics=list(topics.values()),
            forgotten_topics_data=list(forgotten.values()),
        )

    # Responses.

    def _on_response(self, outcome: Outcome) -> None:
        """Apply a Fetch response and send the next request. A failure ends the session, so the next one is a full fetch."""
        self._in_flight = False
        if self._closed:
            return
        if isinstance(outcome, RequestFailed):
            self._lose_session()
            self._schedule(self._limits.backoff_ms)
            return
        assert isinstance(outcome, FetchResponse)
        if outcome.error_code:
            self._lose_session()
            lost_track = outcome.error_code in (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, ErrorCode.INVALID_FETCH_SESSION_EPOCH)
            self._schedule(0 if lost_track else self._limits.backoff_ms)
            return
        self._advance_session(outcome.session_id)
        to_flush = busy = False  # Whether a partition that got records needs an fsync, and whether one needs none.
        for topic in outcome.responses:
            for data in topic.partitions:
                self._take(topic.topic_id, data)
                if data.records and (partition := self._partitions.get((topic.topic_id, data.partition_index))) is not None:
                    if partition.is_flush_due:
                        to_flush = True
                    else:
                        busy = True
        if to_flush and not busy:
            # Every partition that got records must be fsynced before it acknowledges them: give the fsyncs a moment.
            self._leave_out_unflushed(self._changed)
            self._hold = self._clock.call_at(self._clock.monotonic_ms() + FLUSH_HOLD_MS, self._send)
        else:
            self._send()

    def _lose_session(self) -> None:
        self._session_id, self._session_epoch = NO_SESSION, INITIAL_EPOCH

    def _advance_session(self, session_id: int) -> None:
        """Adopt the session that the response names, and advance its epoch. That wraps to 1, since 0 asks for a new session."""
        if session_id == NO_SESSION:
            self._lose_session()
        elif session_id != self._session_id:
            self._session_id, self._session_epoch = session_id, 1
        else:
            self._session_epoch = 1 if self._session_epoch == EPOCH_MAX else self._session_epoch + 1

    def _take(self, topic_id: UUID, data: PartitionData) -> None:
        """Apply one partition's part of a response: back off after an error, truncate if the log diverged, or else append."""
        key = (topic_id, data.partition_index)
        partition, request = self._partitions.get(key), self._sent_positions.get(key)
        if partition is None or request is None:
            return
        # Testing for emptiness first saves a call of `UUID.__hash__`.
        if (self._paused_until and key in self._paused_until) or (self._flushing and key in self._flushing):
            return
        self._changed[key] = None
        offset, _, _, epoch, was_full = request
        if partition.leader is not None or partition.leader_epoch != epoch or partition.log.log_end_offset != offset:
            # The response is stale: the partition's role, leader epoch or log changed while the request was in flight.
            return
        try:
            if data.error_code:
                self._on_error(key, partition, data)
            elif data.diverging_epoch.epoch >= 0:
                end = DivergingEpoch(data.diverging_epoch.epoch, data.diverging_epoch.end_offset)
                partition.truncate(end)
                log.info(
                    "%s diverged from its leader %d; truncated to offset %d",
                    partition,
                    self.leader_id,
                    partition.log.log_end_offset,
                )
                if partition.log.log_end_offset <= data.log_start_offset:
                    # The leader has no older records to compare the rest of our log with, so that may have diverged too.
                    partition.restart_at(data.log_start_offset)
            else:
                if self._next_backoff_ms:
                    self._next_backoff_ms.pop(key, None)
                self._append(partition, data.records or b"", data)  # type: ignore[arg-type]
        except KafkaError as error:
            # If the disk has just become full, retry soon: producers are blocked until the next fetch tells the leader so.
            rest_ms = SKEW_REST_MS if self.is_disk_full() and not was_full else None
            self._pause(key, partition, f"{error.code.name}: {error.message}", rest_ms)
        self.on_fetched(partition)

    def _on_error(self, key: Key, partition: Partition, data: PartitionData) -> None:
        code = error_of(data.error_code)
        if code is ErrorCode.OFFSET_OUT_OF_RANGE:
            self._out_of_range(partition, data)
        else:
            self._pause(key, partition, code.name, self._backoff_ms(key, code))

    def _append(self, partition: Partition, records: Buffer, data: PartitionData) -> None:
        if partition.continues_older_copy and may_have_missed_tombstones(partition, records, self._clock.wall_ms()):
            log.info("%s lacks records that its leader %d has compacted; copying the log again", partition, self.leader_id)
            partition.restart_at(data.log_start_offset)
            return
        partition.take_from_leader(records, data.high_watermark, data.log_start_offset)
        self.metrics.copied(len(records), is_being_added=partition.is_being_added)
        if partition.is_follower_throttled and self.throttled.throttle.is_on:
            self.throttled.fetched(partition, len(records))

    def _backoff_ms(self, key: Key, code: ErrorCode) -> int:
        return self._doubled_backoff_ms(key) if code in SKEW else self._limits.backoff_ms

    def _doubled_backoff_ms(self, key: Key) -> int:
        """Return the next exponential backoff, at most the configured one, for a cause that usually ends within milliseconds."""
        rest_ms = min(self._next_backoff_ms.get(key, SKEW_REST_MS), self._limits.backoff_ms)
        self._next_backoff_ms[key] = rest_ms * 2
        return rest_ms

    def _pause(self, key: Key, partition: Partition, reason: str, rest_ms: int | None = None) -> None:
        """Leave a partition out of the requests for `rest_ms`, by default the configured backoff."""
        if key not in self._partitions:
            return  # It was taken offline.
        log.debug("%s pauses fetching from its leader %d: %s", partition, self.leader_id, reason)
        self._paused_until[key] = self._clock.monotonic_ms() + (self._limits.backoff_ms if rest_ms is None else rest_ms)
        self.throttled.end_turn(partition)
        self._drop(key)

    def _out_of_range(self, partition: Partition, data: PartitionData) -> None:
        """Restart the log at the leader's start if that is past our end, else back off (Kafka's ``fetchOffsetAndTruncate``)."""
        if data.log_start_offset > partition.log.log_end_offset:
            # It is normal for a new replica, which begins at offset 0.
            level = logging.INFO if partition.is_being_added else logging.WARNING
            partition.restart_at(data.log_start_offset)
            log.log(
                level,
                "%s restarted at offset %d, the log start offset of its leader %d",
                partition,
                data.log_start_offset,
                self.leader_id,
            )
        else:
            self._pause((partition.topic_id, partition.index), partition, "OFFSET_OUT_OF_RANGE")
