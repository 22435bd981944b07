"""Tracks the transactions of one partition that hold back its last stable offset, and defines the markers that end them.

Consumers with read_committed read only below the last stable offset. A transaction holds that offset back while it is open, and
then until the high watermark has passed its marker. `producer_state` checks epochs and sequence numbers, `aborted` indexes the
aborts, and the package `transaction` decides how a transaction ends. This corresponds to a part of Kafka's
``ProducerStateManager``.
"""

from collections import deque
from typing import NamedTuple

from tinykraft_wire.record.markers import build_marker

EPOCH_BUMP_SINCE = 2  # From this transaction version on, every marker raises the producer's epoch (KIP-890).
# The most ended transactions that are tracked separately. Further ones are merged into the last entry.
UNREPLICATED_MAX = 10_000
MARKER_BYTES = 78  # The size of a marker's control batch: a header of 61 bytes and one record.


class TxnMarker(NamedTuple):
    """A commit or abort marker. `transaction_version` selects the rule for checking its epoch, and is not stored."""

    producer_id: int
    producer_epoch: int
    coordinator_epoch: int
    committed: bool
    transaction_version: int = 0

    def batch(self, timestamp: int) -> bytes:
        producer_id, epoch, coordinator_epoch, committed, _ = self
        return build_marker(producer_id, epoch, committed=committed, coordinator_epoch=coordinator_epoch, timestamp=timestamp)


class AbortedTransaction(NamedTuple):
    """An entry of the transaction index. `last_offset` is the marker's, and `last_stable_offset` is as of that marker."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class Transactions:
    """The open transactions of one partition, and the ended ones whose markers are not replicated yet."""

    __slots__ = ("_unreplicated", "open", "seen_from")

    def __init__(self) -> None:
        self.open: dict[int, int] = {}  # The first offset of each open transaction, by producer id.
        # The offset of the snapshot that this state was loaded from. Transactions that ended before it are not tracked.
        self.seen_from = 0
        # (first offset, marker offset), both increasing: a transaction that lies within a later one needs no entry. An empty
        # deque takes 600 bytes, so a partition without transactions has None.
        self._unreplicated: deque[tuple[int, int]] | None = None

    @property
    def first_unstable_offset(self) -> int | None:
        """The first offset of the earliest transaction that is open, or whose marker is not known to be replicated."""
        first = min(self.open.values()) if self.open else None
        if self._unreplicated and (first is None or self._unreplicated[0][0] < first):
            return self._unreplicated[0][0]
        return first

    def last_stable_offset(self, high_watermark: int, log_start_offset: int) -> int:
        """Return the offset below which every transaction has ended with a marker that is below the high watermark."""
        if not (self.open or self._unreplicated):
            return high_watermark
        self.replicated(high_watermark)
        first = self.first_unstable_offset
        return high_watermark if first is None else min(high_watermark, max(first, log_start_offset))

    def end(self, producer_id: int, offset: int, *, committed: bool) -> AbortedTransaction | None:
        """Apply the marker at `offset`. Return the index entry if it aborts a transaction that has records in this partition."""
        first_offset = self.open.pop(producer_id, None)
        if first_offset is None:
            return None
        self.hold_until_replicated(first_offset, offset)
        if committed:
            return None
        return AbortedTransaction(producer_id, first_offset, offset, min(self.open.values(), default=offset + 1))

    def hold_until_replicated(self, first_offset: int, marker_offset: int) -> None:
        """Keep an ended transaction unstable until its marker is replicated, since the next leader may lack the marker."""
        if self._unreplicated is None:
            self._unreplicated = deque()
        waiting = self._unreplicated
        # Absorb the entries that this transaction encloses, or the last one if the queue is full. Merging only delays readers.
        while waiting and (waiting[-1][0] >= first_offset or len(waiting) >= UNREPLICATED_MAX):
            first_offset = min(first_offset, waiting.pop()[0])
        waiting.append((first_offset, marker_offset))

    def replicated(self, high_watermark: int) -> None:
        """Forget the transactions whose markers lie below the high watermark."""
        while self._unreplicated and self._unreplicated[0][1] < high_watermark:
            self._unreplicated.popleft()

    def take_unreplicated(self, other: "Transactions", end_offset: int) -> None:
        """Replace the unreplicated transactions with those of `other` that begin before `end_offset`. Snapshots lack them."""
        self._unreplicated = None
        for first_offset, marker_offset in other._unreplicated or ():
            if first_offset < end_offset:
                self.hold_until_replicated(first_offset, min(marker_offset, end_offset - 1))
