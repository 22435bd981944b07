"""Wakes the requests that wait for partitions, and ends those that have waited too long.

A request that waits is an entry of its partition (`waiting`) or of its follower's session. Appends and high watermarks wake
fetches once per turn of the loop, however many there were. One timer serves the time-outs of Produce and DeleteRecords.
Source: ``DelayedOperationPurgatory``.
"""

from tinykraft.clock.port import Clock, Timer
from tinykraft.replication.follower_session import FollowerSession
from tinykraft.replication.partition import Partition
from tinykraft.replication.waiting import SWEEP_MS, OnResponse, ProduceWaiters


class Purgatory:
    """See the module."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        # The sessions in which a fetch waits, by the follower that they claim to be.
        self._waiting: dict[int, dict[FollowerSession, None]] = {}
        # Whom to wake at the end of this turn: consumers, followers.
        self._woken_consumers: dict[Partition, None] = {}
        self._woken_followers: dict[Partition, None] = {}
        # Partitions with requests that wait for their replicas.
        self._waited_for: dict[Partition, None] = {}
        self._sweep_timer: Timer | None = None

    def stop(self) -> None:
        if self._sweep_timer is not None:
            self._sweep_timer.cancel()

    # What has happened to a partition.

    def appended(self, partition: Partition) -> None:
        """Its log has grown: followers can fetch more, and without followers the records are committed."""
        partition.mark()
        if partition.leader is not None and partition.leader.followers:
            self._wake_soon(self._woken_followers, partition)
        self.progressed(partition)

    def progressed(self, partition: Partition) -> None:
        """The high watermark may have moved, or the ISR changed."""
        partition.complete_produces()
        if partition.consumers:
            self._wake_soon(self._woken_consumers, partition)

    def leader_changed(self, partition: Partition) -> None:
        """It has another leader epoch, or is deleted: all fetches that wait for it have to learn that."""
        self._wake_soon(self._woken_consumers, partition)
        self._wake_soon(self._woken_followers, partition)

    # Waking.

    def follower_waits(self, session: FollowerSession) -> None:
        self._waiting.setdefault(session.replica_id, {})[session] = None

    def follower_left(self, session: FollowerSession) -> None:
        sessions = self._waiting.get(session.replica_id)
        if sessions is not None:
            sessions.pop(session, None)
            if not sessions:
                del self._waiting[session.replica_id]

    def hurry_followers(self, partition: Partition) -> None:
        """Answer the waiting fetches of followers that this partition does not wake, so that they ask again.

        By now they may know that they should ask for it; or another session has fetched it in their name since.
        """
        for replica_id in partition.leader.followers if partition.leader is not None else ():
            for session in self._waiting.get(replica_id, ()):
                response = session.hurry() if session is not partition.sessions.get(replica_id) else None
                if response is not None:
                    self._clock.call_soon(response)

    def _wake_soon(self, woken: dict[Partition, None], partition: Partition) -> None:
        if not self._woken_consumers and not self._woken_followers:
            self._clock.call_soon(self._wake_all)
        woken[partition] = None

    def _wake_all(self) -> None:
        consumers, self._woken_consumers = self._woken_consumers, {}
        followers, self._woken_followers = self._woken_followers, {}
        for session in {session: None for partition in followers for session in partition.sessions.values()}:
            session.wake()
        for partition in followers if self._waiting else ():
            self.hurry_followers(partition)
        for waiter in {waiter: None for partition in consumers for waiter in partition.take_consumers()}:
            waiter()

    # Time-outs.

    def wait(self, partition: Partition, waiters: ProduceWaiters, offset: int, timeout_ms: int, answer: OnResponse) -> None:
        """Add a request to `waiters`, which are those of `partition`, for `timeout_ms` at most."""
        waiters.add(offset, self._clock.monotonic_ms() + timeout_ms, answer)
        self._waited_for[partition] = None
        if self._sweep_timer is None:
            self._schedule_sweep()

    def _schedule_sweep(self) -> None:
        self._sweep_timer = self._clock.call_at(self._clock.monotonic_ms() + SWEEP_MS, self._sweep)

    def _sweep(self) -> None:
        """Answer requests that have timed out. A replica they wait for may have died."""
        now = self._clock.monotonic_ms()
        for partition in list(self._waited_for):
            partition.produces.expire(now)
            partition.flushes.expire(now)
            partition.complete_deletions()
            partition.deletions.expire(now)
            if not (partition.produces or partition.flushes or partition.deletions):
                del self._waited_for[partition]
        self._sweep_timer = None
        if self._waited_for:
            self._schedule_sweep()
