"""The transactions of one partition: which are open, which have ended but are not replicated yet, and the markers that end them.

Invariant: a transaction holds the last stable offset back until the high watermark has passed its marker.
Leaves out: epochs and sequence numbers (`producer_state`), which transactions were aborted (`aborted`), deciding how one ends
(`transaction`). Source: ``ProducerStateManager``.
"""

from collections import deque
from typing import NamedTuple

from tinykraft_wire.record.markers import build_marker

# From this transaction version on, every marker raises the producer's epoch (KIP-890).
EPOCH_BUMP_SINCE = 2
# How many ended transactions wait for the high watermark one by one. Further ones wait together with the last of them.
UNREPLICATED_MAX = 10_000
MARKER_BYTES = 78


class TxnMarker(NamedTuple):
    """The end of a producer's transaction. `transaction_version` chooses the rule for its epoch, and is not stored."""

    producer_id: int
    producer_epoch: int
    coordinator_epoch: int
    committed: bool
    transaction_version: int = 0

    def batch(self, timestamp: int) -> bytes:
        """The control batch that says it."""
        producer_id, epoch, coordinator_epoch, committed, _ = self
        return build_marker(producer_id, epoch, committed=committed, coordinator_epoch=coordinator_epoch, timestamp=timestamp)


class AbortedTransaction(NamedTuple):
    """From its first record to its marker. Every transaction that began before `last_stable_offset` had ended with that."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class Transactions:
    """See the module."""

    __slots__ = ("_unreplicated", "open", "seen_from")

    def __init__(self) -> None:
        # First offsets, by producer.
        self.open: dict[int, int] = {}
        # What ended before this offset is not counted: the rest is known from a snapshot there.
        self.seen_from = 0
        # (first offset, offset of the marker), both growing: one that lies within a later one holds nothing back.
        # An empty deque takes 600 bytes, so a partition without transactions has none.
        self._unreplicated: deque[tuple[int, int]] | None = None

    @property
    def first_unstable_offset(self) -> int | None:
        """Where the earliest transaction begins that is open, or whose marker is not known to be replicated."""
        first = min(self.open.values()) if self.open else None
        if self._unreplicated and (first is None or self._unreplicated[0][0] < first):
            return self._unreplicated[0][0]
        return first

    def end(self, producer_id: int, offset: int, *, committed: bool) -> AbortedTransaction | None:
        """A marker stands at `offset`. Returns the entry for the index, if it aborts a transaction that has records here."""
        first_offset = self.open.pop(producer_id, None)
        if first_offset is None:
            return None
        self.hold_until_replicated(first_offset, offset)
        if committed:
            return None
        return AbortedTransaction(producer_id, first_offset, offset, min(self.open.values(), default=offset + 1))

    def hold_until_replicated(self, first_offset: int, marker_offset: int) -> None:
        """Count a transaction that has ended: the next leader may lack its marker."""
        if self._unreplicated is None:
            self._unreplicated = deque()
        waiting = self._unreplicated
        while waiting and (waiting[-1][0] >= first_offset or len(waiting) >= UNREPLICATED_MAX):
            first_offset = min(first_offset, waiting.pop()[0])
        waiting.append((first_offset, marker_offset))

    def replicated(self, high_watermark: int) -> None:
        """Forget the transactions whose markers lie below the high watermark."""
        while self._unreplicated and self._unreplicated[0][1] < high_watermark:
            self._unreplicated.popleft()

    def take_unreplicated(self, other: "Transactions", end_offset: int) -> None:
        """Hold back what `other` does, as far as it lies before `end_offset`. A snapshot knows only open transactions."""
        self._unreplicated = None
        for first_offset, marker_offset in other._unreplicated or ():
            if first_offset < end_offset:
                self.hold_until_replicated(first_offset, min(marker_offset, end_offset - 1))
