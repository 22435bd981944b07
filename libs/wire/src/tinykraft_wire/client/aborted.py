"""Finds the batches in a Fetch response that belong to aborted transactions.

A broker sends them even to a `read_committed` consumer, and only lists the offset at which each aborted transaction begins. The
transaction lasts until its producer's next abort marker. Kafka's Java client does this in ``CompletedFetch``.
"""

from collections.abc import Iterable

from tinykraft_wire.protocol.messages.fetch import AbortedTransaction
from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.markers import read_marker


class AbortedBatches:
    """Tracks the aborted transactions of one partition in one Fetch response. Create it from `aborted_transactions`."""

    def __init__(self, aborted_transactions: Iterable[AbortedTransaction] | None) -> None:
        # Sorted in reverse, so that the next transaction to begin can be popped from the end.
        self._starts = sorted(
            ((aborted.first_offset, aborted.producer_id) for aborted in aborted_transactions or ()), reverse=True
        )
        self._producers: set[int] = set()  # the producers that are inside an aborted transaction at the current offset

    def is_aborted(self, header: BatchHeader, batch: Buffer) -> bool:
        """Return whether a batch was aborted; markers never are. Call it for every batch in order, including markers."""
        while self._starts and self._starts[-1][0] <= header.last_offset:
            self._producers.add(self._starts.pop()[1])
        if not header.is_transactional or header.producer_id not in self._producers:
            return False
        marker = read_marker(batch, header)
        if marker is not None and not marker.committed:
            self._producers.remove(header.producer_id)
        return not header.is_control
