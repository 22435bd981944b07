"""Explains a consumer group's lag: whether the group keeps up, and if it does not, why.

One lag figure cannot tell that, because a healthy group on a busy topic always has some. `assess` takes four steps:

1. It sums up what the samples show about each partition (`evidence`), with what has happened to the group (`events`).
2. It learns how long the group's records usually wait for a commit (`rhythm`).
3. It judges each partition (`judging`) by the `facts` that follow from these.
4. It gives the group the status of its worst partition. A group of which a part cannot be seen is never healthy.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from tinykraft_cluster.events import MEMORY_MS, Membership, is_remembered
from tinykraft_cluster.facts import FEW_RECORDS, Facts, GroupFacts
from tinykraft_cluster.judging import verdict_of
from tinykraft_cluster.readings import COMMIT_SECONDS
from tinykraft_cluster.samples import Sample, evidence_of, latest_window
from tinykraft_cluster.values import REBALANCING_STATES, BlindSpot, Group, Position, total_lag
from tinykraft_cluster.verdicts import Cause, Finding, Status, Verdict, is_trouble, severity_of

__all__ = ["COMMIT_SECONDS", "FEW_RECORDS", "REBALANCING_STATES", "RECENT_MS", "Cause", "Progress", "Status", "Verdict", "assess"]

# `assess` ignores older samples. A caller keeps this much history, unless it uses `samples.with_evidence`.
RECENT_MS = MEMORY_MS


@dataclass(frozen=True)
class Progress:
    """A group's status, and the figures behind it. The rates are None until there are two samples.

    - `lag` and the rates leave out the topics that the group has left.
    - `seconds_left`: for a group that is catching up, the time until its lag is zero at the present rates.
    - `stuck_at`: for a stuck group, the position that does not advance.
    - `cause`, `cause_at`: the reason for the status, and the position that shows it.
    - `partitions`: a verdict for each position. `waited_seconds` and `stuck_in_seconds` are those of the worst.
    - `commit_seconds`: about how long records wait for the group's next commit, or None until one was seen.
    - `deleted_unread`: the part of the lag that is before the start of the logs.
    - `missing_topics`: the group's topics that do not exist, or that this client may not describe.
    - `restarts`, `delay_seconds`: those of the worst verdict. `rewinds`, `replayed` and `lost` are the sums of all.
    - `rebalancing_seconds`: for how long the present rebalance was seen to last, or None if there is none.
    - `is_abandoned`: the group has no members, and no consumer was seen in the last ten minutes.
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
    restarts: int = 0
    rebalancing_seconds: float | None = None
    delay_seconds: float | None = None
    rewinds: int = 0
    replayed: int = 0
    lost: int = 0
    is_abandoned: bool = False

    @property
    def severity(self) -> int:
        """A number for sorting, which is higher for worse news. A group without members is harmless while nothing waits."""
        is_unused = self.status == Status.NO_MEMBERS and not self.lag
        return severity_of(Status.CAUGHT_UP if is_unused else self.status, self.cause)

    @property
    def is_in_trouble(self) -> bool:
        """Whether somebody should look. That includes an abandoned group with a lag, whose consumer may have died unseen."""
        # One partition without a leader makes the group's lag unknown, although records may wait in the others.
        return is_trouble(self.status, self.cause, self.lag) or any(verdict.is_in_trouble for verdict in self.partitions)

    @property
    def is_undecided(self) -> bool:
        """Whether the evidence shows neither trouble nor that the group is well."""
        if self.is_in_trouble:
            return False
        is_between_restarts = self.status == Status.NO_MEMBERS and self.restarts > 0
        # One move of the offsets may be an operator's reset, or the beginning of a series.
        awaits_more_commits = self.cause in (Cause.OFFSETS_MOVED, Cause.REPLAY) and bool(self.lag)
        is_unknown = self.status in (Status.UNKNOWN, Status.REBALANCING) or self.cause == Cause.OFFSETS_UNSEEN
        return is_unknown or is_between_restarts or awaits_more_commits

    @property
    def trouble_at(self) -> Position | None:
        """The partition that an alert names. It is None without trouble, and if Kafka does not name the partition."""
        troubled = [verdict for verdict in self.partitions if verdict.is_in_trouble]
        # Among equals the largest lag counts, unless the cause is about one of them.
        worst = max(troubled, key=lambda row: (row.position == self.cause_at, row.rank, row.position.lag or 0), default=None)
        return None if worst is None else worst.position

    @property
    def rank(self) -> int:
        """The key by which to sort groups, which is higher for worse trouble.

        Live groups in trouble rank above those without members, and these above abandoned ones. All groups without trouble
        have 0, because their statuses alternate often and would keep reordering a list.
        """
        if not self.is_in_trouble:
            return 0
        if self.status != Status.NO_MEMBERS:
            return self.severity
        return 1 if self.is_abandoned else 2


def assess(group: Group, samples: Sequence[Sample]) -> Progress:
    """Return the progress of a group in a snapshot. `samples` are ordered from old to new, and end at about that snapshot."""
    recent = [sample for sample in samples if samples[-1].at_ms - sample.at_ms <= RECENT_MS]
    evidence = evidence_of(group.group_id, recent)
    facts, window = GroupFacts(group, evidence), latest_window(recent)
    verdicts = [verdict_of(Facts(facts, position), window) for position in facts.positions]
    counted = [verdict for verdict in verdicts if verdict.cause != Cause.UNSUBSCRIBED]
    measured = [verdict for verdict in counted if verdict.produced_per_second is not None]
    since_ms = evidence.membership.rebalancing_since_ms if group.state in REBALANCING_STATES else None
    commits = [
        track.commits.unowned for track in evidence.tracks.values() if is_remembered(track.commits.last_at_ms, track.at_ms)
    ]
    progress = Progress(
        Status.UNKNOWN,
        total_lag(verdict.position for verdict in counted),
        produced_per_second=sum(verdict.produced_per_second or 0 for verdict in measured) if measured else None,
        consumed_per_second=sum(verdict.consumed_per_second or 0 for verdict in measured) if measured else None,
        partitions=tuple(verdicts) if group.positions else (),
        commit_seconds=None if facts.rhythm.wait_ms is None else facts.rhythm.wait_ms / 1000,
        deleted_unread=sum(verdict.deleted_unread for verdict in verdicts),
        missing_topics=group.missing_topics,
        rebalancing_seconds=None if since_ms is None else (recent[-1].at_ms - since_ms) / 1000,
        rewinds=sum(verdict.rewinds for verdict in verdicts),
        replayed=sum(verdict.replayed for verdict in verdicts),
        lost=sum(verdict.lost for verdict in verdicts),
        is_abandoned=group.member_count == 0 and evidence.membership.seen_at_ms is None and not any(commits),
    )
    if verdicts:
        progress = _with_worst(progress, counted or verdicts)
    else:
        status, cause = _without_partitions(facts)
        progress = replace(progress, status=status, cause=cause)
    progress = _with_unseen_parts(progress, group, evidence.membership)
    surplus = (progress.consumed_per_second or 0) - (progress.produced_per_second or 0)
    if progress.status == Status.CATCHING_UP and surplus > 0:
        unread = sum(track.reading.unread for track in facts.tracks.values() if track.reading.is_subscribed is not False)
        return replace(progress, seconds_left=unread / surplus)
    return progress


def _without_partitions(facts: GroupFacts) -> Finding:
    if facts.is_rebalancing:
        return Status.REBALANCING, None
    return (Status.UNKNOWN, Cause.NO_PARTITIONS) if facts.has_consumer else (Status.NO_MEMBERS, None)


def _with_unseen_parts(progress: Progress, group: Group, membership: Membership) -> Progress:
    """Keep a group from passing as healthy by its visible part. Trouble that shows in that part says more, so it stays."""
    has_unseen_topic = bool(group.missing_topics) or group.blind_spot == BlindSpot.HIDDEN_TOPIC
    has_bad_status = progress.is_in_trouble and progress.status not in (Status.CAUGHT_UP, Status.UNKNOWN)
    if has_unseen_topic and not has_bad_status:
        return _unknown(progress, Cause.TOPIC_MISSING)
    if progress.is_in_trouble:
        return progress
    if group.blind_spot == BlindSpot.ERROR:
        return _unknown(progress, Cause.NO_RESPONSE)
    # Kafka leaves out the offsets in hidden topics without an error, and only a member's subscription would show them.
    if group.member_count == 0 and (membership.has_unseen_topics or not group.positions):
        return replace(progress, status=Status.NO_MEMBERS, cause=Cause.OFFSETS_UNSEEN, cause_at=None)
    if any((verdict.status, verdict.cause) == (Status.UNKNOWN, Cause.UNSUBSCRIBED) for verdict in progress.partitions):
        return _unknown(progress, Cause.UNSUBSCRIBED)
    return progress


def _unknown(progress: Progress, cause: Cause) -> Progress:
    """Make the status unknown for this cause, with the first partition that has both, if any does."""
    positions = (row.position for row in progress.partitions if (row.status, row.cause) == (Status.UNKNOWN, cause))
    return replace(progress, status=Status.UNKNOWN, cause=cause, cause_at=next(positions, None), stuck_in_seconds=None)


def _urgency(verdict: Verdict) -> tuple[float, ...]:
    """Order verdicts by severity. Among equals, the most telling cause comes last, and then the longest wait."""
    # A group is caught up only if all its partitions are, even if one that is has lost records.
    severity = 0 if verdict.status == Status.CAUGHT_UP else verdict.severity
    # A loop stops other partitions as well, which then look blocked or unassigned.
    is_loop = verdict.cause in (Cause.CRASH_LOOP, Cause.REBALANCE_STALLED, Cause.REPLAY)
    return severity, is_loop, verdict.cause is not None, verdict.waited_seconds or 0, verdict.position.seconds_behind or 0


def _with_worst(progress: Progress, verdicts: Sequence[Verdict]) -> Progress:
    worst = max(verdicts, key=_urgency)
    # A harmless status of one partition must not hide that another has lost records.
    telling = worst if worst.is_in_trouble else max([worst, *verdicts], key=lambda verdict: verdict.rank)
    return replace(
        progress,
        status=worst.status,
        cause=telling.cause,
        cause_at=telling.position if telling.cause or worst.status == Status.FALLING_BEHIND else None,
        stuck_at=worst.position if worst.status == Status.STUCK else None,
        waited_seconds=worst.waited_seconds,
        stuck_in_seconds=worst.stuck_in_seconds,
        restarts=worst.restarts,
        delay_seconds=worst.delay_seconds,
    )
