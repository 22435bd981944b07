"""Explains a consumer group's lag: whether the group keeps up, and if it does not, why.

One lag figure cannot tell that, because a healthy group on a busy topic always has some. `assess` takes four steps:

1. It sums up what the samples show about each partition (`evidence`).
2. It learns how long the group's records usually wait for a commit (`rhythm`).
3. It judges each partition: is there something to read, is the commit overdue, and did the last commits leave a backlog?
4. It gives the group the status of its worst partition.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from tinykraft_cluster.evidence import COMMIT_SECONDS, NO_OWNER, WINDOW_MS, Checkpoint, Evidence, Track, advance
from tinykraft_cluster.rhythm import COLD_TIMEOUT_MS, rhythm_of, timeout_after, usual_waits_ms
from tinykraft_cluster.samples import SPAN_MIN_MS, Sample, Window, evidence_of, latest_window, partition_name, reading_of
from tinykraft_cluster.values import REBALANCING_STATES, SHARE, Group, Position, total_lag
from tinykraft_cluster.verdicts import Cause, Status, Verdict, is_trouble, severity_of

__all__ = ["COMMIT_SECONDS", "FEW_RECORDS", "REBALANCING_STATES", "RECENT_MS", "Cause", "Progress", "Status", "Verdict", "assess"]

# A new record's age is unknown until it has been fetched. Up to this many such records are no backlog.
FEW_RECORDS = 10
# `assess` ignores older samples. A caller keeps this much history, unless it uses `samples.with_evidence`.
RECENT_MS = 900_000
# The longest wait at default settings: the commit interval of Kafka Streams, and the lock of a share group's record.
_DEFAULT_WAIT_MS = 30_000
# A log's end is read before the committed offset, so only an excess that lasts this long is real.
_PAST_END_MS = 3000
# A partition waits at most this long for its member to read another's backlog.
_BUSY_MAX_MS = 300_000
# A transaction may stay open for a minute, which is the default of `transaction.timeout.ms`.
_TRANSACTION_MAX_MS = 65_000
# Offsets that have moved this often without members show a consumer. Fewer moves may be somebody's resets.
_UNOWNED_COMMITS_MIN = 3
# A healthy consumer's commits may trail its reading by this much, for example if it commits the batch before the present one.
_TRAILING_SECONDS = 15
# Such a consumer's rates count as equal if they differ by no more than this fraction.
_RATE_TOLERANCE = 0.2

_Finding = tuple[Status, Cause | None]


@dataclass(frozen=True)
class Progress:
    """A group's status, and the figures behind it. The rates are None until there are two samples.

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
        return is_trouble(self.status, self.cause, self.lag)

    @property
    def is_undecided(self) -> bool:
        """Whether the evidence shows neither trouble nor that the group is well."""
        return self.status in (Status.UNKNOWN, Status.REBALANCING) and not self.is_in_trouble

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


class _Rates(NamedTuple):
    """Records per second."""

    produced: float
    consumed: float


def assess(group: Group, samples: Sequence[Sample]) -> Progress:
    """Return the progress of a group in a snapshot. `samples` are ordered from old to new, and end at about that snapshot."""
    recent = [sample for sample in samples if samples[-1].at_ms - sample.at_ms <= RECENT_MS]
    assessment = _Assessment(group, evidence_of(group.group_id, recent), latest_window(recent))
    verdicts = tuple(map(assessment.verdict, group.positions))
    rates = _total(assessment.rates.values())
    wait_ms = assessment.rhythm.wait_ms
    progress = Progress(
        Status.UNKNOWN,
        total_lag(group.positions),
        produced_per_second=None if rates is None else rates.produced,
        consumed_per_second=None if rates is None else rates.consumed,
        partitions=verdicts,
        commit_seconds=None if wait_ms is None else wait_ms / 1000,
        deleted_unread=sum(verdict.deleted_unread for verdict in verdicts),
        missing_topics=group.missing_topics,
    )
    if verdicts:
        progress = _with_worst(progress, max(verdicts, key=_urgency))
    else:
        status, cause = assessment.of_whole_group or (Status.UNKNOWN, Cause.NO_PARTITIONS)
        progress = replace(progress, status=status, cause=cause)
    if group.missing_topics and progress.status in (Status.CAUGHT_UP, Status.UNKNOWN):
        return replace(progress, status=Status.UNKNOWN, cause=Cause.TOPIC_MISSING)
    if progress.status == Status.CATCHING_UP and rates is not None and rates.consumed > rates.produced:
        unread = sum(track.reading.unread for track in assessment.tracks.values())
        return replace(progress, seconds_left=unread / (rates.consumed - rates.produced))
    return progress


def _urgency(verdict: Verdict) -> tuple[float, ...]:
    """Order verdicts by severity. Among equals, one with a cause comes last, and then the one that has waited longest."""
    # A group is caught up only if all its partitions are, even if one that is has lost records.
    severity = 0 if verdict.status == Status.CAUGHT_UP else verdict.severity
    return severity, verdict.cause is not None, verdict.waited_seconds or 0, verdict.position.seconds_behind or 0


def _with_worst(progress: Progress, worst: Verdict) -> Progress:
    return replace(
        progress,
        status=worst.status,
        cause=worst.cause,
        cause_at=worst.position if worst.cause or worst.status == Status.FALLING_BEHIND else None,
        stuck_at=worst.position if worst.status == Status.STUCK else None,
        waited_seconds=worst.waited_seconds,
        stuck_in_seconds=worst.stuck_in_seconds,
    )


class _Assessment:
    """Judges the partitions of one group, with the facts that they share."""

    def __init__(self, group: Group, evidence: Evidence, window: Window | None) -> None:
        self._group = group
        self._is_interval_known = evidence.interval_ms is not None
        self.tracks = _tracks(group, evidence)
        self.rhythm = rhythm_of(self.tracks.values(), evidence.interval_ms)
        self.rates = {name: self._rates(name, track, window) for name, track in self.tracks.items()}
        self.of_whole_group = self._judge_group()
        # By owner, the partitions whose backlog is being read.
        self._backlogs: dict[int, list[Track]] = defaultdict(list)
        for track in self.tracks.values():
            if track.backlog_since_ms is not None and track.waited_ms < self.rhythm.timeout_ms:
                self._backlogs[track.reading.owner].append(track)

    def verdict(self, position: Position) -> Verdict:
        track = self.tracks.get(_name(position))
        if track is None:
            is_missing = position.topic in self._group.missing_topics
            return Verdict(position, Status.UNKNOWN, Cause.TOPIC_MISSING if is_missing else Cause.NO_RESPONSE)
        status, cause = self.of_whole_group or self._judge_partition(position, track)
        deleted = 0 if position.committed is None else max(0, track.reading.start - position.committed)
        if track.reading.is_past_end and (track.waited_ms >= _PAST_END_MS or status == Status.NO_MEMBERS):
            cause = Cause.OFFSET_PAST_END
        elif deleted and status != Status.STUCK:
            cause = Cause.RECORDS_DELETED
        elif position.is_compacted and position.lag and status == Status.NO_MEMBERS:
            cause = cause or Cause.COMPACTED
        if track.waiting_since_ms is None or track.reading.is_past_end:
            return Verdict(position, status, cause, deleted_unread=deleted)
        left_ms = self._timeout_ms(position, track) - track.waited_ms
        stuck_in_seconds = left_ms / 1000 if status == Status.UNKNOWN and left_ms > 0 else None
        waited_ms = track.waited_ms + (track.inherited_wait_ms or 0)
        return Verdict(position, status, cause, waited_ms / 1000, stuck_in_seconds, deleted)

    def _judge_group(self) -> _Finding | None:
        """Return what holds for all partitions if no consumer is reading, or else None."""
        if self._group.state in REBALANCING_STATES:
            return Status.REBALANCING, None
        if self._group.member_count != 0:
            return None
        # A consumer that uses `assign()` commits without joining the group, so only its commits show that it runs.
        moved = [track for track in self.tracks.values() if track.unowned_commits]
        if not any(self._is_moving(track) for track in moved):
            has_stopped = any(track.unowned_commits >= _UNOWNED_COMMITS_MIN and track.reading.unread for track in moved)
            return Status.NO_MEMBERS, Cause.COMMITS_STOPPED if has_stopped else None
        if all(track.unowned_commits < _UNOWNED_COMMITS_MIN for track in moved):
            return Status.NO_MEMBERS, Cause.OFFSETS_MOVED
        return None

    def _is_moving(self, track: Track) -> bool:
        if track.reading.unread:
            return track.waited_ms < self.rhythm.timeout_ms
        return track.committed_at_ms is not None and track.at_ms - track.committed_at_ms < COLD_TIMEOUT_MS

    def _judge_partition(self, position: Position, track: Track) -> _Finding:
        reading = track.reading
        if reading.is_past_end and (track.waited_ms >= _PAST_END_MS or not track.checkpoints):
            return Status.UNKNOWN, Cause.MEASURING
        if not reading.unread:
            return Status.CAUGHT_UP, None
        # A commit that was overdue before a restart stays overdue.
        if max(track.waited_ms, track.inherited_wait_ms or 0) < self._timeout_ms(position, track):
            return self._judge_lag(position, track)
        if not reading.is_held and self._is_member_busy(track):
            return Status.UNKNOWN, Cause.BUSY_MEMBER
        return Status.STUCK, self._obstacle(position, track) or Cause.BLOCKED

    def _judge_lag(self, position: Position, track: Track) -> _Finding:
        """Tell a backlog from records that only await their commit, which is not overdue."""
        reading = track.reading
        if reading.committed is not None and _is_new(position, track):
            return Status.CAUGHT_UP, None
        if track.backlog_since_ms is not None and not reading.is_held:
            return _trend(track)
        if reading.committed is not None and track.checkpoints and self._is_on_time(track):
            return Status.CAUGHT_UP, None
        return Status.UNKNOWN, self._obstacle(position, track) or Cause.AWAITING_COMMIT

    def _obstacle(self, position: Position, track: Track) -> Cause | None:
        """Return what the cluster itself shows about why an offset does not move."""
        if self._group.members and position.member is None:
            return Cause.UNASSIGNED
        if track.reading.is_held:
            return Cause.OPEN_TRANSACTION
        return Cause.NO_COMMIT if track.reading.committed is None else None

    def _timeout_ms(self, position: Position, track: Track) -> float:
        """Return the wait after which a partition is stuck."""
        if self._is_interval_known:
            return self.rhythm.timeout_ms
        transaction_ms = _TRANSACTION_MAX_MS if track.reading.is_held else 0
        if self.rhythm.wait_ms is None:
            # The record's age suggests that the wait began long before the first sample. That does not hold for a new member.
            is_old = (position.seconds_behind or 0) * 1000 > COLD_TIMEOUT_MS
            is_new_member = track.inherited_wait_ms is not None and track.inherited_wait_ms < _DEFAULT_WAIT_MS
            is_first_wait = not is_new_member and not track.checkpoints
            return max(_DEFAULT_WAIT_MS, transaction_ms) if is_old and is_first_wait else COLD_TIMEOUT_MS
        lock_ms = _DEFAULT_WAIT_MS if self._group.type == SHARE else 0
        # This partition's member may commit more rarely than the others.
        own_timeout_ms = timeout_after(max(usual_waits_ms(track))) if len(track.waits_ms) > 1 else 0
        return max(self.rhythm.timeout_ms, own_timeout_ms, lock_ms, transaction_ms)

    def _is_on_time(self, track: Track) -> bool:
        return track.waited_ms <= (self.rhythm.wait_ms or 0) + COMMIT_SECONDS * 1000

    def _is_member_busy(self, track: Track) -> bool:
        """A consumer reads a backlog in long runs of one partition. Its other partitions wait meanwhile, but are not stuck."""
        is_unassigned = bool(self._group.members) and track.reading.owner == NO_OWNER
        if is_unassigned or track.waited_ms >= _BUSY_MAX_MS:
            return False
        # A backlog that began after this commit was due does not explain its absence.
        due_at_ms = track.at_ms - track.waited_ms + self.rhythm.timeout_ms
        # Nor does a backlog beside which this partition kept up for a while.
        kept_up_at_ms = track.backlog_since_ms or track.committed_at_ms or 0
        earliest_ms = kept_up_at_ms - self.rhythm.timeout_ms
        return any(earliest_ms <= (other.backlog_since_ms or 0) <= due_at_ms for other in self._backlogs[track.reading.owner])

    def _rates(self, name: str, track: Track, window: Window | None) -> _Rates | None:
        """Measure from commit to commit, because a fixed window holds sometimes more commits and sometimes fewer."""
        is_read = self._group.member_count != 0 or track.unowned_commits >= _UNOWNED_COMMITS_MIN
        rates = _backlog_rates(track) or _between(track.checkpoints)
        if rates is not None and rates.consumed and is_read and self._is_on_time(track):
            return rates
        if window is None:
            return None
        produced = window.per_second(window.produced([name]))
        # After a single commit that left no backlog, the consumer is known to read as fast as records arrive.
        keeps_up = is_read and len(track.checkpoints) == 1 and track.backlog_since_ms is None and self._is_on_time(track)
        return _Rates(produced, produced if keeps_up else 0.0)


def _tracks(group: Group, evidence: Evidence) -> dict[str, Track]:
    """Return a track for each position whose log end is known, also if the samples do not have it yet."""
    tracks = {}
    for position in group.positions:
        reading = reading_of(group, position)
        if reading is None:
            continue
        track = evidence.tracks.get(_name(position))
        if track is None:
            track = advance(None, 0, reading)
        elif track.reading.owner == NO_OWNER != reading.owner:  # A member has joined since the last sample.
            track = advance(track, track.at_ms, reading)
        elif track.reading.committed != reading.committed:  # The group has committed since then.
            track = track._replace(reading=reading, waiting_since_ms=None, inherited_wait_ms=None)
        tracks[_name(position)] = track
    return tracks


def _is_new(position: Position, track: Track) -> bool:
    """Return whether the unread records have arrived in the last few seconds."""
    if track.waited_ms > COMMIT_SECONDS * 1000:
        return False
    if position.seconds_behind is None:
        return track.reading.unread <= FEW_RECORDS and track.backlog_since_ms is None
    # An age of zero may come from a timestamp in the future.
    return 0 < position.seconds_behind <= COMMIT_SECONDS


def _trend(track: Track) -> _Finding:
    """Decide whether a backlog shrinks. Growth must last for a whole window, so that one burst of records is no alarm."""
    rates = _backlog_rates(track)
    if rates is None:
        return Status.UNKNOWN, Cause.MEASURING
    first, *_, last = _backlog_checkpoints(track)
    is_trailing = last.lag <= rates.consumed * _TRAILING_SECONDS
    if is_trailing and math.isclose(rates.consumed, rates.produced, rel_tol=_RATE_TOLERANCE):
        return Status.CAUGHT_UP, None
    if rates.consumed > rates.produced:
        return Status.CATCHING_UP, None
    # Two rare commits may each fall into a burst. What they leave is then little compared with what was read between them.
    is_small = last.lag < (last.committed - first.committed) / 3
    if is_trailing or is_small or last.at_ms - first.at_ms < WINDOW_MS:
        return Status.UNKNOWN, Cause.MEASURING
    return Status.FALLING_BEHIND, None


def _backlog_rates(track: Track) -> _Rates | None:
    """Return the latest rates in a backlog. If records come in bursts, their rate is the average from one burst to the next."""
    rates = _between(_backlog_checkpoints(track))
    if rates is None or len(track.troughs) < 2:
        return rates
    earlier, later = track.troughs
    last = track.checkpoints[-1]
    period_ms = later.at_ms - earlier.at_ms
    elapsed_ms = last.at_ms - later.at_ms
    has_bursts = period_ms >= WINDOW_MS and elapsed_ms < 2 * period_ms
    if not has_bursts:
        return rates
    previous_rate = (later.end - earlier.end) * 1000 / period_ms
    present_rate = (last.end - later.end) * 1000 / max(period_ms, elapsed_ms)
    return _Rates(max(previous_rate, present_rate), rates.consumed)


def _backlog_checkpoints(track: Track) -> list[Checkpoint]:
    since_ms = track.backlog_since_ms
    return [] if since_ms is None else [checkpoint for checkpoint in track.checkpoints if checkpoint.at_ms >= since_ms]


def _between(checkpoints: Sequence[Checkpoint]) -> _Rates | None:
    """Return the rates from the first checkpoint to the last, or None if they are too close together."""
    if not checkpoints or checkpoints[-1].at_ms - checkpoints[0].at_ms < SPAN_MIN_MS:
        return None
    first, last = checkpoints[0], checkpoints[-1]
    seconds = (last.at_ms - first.at_ms) / 1000
    return _Rates(max(0, last.end - first.end) / seconds, max(0, last.committed - first.committed) / seconds)


def _total(all_rates: Iterable[_Rates | None]) -> _Rates | None:
    known = [rates for rates in all_rates if rates is not None]
    return _Rates(sum(rates.produced for rates in known), sum(rates.consumed for rates in known)) if known else None


def _name(position: Position) -> str:
    return partition_name(position.topic, position.partition)
