"""Sums up what the samples have shown about a group in one partition, so that the samples themselves need not be kept.

A `Track` is the summary of all readings so far. `advance` finds what has happened between two readings, and tells the track's
parts. All are named tuples, because thousands are built and stored as JSON every second.
"""

from collections.abc import Mapping
from typing import NamedTuple

from tinykraft_cluster.commits import Commits
from tinykraft_cluster.delays import TRAILING_MS, Delay, with_delay
from tinykraft_cluster.events import MEMORY_MS, REPEATS, Jumps, Membership, is_remembered, with_change, with_jump
from tinykraft_cluster.pace import Checkpoint, Pace
from tinykraft_cluster.readings import COMMIT_SECONDS, GAP_MS, MARKER_OFFSETS, NO_OWNER, Reading
from tinykraft_cluster.subscriptions import Subscription
from tinykraft_cluster.waits import NO_WAIT, Wait


class Track(NamedTuple):
    """The latest reading with its time, and what the earlier ones have shown.

    - `delays`: a few ages of records at their commits.
    - `rewinds`, `losses`: the recent jumps of the offset, back and over deleted records.
    """

    at_ms: int
    reading: Reading
    wait: Wait = NO_WAIT
    commits: Commits = Commits()
    pace: Pace = Pace()
    delays: tuple[Delay, ...] = ()
    rewinds: Jumps | None = None
    losses: Jumps | None = None
    subscription: Subscription = Subscription()

    @property
    def waited_ms(self) -> int:
        """The wait for the present owner."""
        return self.wait.own_ms(self.at_ms)

    @property
    def stalled_ms(self) -> int:
        """The whole wait at this offset, across all restarts and rebalances."""
        return self.wait.total_ms(self.at_ms)

    @property
    def noise_ms(self) -> int:
        """The age that a record may have at its commit, although the consumer keeps up."""
        return TRAILING_MS + (self.commits.shortest_gap_ms or 0)


class Evidence(NamedTuple):
    """A group's tracks by partition name, its commit interval if that is known from its configuration, and its members."""

    tracks: Mapping[str, Track]
    interval_ms: int | None = None
    membership: Membership = Membership()


def advance(track: Track | None, at_ms: int, reading: Reading) -> Track:
    """Return the track after one more reading."""
    if track is None or at_ms < track.at_ms:
        return _with_reading(Track(at_ms, reading), at_ms, reading)
    before = track.reading
    reading = _completed(reading, before)
    track = _without_old_events(track, at_ms)
    if reading.committed == before.committed:
        track = _without_commit(track, at_ms, reading)
    elif reading.committed is None or reading.committed < (before.committed or 0):
        track = _with_reset(track, at_ms, reading)
    elif at_ms - track.at_ms > GAP_MS:
        track = _with_undated_commit(track)
    else:
        commit = Checkpoint(at_ms, reading.committed, reading.end)
        track = _with_commit(_with_loss(track, commit, reading.start), commit, reading)
    return _with_reading(track, at_ms, reading)


def with_member_change(track: Track, before: Track, growth: int) -> Track:
    """Note that the group's members have changed between two tracks. It counts only while a record waits."""
    if track.reading.committed != before.reading.committed:
        # The rebalance may have caused this commit, which then says nothing about the rhythm.
        track = track._replace(commits=track.commits.with_rhythm_of(before.commits))
    if track.wait.since_ms is None:
        return track
    churn = with_change(track.wait.churn, track.at_ms, growth)
    return track._replace(wait=track.wait._replace(churn=churn))


def pause(track: Track, at_ms: int) -> Track:
    """Let time pass in which no commit can be expected, because a broker does not respond."""
    return track._replace(at_ms=at_ms, wait=track.wait.postponed(at_ms - track.at_ms))


def _completed(reading: Reading, before: Reading) -> Reading:
    """Keep the last known owner and subscription. A classic group shows neither while it rebalances."""
    if reading.is_rebalancing and reading.owner == NO_OWNER:
        reading = reading._replace(owner=before.owner)
    if reading.is_subscribed is None and reading.committed == before.committed:
        reading = reading._replace(is_subscribed=before.is_subscribed)
    return reading


def _without_old_events(track: Track, at_ms: int) -> Track:
    if track.wait.churn and not is_remembered(track.wait.churn.at_ms, at_ms):
        track = track._replace(wait=track.wait._replace(churn=None))
    if track.rewinds and not is_remembered(track.rewinds.at_ms, at_ms):
        track = track._replace(rewinds=None)
    if track.losses and not is_remembered(track.losses.at_ms, at_ms):
        track = track._replace(losses=None)
    if track.commits.unowned and track.waited_ms > MEMORY_MS:
        track = track._replace(commits=track.commits._replace(unowned=0))
    return track


def _with_reading(track: Track, at_ms: int, reading: Reading) -> Track:
    """Store the reading, and start or end the wait for a commit."""
    wait, pace = track.wait, track.pace
    if wait.expects_commit(track.reading, reading):
        if wait.since_ms is None:
            wait = wait._replace(since_ms=at_ms)
    elif reading.unread:  # The consumer has never committed, and may have started after these records.
        pace = pace.interrupted()
    else:
        wait, pace = NO_WAIT, pace.without_lag(at_ms, reading.end)
    return track._replace(at_ms=at_ms, reading=reading, wait=wait, pace=pace)


def _without_commit(track: Track, at_ms: int, reading: Reading) -> Track:
    """Book the time since the last reading. The owner's own wait counts only while it has the chance to read."""
    before = track.reading
    if reading.owner != before.owner:
        wait = track.wait.handed_over(before, track.at_ms, at_ms)
        track = track._replace(wait=wait, commits=track.commits._replace(unowned=0), pace=track.pace.interrupted())
    elif reading.is_rebalancing:
        track = track._replace(wait=track.wait.during_rebalance(at_ms - track.at_ms))
    is_released = (before.is_held and not reading.is_held) or (before.is_past_end and not reading.is_past_end)
    return track._replace(wait=NO_WAIT) if is_released else track


def _with_reset(track: Track, at_ms: int, reading: Reading) -> Track:
    """Begin anew after the offset has moved back or was deleted. The rhythm, the jumps and the subscription are still valid."""
    origin, rewinds = track.reading.committed or 0, track.rewinds
    # An offset beyond the end is that of a log that was truncated or created again, so no record is read twice.
    if reading.committed is not None and origin <= reading.end:
        is_same_records = rewinds is not None and reading.committed < rewinds.furthest
        # Kafka lets an operator reset offsets only while the group has no members. That is no loop, however often it is done.
        is_by_consumer = NO_OWNER not in (track.reading.owner, reading.owner) or track.commits.unowned >= REPEATS
        rewinds = with_jump(rewinds if is_same_records and is_by_consumer else None, at_ms, origin, origin - reading.committed)
    unowned = track.commits.unowned if reading.owner == NO_OWNER else 0
    commits = Commits(unowned=unowned).with_rhythm_of(track.commits)
    return Track(at_ms, reading, commits=commits, rewinds=rewinds, losses=track.losses, subscription=track.subscription)


def _with_undated_commit(track: Track) -> Track:
    """End the wait after a commit in a gap between the samples, which gives neither a rhythm nor a rate."""
    commits = track.commits._replace(last_at_ms=None)
    return track._replace(wait=NO_WAIT, commits=commits, pace=track.pace._replace(checkpoints=()))


def _with_loss(track: Track, commit: Checkpoint, start: int) -> Track:
    """Note if a commit has jumped over deleted records, and keep the jump out of the rates.

    To pass the start of the log is not enough, because the consumer may have fetched the records before they were deleted.
    """
    origin, pace = track.reading.committed, track.pace
    if origin is None or not origin + MARKER_OFFSETS < start <= commit.committed:
        return track
    if pace.checkpoints and not pace.has_backlog and track.waited_ms <= track.noise_ms:
        return track  # It kept up, so the deletion followed its reading. The offset that was sampled before may have been stale.
    read = round(pace.consumed_per_ms * (track.commits.shortest_gap_ms or 0))
    most_read = read + pace.consumed_per_ms * COMMIT_SECONDS * 1000
    if track.reading.start > origin:
        is_loss = commit.committed - origin > most_read
    else:
        # Both have moved since the last reading. Kafka Streams does that too: it deletes what it has just committed.
        is_loss = pace.has_backlog and pace.consumed_per_ms > 0 and origin + most_read < start < commit.committed
    if not is_loss:
        return track
    losses = with_jump(track.losses, commit.at_ms, origin, start - origin)
    return track._replace(pace=pace.after_jump(commit.committed - origin - read), losses=losses)


def _with_commit(track: Track, commit: Checkpoint, reading: Reading) -> Track:
    before, pace, delays = track.reading, track.pace, track.delays
    is_first = not pace.checkpoints and not track.waited_ms and track.losses is None
    if is_first and before.committed is not None and commit.committed < before.end:
        # The offset has moved at the first opportunity, so the first reading was probably up to date as well.
        pace = pace._replace(checkpoints=(Checkpoint(track.at_ms, before.committed, before.end),))
    if before.age_ms is not None:
        newest = Delay(commit.at_ms, before.age_ms + commit.at_ms - track.at_ms, max(0, before.end - commit.committed))
        delays = with_delay(delays, newest, track.noise_ms)
    had_churn = track.wait.churn is not None
    return track._replace(
        wait=NO_WAIT,
        commits=track.commits.with_commit(commit.at_ms, before, reading, waited_ms=track.waited_ms, had_churn=had_churn),
        pace=pace.with_commit(commit, earlier_end=before.end, waiting_since_ms=track.at_ms - track.waited_ms),
        delays=delays,
    )
