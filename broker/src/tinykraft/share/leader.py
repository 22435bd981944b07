"""Runs a share partition at its leader: loads and stores its state, expires its locks, and wakes the fetches that wait for it.

A share partition is one topic partition as one share group consumes it. Its members lock ("acquire") records and acknowledge
them; all records before the start offset are finished. The state is stored with the share coordinator, through the `Persister`. A
`ShareLeader` lives for one leader epoch and one state epoch, which grows when the group's offsets are reset. Then it closes, and
the next fetch loads another. No record is delivered before the start offset is stored. Fetches are woken in FIFO order, and only
while records are available. The rules are in `share.partition`, and `share.reading` reads the log.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgementBatch
from tinykraft_wire.protocol.messages.share_fetch import AcquiredRecords

from tinykraft.clock.port import Clock, Timer
from tinykraft.clock.slices import WorkPool
from tinykraft.config.groups import OFFSET_RESET, GroupConfig
from tinykraft.log.cached_reads import CachedReads
from tinykraft.log.time_search import Search
from tinykraft.replication.partition import Partition
from tinykraft.share.partition import Demand, Found, Rules, SharePartition
from tinykraft.share.ports import NO_STATE, UNSET, Persister, SharePartitionKey, ShareState
from tinykraft.share.state_batches import count_finished
from tinykraft.share.truncation import FirstRead

log = logging.getLogger("tinykraft.share")
OnAcknowledged = Callable[[KafkaError | None], None]
# The backoff before the state is read again, if its coordinator was not available.
RETRY_MS = 500


@dataclass
class ShareMetrics:
    """Counts of records since the start of the node."""

    acknowledged: Counter[int] = field(default_factory=Counter)  # by type: accept, release, reject and so on
    lock_timeouts: int = 0


@dataclass(frozen=True)
class Node:  # the services of this broker that all its `ShareLeader`s use
    clock: Clock
    persister: Persister
    decoders: WorkPool
    cached_reads: Callable[[], CachedReads]
    on_closed: Callable[["ShareLeader"], None]
    figures: ShareMetrics


class ShareLeader:
    def __init__(self, key: SharePartitionKey, partition: Partition, config: GroupConfig, node: Node) -> None:
        self.key, self.partition, self._node = key, partition, node
        self._leader_epoch = partition.leader_epoch
        self.state: SharePartition | None = None  # None until it is loaded
        # The last state whose write was confirmed, and the highest start offset in any write, confirmed or not.
        self._confirmed, self._highest_start = NO_STATE, UNSET
        self.is_closed = False
        # The reason for closing, if a fetch must report it instead of loading the state again.
        self.error: KafkaError | None = None
        self.waiters: dict[Callable[[], None], None] = {}
        self._is_reading = self._is_writing = self._is_retiring = self._will_wake = False
        # The callbacks of the acknowledgements in the next write, and in the write in flight.
        self._acknowledged: list[OnAcknowledged] = []
        self._being_stored: list[OnAcknowledged] = []
        self._timer: Timer | None = None  # expires locks, and runs only while records are locked
        self._timer_ms = 0
        self.configure(config)

    def configure(self, config: GroupConfig) -> None:
        self.config = config
        self.read_committed: bool = config.value("share.isolation.level") == "read_committed"
        self._rules = Rules(
            config.value("share.record.lock.duration.ms"),
            config.value("share.delivery.count.limit"),
            config.value("share.partition.max.record.locks"),
            config.value("share.renew.acknowledge.enable"),
        )
        if self.state is not None:
            self.state.rules = self._rules
            self._wake_soon()

    @property
    def is_current(self) -> bool:
        """Whether this node still leads in the epoch in which the state was loaded. In any other, it may have changed."""
        return self.partition.is_leader and self.partition.leader_epoch == self._leader_epoch

    def load(self) -> None:
        """Read the stored state. If it is already loaded, only check whether an administrator has reset or deleted it since."""
        self._is_retiring = False
        if not self._is_reading:
            self._is_reading = True
            self._read()

    def _read(self) -> None:
        if self.state is None and self._is_open():  # `FirstRead` also drops the state of offsets that the log has lost
            FirstRead(self.key, self.partition, self._node.persister, self._is_open, self._loaded).start()
        elif not self.is_closed:
            self._node.persister.read(self.key, self._leader_epoch, self._loaded)

    def _is_open(self) -> bool:
        """Close this object if its leader epoch has ended, and return whether it is still open."""
        if not self.is_current:
            self.close()
        return not self.is_closed

    def _loaded(self, code: ErrorCode, stored: ShareState) -> None:
        """Handle the result of reading the state: retry, close, choose a first start offset, or start serving fetches."""
        if self.is_closed:
            return
        if code is ErrorCode.COORDINATOR_NOT_AVAILABLE and self.state is None:
            # Java's consumer throws on this error, so its fetch gets no records instead, and the read is retried.
            self._node.clock.call_at(self._node.clock.monotonic_ms() + RETRY_MS, self._read)
        elif code is ErrorCode.COORDINATOR_NOT_AVAILABLE:
            self._serve()  # only the check for a reset has failed, so keep the loaded state
        elif code:
            self.close(self._error_for(code))
        elif self.state is not None and not self._is_own(stored):  # an administrator has reset or deleted it
            self.close()
        elif self.state is not None:
            self._serve()
        elif stored.start_offset == UNSET:
            self._choose_start_offset(stored._replace(leader_epoch=self._leader_epoch, delivery_complete_count=0))
        else:
            self.state = SharePartition(stored._replace(leader_epoch=self._leader_epoch), self._rules)
            self._confirmed = stored._replace(delivery_complete_count=count_finished(stored.batches))
            self._highest_start = stored.start_offset
            self._serve()

    def _is_own(self, stored: ShareState) -> bool:
        """Return whether `stored` results from this leader's own writes. Epochs cannot tell if Kafka has recreated the group."""
        known = self._confirmed
        if stored.state_epoch != known.state_epoch or not known.start_offset <= stored.start_offset <= self._highest_start:
            return False
        return stored.start_offset > known.start_offset or count_finished(stored.batches) >= known.delivery_complete_count

    def _serve(self) -> None:
        self._is_reading = False
        self._wake()

    def _choose_start_offset(self, stored: ShareState) -> None:
        """Choose the first start offset by `share.auto.offset.reset`."""
        partition, duration_ms = self.partition, self.config.reset_duration_ms
        if partition.leader is None or not self.is_current:
            self.close()
            return
        # A new leader's high watermark may lag behind what consumers have seen.
        end_offset = max(partition.high_watermark, partition.leader.epoch_start_offset)
        if duration_ms is None:
            is_earliest = self.config.value(OFFSET_RESET) == "earliest"
            self._begin_at(stored, partition.log.log_start_offset if is_earliest else end_offset)
            return
        since_ms = max(0, self._node.clock.wall_ms() - duration_ms)

        def check() -> Search | KafkaError:  # finds the batch for that time; the `Search` is a generator that decodes it
            try:
                return partition.log.offset_for_timestamp(since_ms, end_offset) if self.is_current else _not_leader_error()
            except KafkaError as error:
                return error

        def decode(search: Search | KafkaError) -> Iterator[None]:
            try:
                if isinstance(search, KafkaError):
                    raise search
                record = yield from search
            except KafkaError as error:
                self.close(error)
            else:
                self._begin_at(stored, end_offset if record is None else record.offset)

        self._node.cached_reads().run(check, lambda search: self._node.decoders.add(decode(search)))

    def _begin_at(self, stored: ShareState, start_offset: int) -> None:
        """Store the start offset before serving. Otherwise the next leader would choose a later one, and skip records."""
        first = stored._replace(start_offset=start_offset, batches=())
        if not self.is_closed:
            self._node.persister.write(self.key, first, lambda code: self._loaded(code, first))

    @property
    def is_ready(self) -> bool:
        return not self._is_reading and not self.is_closed

    def next_offset(self) -> int | None:
        """Return the offset at which a fetch would find records now, or None."""
        state, partition = self.state, self.partition
        if state is None or not self.is_ready:
            return None
        if partition.log.log_start_offset > state.spans.start:
            state.skip_to(partition.log.log_start_offset)
            self._store()
        offset = state.next_offset
        if offset is None or offset >= (partition.last_stable_offset if self.read_committed else partition.high_watermark):
            return None
        return offset

    def acquire(self, demand: Demand, found: Found) -> list[AcquiredRecords]:
        assert self.state is not None
        now_ms = self._node.clock.monotonic_ms()
        acquired = self.state.acquire(demand, found, now_ms)
        if acquired:
            self._expire_at(now_ms + self._rules.lock_ms)
        self._store()
        return acquired

    def wait(self, waiter: Callable[[], None]) -> None:
        """Call `waiter` whenever records are available, and when this closes, until `leave` is called."""
        self.waiters[waiter] = None
        self.partition.consumers[self._log_changed] = None

    def leave(self, waiter: Callable[[], None]) -> None:
        self.waiters.pop(waiter, None)
        if not self.waiters:
            self.partition.consumers.pop(self._log_changed, None)

    def _log_changed(self) -> None:
        if not self.is_current:
            self.close()
        elif self.waiters:
            self.partition.consumers[self._log_changed] = None  # register again, since the partition calls each callback once
            self._wake()

    def _wake_soon(self) -> None:
        if self.waiters and not self._will_wake:
            self._will_wake = True
            self._node.clock.call_soon(self._wake)

    def _wake(self) -> None:
        self._will_wake = False
        for waiter in list(self.waiters):
            if not self.is_closed and self.next_offset() is None:
                return
            if waiter in self.waiters:
                waiter()

    def acknowledge(self, member_id: str, batches: Sequence[AcknowledgementBatch], done: OnAcknowledged) -> None:
        """Apply acknowledgements. `done` is called when they are stored or rejected, which may be at once."""
        now_ms = self._node.clock.monotonic_ms()
        if self.state is None:
            done(KafkaError(ErrorCode.INVALID_RECORD_STATE, "this leader has not given out any record yet"))
            return
        try:
            must_be_stored = self.state.acknowledge(member_id, batches, now_ms)
        except KafkaError as error:
            done(error)
            return
        # A renewed lock may be shorter than the one before.
        self._expire_at(now_ms + self._rules.lock_ms)
        if must_be_stored:
            self._acknowledged.append(done)
            self._store()
        else:
            done(None)

    def release(self, member_id: str) -> None:
        if self.state is not None:
            self.state.release(member_id)
            self._store()
            self._wake_soon()

    def _expire_at(self, deadline_ms: int) -> None:
        if self._timer is not None:
            if self._timer_ms <= deadline_ms:
                return
            self._timer.cancel()
        self._timer, self._timer_ms = self._node.clock.call_at(deadline_ms, self._expire), deadline_ms

    def _expire(self) -> None:
        assert self.state is not None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._node.figures.lock_timeouts += self.state.expire(self._node.clock.monotonic_ms())
        if (deadline_ms := self.state.next_expiry_ms) is not None:
            self._expire_at(deadline_ms)
        self._store()
        self._wake_soon()

    def _store(self) -> None:
        """Write the pending changes, unless a write is in flight; `_on_stored` then starts the next."""
        if self.state is not None and self.state.has_changes and not self._is_writing and not self.is_closed:
            self._is_writing = True
            self._being_stored, self._acknowledged = self._acknowledged, []
            change = self.state.begin_write()
            self._highest_start = max(self._highest_start, change.start_offset)
            self._node.persister.write(self.key, change, partial(self._on_stored, change))

    def _on_stored(self, change: ShareState, code: ErrorCode) -> None:
        assert self.state is not None
        if not code:
            self._confirmed = change
        error = self._error_for(code) if code else None
        waiting, self._being_stored = self._being_stored, []
        self._is_writing = False
        if code and (code is not ErrorCode.COORDINATOR_NOT_AVAILABLE or self._is_retiring):
            self.close()
        elif not self.is_closed:
            self.state.end_write(is_stored=not code)
            if code:
                # Release the locks that expired during the write.
                self._expire()
            self._store()
            if self._is_retiring:
                self.retire()
            # Wake the waiting fetches before `done`, or the member that acknowledged would take the freed capacity first.
            self._wake()
        for done in waiting:
            done(error)

    def _error_for(self, code: ErrorCode) -> KafkaError:
        """Translate the share coordinator's error into one for the client."""
        if code in (ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.FENCED_STATE_EPOCH):
            return _not_leader_error()
        if code in (ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
            return KafkaError(code, f"the share coordinator of {self.key} answered {code.name}")
        if code is ErrorCode.INVALID_REQUEST:
            return KafkaError(
                ErrorCode.UNKNOWN_SERVER_ERROR, f"the share group was never assigned {self.partition}: join it first"
            )
        log.warning("the share coordinator of %s answered %s", self.key, code.name)
        return KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR, f"the share coordinator answered {code.name}")

    def retire(self) -> None:
        """Close once everything is stored, because the group has no session here. A `load` before that cancels this."""
        self._is_retiring = True
        if not self._is_writing:
            self.close()

    def close(self, error: KafkaError | None = None) -> None:
        """Close and fail the pending acknowledgements. A write in flight still gets its response."""
        if self.is_closed:
            return
        self.is_closed, self.error = True, error
        if self._timer is not None:
            self._timer.cancel()
        self._node.on_closed(self)
        unwritten, self._acknowledged = self._acknowledged, []
        for done in unwritten:
            self._node.clock.call_soon(partial(done, _not_leader_error()))
        self._wake_soon()


def _not_leader_error() -> KafkaError:
    return KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "the share partition has another leader, or the group was moved")
