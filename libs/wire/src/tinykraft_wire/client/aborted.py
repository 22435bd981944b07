"""Which batches of a fetch belong to aborted transactions.

With `read_committed` a broker still sends them, and only lists where each such transaction begins. It lasts until its
producer's next abort marker. Source: ``CompletedFetch``.
"""

from collections.abc import Iterable

from tinykraft_wire.protocol.messages.fetch import AbortedTransaction
from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.markers import read_marker


class AbortedBatches:
    """For one partition of one Fetch response, made from its `aborted_transactions`."""

    def __init__(self, aborted_transactions: Iterable[AbortedTransaction] | None) -> None:
        # The next one to begin is the last.
        self._starts = sorted(((one.first_offset, one.producer_id) for one in aborted_transactions or ()), reverse=True)
        self._producers: set[int] = set()

    def is_aborted(self, header: BatchHeader, batch: Buffer) -> bool:
        """Whether it has aborted records. Ask for every batch in order, also for markers, which never count as aborted."""
        while self._starts and self._starts[-1][0] <= header.last_offset:
            self._producers.add(self._starts.pop()[1])
        if not header.is_transactional or header.producer_id not in self._producers:
            return False
        marker = read_marker(batch, header)
        if marker is not None and not marker.committed:
            self._producers.remove(header.producer_id)
        return not header.is_control
