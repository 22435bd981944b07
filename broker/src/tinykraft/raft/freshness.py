"""Tracks for how long this node's metadata has been up to date.

A node that is cut off from the quorum (the controllers that replicate the metadata) keeps its last metadata and goes on
replicating partitions. Work that is only safe while an ISR is complete, such as removing tombstones and transaction markers, must
check here before it trusts that ISR.
"""

# Metadata that the quorum has not confirmed for this long is stale. An idle follower gets a confirmation with each fetch.
STALE_AFTER_MS = 2000


class Freshness:
    """The current period in which the quorum has kept confirming this node's metadata. Times are monotonic milliseconds."""

    def __init__(self) -> None:
        self._epoch: int | None = None
        self._since_ms = self._confirmed_ms = 0

    def confirm(self, epoch: int, at_ms: int) -> None:
        """Note that this node has applied everything that the leader of `epoch` had committed at `at_ms`.

        A gap restarts the period. So does a new leader, which renews all broker sessions and so keeps dead brokers in the ISRs.
        """
        if epoch != self._epoch or at_ms - self._confirmed_ms > STALE_AFTER_MS:
            self._epoch, self._since_ms = epoch, at_ms
        self._confirmed_ms = max(self._confirmed_ms, at_ms)

    def has_lasted(self, duration_ms: int, now_ms: int) -> bool:
        """Whether the metadata is up to date, and has been for that long without interruption."""
        is_fresh = self._epoch is not None and now_ms - self._confirmed_ms <= STALE_AFTER_MS
        return is_fresh and now_ms - self._since_ms >= duration_ms
