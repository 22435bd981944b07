"""One partition on this node: its role, what consumers may read, and the requests that wait for it.

Invariants: high watermark <= log end offset, and it never goes back while a replica lives; a role holds for one leader
epoch, and requests of another one are refused; waiters are woken at most once per turn of the loop (`purgatory`).
Leaves out: how the ISR follows from the followers' fetches (`leader_state`), how a follower gets its records (`fetcher`).
Source: ``Partition``, ``UnifiedLog``.
"""

import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.types import ZERO_UUID
from tinykraft_wire.record.batch import iter_batches

from tinykraft.log.file_slice import Batches
from tinykraft.log.partition_log import AppendInfo, PartitionLog
from tinykraft.log.transactions import TxnMarker
from tinykraft.log.verification import VerificationGuard
from tinykraft.metadata.image import PartitionImage
from tinykraft.replication.follower_session import FollowerSession, PartitionKeys
from tinykraft.replication.leader_state import PartitionLeader
from tinykraft.replication.waiting import ProduceWaiters
from tinykraft.storage.port import Buffer

ALL_REPLICAS = -1
NO_EPOCH = -1
# The default of flush.messages and flush.ms.
NEVER = 2**63 - 1
Waiter = Callable[[], None]


class DivergingEpoch(NamedTuple):
    """Where an epoch ends in the leader's log: the response to a follower whose log diverges."""

    epoch: int
    end_offset: int


@dataclass(slots=True)
class FollowerFetch:
    """What a follower asks of its leader."""

    replica_id: int
    broker_epoch: int
    offset: int
    last_fetched_epoch: int
    log_start_offset: int


@dataclass(slots=True)
class Limits:
    """Settings a partition obeys: of its topic, and of the node."""

    min_insync_replicas: int
    lag_max_ms: int
    flush_messages: int = NEVER
    flush_ms: int = NEVER


class Partition:
    """See the module. `eligible(broker id, broker epoch)`: whether a replica may be in an ISR, as the metadata says."""

    def __init__(
        self,
        topic: str,
        topic_id: uuid.UUID,
        index: int,
        log: PartitionLog,
        node_id: int,
        *,
        limits: Limits,
        eligible: Callable[[int, int], bool],
        high_watermark: int,
    ) -> None:
        self.topic = topic
        self.topic_id = topic_id
        self.index = index
        self._keys = PartitionKeys(by_id=(topic_id, "", index), by_name=(ZERO_UUID, topic, index))
        self.log = log
        self.limits = limits
        self.image: PartitionImage | None = None
        self.leader: PartitionLeader | None = None
        self.high_watermark = min(high_watermark, log.log_end_offset)
        # How many committed records this node lacks, by the last answer of the leader that it follows.
        self.lag = 0
        self._node_id = node_id
        self._eligible = eligible
        self.produces = ProduceWaiters()
        # Those with acks=1, while flush.messages makes them wait for an fsync.
        self.flushes = ProduceWaiters()
        # For `gathering`: how many of these requests waited together lately, and where the appends begin that are held back.
        self.writers = 0
        self.held_from = NEVER
        # What this node does itself when its own appends are committed; before their answers.
        self.commits = ProduceWaiters()
        # DeleteRecords requests, by where the log began then: until the live replicas begin there as well.
        self.deletions = ProduceWaiters()
        # Called once when consumers can read more.
        self.consumers: dict[Waiter, None] = {}
        # By node id of a follower: the session of its last fetch that counted in this epoch.
        self.sessions: dict[int, FollowerSession] = {}

    def mark(self) -> None:
        """Something has changed that followers must learn. Until they show that they have, their fetches prove nothing."""
        for session in self.sessions.values():
            session.changed(self._keys)
        if self.leader is not None:
            for follower in self.leader.followers.values():
                follower.end_quiet()

    def fetched_by(self, session: FollowerSession) -> None:
        """A fetch of this session counts. The session before may be the live one: it has to say again what the follower has."""
        before = self.sessions.get(session.replica_id)
        if before is not session:
            self.sessions[session.replica_id] = session
            if before is not None:
                before.changed(self._keys)

    def served(self, session: FollowerSession, offset: int, told: tuple[int, int]) -> None:
        """A follower's fetch from `offset` on read nothing. `told`: the high watermark and log start that it knows."""
        leader, replica_id = self.leader, session.replica_id
        if leader is None or replica_id not in leader.isr or self.sessions.get(replica_id) is not session:
            return
        follower = leader.followers[replica_id]
        has_all = offset == follower.log_end_offset == self.log.log_end_offset
        if has_all and told == (self.high_watermark, self.log.log_start_offset):
            follower.quiet = session
            session.caught_up(self._keys)

    def forgotten_by(self, session: FollowerSession) -> None:
        """A follower no longer fetches this partition: that it fetches others says nothing of it."""
        follower = self.leader.followers.get(session.replica_id) if self.leader is not None else None
        if follower is not None and follower.quiet is session:
            follower.end_quiet()

    def take_consumers(self) -> dict[Waiter, None]:
        """Take the fetches that wait for records of this partition."""
        taken, self.consumers = self.consumers, {}
        return taken

    def __repr__(self) -> str:
        return f"{self.topic}-{self.index}"

    # The role.

    def lead(self, image: PartitionImage, now_ms: int) -> None:
        """Lead in the epoch of `image`, or follow a change within it. `now_ms` is monotonic."""
        before, self.image = self.image, image
        self.mark()
        if self.leader is not None and before is not None and before.leader_epoch == image.leader_epoch:
            self.leader.settle(image)
        else:
            # Followers fetch again, in the new epoch.
            self.sessions.clear()
            self.log.assign_epoch(image.leader_epoch, self.log.log_end_offset)
            start = self.log.log_end_offset
            self.leader = PartitionLeader.elected(
                self._node_id, image, start, self.limits.lag_max_ms, self._eligible, now_ms=now_ms
            )
        self.advance(now_ms)

    def follow(self, image: PartitionImage) -> None:
        """Follow the leader of `image`, if it has one; requests that wait for this node as leader fail."""
        self.image = image
        self.leader, self.held_from = None, NEVER
        self.mark()
        self._fail_waiting()

    def close(self) -> None:
        """The partition has been removed from this node."""
        self.image, self.leader = None, None
        self.mark()
        self._fail_waiting()

    def _fail_waiting(self) -> None:
        self.commits.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        self.produces.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        self.flushes.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        self.deletions.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    @property
    def leader_epoch(self) -> int:
        return self.image.leader_epoch if self.image is not None else NO_EPOCH

    @property
    def is_leader(self) -> bool:
        return self.leader is not None

    def leading(self, claimed_epoch: int = NO_EPOCH, *, for_follower: bool = False) -> PartitionLeader:
        """The leader's state. KafkaError when this node does not lead, or not in the epoch the other side knows (-1: any).

        A leader that is still rebuilding its producer state serves only followers. It can neither detect a duplicate nor tell
        which transactions are open, so clients get an error after which they retry.
        """
        if claimed_epoch not in (NO_EPOCH, self.leader_epoch):
            older = claimed_epoch < self.leader_epoch
            raise KafkaError(ErrorCode.FENCED_LEADER_EPOCH if older else ErrorCode.UNKNOWN_LEADER_EPOCH)
        if self.leader is None:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        if not for_follower and self.log.is_rebuilding_producers:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"{self} is rebuilding its producer state after a truncation")
        return self.leader

    # Appending.

    def append(
        self, batch: Buffer, required_acks: int, now_ms: int, wall_ms: int, guard: VerificationGuard | None = None
    ) -> AppendInfo:
        """Append a client's batch. KafkaError when it is refused."""
        self._check_acks(required_acks)
        info = self.log.append_as_leader(batch, self.leader_epoch, wall_ms, guard)
        self.advance(now_ms)
        return info

    def append_own(
        self, batch: Buffer, required_acks: int, now_ms: int, wall_ms: int, guard: VerificationGuard | None = None
    ) -> AppendInfo:
        """Append a batch this node made itself (an internal topic's)."""
        self._check_acks(required_acks)
        info = self.log.append_own(batch, self.leader_epoch, wall_ms, guard)
        self.advance(now_ms)
        return info

    def append_marker(self, marker: TxnMarker, now_ms: int, wall_ms: int) -> AppendInfo:
        """End a producer's transaction. KafkaError when it is refused."""
        self._check_acks(ALL_REPLICAS)
        info = self.log.append_marker(marker, self.leader_epoch, wall_ms)
        self.advance(now_ms)
        return info

    def _check_acks(self, required_acks: int) -> None:
        leader = self.leading()
        if required_acks == ALL_REPLICAS and leader.is_under_minimum(self.limits.min_insync_replicas):
            raise KafkaError(
                ErrorCode.NOT_ENOUGH_REPLICAS,
                f"the ISR {list(leader.isr)} is smaller than min.insync.replicas={self.limits.min_insync_replicas}",
            )

    @property
    def is_flush_due(self) -> bool:
        """Whether flush.messages records or more are not fsynced."""
        return self.log.log_end_offset - self.log.durability.persisted_end_offset >= self.limits.flush_messages

    @property
    def flushed_offset(self) -> int:
        """How far this replica may acknowledge: all of its log, unless an fsync is due."""
        return self.log.persisted_end_offset if self.is_flush_due else self.log.log_end_offset

    @property
    def released_offset(self) -> int:
        """How far followers may read: all of the log, unless appends are held back."""
        return min(self.log.log_end_offset, self.held_from)

    def advance(self, now_ms: int) -> bool:
        """Move the high watermark as far as the followers and flush.messages let it; whether it moved."""
        if self.leader is None:
            return False
        after = self.leader.next_high_watermark(
            self.high_watermark, self.log.log_end_offset, self.limits.min_insync_replicas, now_ms
        )
        if after == self.high_watermark or (after := min(after, self.flushed_offset)) <= self.high_watermark:
            return False
        self.high_watermark = after
        if not self.log.is_rebuilding_producers:
            self.log.producers.transactions.replicated(after)
        self.mark()
        return True

    def complete_produces(self) -> None:
        """Answer produces whose records are committed. Below the minimum ISR nothing more will be committed, and the others fail.

        Kafka lets the rest wait for its time-out, since the high watermark stands still (docs/adr/0011).
        """
        if self.commits:
            self.commits.advance(self.high_watermark, ErrorCode.NONE)
        if self.leader is not None and self.produces:
            self.produces.advance(self.high_watermark, ErrorCode.NONE)
            if self.leader.is_under_minimum(self.limits.min_insync_replicas):
                self.produces.fail(ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND)

    def complete_deletions(self) -> None:
        """Answer DeleteRecords requests whose records no live replica has."""
        if self.leader is not None and self.deletions:
            self.deletions.advance(self.leader.low_watermark(self.log.log_start_offset), ErrorCode.NONE)

    # Reading.

    @property
    def last_stable_offset(self) -> int:
        """How far a consumer with read_committed may read."""
        if self.log.is_rebuilding_producers:
            return min(self.log.log_start_offset, self.high_watermark)
        return self.log.last_stable_offset(self.high_watermark)

    def read(self, offset: int, max_bytes: int, *, at_least_one: bool) -> Batches | None:
        """What a consumer may see from `offset` on. KafkaError(OFFSET_OUT_OF_RANGE) outside the log."""
        self._check_range(offset)
        return self.log.slice(offset, max_bytes, self.high_watermark, at_least_one=at_least_one, skip_empty=True)

    def read_stable(self, offset: int, max_bytes: int, *, at_least_one: bool) -> Batches | None:
        """The same for a consumer with read_committed. Aborted records are among them: see `PartitionLog.aborted_in_slice`."""
        self._check_range(offset)
        if offset >= self.high_watermark:
            return None
        return self.log.slice(offset, max_bytes, self.last_stable_offset, at_least_one=at_least_one, skip_empty=True)

    def read_as_follower(self, fetch: FollowerFetch, max_bytes: int, *, at_least_one: bool) -> Batches | DivergingEpoch | None:
        """The records that a follower lacks, committed or not; or where its log diverges. KafkaError(OFFSET_OUT_OF_RANGE)."""
        if fetch.last_fetched_epoch == NO_EPOCH:
            if fetch.offset > self.log.log_end_offset:
                # It starts beyond the log's end (after an unclean election), and has no epoch to compare.
                return DivergingEpoch(self.leader_epoch, self.log.log_end_offset)
        else:
            epoch, end_offset = self.log.end_offset_for_epoch(fetch.last_fetched_epoch)
            if epoch == NO_EPOCH:
                why = f"epoch {fetch.last_fetched_epoch} of {self} is older than its log"
                raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, why)
            if epoch < fetch.last_fetched_epoch or end_offset < fetch.offset:
                return DivergingEpoch(epoch, end_offset)
        self._check_range(fetch.offset)
        return self.log.slice(fetch.offset, max_bytes, self.released_offset, at_least_one=at_least_one)

    def _check_range(self, offset: int) -> None:
        if offset < self.log.log_start_offset or offset > self.log.log_end_offset:
            raise KafkaError(
                ErrorCode.OFFSET_OUT_OF_RANGE,
                f"offset {offset} of {self} is not within {self.log.log_start_offset}..{self.log.log_end_offset}",
            )

    # Following.

    def take_from_leader(self, records: Buffer, high_watermark: int, log_start_offset: int) -> None:
        """Append what the leader sent and follow its high watermark. KafkaError when the batches do not fit."""
        if records:
            self._make_room_for_first_batch(records)
            self.log.append_as_follower(records)
        self.lag = max(0, high_watermark - self.log.log_end_offset)
        self.high_watermark = max(self.high_watermark, min(high_watermark, self.log.log_end_offset))
        self.log.producers.transactions.replicated(self.high_watermark)
        if log_start_offset > self.log.log_start_offset:
            self.log.advance_start(min(log_start_offset, self.high_watermark))

    def _make_room_for_first_batch(self, records: Buffer) -> None:
        """After DeleteRecords the leader's log may begin within a batch. An empty log that begins there takes all of that batch.

        Source: ``Partition.appendRecordsToFollowerOrFutureReplica``.
        """
        if self.log.log_start_offset == self.log.log_end_offset:
            first, _ = next(iter_batches(records), (None, None))
            if first is not None and first.base_offset < self.log.log_end_offset < first.next_offset:
                self.restart_at(first.base_offset)

    def truncate(self, end: DivergingEpoch) -> None:
        """Cut what the leader does not have. Where this log does not know the leader's epoch it is cut to the end of the one
        before, and the next fetch compares again (KIP-279, ``AbstractFetcherThread.getOffsetTruncationState``)."""
        epoch, own_end = self.log.end_offset_for_epoch(end.epoch)
        if epoch == NO_EPOCH:
            own_end = end.end_offset
        elif epoch == end.epoch:
            own_end = min(own_end, end.end_offset)
        self.truncate_to(min(own_end, self.log.log_end_offset))

    def truncate_to(self, offset: int) -> None:
        self.log.truncate_to(offset)
        # The log is cut at the batch that holds the offset, which may be before it.
        self.high_watermark = min(self.high_watermark, self.log.log_end_offset)

    def restart_at(self, offset: int) -> None:
        """The leader's log begins behind the end of this one: nothing here is of use."""
        self.log.truncate_fully(offset)
        self.high_watermark = offset
