"""The readers behind a Fetch request: which partitions a consumer or follower reads, how far, and what ends its wait.

A consumer checks all of its partitions, and reads up to the high watermark, or with read_committed up to the last stable offset.
A follower checks only those that have changed (`replication.follower_session`) and reads the whole log; its fetch offsets show
how far it has replicated. Fetching from followers (KIP-392) and the replication throttle (KIP-73) are subclasses, so that they
cost nothing when unused. `handlers.fetch` decides how long a fetch waits, and builds the response.
"""

from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchRequest

from tinykraft.clock.port import Timer
from tinykraft.log.file_slice import Batches
from tinykraft.log.transactions import AbortedTransaction
from tinykraft.replication.follower_session import FollowerSession, PartitionKey
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import DivergingEpoch, FollowerFetch, Partition
from tinykraft.replication.replica_selector import NO_REPLICA, preferred_read_replica
from tinykraft.server.fetching.fetch_sessions import FetchContext, Wanted


class Redirect(NamedTuple):
    """The follower that a consumer should fetch a partition from."""

    replica_id: int


Outcome = Batches | DivergingEpoch | Redirect | None


@dataclass(slots=True)
class Found:
    """The result of reading one partition. It is lighter than a response message, because most results are never sent."""

    key: PartitionKey
    wanted: Wanted  # The request's parameters for this partition, such as its fetch offset.
    # None when this broker has no such partition.
    partition: Partition | None = None
    error: ErrorCode = ErrorCode.NONE
    diverging: DivergingEpoch | None = None
    batches: Batches | None = None
    size: int = 0
    # The aborted transactions among the batches, for a consumer with read_committed. None is sent as null.
    aborted: Sequence[AbortedTransaction] | None = None
    high_watermark: int = -1
    log_start_offset: int = -1
    redirect: Redirect | None = None
    # The bytes that count towards min_bytes besides `size`, because the read left records behind.
    backlog_bytes: int = 0


class Reader(Protocol):
    """The consumer or follower behind one request."""

    is_follower: bool
    read_committed: bool

    def due(self) -> Iterable[tuple[PartitionKey, Wanted]]:
        """Return the partitions to read."""

    def read(self, partition: Partition, wanted: Wanted, max_bytes: int, *, at_least_one: bool) -> Outcome:
        """Return the available batches, or where the reader's log diverges, or the replica to fetch from instead.

        Raises KafkaError if the partition cannot be read at this offset.
        """

    def arrived(self, found: Sequence[Found], now_ms: int) -> None:
        """Called after the first read of the partitions."""

    def after_read(self, found: Sequence[Found]) -> None:
        """Called after every read of the partitions."""

    def wait(self, found: Sequence[Found], lacking: int, look: Callable[[], None], answer: Callable[[], None]) -> None:
        """Call `look` to read again when `lacking` more bytes may have arrived, or `answer` to respond at once."""

    def leave(self) -> None:
        """Stop waiting."""

    def sent(self, result: Found) -> None:
        """Called for each partition whose batches are in the response."""


def _nothing() -> None:
    """The callback of a reader that is not waiting."""


class ConsumerReader:
    """Reads for a consumer's fetch, which sees only committed records."""

    is_follower = False

    def __init__(
        self, asked: FetchContext, replicas: ReplicaManager, *, read_committed: bool = False, leader_only: bool = True
    ) -> None:
        self.read_committed = read_committed
        self._leader_only = leader_only
        self._asked = asked
        self._replicas = replicas
        # While it waits: the partitions with their epochs and sizes at the last read, and how many bytes were missing then.
        self._seen: dict[Partition, tuple[int, int]] = {}
        self._lacking = 0
        self._try_complete = self._complete = _nothing

    def due(self) -> Iterable[tuple[PartitionKey, Wanted]]:
        return self._asked.partitions.items()

    def read(self, partition: Partition, wanted: Wanted, max_bytes: int, *, at_least_one: bool) -> Outcome:
        # A consumer that names no leader epoch would never learn that the leader has moved, if a follower served it.
        if partition.leader is not None or self._leader_only or wanted.current_leader_epoch < 0:
            partition.leading(wanted.current_leader_epoch)  # Raises KafkaError unless this node leads in that epoch.
        else:
            partition.check_readable(wanted.current_leader_epoch)
        if wanted.last_fetched_epoch >= 0 and (diverging := _truncation(partition, wanted)):
            return diverging
        read = partition.read_stable if self.read_committed else partition.read
        return read(wanted.fetch_offset, max_bytes, at_least_one=at_least_one)

    def arrived(self, found: Sequence[Found], now_ms: int) -> None:
        """Do nothing, because the broker does not track a consumer's position."""

    def after_read(self, found: Sequence[Found]) -> None:
        """Do nothing, because every read checks all partitions."""

    def wait(self, found: Sequence[Found], lacking: int, look: Callable[[], None], answer: Callable[[], None]) -> None:
        self._lacking, self._try_complete, self._complete = lacking, look, answer
        self._seen = {}
        for result in found:
            if (partition := result.partition) is not None:
                self._seen[partition] = (partition.leader_epoch, _known_size(partition) if lacking > 1 else 0)
        self._register()

    def _register(self) -> None:
        for partition in self._seen:
            partition.consumers[self._wake] = None  # The partition calls this once, when it has more to read or a new leader.

    def _wake(self) -> None:
        partitions = self._replicas.partitions
        for partition, (epoch, _) in self._seen.items():
            is_outdated = partition.leader_epoch != epoch and (not partition.is_leader or self._names_an_epoch())
            if is_outdated or partitions.get((partition.topic, partition.index)) is not partition:
                self._complete()  # The partition was deleted, or its leader or epoch has changed, since the wait began.
                return
        if self._lacking > 1 and self._grown() < self._lacking:
            self._register()
        else:
            self._try_complete()

    def _names_an_epoch(self) -> bool:
        """Without a leader epoch, a fetch stays valid for as long as this broker leads."""
        return any(wanted.current_leader_epoch >= 0 for wanted in self._asked.partitions.values())

    def _grown(self) -> int:
        """Bytes appended since the last read, so that a fetch with a large min_bytes does not read after each append."""
        return sum(max(0, partition.log.size_bytes - size) for partition, (_, size) in self._seen.items())

    def leave(self) -> None:
        for partition in self._seen:
            partition.consumers.pop(self._wake, None)
        self._seen = {}
        self._try_complete = self._complete = _nothing

    def sent(self, result: Found) -> None:
        """Do nothing, because a consumer's bytes are counted for the whole response."""


class RackAwareReader(ConsumerReader):
    """Reads for a consumer that may fetch from followers. A leader redirects it to a broker `in_rack` if it can."""

    def __init__(self, asked: FetchContext, replicas: ReplicaManager, in_rack: Container[int], *, read_committed: bool) -> None:
        super().__init__(asked, replicas, read_committed=read_committed)
        self._in_rack = in_rack

    def read(self, partition: Partition, wanted: Wanted, max_bytes: int, *, at_least_one: bool) -> Outcome:
        partition.check_readable(wanted.current_leader_epoch)
        if partition.leader is not None and wanted.fetch_offset >= partition.log.log_start_offset:
            replica_id = preferred_read_replica(partition.leader, wanted.fetch_offset, self._in_rack)
            if replica_id != NO_REPLICA:
                return Redirect(replica_id)
        if wanted.last_fetched_epoch >= 0 and (diverging := _truncation(partition, wanted)):
            return diverging
        read = partition.read_stable if self.read_committed else partition.read
        return read(wanted.fetch_offset, max_bytes, at_least_one=at_least_one)


class DebuggingReader(ConsumerReader):
    """Reads for a tool that compares replicas, such as kafka-replica-verification. Each replica serves its committed records."""

    def read(self, partition: Partition, wanted: Wanted, max_bytes: int, *, at_least_one: bool) -> Outcome:
        partition.check_readable(wanted.current_leader_epoch, even_out_of_sync=True)
        if wanted.last_fetched_epoch >= 0 and (diverging := _truncation(partition, wanted)):
            return diverging
        read = partition.read_stable if self.read_committed else partition.read
        return read(wanted.fetch_offset, max_bytes, at_least_one=at_least_one)


def _truncation(partition: Partition, wanted: Wanted) -> DivergingEpoch | None:
    """Return where records that a consumer has read were truncated. An offset before the log's start is out of range instead."""
    if wanted.fetch_offset < partition.log.log_start_offset:
        return None
    return partition.diverging_epoch(wanted.fetch_offset, wanted.last_fetched_epoch)


def _known_size(partition: Partition) -> int:
    """The baseline for `_grown`: the log's size if consumers can read all of it; otherwise 0, which overestimates the growth."""
    log = partition.log
    return log.size_bytes if partition.high_watermark == log.log_end_offset and not log.producers.transactions.open else 0


class FollowerReader:
    """Reads for a follower's fetch, which sees the whole log and checks only the partitions that have changed."""

    is_follower = True
    read_committed = False

    def __init__(
        self, asked: FetchContext, replicas: ReplicaManager, replica_id: int, request: FetchRequest, *, by_id: bool
    ) -> None:
        session = asked.session.follower if asked.session is not None else None
        if session is None or session.replica_id != replica_id:
            session = FollowerSession(replica_id, by_id=by_id)
            session.asked(asked.partitions)
            if asked.session is not None:
                asked.session.follower = session
        session.asked(asked.named)  # The partitions that the request lists must be read again.
        for topic in request.forgotten_topics_data:
            name = replicas.name_of(topic.topic_id) if by_id else topic.topic
            for partition in filter(None, (replicas.partitions.get((name or "", index)) for index in topic.partitions)):
                partition.forgotten_by(session)
        self._asked = asked
        self._replicas = replicas
        self._session = session
        self._broker_epoch = request.replica_state.replica_epoch

    def due(self) -> Iterable[tuple[PartitionKey, Wanted]]:
        partitions, unread = self._asked.partitions, self._session.unread  # `unread` has the partitions that have changed.
        due = []
        for key in list(unread):
            wanted = partitions.get(key)
            if wanted is None:
                del unread[key]
            else:
                due.append((key, wanted))
        return due

    def _fetch(self, wanted: Wanted) -> FollowerFetch:
        replica_id, offset, is_full = self._session.replica_id, wanted.fetch_offset, wanted.max_bytes == 0
        return FollowerFetch(replica_id, self._broker_epoch, offset, wanted.last_fetched_epoch, wanted.log_start_offset, is_full)

    def read(
        self, partition: Partition, wanted: Wanted, max_bytes: int, *, at_least_one: bool
    ) -> Batches | DivergingEpoch | None:
        fetch, epoch = self._fetch(wanted), wanted.current_leader_epoch
        return self._replicas.read_as_follower(partition, fetch, epoch, max_bytes, at_least_one=at_least_one)

    def arrived(self, found: Sequence[Found], now_ms: int) -> None:
        """Record the follower's progress: it has all records before its fetch offset, unless its log diverges."""
        for result in found:
            if result.partition is not None and not (result.error or result.diverging):
                self._replicas.observe_follower(result.partition, self._fetch(result.wanted), self._session)
        self._session.fetched_ms = now_ms
        self._session.recheck(self._asked.partitions, now_ms)

    def after_read(self, found: Sequence[Found]) -> None:
        for result in found:
            if result.partition is not None and not (result.error or result.size or result.diverging):
                # Nothing was read, so later fetches may skip the partition until it changes.
                result.partition.served(self._session, result.wanted.fetch_offset, result.wanted.told)

    def wait(self, found: Sequence[Found], lacking: int, look: Callable[[], None], answer: Callable[[], None]) -> None:
        self._replicas.follower_waits(self._session, look, answer)

    def leave(self) -> None:
        if self._session.is_waiting:
            self._replicas.follower_left(self._session)

    def sent(self, result: Found) -> None:
        image = result.partition.image if result.partition is not None else None
        if image is not None and self._session.replica_id in image.adding:  # A reassignment is adding this follower.
            self._replicas.metrics.reassignment_bytes_out += result.size


class ThrottledReader(FollowerReader):
    """Reads for a follower while `leader.replication.throttled.rate` is set.

    The throttled partitions in which the follower is catching up share one allowance of bytes, and get no records beyond it.
    """

    def __init__(
        self, asked: FetchContext, replicas: ReplicaManager, replica_id: int, request: FetchRequest, *, by_id: bool
    ) -> None:
        super().__init__(asked, replicas, replica_id, request, by_id=by_id)
        self._throttle = replicas.leader_throttle
        # The remaining allowance in bytes, and how much of it each throttled partition has used.
        self._left = 0
        self._taken: dict[Partition, int] = {}
        self._timer: Timer | None = None

    def due(self) -> Iterable[tuple[PartitionKey, Wanted]]:
        self._left, self._taken = self._throttle.allowance(self._session.replica_id), {}
        return super().due()

    def read(
        self, partition: Partition, wanted: Wanted, max_bytes: int, *, at_least_one: bool
    ) -> Batches | DivergingEpoch | None:
        # A read is repeated if it had to wait for the disk.
        self._left += self._taken.pop(partition, 0)
        if not self._is_throttled(partition):
            return super().read(partition, wanted, max_bytes, at_least_one=at_least_one)
        batches = super().read(partition, wanted, min(max_bytes, self._left), at_least_one=at_least_one and self._left > 0)
        self._taken[partition] = 0 if batches is None or isinstance(batches, DivergingEpoch) else len(batches)
        self._left -= self._taken[partition]
        return batches

    def _is_throttled(self, partition: Partition) -> bool:
        if not (partition.is_leader_throttled and self._throttle.is_on) or partition.leader is None:
            return False
        now_ms = self._throttle.clock.monotonic_ms()
        return partition.leader.is_catching_up(self._session.replica_id, partition.log.log_end_offset, now_ms)

    def wait(self, found: Sequence[Found], lacking: int, look: Callable[[], None], answer: Callable[[], None]) -> None:
        """Also set a timer for the end of the throttling, since no change of a partition would wake the fetch then."""
        super().wait(found, lacking, look, answer)
        clock = self._throttle.clock
        if self._left <= 0 and self._throttle.is_on:
            self._timer = clock.call_at(clock.monotonic_ms() + self._throttle.wait_ms(self._session.replica_id), answer)

    def leave(self) -> None:
        super().leave()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def sent(self, result: Found) -> None:
        super().sent(result)
        partition, replica_id = result.partition, self._session.replica_id
        if partition is None or partition.leader is None or not (partition.is_leader_throttled and self._throttle.is_on):
            return
        if partition in self._taken:  # It was throttled. The follower joins the ISR only once the rate has covered this `ticket`.
            partition.leader.followers[replica_id].ticket = self._throttle.record(replica_id, result.size)
        else:
            self._throttle.record_in_sync(result.size)
