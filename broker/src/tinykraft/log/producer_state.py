"""Tracks a partition's idempotent and transactional producers, to detect duplicates, gaps and stale epochs.

For each producer it keeps the epoch and the last five batches. A retry of one of those gets its original offsets, and a gap in
the sequence numbers is refused. An unknown producer may start at any sequence number that `verification` allows, since its state
may have expired; `server.producing.refusals` keeps it from overtaking a batch that was refused. A marker with a stale producer or
coordinator epoch is refused. A producer with an open transaction never expires.

Entries are copy-on-write, so a `Checkpoint` of all producers is only a shallow copy of a dictionary. `transactions` tracks the
last stable offset, and `verification` guards a transaction's first write. This corresponds to Kafka's ``ProducerStateManager``,
``ProducerStateEntry`` and ``ProducerAppendInfo``. A marker is the control batch that commits or aborts a transaction. Generators
(`Steps`) yield to let the event loop run.
"""

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import (
    CONTROL_FLAG,
    NO_PRODUCER_EPOCH,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    SEQUENCE_MAX,
    TRANSACTIONAL_FLAG,
    BatchHeader,
    Buffer,
    add_sequence,
)
from tinykraft_wire.record.markers import read_marker

from tinykraft.clock.slices import Steps, clear_in_steps, finish
from tinykraft.log.transactions import EPOCH_BUMP_SINCE, AbortedTransaction, Transactions, TxnMarker
from tinykraft.log.verification import ONGOING, VerificationGuard, Verifications

BATCHES_RETAINED = 5
NO_OFFSET = -1
NO_COORDINATOR_EPOCH = -1
EPOCH_MAX = 2**15 - 1
# A checkpoint is taken after this many offsets, or as many as there are producers if that is more: a constant cost per record.
CHECKPOINT_OFFSETS = 10_000
CHECKPOINTS_RETAINED = 2  # The older checkpoint serves a truncation that reaches back beyond the newer one.
PRODUCERS_PER_STEP = 250


class ProducedBatch(NamedTuple):
    """The sequence numbers and offsets of one of a producer's recent batches."""

    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp: int

    @property
    def first_sequence(self) -> int:
        return (self.last_sequence - self.offset_delta) & SEQUENCE_MAX  # Sequence numbers wrap around at 2**31.

    @property
    def first_offset(self) -> int:
        return self.last_offset - self.offset_delta


class ProducerEntry:
    """The state of one producer id: its epoch, its recent batches, and the first offset of its open transaction, if any."""

    __slots__ = ("batches", "coordinator_epoch", "epoch", "generation", "last_timestamp", "txn_first_offset")

    def __init__(
        self,
        epoch: int = NO_PRODUCER_EPOCH,
        *,
        last_timestamp: int = NO_TIMESTAMP,
        coordinator_epoch: int = NO_COORDINATOR_EPOCH,
        txn_first_offset: int = NO_OFFSET,
    ) -> None:
        self.epoch = epoch
        self.batches: deque[ProducedBatch] = deque(maxlen=BATCHES_RETAINED)
        self.last_timestamp = last_timestamp
        self.coordinator_epoch = coordinator_epoch
        self.txn_first_offset = txn_first_offset
        # If this differs from its `ProducerState`'s generation, a checkpoint may share the entry: copy it before a change.
        self.generation = 0

    def copy(self) -> "ProducerEntry":
        entry = ProducerEntry(
            self.epoch,
            last_timestamp=self.last_timestamp,
            coordinator_epoch=self.coordinator_epoch,
            txn_first_offset=self.txn_first_offset,
        )
        entry.batches.extend(self.batches)
        return entry

    @property
    def last_sequence(self) -> int:
        return self.batches[-1].last_sequence if self.batches else NO_SEQUENCE

    def find(self, header: BatchHeader) -> ProducedBatch | None:
        """Return the recent batch with the same epoch and sequence numbers, of which `header` is a duplicate, or None."""
        if header.producer_epoch != self.epoch:
            return None
        last_sequence = header.last_sequence
        for batch in self.batches:
            if batch.last_sequence == last_sequence and batch.first_sequence == header.base_sequence:
                return batch
        return None

    def set_epoch(self, epoch: int) -> None:
        if epoch != self.epoch:
            self.batches.clear()
            self.epoch = epoch


class Checkpoint(NamedTuple):
    """The producers of a log as they were when it ended at `offset`. It exists only in memory."""

    offset: int
    producers: dict[int, ProducerEntry]
    open_transactions: dict[int, int]  # The first offsets of the open transactions, by producer.


class ProducerState:
    __slots__ = ("_checkpoint_due", "_generation", "checkpoints", "end_offset", "producers", "transactions", "verifications")

    def __init__(self) -> None:
        self.producers: dict[int, ProducerEntry] = {}
        self.transactions = Transactions()
        self.verifications = Verifications()
        self.end_offset = 0  # No batch at or after this offset has changed the state.
        # Oldest first. After a truncation the log is replayed from one of these, instead of from the start of the segment.
        self.checkpoints: list[Checkpoint] = []
        self._checkpoint_due = CHECKPOINT_OFFSETS
        self._generation = 0

    def frozen(self) -> dict[int, ProducerEntry]:
        """Return a copy-on-write view of the producers, which later batches do not change, for work that takes several steps."""
        self._generation += 1  # Every existing entry is now shared, so `update` copies it before a change.
        return self.producers.copy()

    def take_checkpoint(self, offset: int) -> None:
        self.checkpoints.append(Checkpoint(offset, self.frozen(), self.transactions.open.copy()))
        del self.checkpoints[:-CHECKPOINTS_RETAINED]
        self._checkpoint_due = offset + max(CHECKPOINT_OFFSETS, len(self.producers))

    def at_last_checkpoint(self) -> "ProducerState":
        """Return a new state that equals this one as of its last checkpoint."""
        offset, producers, open_transactions = self.checkpoints[-1]
        state = ProducerState()
        state.producers, state.transactions.open = producers.copy(), open_transactions.copy()
        state.checkpoints = [
            Checkpoint(earlier.offset, earlier.producers.copy(), earlier.open_transactions) for earlier in self.checkpoints[:-1]
        ]
        state.end_offset, state._generation = offset, self._generation
        state.take_checkpoint(offset)
        return state

    def release(self) -> Iterator[None]:
        """Free the memory of a state that is no longer used, in steps."""
        return clear_in_steps(self.producers, *(checkpoint.producers for checkpoint in self.checkpoints))

    def __len__(self) -> int:
        return len(self.producers)

    @property
    def first_unstable_offset(self) -> int | None:
        """The first offset of the earliest transaction that is open, or whose marker is not known to be replicated."""
        return self.transactions.first_unstable_offset

    @property
    def has_transactions(self) -> bool:
        """Whether one of the producers has written in a transaction."""
        return bool(self.transactions.open) or any(entry.coordinator_epoch >= 0 for entry in self.producers.values())

    def has_ongoing_transaction(self, producer_id: int, epoch: int) -> bool:
        return producer_id in self.transactions.open and self.producers[producer_id].epoch == epoch

    def has_late_transaction(self, before_ms: int) -> bool:
        """Return whether the oldest open transaction got its last record before the wall time `before_ms`."""
        first_offsets = self.transactions.open
        oldest = min(first_offsets, key=first_offsets.__getitem__, default=None)
        return oldest is not None and 0 < self.producers[oldest].last_timestamp < before_ms

    def add(self, producer_id: int, entry: ProducerEntry) -> None:
        """Add a producer that was read from a snapshot."""
        self.producers[producer_id] = entry
        if entry.txn_first_offset != NO_OFFSET:
            self.transactions.open[producer_id] = entry.txn_first_offset

    def take_over(self, before: "ProducerState", end_offset: int) -> None:
        """After a truncation, copy from the old state what snapshots lack: unreplicated transactions and verification guards."""
        self.transactions.take_unreplicated(before.transactions, end_offset)
        self.verifications = before.verifications

    def start_verification(
        self, producer_id: int, epoch: int, sequence: int, *, supports_epoch_bump: bool, now_ms: int, is_strict: bool = False
    ) -> VerificationGuard:
        """Return the guard for a transactional write, or `ONGOING` if its transaction is open here and needs no verification.

        Raises KafkaError if the producer epoch is stale.
        """
        if (entry := self.producers.get(producer_id)) is not None and epoch < entry.epoch:
            raise _stale_epoch(producer_id, epoch, entry)
        if self.has_ongoing_transaction(producer_id, epoch):
            return ONGOING
        return self.verifications.start(
            producer_id, epoch, sequence, supports_epoch_bump=supports_epoch_bump, now_ms=now_ms, is_strict=is_strict
        )

    def check(
        self, header: BatchHeader, *, sequences: bool = True, guard: VerificationGuard | None = None
    ) -> ProducedBatch | None:
        """Check a batch before its append. Return the original if it is a duplicate, or None if it may be appended.

        Raises KafkaError for a stale epoch, a wrong sequence number, a guard that is no longer valid, or a non-transactional
        batch during an open transaction. `sequences` is False for a coordinator's batches, which have no sequence numbers.
        `guard` comes from `start_verification`, and is None if transactions are not verified.
        """
        producer_id = header.producer_id
        entry = self.producers.get(producer_id)
        if entry is not None:
            if sequences and (found := entry.find(header)) is not None:
                return found
            if header.producer_epoch < entry.epoch:
                raise _stale_epoch(producer_id, header.producer_epoch, entry)
        if guard is not None and header.is_transactional and not self.has_ongoing_transaction(producer_id, header.producer_epoch):
            self.verifications.check_guard(producer_id, guard)
        if sequences and self.verifications.guards:
            self.verifications.check_sequence(header, has_batches=entry is not None and bool(entry.batches))
        if entry is None:
            if header.producer_epoch < NO_PRODUCER_EPOCH:
                raise _stale_epoch(producer_id, header.producer_epoch, ProducerEntry())
            return None
        if sequences:
            self._check_sequence(header, entry)
        if entry.txn_first_offset != NO_OFFSET and not header.is_transactional:
            raise KafkaError(
                ErrorCode.INVALID_TXN_STATE, f"producer {producer_id} has an open transaction, and this batch is not part of it"
            )
        return None

    def check_marker(self, marker: TxnMarker) -> None:
        """Raise KafkaError if the marker is stale: it is for an earlier transaction, or from an earlier coordinator."""
        entry = self.producers.get(marker.producer_id) or ProducerEntry()
        if marker.producer_epoch < entry.epoch:
            raise _stale_epoch(marker.producer_id, marker.producer_epoch, entry)
        # From transaction version 2 on, a marker must raise the epoch, unless that is at its maximum. With no open transaction,
        # the same epoch is a harmless retry.
        is_repeated = marker.transaction_version >= EPOCH_BUMP_SINCE and marker.producer_epoch == entry.epoch < EPOCH_MAX
        if is_repeated and entry.txn_first_offset != NO_OFFSET:
            why = f"the marker of producer {marker.producer_id} needs a higher epoch than {entry.epoch}, that of its transaction"
            raise KafkaError(ErrorCode.INVALID_PRODUCER_EPOCH, why)
        if marker.coordinator_epoch < entry.coordinator_epoch:
            raise KafkaError(
                ErrorCode.TRANSACTION_COORDINATOR_FENCED,
                f"the marker of producer {marker.producer_id} has the stale coordinator epoch {marker.coordinator_epoch}, "
                f"the current one is {entry.coordinator_epoch}",
            )

    @staticmethod
    def _check_sequence(header: BatchHeader, entry: ProducerEntry) -> None:
        """Raise KafkaError unless the batch continues the producer's sequence, or starts a new epoch at 0."""
        sequence = header.base_sequence
        if header.producer_epoch != entry.epoch:
            if sequence == 0 or entry.epoch == NO_PRODUCER_EPOCH:
                return
            why = f"the first of the new epoch {header.producer_epoch} must be 0"
        else:
            last = entry.last_sequence
            if sequence == last + 1 or (sequence == 0 and last == SEQUENCE_MAX):
                return
            why = f"the last one was {last}"
        raise KafkaError(
            ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
            f"producer {header.producer_id} sent sequence number {sequence}, but {why}",
        )

    def update(self, header: BatchHeader, batch: Buffer | None = None) -> AbortedTransaction | None:
        """Apply a batch that was appended and has its offsets. Return the transaction that it aborts, if any.

        For a control batch, `batch` must have its bytes, from which the marker is read.
        """
        if header.base_offset >= self._checkpoint_due:
            self.take_checkpoint(header.base_offset)
        offset_delta = header.last_offset_delta
        last_offset = header.base_offset + offset_delta
        self.end_offset = last_offset + 1
        entry = self.producers.get(header.producer_id)
        if entry is None or entry.generation != self._generation:
            entry = self.producers[header.producer_id] = ProducerEntry(header.producer_epoch) if entry is None else entry.copy()
            entry.generation = self._generation
        entry.set_epoch(header.producer_epoch)
        if header.attributes & CONTROL_FLAG:
            return self._end_transaction(header, entry, batch)
        entry.last_timestamp = header.max_timestamp
        last_sequence = add_sequence(header.base_sequence, offset_delta)
        entry.batches.append(ProducedBatch(last_sequence, last_offset, offset_delta, entry.last_timestamp))
        if header.attributes & TRANSACTIONAL_FLAG:
            self.verifications.appended(header)
            entry.txn_first_offset = self.transactions.open.setdefault(header.producer_id, header.base_offset)
        return None

    def recall(self, header: BatchHeader) -> None:
        """Restore a batch from before the snapshot, which has only each producer's last one. Call this in offset order."""
        entry = self.producers.get(header.producer_id)
        if entry is None or header.is_control or header.producer_epoch != entry.epoch or not entry.batches:
            return
        last = entry.batches.pop()  # Insert the older batch before the snapshot's, which must stay the last.
        if header.last_offset < last.last_offset:
            entry.batches.append(
                ProducedBatch(header.last_sequence, header.last_offset, header.last_offset_delta, header.max_timestamp)
            )
        entry.batches.append(last)

    def _end_transaction(self, header: BatchHeader, entry: ProducerEntry, batch: Buffer | None) -> AbortedTransaction | None:
        marker = read_marker(batch, header) if batch is not None else None
        if marker is None:
            return None
        self.verifications.appended(header)
        entry.coordinator_epoch = marker.coordinator_epoch
        entry.last_timestamp = header.max_timestamp
        entry.txn_first_offset = NO_OFFSET
        return self.transactions.end(header.producer_id, header.base_offset, committed=marker.committed)

    def expire(self, now_ms: int, expiration_ms: int) -> int:
        """Forget producers without an open transaction that were idle for `expiration_ms` (wall time). Return how many."""
        return finish(self.expire_in_steps(now_ms, expiration_ms))

    def expire_in_steps(self, now_ms: int, expiration_ms: int) -> Steps[int]:
        """Do the work of `expire` in steps. Each producer is checked when it is reached, so one that writes meanwhile stays."""
        expired = 0
        for number, producer_id in enumerate(list(self.producers), start=1):
            entry = self.producers.get(producer_id)
            if entry is not None and _is_expired(entry, now_ms, expiration_ms):
                del self.producers[producer_id]
                expired += 1
                for checkpoint in self.checkpoints:
                    if checkpoint.producers.get(producer_id) is entry:
                        del checkpoint.producers[producer_id]
            if number % PRODUCERS_PER_STEP == 0:
                yield
        self.verifications.expire(now_ms - expiration_ms)
        return expired

    def items(self) -> Iterator[tuple[int, ProducerEntry]]:
        yield from sorted(self.producers.items())


def _stale_epoch(producer_id: int, epoch: int, entry: ProducerEntry) -> KafkaError:
    why = f"producer {producer_id} has the stale epoch {epoch}, the current one is {entry.epoch}"
    return KafkaError(ErrorCode.INVALID_PRODUCER_EPOCH, why)


def _is_expired(entry: ProducerEntry, now_ms: int, expiration_ms: int) -> bool:
    return entry.txn_first_offset == NO_OFFSET and now_ms - entry.last_timestamp >= expiration_ms
