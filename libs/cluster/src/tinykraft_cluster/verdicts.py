"""What `progress.assess` says about one partition of a group: a status, and its cause."""

from dataclasses import dataclass
from enum import StrEnum

from tinykraft_cluster.values import Position


class Status(StrEnum):
    CAUGHT_UP = "caught_up"
    CATCHING_UP = "catching_up"
    FALLING_BEHIND = "falling_behind"
    STUCK = "stuck"
    REBALANCING = "rebalancing"
    NO_MEMBERS = "no_members"
    UNKNOWN = "unknown"  # The evidence is not enough. The cause says what is missing.


class Cause(StrEnum):
    """The reason for a status. Later releases may add more."""

    BLOCKED = "blocked"  # A record has waited much longer than the group's commits usually take.
    UNASSIGNED = "unassigned"  # Records wait in a partition that no member reads.
    OPEN_TRANSACTION = "open_transaction"  # The group has read up to the last stable offset.
    NO_COMMIT = "no_commit"  # An assigned partition has records, but no committed offset.
    RECORDS_DELETED = "records_deleted"  # The committed offset is before the start of the log.
    OFFSET_PAST_END = "offset_past_end"  # The committed offset is after the end of the log.
    TOPIC_MISSING = "topic_missing"  # A topic does not exist, or this client may not describe it.
    COMMITS_STOPPED = "commits_stopped"  # A consumer that committed without joining the group has stopped or is blocked.
    OFFSETS_MOVED = "offsets_moved"  # The offsets moved once or twice without members, by resets or by such a consumer.
    COMPACTED = "compacted"  # The topic is compacted, so fewer records may wait than the lag says.
    BUSY_MEMBER = "busy_member"  # The member is reading the backlog of another partition.
    AWAITING_COMMIT = "awaiting_commit"  # Records wait, and the next commit is not overdue yet.
    MEASURING = "measuring"  # More samples or commits are needed to see a trend.
    NO_PARTITIONS = "no_partitions"  # The group has neither an assignment nor an offset.
    NO_RESPONSE = "no_response"  # A partition's leader or the group's coordinator does not respond.
    CRASH_LOOP = "crash_loop"  # Members leave and join again and again, and none gets past a record.
    REBALANCE_STALLED = "rebalance_stalled"  # Records wait for a rebalance that does not end.
    REPLAY = "replay"  # The offset has moved back, so records are read again. If that keeps happening, the group is stuck.
    OVERLOADED_PARTITION = "overloaded_partition"  # One partition falls behind, and has most of its topic's lag.
    STEADY_DELAY = "steady_delay"  # Each record is read after about the same delay, as in a retry topic.
    UNSUBSCRIBED = "unsubscribed"  # The group has left the topic, and only its offsets remain.
    CONSUMER_LEFT = "consumer_left"  # A topic's last consumer has left the group, and none has replaced it.
    OFFSETS_UNSEEN = "offsets_unseen"  # A group without members may have offsets that this client may not see.


Finding = tuple[Status, Cause | None]

# These causes need somebody's attention, even if the status alone does not.
_FAULTS = (Cause.RECORDS_DELETED, Cause.TOPIC_MISSING, Cause.OFFSET_PAST_END)
# Healthy groups show these too. They are trouble only once they have lasted so long that the group is stuck.
_SUSPICIONS = (Cause.NO_COMMIT, Cause.OPEN_TRANSACTION, Cause.UNASSIGNED, Cause.CONSUMER_LEFT)
_BEST_TO_WORST: tuple[Status | Cause, ...] = (
    Status.CAUGHT_UP,
    Status.UNKNOWN,
    *_SUSPICIONS,
    Status.CATCHING_UP,
    Status.REBALANCING,
    Cause.NO_RESPONSE,
    Status.NO_MEMBERS,
    *_FAULTS,
    Status.FALLING_BEHIND,
    Status.STUCK,
)
_RANKS: dict[Status | Cause | None, int] = {finding: rank for rank, finding in enumerate(_BEST_TO_WORST)}


def severity_of(status: Status, cause: Cause | None = None) -> int:
    """Return a number for sorting, which is higher for worse news."""
    return max(_RANKS[status], _RANKS.get(cause, 0))


def is_trouble(status: Status, cause: Cause | None, lag: int | None) -> bool:
    """Return whether somebody should look. It is harmless that nobody reads a topic in which nothing waits for the group."""
    # Offsets that have just moved may be the first commits of a consumer that uses `assign()`. If no more follow, the cause ends.
    if cause in (Cause.UNSUBSCRIBED, Cause.OFFSETS_MOVED):
        return False
    is_unused = status == Status.NO_MEMBERS and not lag
    return severity_of(Status.CAUGHT_UP if is_unused else status, cause) >= _RANKS[Cause.NO_RESPONSE]


@dataclass(frozen=True)
class Verdict:
    """The status of a group in one partition.

    - `waited_seconds`: for how long records were seen to wait at the committed offset.
    - `stuck_in_seconds`: the time after which the partition is called stuck, unless the group commits.
    - `deleted_unread`: the number of offsets that were deleted before the group committed them.
    - `restarts`: how often members have left and joined while the group has not got past the committed offset.
    - `delay_seconds`: for a steady delay, the time from a record's arrival to its commit.
    - `rewinds`, `replayed`: how often the offset has lately moved back, and by how many records in all.
    - `lost`: about how many records the group has lately skipped, because they were deleted before it read them.
    """

    position: Position
    status: Status
    cause: Cause | None = None
    waited_seconds: float | None = None
    stuck_in_seconds: float | None = None
    deleted_unread: int = 0
    produced_per_second: float | None = None
    consumed_per_second: float | None = None
    restarts: int = 0
    delay_seconds: float | None = None
    rewinds: int = 0
    replayed: int = 0
    lost: int = 0

    @property
    def severity(self) -> int:
        return severity_of(self.status, self.cause)

    @property
    def is_in_trouble(self) -> bool:
        return is_trouble(self.status, self.cause, self.position.lag)

    @property
    def rank(self) -> int:
        """The key by which to sort partitions. It is higher for worse trouble, and 0 without any."""
        return self.severity if self.is_in_trouble else 0
