"""The state of a partition's followers at its leader, and the ISR that results. Pure: no log, no clock, no network.

Invariants: one ISR change is in flight at a time, and until the controller has decided, the *maximal* ISR determines the high
watermark, so that no record is committed that a possible member of the ISR lacks; the partition epoch never goes back; a replica
joins the ISR only if it has everything up to the high watermark, is unfenced, and fetches with its registered broker epoch.
Source: ``Partition``, ``Replica`` (KIP-497, KIP-841, KIP-903).
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from tinykraft.metadata.image import PartitionImage
from tinykraft.replication.follower_session import LONG_AGO_MS, FollowerSession

UNKNOWN_OFFSET = -1
NO_BROKER_EPOCH = -1


@dataclass(slots=True)
class Follower:
    """One other replica as its fetches show it. Times are monotonic milliseconds."""

    log_end_offset: int = UNKNOWN_OFFSET
    log_start_offset: int = UNKNOWN_OFFSET
    broker_epoch: int = NO_BROKER_EPOCH
    # When it last had all the leader had; and what the leader had at its last fetch.
    caught_up_ms: int = LONG_AGO_MS
    fetched_ms: int = LONG_AGO_MS
    leader_end_at_fetch: int = -1
    # Set while it is quiet: then each of its fetches says that it had all the leader had.
    quiet: FollowerSession | None = None

    def observe_fetch(self, offset: int, start_offset: int, broker_epoch: int, leader_end: int, now_ms: int) -> None:
        """It asks for what begins at `offset`, so it has everything before."""
        self.end_quiet()
        if offset >= leader_end:
            self.caught_up_ms = max(self.caught_up_ms, now_ms)
        elif offset >= self.leader_end_at_fetch:
            self.caught_up_ms = max(self.caught_up_ms, self.fetched_ms)
        self.log_end_offset, self.log_start_offset, self.broker_epoch = offset, start_offset, broker_epoch
        self.leader_end_at_fetch, self.fetched_ms = leader_end, now_ms

    def end_quiet(self) -> None:
        """From now on it has to show by itself that it keeps up."""
        if self.quiet is not None:
            self.caught_up_ms = self.fetched_ms = max(self.fetched_ms, self.quiet.fetched_ms)
            self.quiet = None

    def is_sender(self, broker_epoch: int, registered_epoch: int) -> bool:
        """Whether a fetch with `broker_epoch` comes from the registered life of this replica, and so shows what it has.

        Fetches before version 15 have no epoch. They count, as in Kafka, unless this life is known to send its epoch.
        """
        if registered_epoch in (broker_epoch, NO_BROKER_EPOCH):
            return True
        return broker_epoch == NO_BROKER_EPOCH and self.broker_epoch != registered_epoch

    def lag_ms(self, leader_end: int, now_ms: int) -> int:
        """For how long it has not had everything."""
        if self.log_end_offset == leader_end:
            return 0
        return now_ms - (self.caught_up_ms if self.quiet is None else max(self.caught_up_ms, self.quiet.fetched_ms))

    def is_caught_up(self, leader_end: int, now_ms: int, lag_max_ms: int) -> bool:
        return self.lag_ms(leader_end, now_ms) <= lag_max_ms


@dataclass(slots=True)
class PartitionLeader:
    """See the module. `eligible(broker id, broker epoch)`: whether the metadata lets this replica into an ISR."""

    node_id: int
    image: PartitionImage
    # Where the leader's epoch begins, and since when this node leads.
    epoch_start_offset: int
    elected_ms: int
    lag_max_ms: int
    eligible: Callable[[int, int], bool]
    followers: dict[int, Follower] = field(default_factory=dict)
    # The ISR that the controller was asked for, until it is decided on.
    pending_isr: tuple[int, ...] | None = None
    # Apache Kafka's controller refuses an ISR without its leader, and would refuse the next one as well.
    may_hand_over: bool = True

    @classmethod
    def elected(
        cls,
        node_id: int,
        image: PartitionImage,
        epoch_start_offset: int,
        lag_max_ms: int,
        eligible: Callable[[int, int], bool],
        *,
        now_ms: int,
    ) -> "PartitionLeader":
        """At the start of an epoch those in the ISR are given time to show themselves."""
        state = cls(node_id, image, epoch_start_offset, now_ms, lag_max_ms, eligible)
        for replica in image.replicas:
            if replica != node_id:
                state.followers[replica] = Follower(caught_up_ms=now_ms if replica in image.isr else LONG_AGO_MS)
        return state

    @property
    def isr(self) -> tuple[int, ...]:
        """As the controller committed it."""
        return self.image.isr

    @property
    def maximal_isr(self) -> tuple[int, ...]:
        """All replicas that are in the ISR, or proposed for it."""
        if self.pending_isr is None:
            return self.image.isr
        return (*self.image.isr, *(replica for replica in self.pending_isr if replica not in self.image.isr))

    def is_under_minimum(self, min_insync_replicas: int) -> bool:
        """A partition with fewer replicas than the minimum needs all of them."""
        in_sync = len(self.image.isr)
        return in_sync < min_insync_replicas and in_sync < len(self.image.replicas)

    # The high watermark.

    def next_high_watermark(self, current: int, leader_end: int, min_insync_replicas: int, now_ms: int) -> int:
        """The largest offset that everybody in the maximal ISR has; under the minimum it does not move (KIP-966)."""
        if self.is_under_minimum(min_insync_replicas):
            return current
        smallest = leader_end
        maximal = self.maximal_isr
        for replica, follower in self.followers.items():
            if follower.log_end_offset < smallest and (replica in maximal or self._is_about_to_join(replica, leader_end, now_ms)):
                smallest = follower.log_end_offset
        return max(current, smallest)

    def _is_about_to_join(self, replica: int, leader_end: int, now_ms: int) -> bool:
        follower = self.followers[replica]
        return follower.is_caught_up(leader_end, now_ms, self.lag_max_ms) and self.eligible(replica, follower.broker_epoch)

    def low_watermark(self, leader_start: int) -> int:
        """The smallest offset that a live replica has; -1 while one has not said where it begins."""
        alive = [follower for replica, follower in self.followers.items() if self.eligible(replica, NO_BROKER_EPOCH)]
        return min((leader_start, *(follower.log_start_offset for follower in alive)))

    # The ISR.

    def expanded_isr(self, replica: int, high_watermark: int) -> tuple[int, ...] | None:
        """The ISR to ask for after a fetch of `replica`; None when nothing is to be asked."""
        follower = self.followers.get(replica)
        if self.pending_isr is not None or follower is None or replica in self.image.isr:
            return None
        has_enough = follower.log_end_offset >= max(high_watermark, self.epoch_start_offset)
        if not has_enough or not self.eligible(replica, follower.broker_epoch):
            return None
        return (*self.image.isr, replica)

    def shrunk_isr(self, leader_end: int, now_ms: int) -> tuple[int, ...] | None:
        """The ISR without followers that lag for replica.lag.time.max.ms; None when all have kept up."""
        if self.pending_isr is not None:
            return None
        kept = tuple(
            replica
            for replica in self.image.isr
            if replica == self.node_id
            or (replica in self.followers and self.followers[replica].is_caught_up(leader_end, now_ms, self.lag_max_ms))
        )
        return kept if kept != self.image.isr else None

    def isr_without_leader(self) -> tuple[int, ...] | None:
        """The ISR to ask for when another member is to lead; None when there is no other, or nothing is to be asked."""
        if self.pending_isr is not None or not self.may_hand_over:
            return None
        return tuple(replica for replica in self.image.isr if replica != self.node_id) or None

    def settle(self, image: PartitionImage) -> bool:
        """Apply a newer state from the controller, which ends a pending proposal; False for an older one."""
        if image.partition_epoch <= self.image.partition_epoch:
            return False
        for replica in image.replicas:
            if replica != self.node_id and replica not in self.followers:
                self.followers[replica] = Follower()
        for replica in [replica for replica in self.followers if replica not in image.replicas]:
            del self.followers[replica]
        self.image, self.pending_isr = image, None
        return True

    def withdraw(self) -> None:
        """What was asked for was refused for good: the committed ISR holds."""
        self.pending_isr = None
