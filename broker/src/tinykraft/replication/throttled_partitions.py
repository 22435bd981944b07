"""Applies follower.replication.throttled.rate to one fetcher: throttled partitions outside the ISR take turns in its requests.

Such a partition waits in a queue, outside the fetch session. When the throttle allows a transfer, the first ones are admitted,
each for one response with records. So the cost of a fetch does not grow with the number of partitions that wait. This corresponds
to Kafka's ``RemoteLeaderEndPoint.shouldFollowerThrottle``.
"""

from tinykraft.replication.follower_session import LONG_AGO_MS
from tinykraft.replication.partition import Partition
from tinykraft.replication.throttle import JOIN_MS, Throttle

# A partition that has caught up is not throttled for this long, so that it can join the ISR. The leader waits `JOIN_MS` for it.
EXEMPT_MS = 2 * JOIN_MS


class ThrottledPartitions:
    """The throttled partitions that this node copies from one leader. `throttle` is shared with its other fetchers."""

    def __init__(self, throttle: Throttle, leader_id: int, partition_max_bytes: int) -> None:
        self.throttle = throttle
        self._leader_id = leader_id
        self._partition_max_bytes = partition_max_bytes
        # Read-only for the fetcher: the queue, and the partitions whose turn it is, with the bytes that each may ask for.
        self.waiting: dict[Partition, None] = {}
        self.admitted: dict[Partition, int] = {}
        self._exempt_until_ms: dict[Partition, int] = {}

    def _is_throttled(self, partition: Partition) -> bool:
        if not (self.throttle.is_on and partition.is_follower_throttled) or partition.is_in_isr:
            return False
        return self.throttle.clock.monotonic_ms() >= self._exempt_until_ms.get(partition, LONG_AGO_MS)

    def hold(self, partition: Partition) -> bool:
        """Queue a partition if it must wait for its turn, and return whether it must."""
        if partition not in self.admitted and self._is_throttled(partition):
            self.waiting[partition] = None
        return partition in self.waiting

    def admit(self) -> list[Partition]:
        """Take as many partitions from the queue as fill one transfer, if the throttle allows one now."""
        left = self.throttle.allowance(self._leader_id) - sum(self.admitted.values())  # In bytes.
        taken = []
        while self.waiting and left > 0:
            partition = next(iter(self.waiting))
            del self.waiting[partition]
            self.admitted[partition] = min(left, self._partition_max_bytes)
            left -= self.admitted[partition]
            taken.append(partition)
        return taken

    def release(self) -> list[Partition]:
        """Forget and return the partitions that are no longer throttled, after a change of the metadata."""
        released = [partition for partition in (*self.admitted, *self.waiting) if not self._is_throttled(partition)]
        for partition in released:
            self.remove(partition)
        return released

    def fetched(self, partition: Partition, size: int) -> None:
        """Charge a response's bytes to the throttle. The partition's turn ends, unless it lags and the leader sent nothing."""
        if partition not in self.admitted:
            self.throttle.record_in_sync(size)  # It did not have to wait, but its bytes use up the rate too.
        elif size or not partition.lag:
            del self.admitted[partition]
            if size:
                self.throttle.record(self._leader_id, size)
        if not partition.lag:
            self._exempt_until_ms[partition] = self.throttle.clock.monotonic_ms() + EXEMPT_MS

    def end_turn(self, partition: Partition) -> None:
        """Give up the place of a partition that is left out of the requests for another reason."""
        self.waiting.pop(partition, None)
        self.admitted.pop(partition, None)

    def remove(self, partition: Partition) -> None:
        self.end_turn(partition)
        self._exempt_until_ms.pop(partition, None)
