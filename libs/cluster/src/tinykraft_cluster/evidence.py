"""Sums up what the samples have shown about a group in one partition, so that the samples themselves need not be kept.

A `Reading` is what one sample shows, and a `Track` is the summary of all readings so far. `advance` adds a reading to a track.
They are named tuples, because thousands are built and stored as JSON every second.
"""

from collections.abc import Mapping
from typing import NamedTuple

from tinykraft_cluster.delays import TRAILING_MS, Delay, with_delay
from tinykraft_cluster.events import MEMORY_MS, REPEATS, Churn, Jumps, Membership, is_remembered, with_change, with_jump

# Rates are averages over at least this time. It holds two commits of a consumer with Kafka's default `auto.commit.interval.ms`.
WINDOW_MS = 10_000
# A consumer with Kafka's default settings commits a record within this time after it has read it.
COMMIT_SECONDS = 6.0
GAP_MS = 15_000  # If two samples are further apart, the time of a commit between them is unknown.
WAITS_KEPT = 8
NO_OWNER = 0
MARKER_OFFSETS = 1  # A consumer need not commit past a transaction's marker, so the deletion of one offset shows no loss.


class Reading(NamedTuple):
    """A group's offsets in a partition.

    - `unread`: the lag without the deleted records. Before the first commit, it is the whole log.
    - `owner`: a number that changes when another member takes the partition.
    - `is_held`: the group has read up to an open transaction.
    - `age_ms`: the age of the first unread record, or None if it is unknown.
    - `is_subscribed`: whether a member subscribes to the topic, or None if that is unknown.
    """

    committed: int | None
    end: int
    unread: int
    owner: int = NO_OWNER
    start: int = 0
    is_held: bool = False
    age_ms: int | None = None
    is_subscribed: bool | None = None
    is_rebalancing: bool = False

    @property
    def is_past_end(self) -> bool:
        return self.committed is not None and self.committed > self.end


class Checkpoint(NamedTuple):
    """A moment at which the committed offset told how far the consumer really was: it had just committed, or had no lag."""

    at_ms: int
    committed: int
    end: int

    @property
    def lag(self) -> int:
        return self.end - self.committed


class Track(NamedTuple):
    """The latest reading with its time, and what the earlier ones have shown.

    - `checkpoints`: a few that cover the last `WINDOW_MS` or the last two commits, from old to new.
    - `waits_ms`: how long records had waited before each of the latest commits.
    - `troughs`: the last two checkpoints of the backlog after which its lag began to rise, as it does with each burst.
    - `waiting_since_ms`: since when a commit is expected of the present owner, or None if none is.
    - `backlog_since_ms`: since when each commit has left a backlog, or None if the last one did not.
    - `committed_at_ms`, `shortest_gap_ms`: the time of the last commit, and the shortest time between two.
    - `inherited_wait_ms`: how long earlier owners were waited for at this offset, or None if the owner has not changed.
    - `unowned_commits`: the number of commits since the partition last had an owner.
    - `unowned_wait_ms`, `rebalance_wait_ms`: how long this offset has waited between owners, and for rebalances.
    - `churn`: how members have come and gone while this offset has waited.
    - `rewinds`, `losses`: the recent jumps of the offset, back and over deleted records.
    - `delays`: a few ages of records at their commits.
    - `interrupted_commits`: the number of commits in a row before each of which the members have changed.
    """

    at_ms: int
    reading: Reading
    checkpoints: tuple[Checkpoint, ...] = ()
    waits_ms: tuple[int, ...] = ()
    troughs: tuple[Checkpoint, ...] = ()
    waiting_since_ms: int | None = None
    backlog_since_ms: int | None = None
    committed_at_ms: int | None = None
    shortest_gap_ms: int | None = None
    inherited_wait_ms: int | None = None
    unowned_commits: int = 0
    unowned_wait_ms: int = 0
    rebalance_wait_ms: int = 0
    churn: Churn | None = None
    rewinds: Jumps | None = None
    losses: Jumps | None = None
    delays: tuple[Delay, ...] = ()
    interrupted_commits: int = 0

    @property
    def waited_ms(self) -> int:
        return 0 if self.waiting_since_ms is None else self.at_ms - self.waiting_since_ms

    @property
    def stalled_ms(self) -> int:
        """The whole wait at this offset, across all restarts and rebalances."""
        return self.waited_ms + (self.inherited_wait_ms or 0) + self.unowned_wait_ms + self.rebalance_wait_ms

    @property
    def noise_ms(self) -> int:
        """The age that a record may have at its commit, although the consumer keeps up."""
        return TRAILING_MS + (self.shortest_gap_ms or 0)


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
        track = without_wait(track)._replace(checkpoints=(), committed_at_ms=None)
    else:
        commit = Checkpoint(at_ms, reading.committed, reading.end)
        track = _with_commit(_with_loss(track, commit, reading.start), commit, reading)
    return _with_reading(track, at_ms, reading)


def with_member_change(track: Track, before: Track, growth: int) -> Track:
    """Note that the group's members have changed between two tracks. It counts only while a record waits."""
    if track.reading.committed != before.reading.committed:
        # The rebalance may have caused this commit, which then says nothing about the rhythm.
        track = track._replace(waits_ms=before.waits_ms, shortest_gap_ms=before.shortest_gap_ms, committed_at_ms=None)
    if track.waiting_since_ms is None:
        return track
    return track._replace(churn=with_change(track.churn, track.at_ms, growth))


def pause(track: Track, at_ms: int) -> Track:
    """Let time pass in which no commit can be expected, because a broker does not respond."""
    waiting_since_ms = None if track.waiting_since_ms is None else at_ms - track.waited_ms
    return track._replace(at_ms=at_ms, waiting_since_ms=waiting_since_ms)


def _completed(reading: Reading, before: Reading) -> Reading:
    """Keep the last known owner and subscription. A classic group shows neither while it rebalances."""
    if reading.is_rebalancing and reading.owner == NO_OWNER:
        reading = reading._replace(owner=before.owner)
    if reading.is_subscribed is None and reading.committed == before.committed:
        reading = reading._replace(is_subscribed=before.is_subscribed)
    return reading


def _without_old_events(track: Track, at_ms: int) -> Track:
    if track.churn and not is_remembered(track.churn.at_ms, at_ms):
        track = track._replace(churn=None)
    if track.rewinds and not is_remembered(track.rewinds.at_ms, at_ms):
        track = track._replace(rewinds=None)
    if track.losses and not is_remembered(track.losses.at_ms, at_ms):
        track = track._replace(losses=None)
    if track.unowned_commits and track.waited_ms > MEMORY_MS:
        track = track._replace(unowned_commits=0)
    return track


def without_wait(track: Track) -> Track:
    """End the wait at an offset, and forget all that has happened during it."""
    return track._replace(waiting_since_ms=None, inherited_wait_ms=None, unowned_wait_ms=0, rebalance_wait_ms=0, churn=None)


def _with_reading(track: Track, at_ms: int, reading: Reading) -> Track:
    """Store the reading, and start or end the wait for a commit."""
    since_ms = track.waiting_since_ms
    if reading.committed is None:
        # A consumer may have started at the end of the log. Then only a new record makes it commit.
        is_due = since_ms is not None or reading.end > track.reading.end or _awaits_first_owner(track, reading)
        expects_commit = reading.unread > 0 and is_due
    else:
        expects_commit = reading.unread > 0 or reading.is_past_end
    if expects_commit:
        return track._replace(at_ms=at_ms, reading=reading, waiting_since_ms=at_ms if since_ms is None else since_ms)
    if not reading.unread and (since_ms is not None or track.inherited_wait_ms is not None):
        track = without_wait(track)
    checkpoints = () if reading.unread else _appended(track.checkpoints, Checkpoint(at_ms, reading.end, reading.end))
    return track._replace(at_ms=at_ms, reading=reading, checkpoints=checkpoints, waiting_since_ms=None, backlog_since_ms=None)


def _awaits_first_owner(track: Track, reading: Reading) -> bool:
    return reading.committed is None and reading.owner == NO_OWNER and track.inherited_wait_ms is None


def _without_commit(track: Track, at_ms: int, reading: Reading) -> Track:
    """Book the time since the last reading. The owner's own wait counts only while it has the chance to read."""
    before = track.reading
    if reading.owner != before.owner:
        track = _with_new_owner(track, at_ms)
    elif reading.is_rebalancing and track.waiting_since_ms is not None:
        elapsed_ms = min(at_ms - track.at_ms, GAP_MS)
        track = track._replace(
            waiting_since_ms=track.waiting_since_ms + elapsed_ms, rebalance_wait_ms=track.rebalance_wait_ms + elapsed_ms
        )
    is_released = (before.is_held and not reading.is_held) or (before.is_past_end and not reading.is_past_end)
    return without_wait(track) if is_released else track


def _with_new_owner(track: Track, at_ms: int) -> Track:
    """Give the next owner a wait of its own. The earlier waits add up, so that restarts hide no block."""
    if _awaits_first_owner(track, track.reading):
        track = without_wait(track)  # This owner may start at the end of the log.
    elif track.reading.owner == NO_OWNER and track.waited_ms > MEMORY_MS:
        track = without_wait(track)  # A consumer that was away so long may have been repaired.
    owned_ms = 0 if track.reading.owner == NO_OWNER else track.waited_ms
    waited_ms = 0 if track.waiting_since_ms is None else at_ms - track.waiting_since_ms
    return track._replace(
        checkpoints=(),
        waiting_since_ms=None if track.waiting_since_ms is None else at_ms,
        backlog_since_ms=None,
        inherited_wait_ms=(track.inherited_wait_ms or 0) + owned_ms,
        unowned_wait_ms=track.unowned_wait_ms + waited_ms - owned_ms,
        unowned_commits=0,
    )


def _with_reset(track: Track, at_ms: int, reading: Reading) -> Track:
    """Begin anew after the offset has moved back or was deleted. Only the rhythm and the earlier jumps are still valid."""
    origin, rewinds = track.reading.committed or 0, track.rewinds
    # An offset beyond the end is that of a log that was truncated or created again, so no record is read twice.
    if reading.committed is not None and origin <= reading.end:
        is_same_records = rewinds is not None and reading.committed < rewinds.furthest
        # Kafka lets an operator reset offsets only while the group has no members. That is no loop, however often it is done.
        is_by_consumer = NO_OWNER not in (track.reading.owner, reading.owner) or track.unowned_commits >= REPEATS
        rewinds = with_jump(rewinds if is_same_records and is_by_consumer else None, at_ms, origin, origin - reading.committed)
    return Track(
        at_ms,
        reading,
        waits_ms=track.waits_ms,
        shortest_gap_ms=track.shortest_gap_ms,
        unowned_commits=track.unowned_commits if reading.owner == NO_OWNER else 0,
        rewinds=rewinds,
        losses=track.losses,
    )


def _with_loss(track: Track, commit: Checkpoint, start: int) -> Track:
    """Note if a commit has jumped over deleted records, and keep the jump out of the rates.

    To pass the start of the log is not enough, because the consumer may have fetched the records before they were deleted.
    """
    origin = track.reading.committed
    if origin is None or not origin + MARKER_OFFSETS < start <= commit.committed:
        return track
    if track.checkpoints and track.backlog_since_ms is None and track.waited_ms <= track.noise_ms:
        return track  # It kept up, so the deletion followed its reading. The offset that was sampled before may have been stale.
    per_ms = _consumed_per_ms(track.checkpoints) or 0
    read = round(per_ms * (track.shortest_gap_ms or 0))
    most_read = read + per_ms * COMMIT_SECONDS * 1000
    if track.reading.start > origin:
        is_loss = commit.committed - origin > most_read
    else:
        # Both have moved since the last reading. Kafka Streams does that too: it deletes what it has just committed.
        is_loss = track.backlog_since_ms is not None and per_ms > 0 and origin + most_read < start < commit.committed
    if not is_loss:
        return track
    jump = commit.committed - origin - read
    checkpoints = tuple(checkpoint._replace(committed=checkpoint.committed + jump) for checkpoint in track.checkpoints)
    losses = with_jump(track.losses, commit.at_ms, origin, start - origin)
    return track._replace(checkpoints=checkpoints, losses=losses)


def _consumed_per_ms(checkpoints: tuple[Checkpoint, ...]) -> float | None:
    if len(checkpoints) < 2:
        return None
    return (checkpoints[-1].committed - checkpoints[0].committed) / (checkpoints[-1].at_ms - checkpoints[0].at_ms)


def _with_commit(track: Track, commit: Checkpoint, reading: Reading) -> Track:
    before = track.reading
    is_first = not track.checkpoints and not track.waited_ms and track.losses is None
    if is_first and before.committed is not None and commit.committed < before.end:
        # The offset has moved at the first opportunity, so the first reading was probably up to date as well.
        track = track._replace(checkpoints=(Checkpoint(track.at_ms, before.committed, before.end),))
    # A consumer commits out of turn when it gives up a partition, and the next one begins a schedule of its own.
    is_handover = before.owner != reading.owner or reading.is_rebalancing
    shortest_gap_ms = track.shortest_gap_ms
    if track.committed_at_ms is not None and not is_handover:
        gap_ms = commit.at_ms - track.committed_at_ms
        shortest_gap_ms = min(gap_ms, shortest_gap_ms or gap_ms)
    # A wait for a transaction says nothing about the consumer's rhythm either.
    is_typical = not is_handover and not before.is_held
    backlog_since_ms = _backlog_since(track, commit)
    delays = track.delays
    if before.age_ms is not None:
        newest = Delay(commit.at_ms, before.age_ms + commit.at_ms - track.at_ms, max(0, before.end - commit.committed))
        delays = with_delay(delays, newest, track.noise_ms)
    return without_wait(track)._replace(
        checkpoints=_appended(track.checkpoints, commit),
        waits_ms=(*track.waits_ms, track.waited_ms)[-WAITS_KEPT:] if is_typical else track.waits_ms,
        backlog_since_ms=backlog_since_ms,
        troughs=() if backlog_since_ms is None else _troughs(track, commit),
        committed_at_ms=None if is_handover else commit.at_ms,
        shortest_gap_ms=shortest_gap_ms,
        unowned_commits=track.unowned_commits + 1 if reading.owner == NO_OWNER and not is_handover else 0,
        delays=delays,
        interrupted_commits=track.interrupted_commits + 1 if is_handover or track.churn is not None else 0,
    )


def _backlog_since(track: Track, commit: Checkpoint) -> int | None:
    """Decide whether a commit leaves a backlog. Offsets tell that and timestamps do not, because producers choose those."""
    left = track.reading.end - commit.committed  # Newer records may have arrived after the commit.
    if left <= 0:
        return None
    waiting_since_ms = track.at_ms - track.waited_ms
    if not track.checkpoints:
        return track.backlog_since_ms or waiting_since_ms
    first, last = track.checkpoints[0], track.checkpoints[-1]
    consumed_per_second = (commit.committed - first.committed) * 1000 / max(1, commit.at_ms - first.at_ms)
    is_large = left > max(1, consumed_per_second * COMMIT_SECONDS)
    if track.backlog_since_ms is not None:
        is_shrinking = commit.lag < last.lag
        return track.backlog_since_ms if is_large or is_shrinking else None
    if not is_large:
        return None
    # The last checkpoint belongs to the backlog only if some of the records that waited then are still unread.
    return last.at_ms if commit.committed < last.end else max(waiting_since_ms, last.at_ms + 1)


def _troughs(track: Track, commit: Checkpoint) -> tuple[Checkpoint, ...]:
    """Return the troughs after a commit that leaves a backlog. The first is the checkpoint before the backlog."""
    if track.backlog_since_ms is None:
        return track.checkpoints[-1:]
    if len(track.checkpoints) < 2:
        return track.troughs
    previous, last = track.checkpoints[-2:]
    is_trough = previous.lag > last.lag < commit.lag
    return (*track.troughs[-1:], last) if is_trough else track.troughs


def _appended(checkpoints: tuple[Checkpoint, ...], newest: Checkpoint) -> tuple[Checkpoint, ...]:
    """Add a checkpoint, and keep only as many as a rate over `WINDOW_MS` needs."""
    kept = [checkpoint for checkpoint in checkpoints if checkpoint.at_ms < newest.at_ms]
    if len(kept) >= 2 and kept[-1].at_ms - kept[-2].at_ms < WINDOW_MS / 2:
        kept.pop()
    while len(kept) >= 2 and newest.at_ms - kept[1].at_ms >= WINDOW_MS:
        kept.pop(0)
    return (*kept, newest)
