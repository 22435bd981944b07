"""Decides what compaction keeps: the newest record of each key, and a tombstone for `delete.retention.ms` more.

`NewestOffsets` maps each key of the log's dirty (not yet compacted) part to its newest offset, and `Compaction` filters each
batch with that map. Both are generators that yield to the event loop. Offsets never change, and records without a key are
dropped, as in Kafka.

Records of aborted transactions are dropped and replace nothing. All batches here are below the last stable offset, so every other
transaction is committed. A commit or abort marker is treated like a tombstone once no batch of its transaction is left. A batch's
delete horizon is the time after which its tombstones or its marker may be dropped.

`cleaning` chooses the dirty part and does the I/O. This corresponds to Kafka's ``Cleaner``, ``CleanedTransactionMetadata`` and
``MemoryRecords.filterTo``.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from hashlib import blake2b
from itertools import islice
from typing import TYPE_CHECKING

from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.builder import empty_batch

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import decompressed
from tinykraft.log.filtered_batch import FilteredBatch
from tinykraft.log.producer_state import NO_OFFSET
from tinykraft.log.record_scan import list_records
from tinykraft.log.transactions import AbortedTransaction

if TYPE_CHECKING:
    from tinykraft.log.record_walk import WalkedRecord

# One round of compaction maps about this many keys at most (200 bytes each). Later records wait for the next round.
KEYS_MAX = 250_000
HASH_BYTES = 40  # Longer keys are represented by a hash of this size. Hashing is slow, and the text of a UUID needs none.
OFFSETS_PER_STEP = 2_000  # How many of the map's offsets one step copies.
LATEST_MS = 2**63 - 1  # The largest timestamp that a batch header can hold.
ABORTED_OFFSETS = 2_000  # Aborted transactions are loaded for this many offsets at a time.


class AbortedLookup:
    """Finds the aborted transaction that a batch belongs to. `among` returns those that overlap a range of offsets."""

    def __init__(self, among: Callable[[range], list[AbortedTransaction]]) -> None:
        self._among = among
        self._offsets = range(0)
        self._by_producer: dict[int, list[AbortedTransaction]] = {}

    def find(self, header: BatchHeader) -> AbortedTransaction | None:
        """Return the aborted transaction of a data batch or a marker, or None if it is not part of one."""
        if not header.is_transactional:
            return None
        offset = header.last_offset
        if offset not in self._offsets:
            self._offsets, self._by_producer = range(offset, offset + ABORTED_OFFSETS), {}
            for aborted in self._among(self._offsets):
                self._by_producer.setdefault(aborted.producer_id, []).append(aborted)
        own = self._by_producer.get(header.producer_id, ())  # Sorted by the offsets of their markers.
        number = bisect_left(own, offset, key=lambda aborted: aborted.last_offset)
        return own[number] if number < len(own) and own[number].first_offset <= offset else None


class NewestOffsets:
    """The offset map: the newest offset of each key from `start_offset` to `end_offset`, which advances with every batch."""

    def __init__(self, start_offset: int, keys_max: int = KEYS_MAX) -> None:
        self.start_offset = self.end_offset = start_offset
        self.is_full = False
        self._keys_max = keys_max
        self._newest: dict[bytes, int] = {}
        # Whether every record so far has an offset of its own. A client can store wrong ones in an uncompressed batch.
        self._has_unique_offsets = True
        self._last_offset = NO_OFFSET  # That of the last record or batch that was read.
        self._survivors: set[int] | None = None

    def add(self, header: BatchHeader, batch: Buffer, *, is_aborted: bool = False) -> Iterator[None]:
        """Map the keys of the next batch. If the map fills up, `end_offset` may stop in the middle of the batch."""
        if self.is_full:
            return
        self._survivors = None
        self._note_border(header.base_offset - 1)
        if header.last_offset >= self.end_offset and not (is_aborted or header.is_control):
            payload = yield from decompressed(batch, header)
            records_left = header.records_count
            for records in list_records(payload, header):
                self._map(records, header.base_offset)
                records_left -= len(records)
                if records_left:
                    if self._fill():
                        self._has_unique_offsets &= self._last_offset < header.last_offset
                        self.end_offset = max(self.end_offset, header.base_offset + records[-1].offset_delta + 1)
                        return
                    yield
        self._note_border(header.last_offset)
        self.end_offset = max(self.end_offset, header.next_offset)
        self._fill()

    def _note_border(self, offset: int) -> None:
        """Note a border between batches, which no offset so far should have passed."""
        self._has_unique_offsets &= self._last_offset <= offset
        self._last_offset = offset

    def _map(self, records: list["WalkedRecord"], base_offset: int) -> None:
        for record in records:
            key = record.key
            offset = base_offset + record.offset_delta
            if offset <= self._last_offset:
                self._has_unique_offsets = False
            self._last_offset = offset
            if key is not None and offset >= self.end_offset:
                self._newest[key if len(key) < HASH_BYTES else _hash(key)] = offset

    def _fill(self) -> bool:
        """Update `is_full`, and return it."""
        self.is_full = len(self._newest) >= self._keys_max
        return self.is_full

    def survivors(self, header: BatchHeader) -> Steps[set[int] | None]:
        """Return the newest offsets of all keys if they alone tell which of this batch's records are the newest, or else None.

        Looking up a key misses the CPU's caches several times. Looking up consecutive offsets rarely does.
        """
        is_mapped = self.start_offset <= header.base_offset <= header.last_offset <= self._last_offset
        if not (is_mapped and self._has_unique_offsets):
            return None
        if self._survivors is None:
            survivors: set[int] = set()
            offsets = iter(self._newest.values())
            for done in range(0, len(self._newest), OFFSETS_PER_STEP):
                if done:
                    yield
                survivors.update(islice(offsets, OFFSETS_PER_STEP))
            self._survivors = survivors
        return self._survivors

    def has_newer(self, key: bytes, offset: int) -> bool:
        return self._newest.get(key if len(key) < HASH_BYTES else _hash(key), NO_OFFSET) > offset


class Compaction:
    """Filters the batches of a log, which must be passed to `compact` in offset order.

    `last_offsets` has each active producer's last offset (`NO_OFFSET` if only its marker is known), and `epochs` the producers'
    epochs. `marker_retention_ms` replaces `delete_retention_ms` for markers. `keeps_tombstones` keeps expired tombstones and
    markers: a replica that has not fetched them yet would otherwise keep a deleted value, or an open transaction, for ever.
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
        self._shortens_marker_horizons = marker_retention_ms is not None
        # The size of the markers that remain although no batch of their transaction does.
        self.spare_marker_bytes = 0
        # Producers with a remaining batch since their last marker. Even an empty one opens a transaction during recovery.
        self._in_transaction: set[int] = set()

    def compact(self, header: BatchHeader, batch: Buffer, *, is_aborted: bool = False) -> Steps[Buffer | None]:
        """Return what remains of a batch, or None if nothing does.

        Tombstones go in two rounds (KIP-534): the first stamps their batch with a delete horizon, and one after that time drops
        them. A batch that loses all records stays as an empty one if it is its producer's last.
        """
        # Ignore a horizon in the dirty part: another replica set it, and this replica still has the values that were deleted.
        horizon_ms = header.delete_horizon_ms if header.next_offset <= self._newest.start_offset else None
        expired = horizon_ms is not None and horizon_ms <= self._now_ms and not self._keeps_tombstones
        if header.is_control:
            return (yield from self._compact_marker(header, batch, horizon_ms, expired=expired))
        kept = FilteredBatch(header)
        if not is_aborted:
            survivors = yield from self._newest.survivors(header)
            payload = yield from decompressed(batch, header)
            for step, records in enumerate(list_records(payload, header)):
                if step:
                    yield
                kept.add(payload, self._staying(records, header.base_offset, survivors, expired=expired))
        if not kept.count:
            return self.emptied(header) if self._is_last_of_producer(header) else None
        self._note_remaining(header)
        # A horizon is set only if the map covers the whole batch: only then are the values that its tombstones delete removed.
        if kept.has_tombstones and horizon_ms is None and header.next_offset <= self._newest.end_offset:
            horizon_ms = self._new_horizon_ms
        elif kept.count == header.records_count and horizon_ms == header.delete_horizon_ms:
            return batch
        return (yield from kept.build(horizon_ms))

    def _compact_marker(
        self, header: BatchHeader, batch: Buffer, horizon_ms: int | None, *, expired: bool
    ) -> Steps[Buffer | None]:
        """Return what remains of a marker. It gets a delete horizon once its transaction has no batch left, and then expires."""
        is_needed = self.has_remains(header.producer_id)
        self._in_transaction.discard(header.producer_id)
        if not header.records_count or (expired and not is_needed):
            return self.emptied(header) if self._is_last_of_producer(header) else None
        if is_needed:
            horizon_ms = None
        elif horizon_ms is None and header.next_offset <= self._newest.end_offset:
            horizon_ms = self._marker_horizon_ms
        elif horizon_ms is not None and self._shortens_marker_horizons:
            # Apache Kafka may have set a later horizon, of one day by default.
            horizon_ms = min(horizon_ms, self._marker_horizon_ms)
        self.spare_marker_bytes += 0 if is_needed else header.size
        if horizon_ms == header.delete_horizon_ms:
            return batch
        marker = FilteredBatch(header)
        payload = yield from decompressed(batch, header)
        for records in list_records(payload, header):
            marker.add(payload, records)
        return (yield from marker.build(horizon_ms))

    def emptied(self, header: BatchHeader) -> bytes:
        """Return the batch without its records, and note that it remains in the log."""
        self._note_remaining(header)
        return empty_batch(header)

    def _note_remaining(self, header: BatchHeader) -> None:
        if header.is_transactional and not header.is_control:
            self._in_transaction.add(header.producer_id)

    def has_remains(self, producer_id: int) -> bool:
        """Return whether a batch remains of the transaction that this producer's next marker ends."""
        return producer_id in self._in_transaction

    def _staying(
        self, records: list["WalkedRecord"], base_offset: int, survivors: set[int] | None, *, expired: bool
    ) -> list["WalkedRecord"]:
        """Return the records that the map does not cover, and the newest of each key unless it is an `expired` tombstone."""
        if survivors is not None and not expired:
            return [record for record in records if base_offset + record.offset_delta in survivors]
        newest = self._newest
        staying = []
        for record in records:
            key = record.key
            offset = base_offset + record.offset_delta
            is_obsolete = key is None or newest.has_newer(key, offset) or (expired and record.is_tombstone)
            if not is_obsolete or offset >= newest.end_offset:
                staying.append(record)
        return staying

    def _is_last_of_producer(self, header: BatchHeader) -> bool:
        """Return whether recovery needs this batch to learn the producer's epoch and next sequence number."""
        last = self._last_offsets.get(header.producer_id)
        if last == NO_OFFSET and header.is_control:
            return self._epochs.get(header.producer_id, header.producer_epoch) == header.producer_epoch
        return last == header.last_offset


def _hash(key: bytes) -> bytes:
    """Return what stands for a long key in the map. It never equals a short key, because it is longer."""
    return blake2b(key, digest_size=HASH_BYTES).digest()
