"""Gives each partition of a group its verdict, from the group's evidence.

The first of these questions that has an answer decides:

1. Does the history show a loop, in which members restart or the offset returns and nothing new is read?
2. Has the group left the topic?
3. Is a commit overdue? Neither a restart nor a rebalance ends that.
4. Do the delay and the backlog keep growing, across restarts and rebalances?
5. Is nobody reading, because the group rebalances or has no members?
6. Do records only await their commit, or is there a backlog, and what is its trend?
"""

from collections import Counter, defaultdict
from dataclasses import replace

from tinykraft_cluster.delays import growing_at_ms, may_be_growing, steady_delay_ms
from tinykraft_cluster.events import MEMORY_MS, REPEATS, Jumps
from tinykraft_cluster.evidence import COMMIT_SECONDS, MARKER_OFFSETS, NO_OWNER, Evidence, Track, advance, without_wait
from tinykraft_cluster.rhythm import COLD_TIMEOUT_MS, MARGIN_MS, rhythm_of, timeout_after, usual_waits_ms
from tinykraft_cluster.samples import Window, partition_name, reading_of
from tinykraft_cluster.trends import Rates, backlog_rates, rates_between, trend_of
from tinykraft_cluster.values import REBALANCING_STATES, SHARE, Group, Position
from tinykraft_cluster.verdicts import Cause, Finding, Status, Verdict

# A new record's age is unknown until it has been fetched. Up to this many such records are no backlog.
FEW_RECORDS = 10
# The longest wait at default settings: the commit interval of Kafka Streams, and the lock of a share group's record.
_DEFAULT_WAIT_MS = 30_000
# At default settings, Kafka ends an interruption by itself within this time: it aborts a transaction after a minute, and
# removes a dead member after 45 seconds.
_GRACE_MS = 65_000
# A partition waits at most this long for its member to read another's backlog.
_BUSY_MAX_MS = 300_000


class Judge:
    """Judges the partitions of one group, with the facts that they share."""

    def __init__(self, group: Group, evidence: Evidence, window: Window | None) -> None:
        self._group = group
        self._window = window
        self._is_interval_known = evidence.interval_ms is not None
        self._positions = group.positions or _unlisted_positions(group, evidence)
        self.tracks = _tracks(group, self._positions, evidence)
        self.rhythm = rhythm_of(self.tracks.values(), evidence.interval_ms)
        self.of_whole_group = self._judge_group()
        self._has_no_consumer = self.of_whole_group is not None and self.of_whole_group[0] == Status.NO_MEMBERS
        # By owner, the partitions whose backlog is being read.
        self._backlogs: dict[int, list[Track]] = defaultdict(list)
        for track in self.tracks.values():
            if track.backlog_since_ms is not None and track.waited_ms < self.rhythm.timeout_ms:
                self._backlogs[track.reading.owner].append(track)

    def verdicts(self) -> list[Verdict]:
        return _with_overloads([self._verdict(position) for position in self._positions], self.tracks)

    def _verdict(self, position: Position) -> Verdict:
        track = self.tracks.get(_name(position))
        if track is None:
            is_missing = position.topic in self._group.missing_topics
            return Verdict(position, Status.UNKNOWN, Cause.TOPIC_MISSING if is_missing else Cause.NO_RESPONSE)
        finding = self._loop(position, track)
        if finding is None and track.reading.is_subscribed is False:
            return Verdict(position, Status.NO_MEMBERS, Cause.UNSUBSCRIBED)
        if finding is None and not self._has_no_consumer:
            finding = self._overdue(position, track) or _growth(track)
        finding = finding or self.of_whole_group or self._judge_partition(position, track)
        if finding == (Status.FALLING_BEHIND, None) and track.interrupted_commits >= REPEATS:
            finding = Status.FALLING_BEHIND, Cause.CRASH_LOOP  # Each consumer gets a little further before it ends.
        status, cause = _with_jumps(position, track, finding)
        if position.is_compacted and position.lag and status == Status.NO_MEMBERS:
            cause = cause or Cause.COMPACTED
        is_waiting = track.waiting_since_ms is not None and not track.reading.is_past_end
        left_ms = self._timeout_ms(position, track) - track.waited_ms if is_waiting and status == Status.UNKNOWN else 0
        rates = self._rates(_name(position), track)
        return Verdict(
            position,
            status,
            cause,
            waited_seconds=track.stalled_ms / 1000 if is_waiting else None,
            stuck_in_seconds=left_ms / 1000 if left_ms > 0 else None,
            deleted_unread=_deleted_unread(position, track),
            produced_per_second=None if rates is None else rates.produced,
            consumed_per_second=None if rates is None else rates.consumed,
            restarts=track.churn.restarts if track.churn else 0,
            delay_seconds=track.delays[-1].age_ms / 1000 if cause == Cause.STEADY_DELAY else None,
            rewinds=track.rewinds.times if track.rewinds else 0,
            replayed=track.rewinds.records if track.rewinds else 0,
            lost=track.losses.records if track.losses else 0,
        )

    def _loop(self, position: Position, track: Track) -> Finding | None:
        """Find the trouble that no single moment shows, because the group keeps changing its state."""
        if _is_recurring(track.rewinds, track.at_ms):
            return Status.STUCK, Cause.REPLAY
        # The present owner may take its usual time to commit, while other members restart.
        own_wait_ms = 0 if track.reading.owner == NO_OWNER else track.waited_ms
        is_late = track.stalled_ms - own_wait_ms >= _GRACE_MS or track.stalled_ms >= self._timeout_ms(position, track)
        if _is_restarting(track) and is_late and not self._waits_for_one_rebalance(track):
            return Status.STUCK, Cause.CRASH_LOOP
        return None

    def _waits_for_one_rebalance(self, track: Track) -> bool:
        """Members time out and join again during a rebalance that hangs. That is no loop, because none has got the record."""
        has_had_one_owner = track.inherited_wait_ms is None
        return self._group.state in REBALANCING_STATES and track.rebalance_wait_ms >= _GRACE_MS and has_had_one_owner

    def _overdue(self, position: Position, track: Track) -> Finding | None:
        """Return why a partition is stuck, or None if its commit is not overdue."""
        reading = track.reading
        if not reading.unread:
            return None
        is_rebalancing = self._group.state in REBALANCING_STATES
        if track.rebalance_wait_ms >= _GRACE_MS:
            return Status.STUCK, Cause.REBALANCE_STALLED if is_rebalancing else self._obstacle(position, track) or Cause.BLOCKED
        own_wait_ms = 0 if is_rebalancing and reading.owner == NO_OWNER else track.waited_ms
        if max(own_wait_ms, track.inherited_wait_ms or 0) < self._timeout_ms(position, track) or _is_within_delay(track):
            return None
        if not reading.is_held and self._is_member_busy(track):
            return self.of_whole_group or (Status.UNKNOWN, Cause.BUSY_MEMBER)
        return Status.STUCK, self._obstacle(position, track) or Cause.BLOCKED

    def _judge_group(self) -> Finding | None:
        """Return what holds for all partitions if no consumer is reading, or else None."""
        if self._group.state in REBALANCING_STATES:
            return Status.REBALANCING, None
        if self._group.member_count != 0:
            return None
        # A consumer that uses `assign()` commits without joining the group, so only its commits show that it runs.
        moved = [track for track in self.tracks.values() if track.unowned_commits]
        if not any(self._is_moving(track) for track in moved):
            has_stopped = any(track.unowned_commits >= REPEATS and track.reading.unread for track in moved)
            return Status.NO_MEMBERS, Cause.COMMITS_STOPPED if has_stopped else None
        if all(track.unowned_commits < REPEATS for track in moved):
            return Status.NO_MEMBERS, Cause.OFFSETS_MOVED
        return None

    def _is_moving(self, track: Track) -> bool:
        if track.reading.unread:
            return track.waited_ms < self.rhythm.timeout_ms
        return track.committed_at_ms is not None and track.at_ms - track.committed_at_ms < COLD_TIMEOUT_MS

    def _judge_partition(self, position: Position, track: Track) -> Finding:
        """Tell a backlog from records that only await their commit, which is not overdue."""
        reading = track.reading
        if _is_past_end(track) or (reading.is_past_end and not track.checkpoints):
            return Status.UNKNOWN, Cause.MEASURING
        if not reading.unread or (reading.committed is not None and _is_new(position, track)):
            return Status.CAUGHT_UP, None
        has_backlog = track.backlog_since_ms is not None and not reading.is_held
        if reading.committed is not None and track.checkpoints and self._is_on_time(track) and not has_backlog:
            return Status.CAUGHT_UP, None
        obstacle = self._obstacle(position, track)
        delay_ms = steady_delay_ms(track.delays, track.noise_ms)
        # Without a backlog, a delay within the noise is only that of rare commits.
        if delay_ms is not None and obstacle is None and (has_backlog or delay_ms > track.noise_ms):
            return (Status.UNKNOWN, Cause.MEASURING) if may_be_growing(track.delays) else (Status.CAUGHT_UP, Cause.STEADY_DELAY)
        return trend_of(track) if has_backlog else (Status.UNKNOWN, obstacle or Cause.AWAITING_COMMIT)

    def _obstacle(self, position: Position, track: Track) -> Cause | None:
        """Return what the cluster itself shows about why an offset does not move."""
        if self._is_unassigned(track):
            return Cause.UNASSIGNED
        if track.reading.is_held:
            return Cause.OPEN_TRANSACTION
        return Cause.NO_COMMIT if track.reading.committed is None else None

    def _is_unassigned(self, track: Track) -> bool:
        return bool(self._group.members) and track.reading.owner == NO_OWNER and self._group.state not in REBALANCING_STATES

    def _timeout_ms(self, position: Position, track: Track) -> float:
        """Return the wait after which a partition is stuck. Without an owner, even a rare commit is not worth waiting for."""
        timeout_ms = self._commit_timeout_ms(position, track)
        return min(timeout_ms, _GRACE_MS) if self._is_unassigned(track) else timeout_ms

    def _commit_timeout_ms(self, position: Position, track: Track) -> float:
        if self._is_interval_known:
            return self.rhythm.timeout_ms
        transaction_ms = _GRACE_MS if track.reading.is_held else 0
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
        if self._is_unassigned(track) or track.waited_ms >= _BUSY_MAX_MS:
            return False
        # A backlog that began after this commit was due does not explain its absence.
        due_at_ms = track.at_ms - track.waited_ms + self.rhythm.timeout_ms
        # Nor does a backlog beside which this partition kept up for a while.
        kept_up_at_ms = track.backlog_since_ms or track.committed_at_ms or 0
        earliest_ms = kept_up_at_ms - self.rhythm.timeout_ms
        return any(earliest_ms <= (other.backlog_since_ms or 0) <= due_at_ms for other in self._backlogs[track.reading.owner])

    def _rates(self, name: str, track: Track) -> Rates | None:
        """Measure from commit to commit, because a fixed window holds sometimes more commits and sometimes fewer."""
        is_read = self._group.member_count != 0 or track.unowned_commits >= REPEATS
        rates = backlog_rates(track) or rates_between(track.checkpoints)
        if rates is not None and rates.consumed and is_read and self._is_on_time(track):
            return rates
        if self._window is None:
            return None
        produced = self._window.per_second(self._window.produced([name]))
        # After a single commit that left no backlog, the consumer is known to read as fast as records arrive.
        keeps_up = is_read and len(track.checkpoints) == 1 and track.backlog_since_ms is None and self._is_on_time(track)
        return Rates(produced, produced if keeps_up else 0.0)


def _unlisted_positions(group: Group, evidence: Evidence) -> tuple[Position, ...]:
    """Return where consumers crash before their first commit. Between its members, such a group has no position at all."""
    positions = []
    for name, track in evidence.tracks.items():
        if track.reading.committed is None and track.churn is not None and track.churn.phases >= REPEATS:
            topic, _, index = name.rpartition("-")
            positions.append(Position(group.group_id, topic, int(index), None, track.reading.end, log_start=track.reading.start))
    return tuple(positions)


def _tracks(group: Group, positions: tuple[Position, ...], evidence: Evidence) -> dict[str, Track]:
    """Return a track for each position whose log end is known, also if the samples do not have it yet."""
    tracks = {}
    for position in positions:
        reading = reading_of(group, position)
        if reading is None:
            continue
        track = evidence.tracks.get(_name(position))
        if track is None:
            track = advance(None, 0, reading)
        elif track.reading.owner == NO_OWNER != reading.owner:  # A member has joined since the last sample.
            track = advance(track, track.at_ms, reading)
        elif track.reading.committed != reading.committed:  # The group has committed since then.
            track = without_wait(track)._replace(reading=reading)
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


def _growth(track: Track) -> Finding | None:
    at_ms = growing_at_ms(track.delays, track.noise_ms)
    is_growing = at_ms is not None and track.at_ms - at_ms <= _GRACE_MS and track.reading.unread > 0
    return (Status.FALLING_BEHIND, None) if is_growing and not track.reading.is_held else None


def _is_within_delay(track: Track) -> bool:
    """A consumer with a steady delay pauses when the producers did. Its next record is then not due yet."""
    delay_ms, age_ms = steady_delay_ms(track.delays, track.noise_ms), track.reading.age_ms
    if delay_ms is None or age_ms is None or track.stalled_ms > MEMORY_MS:
        return False
    # A delay within the noise is only that of rare commits, for which the timeout already allows.
    return delay_ms > track.noise_ms and age_ms <= delay_ms + (track.shortest_gap_ms or 0) + MARGIN_MS


def _is_restarting(track: Track) -> bool:
    return track.churn is not None and track.churn.phases >= REPEATS and track.stalled_ms >= _GRACE_MS


def _is_recurring(jumps: Jumps | None, at_ms: int) -> bool:
    """Return whether a jump was repeated, and the series still goes on. As with commits, one may be missed."""
    return jumps is not None and jumps.times > 1 and at_ms - jumps.at_ms <= max(_GRACE_MS, timeout_after(jumps.gap_ms))


def _is_past_end(track: Track) -> bool:
    """A log's end is read before the committed offset, so only an excess that lasts is real."""
    return track.reading.is_past_end and track.waited_ms >= MARGIN_MS


def _deleted_unread(position: Position, track: Track) -> int:
    return 0 if position.committed is None else max(0, track.reading.start - position.committed)


def _with_jumps(position: Position, track: Track, finding: Finding) -> Finding:
    """Name an offset that is outside the log or has jumped, because that says more than the other causes do."""
    status = finding[0]
    if _is_past_end(track) or (track.reading.is_past_end and status == Status.NO_MEMBERS):
        return status, Cause.OFFSET_PAST_END
    if status == Status.STUCK:
        return finding
    if _is_recurring(track.losses, track.at_ms) and status != Status.NO_MEMBERS:
        return Status.FALLING_BEHIND, Cause.RECORDS_DELETED
    if track.losses or _deleted_unread(position, track) > MARKER_OFFSETS:
        return status, Cause.RECORDS_DELETED
    if track.rewinds and position.committed is not None and position.committed < track.rewinds.furthest:
        return status, Cause.REPLAY
    return finding


def _with_overloads(verdicts: list[Verdict], tracks: dict[str, Track]) -> list[Verdict]:
    """Name a partition that falls behind, if its lag is more than twice the backlog of the rest of its topic."""
    sizes = Counter(verdict.position.topic for verdict in verdicts)
    backlogs: Counter[str] = Counter()
    for verdict in verdicts:
        track = tracks.get(_name(verdict.position))
        if verdict.status != Status.CAUGHT_UP or (track is not None and track.backlog_since_ms is not None):
            backlogs[verdict.position.topic] += verdict.position.lag or 0

    def is_overloaded(verdict: Verdict) -> bool:
        topic, lag = verdict.position.topic, verdict.position.lag or 0
        is_behind = (verdict.status, verdict.cause) == (Status.FALLING_BEHIND, None)
        return is_behind and sizes[topic] > 1 and lag > 2 * (backlogs[topic] - lag)

    return [replace(verdict, cause=Cause.OVERLOADED_PARTITION) if is_overloaded(verdict) else verdict for verdict in verdicts]


def _name(position: Position) -> str:
    return partition_name(position.topic, position.partition)
