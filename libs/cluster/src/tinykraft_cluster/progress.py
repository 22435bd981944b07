"""Explains a consumer group's lag: whether the group keeps up, and if it does not, why.

One lag figure cannot tell that, because a healthy group on a busy topic always has some. So the offsets of the last ten seconds
are compared. Only commits are visible from outside, so a consumer that commits more rarely than that seems stuck in between.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from tinykraft_cluster.samples import WINDOW_MS, Sample, Window, latest_window, partition_name, partition_names
from tinykraft_cluster.values import Group, Position, total_lag
from tinykraft_cluster.verdicts import Cause, Status, Verdict, severity_of

# The first two are states of the classic protocol, and the others of KIP-848's.
REBALANCING_STATES = ("PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling")
# A consumer with Kafka's default settings commits a record within this time after it has read it.
COMMIT_SECONDS = 6.0
# A new record's age is unknown until it has been fetched. Up to this many such records are no backlog.
FEW_RECORDS = 10
# `assess` ignores older samples. This leaves room for a full window if samples are taken only every few seconds.
RECENT_MS = 2 * WINDOW_MS


@dataclass(frozen=True)
class Progress:
    """A group's status, and the figures behind it. The rates are None until there are two samples.

    - `seconds_left`: for a group that is catching up, the time until its lag is zero at the present rates.
    - `stuck_at`: for a stuck group, the position that does not advance.
    - `cause`, `cause_at`: the reason for the status, and the position that shows it.
    - `partitions`: a verdict for each position. `waited_seconds` and `stuck_in_seconds` are those of the worst.
    - `commit_seconds`: about how long records wait for the group's next commit, or None until two commits were seen.
    - `deleted_unread`: the part of the lag that is before the start of the logs.
    - `missing_topics`: the group's topics that do not exist, or that this client may not describe.
    """

    status: Status
    lag: int | None
    produced_per_second: float | None = None
    consumed_per_second: float | None = None
    seconds_left: float | None = None
    stuck_at: Position | None = None
    cause: Cause | None = None
    cause_at: Position | None = None
    partitions: tuple[Verdict, ...] = ()
    commit_seconds: float | None = None
    waited_seconds: float | None = None
    stuck_in_seconds: float | None = None
    deleted_unread: int = 0
    missing_topics: tuple[str, ...] = ()

    @property
    def severity(self) -> int:
        """A number for sorting, which is higher for worse news. A group without members is harmless while nothing waits."""
        is_unused = self.status == Status.NO_MEMBERS and not self.lag
        return severity_of(Status.CAUGHT_UP if is_unused else self.status, self.cause)

    @property
    def is_in_trouble(self) -> bool:
        return self.severity >= severity_of(Status.NO_MEMBERS)


def assess(group: Group, samples: Sequence[Sample]) -> Progress:
    """Return the progress of a group in a snapshot. `samples` are ordered from old to new, and end at about that snapshot."""
    progress = Progress(Status.UNKNOWN, total_lag(group.positions))
    window = latest_window(_comparable(group, samples))
    if window is not None:
        partitions = partition_names(group)
        produced = window.per_second(window.produced(partitions))
        consumed = window.per_second(window.consumed(group.group_id, partitions))
        progress = replace(progress, produced_per_second=produced, consumed_per_second=consumed)

    if group.positions and all(position.log_end is None for position in group.positions):
        return progress  # Nothing about the group is confirmed, so its members may be out of date too.
    if group.state in REBALANCING_STATES:
        return replace(progress, status=Status.REBALANCING)
    if group.member_count == 0:
        return replace(progress, status=Status.NO_MEMBERS)
    if window is not None and (position := _stuck_position(group, window)):
        return replace(progress, status=Status.STUCK, stuck_at=position)
    progress = _with_trend(group, progress)
    # Lag is not defined without a committed offset, so the records that arrive in such a partition may be unread.
    uncommitted = [_name(position) for position in group.positions if position.committed is None]
    may_hide_lag = progress.status == Status.CAUGHT_UP and window is not None and window.produced(uncommitted) > 0
    return replace(progress, status=Status.UNKNOWN) if may_hide_lag else progress


def _with_trend(group: Group, progress: Progress) -> Progress:
    """Decide whether a working group has caught up, is catching up or is falling behind."""
    lag, produced, consumed = progress.lag, progress.produced_per_second, progress.consumed_per_second
    if lag is None:
        is_empty = bool(group.positions) and all(position.log_end == 0 for position in group.positions)
        return replace(progress, status=Status.CAUGHT_UP) if is_empty else progress
    ages = [position.seconds_behind for position in group.positions if position.lag]
    if not any(map(_is_late, group.positions)) and (None not in ages or lag <= FEW_RECORDS):
        return replace(progress, status=Status.CAUGHT_UP)
    if produced is None or consumed is None or produced == consumed == 0:
        return progress
    # Producers may give new records old timestamps, so the rates can also show that the lag is only what awaits its commit.
    records_between_commits = min(produced, consumed) * COMMIT_SECONDS
    if lag <= records_between_commits:
        return replace(progress, status=Status.CAUGHT_UP)
    if consumed > produced:
        return replace(progress, status=Status.CATCHING_UP, seconds_left=lag / (consumed - produced))
    return replace(progress, status=Status.FALLING_BEHIND)


def _comparable(group: Group, samples: Sequence[Sample]) -> list[Sample]:
    """Return the recent samples since the group last started or stopped, so that a restarted group does not seem stuck."""
    is_stable = group.state == "Stable"
    comparable: list[Sample] = []
    for sample in samples:
        sampled_group = sample.groups.get(group.group_id)
        if sampled_group is None or samples[-1].at_ms - sample.at_ms > RECENT_MS:
            continue
        if sampled_group.is_stable != is_stable:
            comparable.clear()
        elif None not in sampled_group.lags.values():  # Without a partition's end, too few records would seem to arrive.
            comparable.append(sample)
    return comparable


def _stuck_position(group: Group, window: Window) -> Position | None:
    """Return a position that has had a record to read for a whole window and has not moved. The oldest record is preferred."""
    if window.span_ms < WINDOW_MS:
        return None
    before = window.first.groups[group.group_id]
    lagging = [position for position in group.positions if position.lag and before.lags.get(_name(position))]
    stalled = [position for position in lagging if position.committed == before.committed[_name(position)]]
    # A consumer reads a backlog in long runs of one partition. Its other partitions wait meanwhile, but are not stuck.
    busy_members = {position.member for position in lagging if position not in stalled and _is_late(position)}
    stuck = [position for position in stalled if position.member not in busy_members]
    return max(stuck, key=lambda position: position.seconds_behind or 0.0, default=None)


def _is_late(position: Position) -> bool:
    """Return whether the position's next record is known to be so old that it should have been committed."""
    return bool(position.lag) and (position.seconds_behind or 0.0) > COMMIT_SECONDS


def _name(position: Position) -> str:
    return partition_name(position.topic, position.partition)
