"""Applies the follower's throttle to one fetcher: the listed partitions that are catching up take turns in its requests.

Such a partition waits in a queue, outside the fetch session. When the throttle allows a transfer, the first ones are admitted,
each for one response with records. So the cost of a fetch does not grow with the number of partitions that wait. This corresponds
to Kafka's ``RemoteLeaderEndPoint.shouldFollowerThrottle``.

Without a throttle, replicas that are being added take turns too while producers wait for the same fetcher. Each response then has
one partition's worth of old records in front of their writes, not ten (docs/adr/0088).
"""

from tinykraft.replication.follower_session import LONG_AGO_MS
from tinykraft.replication.partition import Partition
from tinykraft.replication.throttle import JOIN_MS, UNLIMITED, Throttle

# Longer than the leader's high watermark waits for a follower that has caught up.
EXEMPT_MS = 2 * JOIN_MS
# A fetcher counts as busy for this long after it got records of a partition that is in sync.
BUSY_MS = 1_000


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
        # The replicas that are being added and lack committed records.
        self._lagging: set[Partition] = set()
        self._busy_until_ms = LONG_AGO_MS

    @property
    def is_active(self) -> bool:
        """Whether any partition may have to wait."""
        return self.throttle.is_on or bool(self._lagging)

    def _is_throttled(self, partition: Partition) -> bool:
        takes_turns = partition.is_follower_throttled if self.throttle.is_on else partition in self._lagging
        if not takes_turns or partition.is_in_isr:
            return False
        return self.throttle.clock.monotonic_ms() >= self._exempt_until_ms.get(partition, LONG_AGO_MS)

    def hold(self, partition: Partition) -> bool:
        """Queue a partition if it must wait for its turn, and return whether it must."""
        if partition not in self.admitted and self._is_throttled(partition):
            self.waiting[partition] = None
        return partition in self.waiting

    def admit(self) -> list[Partition]:
        """Take as many partitions from the queue as fill one transfer, if the throttle allows one now."""
        left = self._partition_max_bytes if self.throttle.clock.monotonic_ms() < self._busy_until_ms else UNLIMITED
        if self.throttle.is_on:
            left = min(left, self.throttle.allowance(self._leader_id)) - sum(self.admitted.values())
        else:
            # A partition that the leader throttles must not hold up the others.
            self.admitted.clear()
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
        """Count a partition's bytes in a response. Its turn ends unless the leader has held its records back."""
        now_ms = self.throttle.clock.monotonic_ms()
        if size and self.throttle.is_on and partition.is_follower_throttled:
            if partition in self.admitted:
                self.throttle.record(self._leader_id, size)
            else:
                self.throttle.record_in_sync(size)
        if size or not partition.lag:
            self.admitted.pop(partition, None)
        if size and partition.is_in_isr:
            self._busy_until_ms = now_ms + BUSY_MS
        if not partition.lag:
            self._lagging.discard(partition)
            self._exempt_until_ms[partition] = now_ms + EXEMPT_MS
        elif partition.is_being_added:
            self._lagging.add(partition)

    def end_turn(self, partition: Partition) -> None:
        """Give up the place of a partition that is left out of the requests for another reason."""
        self.waiting.pop(partition, None)
        self.admitted.pop(partition, None)

    def remove(self, partition: Partition) -> None:
        self.end_turn(partition)
        self._lagging.discard(partition)
        self._exempt_until_ms.pop(partition, None)
