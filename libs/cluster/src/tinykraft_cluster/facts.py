"""The facts by which a group is judged: `GroupFacts` has those that its partitions share, and `Facts` those of one partition.

They come from a snapshot and the evidence. None depends on a verdict, so `judging` may ask for them in any order.
"""

from collections import defaultdict

from tinykraft_cluster.delays import growing_at_ms, steady_delay_ms
from tinykraft_cluster.events import MEMORY_MS, REPEATS
from tinykraft_cluster.evidence import Evidence, Track, advance
from tinykraft_cluster.readings import COMMIT_SECONDS, GRACE_MS, MARKER_OFFSETS, NO_OWNER, WINDOW_MS, Reading
from tinykraft_cluster.rhythm import COLD_TIMEOUT_MS, MARGIN_MS, rhythm_of, timeout_after, usual_waits_ms
from tinykraft_cluster.samples import partition_name, reading_of
from tinykraft_cluster.values import REBALANCING_STATES, SHARE, Group, Position
from tinykraft_cluster.verdicts import Cause
from tinykraft_cluster.waits import NO_WAIT

# A new record's age is unknown until it has been fetched. Up to this many such records are no backlog.
FEW_RECORDS = 10
# The longest wait at default settings: the commit interval of Kafka Streams, and the lock of a share group's record.
_DEFAULT_WAIT_MS = 30_000
# A partition waits at most this long for its member to read another's backlog.
_BUSY_MAX_MS = 300_000
_EMPTY_TRACK = Track(0, Reading(None, 0, 0))  # It stands in for that of a partition whose log end is unknown.


class GroupFacts:
    """What holds for all partitions of a group. `tracks` lacks those whose log end is unknown."""

    def __init__(self, snapshot: Group, evidence: Evidence) -> None:
        self.snapshot = snapshot
        self.positions = snapshot.positions or _unlisted_positions(snapshot, evidence)
        self.tracks = _tracks(snapshot, self.positions, evidence)
        self.rhythm = rhythm_of([track.commits for track in self.tracks.values()], evidence.interval_ms)
        self.is_interval_known = evidence.interval_ms is not None
        self.is_rebalancing = snapshot.state in REBALANCING_STATES
        # A consumer that uses `assign()` commits without joining the group, so only its commits show that it runs.
        self._moved = [track for track in self.tracks.values() if track.commits.unowned]
        self._is_moving = any(map(self._is_track_moving, self._moved))
        has_unjoined_consumer = self._is_moving and any(track.commits.unowned >= REPEATS for track in self._moved)
        self.has_consumer = self.is_rebalancing or snapshot.member_count != 0 or has_unjoined_consumer
        self.positions_by_topic: dict[str, list[Position]] = defaultdict(list)
        for position in self.positions:
            self.positions_by_topic[position.topic].append(position)
        # By owner, when each of the backlogs began that it is reading.
        self.backlogs_since_ms: dict[int, list[int]] = defaultdict(list)
        for track in self.tracks.values():
            if track.pace.backlog_since_ms is not None and track.waited_ms < self.rhythm.timeout_ms:
                self.backlogs_since_ms[track.reading.owner].append(track.pace.backlog_since_ms)

    @property
    def unowned_activity(self) -> Cause | None:
        """What the offsets of a group without a consumer have lately done."""
        if self._is_moving:
            return Cause.OFFSETS_MOVED
        has_stopped = any(track.commits.unowned >= REPEATS and track.reading.unread for track in self._moved)
        return Cause.COMMITS_STOPPED if has_stopped else None

    def _is_track_moving(self, track: Track) -> bool:
        if track.reading.unread:
            return track.waited_ms < self.rhythm.timeout_ms
        return track.commits.last_at_ms is not None and track.at_ms - track.commits.last_at_ms < COLD_TIMEOUT_MS


class Facts:
    """What is known about a group in one partition. With `is_alone`, the topic's other partitions are left out."""

    def __init__(self, group: GroupFacts, position: Position, *, is_alone: bool = False) -> None:
        self.group = group
        self.position = position
        self.name = _name(position)
        self.track = group.tracks.get(self.name, _EMPTY_TRACK)
        self.reading = self.track.reading
        self.topic_positions = [position] if is_alone else group.positions_by_topic[position.topic]

    @property
    def is_unassigned(self) -> bool:
        return bool(self.group.snapshot.members) and self.reading.owner == NO_OWNER and not self.group.is_rebalancing

    @property
    def obstacle(self) -> Cause | None:
        """What the cluster itself shows about why the offset does not move."""
        if self.is_unassigned:
            return Cause.UNASSIGNED
        if self.reading.is_held:
            return Cause.OPEN_TRANSACTION
        return Cause.NO_COMMIT if self.reading.committed is None else None

    @property
    def jump(self) -> Cause | None:
        """A jump of the offset, over deleted records or back. Unless the partition is stuck, that is the most telling cause."""
        if self.track.losses or self.deleted_unread > MARKER_OFFSETS:
            return Cause.RECORDS_DELETED
        committed, rewinds = self.position.committed, self.track.rewinds
        return Cause.REPLAY if rewinds and committed is not None and committed < rewinds.furthest else None

    @property
    def deleted_unread(self) -> int:
        return 0 if self.position.committed is None else max(0, self.reading.start - self.position.committed)

    @property
    def stays_past_end(self) -> bool:
        """A log's end is read before the committed offset, so only an excess that lasts is real."""
        return self.reading.is_past_end and self.track.waited_ms >= MARGIN_MS

    @property
    def has_backlog(self) -> bool:
        """Whether the commits leave records that the group could read."""
        return self.track.pace.has_backlog and not self.reading.is_held

    @property
    def has_only_new_records(self) -> bool:
        """Whether the unread records have arrived in the last few seconds."""
        if self.track.waited_ms > COMMIT_SECONDS * 1000:
            return False
        if self.position.seconds_behind is None:
            return self.reading.unread <= FEW_RECORDS and not self.track.pace.has_backlog
        # An age of zero may come from a timestamp in the future.
        return 0 < self.position.seconds_behind <= COMMIT_SECONDS

    @property
    def is_delay_growing(self) -> bool:
        at_ms = growing_at_ms(self.track.delays, self.track.noise_ms)
        return at_ms is not None and self.track.at_ms - at_ms <= GRACE_MS

    @property
    def is_on_time(self) -> bool:
        return self.track.waited_ms <= self._usual_wait_ms()

    @property
    def is_advancing(self) -> bool:
        """Whether the offset has moved lately. Unlike a record's wait, this time goes on through rebalances and outages."""
        moved_at_ms = self.track.commits.moved_at_ms
        return moved_at_ms is not None and self.track.at_ms - moved_at_ms <= max(WINDOW_MS, self._usual_wait_ms())

    @property
    def is_overdue(self) -> bool:
        """Whether the present owner, or the earlier ones together, should have committed by now."""
        if not self.group.has_consumer or not self.reading.unread:
            return False
        own_wait_ms = 0 if self.group.is_rebalancing and self.reading.owner == NO_OWNER else self.track.waited_ms
        return max(own_wait_ms, self.track.wait.inherited_ms or 0) >= self.timeout_ms and not self._is_within_delay()

    @property
    def is_member_busy(self) -> bool:
        """A consumer reads a backlog in long runs of one partition. Its other partitions wait meanwhile, but are not stuck."""
        track, timeout_ms = self.track, self.group.rhythm.timeout_ms
        if self.reading.is_held or self.is_unassigned or track.waited_ms >= _BUSY_MAX_MS:
            return False
        # A backlog that began after this commit was due does not explain its absence.
        due_at_ms = track.at_ms - track.waited_ms + timeout_ms
        # Nor does a backlog beside which this partition kept up for a while.
        kept_up_at_ms = track.pace.backlog_since_ms or track.commits.last_at_ms or 0
        earliest_ms = kept_up_at_ms - timeout_ms
        return any(earliest_ms <= since_ms <= due_at_ms for since_ms in self.group.backlogs_since_ms[self.reading.owner])

    @property
    def timeout_ms(self) -> float:
        """The wait after which the partition is stuck. Without an owner, even a rare commit is not worth waiting for."""
        timeout_ms = self._commit_timeout_ms()
        return min(timeout_ms, GRACE_MS) if self.is_unassigned else timeout_ms

    def _usual_wait_ms(self) -> float:
        return (self.group.rhythm.wait_ms or 0) + COMMIT_SECONDS * 1000

    def _commit_timeout_ms(self) -> float:
        rhythm, track = self.group.rhythm, self.track
        if self.group.is_interval_known:
            return rhythm.timeout_ms
        transaction_ms = GRACE_MS if self.reading.is_held else 0
        if rhythm.wait_ms is None:
            # The record's age suggests that the wait began long before the first sample. That does not hold for a new member.
            is_old = (self.position.seconds_behind or 0) * 1000 > COLD_TIMEOUT_MS
            is_new_member = track.wait.inherited_ms is not None and track.wait.inherited_ms < _DEFAULT_WAIT_MS
            is_first_wait = not is_new_member and not track.pace.checkpoints
            return max(_DEFAULT_WAIT_MS, transaction_ms) if is_old and is_first_wait else COLD_TIMEOUT_MS
        lock_ms = _DEFAULT_WAIT_MS if self.group.snapshot.type == SHARE else 0
        # This partition's member may commit more rarely than the others.
        own_timeout_ms = timeout_after(max(usual_waits_ms(track.commits))) if len(track.commits.waits_ms) > 1 else 0
        return max(rhythm.timeout_ms, own_timeout_ms, lock_ms, transaction_ms)

    def _is_within_delay(self) -> bool:
        """A consumer with a steady delay pauses when the producers did. Its next record is then not due yet."""
        track = self.track
        delay_ms, age_ms = steady_delay_ms(track.delays, track.noise_ms), self.reading.age_ms
        if delay_ms is None or age_ms is None or track.stalled_ms > MEMORY_MS:
            return False
        # A delay within the noise is only that of rare commits, for which the timeout already allows.
        return delay_ms > track.noise_ms and age_ms <= delay_ms + (track.commits.shortest_gap_ms or 0) + MARGIN_MS


def _unlisted_positions(group: Group, evidence: Evidence) -> tuple[Position, ...]:
    """Return where consumers crash before their first commit. Between its members, such a group has no position at all."""
    positions = []
    for name, track in evidence.tracks.items():
        if track.reading.committed is None and track.wait.churn is not None and track.wait.churn.phases >= REPEATS:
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
            track = track._replace(reading=reading, wait=NO_WAIT)
        tracks[_name(position)] = track
    return tracks


def _name(position: Position) -> str:
    return partition_name(position.topic, position.partition)
