"""What compaction keeps of a log: the newest record of each key, and a tombstone for `delete.retention.ms` after that.

`NewestOffsets` learns from the dirty part of a log where the newest record of each key is, `Compaction` says what remains of each
batch. Both work in steps (`clock.slices`). Offsets never change. Records without a key do not stay, as in Kafka.
A record of a transaction replaces older ones when the transaction is committed.
Leaves out: which part is dirty, reading and writing files (`cleaning`). Source: ``Cleaner``, ``MemoryRecords.filterTo``.
Not done: removing the records of aborted transactions before newer ones replace them.
"""

from collections.abc import Iterator, Mapping
from hashlib import blake2b

from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.builder import ControlType, builder_like, control_type, empty_batch
from tinykraft_wire.record.records import Record, iter_records

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import decoded, paced
from tinykraft.log.producer_state import NO_OFFSET

# The keys that one round can take in, about 150 bytes each. What is behind them waits for the next round.
KEYS_MAX = 250_000
# Longer keys are represented by a hash of this size.
HASH_BYTES = 16
# The latest time that a batch can name.
LATEST_MS = 2**63 - 1


class NewestOffsets:
    """The newest offset of each key among the records from `start_offset` to `end_offset`, which grows with every batch."""

    def __init__(self, start_offset: int, keys_max: int = KEYS_MAX) -> None:
        self.start_offset = self.end_offset = start_offset
        self.is_full = False
        self._keys_max = keys_max
        self._newest: dict[bytes, int] = {}
        # The same for each open transaction, by producer.
        self._undecided: dict[int, dict[bytes, int]] = {}

    def add(self, header: BatchHeader, batch: Buffer) -> Iterator[None]:
        """Take in the next batch, or the beginning of it when there is no room for more keys."""
        if self.is_full:
            return
        if header.is_control:
            self._end_transaction(header, batch)
        elif header.last_offset >= self.end_offset:
            found = self._undecided.setdefault(header.producer_id, {}) if header.is_transactional else self._newest
            for record, ends_step in (yield from decoded(batch, header)):
                if record.key is not None and record.offset >= self.end_offset:
                    found[_digest(record.key)] = record.offset
                if ends_step:
                    if self._fill():
                        self.end_offset = max(self.end_offset, record.offset + 1)
                        return
                    yield
        self.end_offset = max(self.end_offset, header.next_offset)
        self._fill()

    def _fill(self) -> bool:
        """Take in nothing more when there is no room for further keys: whether it is so."""
        self.is_full = len(self._newest) + sum(map(len, self._undecided.values())) >= self._keys_max
        return self.is_full

    @property
    def is_decided(self) -> bool:
        """Whether it is known how all transactions ended that have records before `end_offset`."""
        return not self._undecided

    def decide(self, header: BatchHeader, batch: Buffer) -> Iterator[None]:
        """Take in how such a transaction ended. Its marker may be far behind `end_offset`."""
        if header.is_control and header.base_offset >= self.end_offset:
            self._end_transaction(header, batch)
        yield

    def _end_transaction(self, header: BatchHeader, batch: Buffer) -> None:
        found = self._undecided.pop(header.producer_id, {})
        if _kind(header, batch) == ControlType.COMMIT:
            for key, offset in found.items():
                self._newest[key] = max(offset, self._newest.get(key, NO_OFFSET))

    def has_newer(self, key: bytes, offset: int) -> bool:
        """Whether the record of this key at `offset` is replaced by a newer one."""
        return self._newest.get(_digest(key), NO_OFFSET) > offset


class Compaction:
    """What remains of the batches of a log, asked in their order.

    `last_offsets`: the last batch of each producer that is active, by id; `NO_OFFSET` when only its marker is known.
    `keeps_tombstones`: a replica may not have fetched them yet, and would keep the deleted values for ever.
    """

    def __init__(
        self,
        newest: NewestOffsets,
        last_offsets: Mapping[int, int],
        *,
        now_ms: int,
        delete_retention_ms: int,
        keeps_tombstones: bool = False,
    ) -> None:
        self._keeps_tombstones = keeps_tombstones
        self._newest = newest
        self._last_offsets = last_offsets
        self._now_ms = now_ms
        self._new_horizon_ms = min(now_ms + delete_retention_ms, LATEST_MS)
        # Producers with records since their last marker.
        self._in_transaction: set[int] = set()

    def compact(self, header: BatchHeader, batch: Buffer) -> Steps[Buffer | None]:
        """What remains of a batch; None when nothing does."""
        kept: list[Record] = []
        # A horizon in the dirty part was copied from another replica. Here, readers can see the deleted values until this round.
        horizon_ms = header.delete_horizon_ms if header.next_offset <= self._newest.start_offset else None
        expired = horizon_ms is not None and horizon_ms <= self._now_ms and not self._keeps_tombstones
        has_tombstones = False
        if header.is_control:
            has_tombstones = self._may_go(header, batch)
            kept = [] if has_tombstones and expired else list(iter_records(batch, header))
        else:
            if header.is_transactional:
                self._in_transaction.add(header.producer_id)
            for record, ends_step in (yield from decoded(batch, header)):
                if self._stays(record, expired=expired):
                    kept.append(record)
                    has_tombstones |= record.value is None
                if ends_step:
                    yield
        if not kept:
            return empty_batch(header) if self._is_last_of_producer(header) else None
        if has_tombstones and horizon_ms is None and header.next_offset <= self._newest.end_offset:
            horizon_ms = self._new_horizon_ms
        elif len(kept) == header.records_count and horizon_ms == header.delete_horizon_ms:
            return batch
        return (yield from _rebuilt(header, kept, horizon_ms))

    def _stays(self, record: Record, *, expired: bool) -> bool:
        if record.offset >= self._newest.end_offset:
            return True
        if record.key is None or self._newest.has_newer(record.key, record.offset):
            return False
        return record.value is not None or not expired

    def _may_go(self, header: BatchHeader, batch: Buffer) -> bool:
        """Whether a marker is like a tombstone: nothing of its transaction is left.

        That of an aborted one stays: the index of aborted transactions says that there is one.
        """
        was_open = header.producer_id in self._in_transaction
        self._in_transaction.discard(header.producer_id)
        return not was_open and _kind(header, batch) == ControlType.COMMIT

    def _is_last_of_producer(self, header: BatchHeader) -> bool:
        """Whether a restarted broker needs this batch to know which sequence number comes next."""
        last = self._last_offsets.get(header.producer_id)
        return last == header.last_offset or (last == NO_OFFSET and header.is_control)


def _rebuilt(header: BatchHeader, records: list[Record], delete_horizon_ms: int | None) -> Steps[bytes]:
    builder = builder_like(header, delete_horizon_ms)
    for record, ends_step in paced(records):
        builder.append(record.timestamp, record.key, record.value, record.headers, offset=record.offset)
        if ends_step:
            yield
    return builder.build(last_offset=header.last_offset)


def _digest(key: bytes) -> bytes:
    """The key, or a hash that no key has which is kept as it is."""
    return key if len(key) < HASH_BYTES else blake2b(key, digest_size=HASH_BYTES).digest()


def _kind(header: BatchHeader, batch: Buffer) -> int:
    """The type of a control batch; -1 when compaction has emptied it."""
    record = next(iter_records(batch, header), None)
    return control_type(record.key) if record is not None else -1
