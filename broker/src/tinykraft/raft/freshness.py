"""For how long the metadata of this node has been up to date.

A node that is cut off from the quorum keeps its last metadata and goes on replicating partitions. Whatever is only safe while
an ISR is complete, such as removing tombstones and transaction markers, must ask here before it trusts that ISR.
"""

# Metadata that the quorum has not confirmed for this long is stale. An idle follower gets a confirmation twice a second.
STALE_AFTER_MS = 2000


class Freshness:
    """See the module. Times are monotonic milliseconds."""

    def __init__(self) -> None:
        self._epoch: int | None = None
        self._since_ms = self._confirmed_ms = 0

    def confirm(self, epoch: int, at_ms: int) -> None:
        """This node has applied everything that the leader of `epoch` had committed at that time.

        A new leader restarts the period too. It gives every broker a new session, so a dead one stays in the ISRs for longer.
        """
        if epoch != self._epoch or at_ms - self._confirmed_ms > STALE_AFTER_MS:
            self._epoch, self._since_ms = epoch, at_ms
        self._confirmed_ms = max(self._confirmed_ms, at_ms)

    def has_lasted(self, duration_ms: int, now_ms: int) -> bool:
        """Whether the metadata is up to date, and has been for that long without interruption."""
        is_fresh = self._epoch is not None and now_ms - self._confirmed_ms <= STALE_AFTER_MS
        return is_fresh and now_ms - self._since_ms >= duration_ms
