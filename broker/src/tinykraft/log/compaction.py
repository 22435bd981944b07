"""What compaction keeps of a log: the newest record of each key, and a tombstone for `delete.retention.ms` after that.

`NewestOffsets` learns from the dirty part of a log where the newest record of each key is, `Compaction` says what remains of each
batch. Both work in steps (`clock.slices`). Offsets never change. Records without a key do not stay, as in Kafka.
Records of aborted transactions go, and replace nothing. A marker is like a tombstone once no batch of its transaction is left.
All batches are below the last stable offset, so a transaction that is not aborted is committed.
Leaves out: which part is dirty, reading and writing files (`cleaning`).
Source: ``Cleaner``, ``CleanedTransactionMetadata``, ``MemoryRecords.filterTo``.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from hashlib import blake2b

from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.builder import builder_like, empty_batch
from tinykraft_wire.record.records import Record, iter_records

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import decoded, paced
from tinykraft.log.producer_state import NO_OFFSET
from tinykraft.log.transactions import AbortedTransaction

# The keys that one round can take in, about 150 bytes each. What is behind them waits for the next round.
KEYS_MAX = 250_000
# Longer keys are represented by a hash of this size.
HASH_BYTES = 16
# The latest time that a batch can name.
LATEST_MS = 2**63 - 1
# For how many offsets the aborted transactions are in memory at a time.
ABORTED_OFFSETS = 2_000


class AbortedLookup:
    """Which aborted transaction a batch belongs to. `among`: see `PartitionLog.aborted_among`."""

    def __init__(self, among: Callable[[range], list[AbortedTransaction]]) -> None:
        self._among = among
        self._offsets = range(0)
        self._by_producer: dict[int, list[AbortedTransaction]] = {}

    def find(self, header: BatchHeader) -> AbortedTransaction | None:
        """Of records, or of a marker."""
        if not header.is_transactional:
            return None
        offset = header.last_offset
        if offset not in self._offsets:
            self._offsets, self._by_producer = range(offset, offset + ABORTED_OFFSETS), {}
            for aborted in self._among(self._offsets):
                self._by_producer.setdefault(aborted.producer_id, []).append(aborted)
        own = self._by_producer.get(header.producer_id, ())
        number = bisect_left(own, offset, key=lambda aborted: aborted.last_offset)
        return own[number] if number < len(own) and own[number].first_offset <= offset else None


class NewestOffsets:
    """The newest offset of each key among the records from `start_offset` to `end_offset`, which grows with every batch."""

    def __init__(self, start_offset: int, keys_max: int = KEYS_MAX) -> None:
        self.start_offset = self.end_offset = start_offset
        self.is_full = False
        self._keys_max = keys_max
        self._newest: dict[bytes, int] = {}

    def add(self, header: BatchHeader, batch: Buffer, *, is_aborted: bool = False) -> Iterator[None]:
        """Take in the next batch, or the beginning of it when there is no room for more keys."""
        if self.is_full:
            return
        if header.last_offset >= self.end_offset and not (is_aborted or header.is_control):
            for record, ends_step in (yield from decoded(batch, header)):
                if record.key is not None and record.offset >= self.end_offset:
                    self._newest[_digest(record.key)] = record.offset
                if ends_step:
                    if self._fill():
                        self.end_offset = max(self.end_offset, record.offset + 1)
                        return
                    yield
        self.end_offset = max(self.end_offset, header.next_offset)
        self._fill()

    def _fill(self) -> bool:
        """Take in nothing more when there is no room for further keys: whether it is so."""
        self.is_full = len(self._newest) >= self._keys_max
        return self.is_full

    def has_newer(self, key: bytes, offset: int) -> bool:
        """Whether the record of this key at `offset` is replaced by a newer one."""
        return self._newest.get(_digest(key), NO_OFFSET) > offset


class Compaction:
    """What remains of the batches of a log, asked in their order.

    `last_offsets`: the last batch of each producer that is active, by id; `NO_OFFSET` when only its marker is known.
    `epochs`: their epochs. `marker_retention_ms`: how long markers stay, if not as long as tombstones.
    `keeps_tombstones`: and markers. A replica may not have fetched them yet, and would keep the deleted values, or an open
    transaction, for ever.
    """

    def __init__(
        self,
        newest: NewestOffsets,
        last_offsets: Mapping[int, int],
        *,
        now_ms: int,
        delete_retention_ms: int,
        keeps_tombstones: bool = False,
        epochs: Mapping[int, int] | None = None,
        marker_retention_ms: int | None = None,
    ) -> None:
        self._keeps_tombstones = keeps_tombstones
        self._newest = newest
        self._last_offsets = last_offsets
        self._now_ms = now_ms
        self._epochs = epochs or {}
        self._new_horizon_ms = min(now_ms + delete_retention_ms, LATEST_MS)
        self._marker_horizon_ms = self._new_horizon_ms if marker_retention_ms is None else now_ms + marker_retention_ms
        self._hastens_markers = marker_retention_ms is not None
        # Of the markers that remain though no batch of their transactions does.
        self.spare_marker_bytes = 0
        # Producers of which a batch remains since their last marker, even an empty one: a start reads it as an open transaction.
        self._in_transaction: set[int] = set()

    def compact(self, header: BatchHeader, batch: Buffer, *, is_aborted: bool = False) -> Steps[Buffer | None]:
        """What remains of a batch; None when nothing does."""
        # A horizon in the dirty part was copied from another replica. Here, readers can see the deleted values until this round.
        horizon_ms = header.delete_horizon_ms if header.next_offset <= self._newest.start_offset else None
        expired = horizon_ms is not None and horizon_ms <= self._now_ms and not self._keeps_tombstones
        if header.is_control:
            return (yield from self._compact_marker(header, batch, horizon_ms, expired=expired))
        kept: list[Record] = []
        has_tombstones = False
        for record, ends_step in () if is_aborted else (yield from decoded(batch, header)):
            if self._stays(record, expired=expired):
                kept.append(record)
                has_tombstones |= record.value is None
            if ends_step:
                yield
        if not kept:
            return self.emptied(header) if self._is_last_of_producer(header) else None
        self._note_remaining(header)
        if has_tombstones and horizon_ms is None and header.next_offset <= self._newest.end_offset:
            horizon_ms = self._new_horizon_ms
        elif len(kept) == header.records_count and horizon_ms == header.delete_horizon_ms:
            return batch
        return (yield from _rebuilt(header, kept, horizon_ms))

    def _compact_marker(
        self, header: BatchHeader, batch: Buffer, horizon_ms: int | None, *, expired: bool
    ) -> Steps[Buffer | None]:
        is_needed = self.has_remains(header.producer_id)
        self._in_transaction.discard(header.producer_id)
        if not header.records_count or (expired and not is_needed):
            return self.emptied(header) if self._is_last_of_producer(header) else None
        if is_needed:
            horizon_ms = None
        elif horizon_ms is None and header.next_offset <= self._newest.end_offset:
            horizon_ms = self._marker_horizon_ms
        elif horizon_ms is not None and self._hastens_markers:
            # Apache Kafka may have given it a day.
            horizon_ms = min(horizon_ms, self._marker_horizon_ms)
        self.spare_marker_bytes += 0 if is_needed else header.size
        if horizon_ms == header.delete_horizon_ms:
            return batch
        return (yield from _rebuilt(header, list(iter_records(batch, header)), horizon_ms))

    def emptied(self, header: BatchHeader) -> bytes:
        """The batch stays without its records."""
        self._note_remaining(header)
        return empty_batch(header)

    def _note_remaining(self, header: BatchHeader) -> None:
        if header.is_transactional and not header.is_control:
            self._in_transaction.add(header.producer_id)

    def has_remains(self, producer_id: int) -> bool:
        """Whether a batch remains of the transaction that the producer's next marker ends."""
        return producer_id in self._in_transaction

    def _stays(self, record: Record, *, expired: bool) -> bool:
        if record.offset >= self._newest.end_offset:
            return True
        if record.key is None or self._newest.has_newer(record.key, record.offset):
            return False
        return record.value is not None or not expired

    def _is_last_of_producer(self, header: BatchHeader) -> bool:
        """Whether a restarted broker needs this batch to know the producer's epoch, and which sequence number comes next."""
        last = self._last_offsets.get(header.producer_id)
        if last == NO_OFFSET and header.is_control:
            return self._epochs.get(header.producer_id, header.producer_epoch) == header.producer_epoch
        return last == header.last_offset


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
