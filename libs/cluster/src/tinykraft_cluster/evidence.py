"""Sums up what the samples have shown about a group in one partition, so that the samples themselves need not be kept.

A `Reading` is what one sample shows, and a `Track` is the summary of all readings so far. `advance` adds a reading to a track.
They are named tuples, because thousands are built and stored as JSON every second.
"""

from collections.abc import Mapping
from typing import NamedTuple

# Rates are averages over at least this time. It holds two commits of a consumer with Kafka's default `auto.commit.interval.ms`.
WINDOW_MS = 10_000
# A consumer with Kafka's default settings commits a record within this time after it has read it.
COMMIT_SECONDS = 6.0
GAP_MS = 15_000  # If two samples are further apart, the time of a commit between them is unknown.
WAITS_KEPT = 8
RESTART_MAX_MS = 30_000  # A consumer that was away for longer may have been repaired, so its earlier waits do not count.
UNOWNED_WAIT_MAX_MS = 600_000  # After records have waited this long, earlier commits without an owner are forgotten.
NO_OWNER = 0


class Reading(NamedTuple):
    """A group's offsets in a partition.

    - `unread`: the lag without the deleted records. Before the first commit, it is the whole log.
    - `owner`: a number that changes when another member takes the partition.
    - `is_held`: the group has read up to an open transaction.
    """

    committed: int | None
    end: int
    unread: int
    owner: int = NO_OWNER
    start: int = 0
    is_held: bool = False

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

    @property
    def waited_ms(self) -> int:
        return 0 if self.waiting_since_ms is None else self.at_ms - self.waiting_since_ms


class Evidence(NamedTuple):
    """A group's tracks by partition name, and its commit interval if that is known from its configuration."""

    tracks: Mapping[str, Track]
    interval_ms: int | None = None


def advance(track: Track | None, at_ms: int, reading: Reading) -> Track:
    """Return the track after one more reading."""
    if track is None or at_ms < track.at_ms:
        return _with_reading(Track(at_ms, reading), at_ms, reading)
    before = track.reading
    if reading.committed == before.committed:
        track = _without_commit(track, at_ms, reading)
    elif reading.committed is None or reading.committed < (before.committed or 0):
        # The offset was reset or deleted. Only the rhythm is still valid.
        track = Track(at_ms, reading, waits_ms=track.waits_ms, shortest_gap_ms=track.shortest_gap_ms)
    elif at_ms - track.at_ms > GAP_MS:
        track = track._replace(checkpoints=(), waiting_since_ms=None, committed_at_ms=None, inherited_wait_ms=None)
    else:
        track = _with_commit(track, Checkpoint(at_ms, reading.committed, reading.end), reading)
    return _with_reading(track, at_ms, reading)


def pause(track: Track, at_ms: int) -> Track:
    """Let time pass in which no commit can be expected, because the group rebalances or a broker does not respond."""
    waiting_since_ms = None if track.waiting_since_ms is None else at_ms - track.waited_ms
    return track._replace(at_ms=at_ms, waiting_since_ms=waiting_since_ms)


def _with_reading(track: Track, at_ms: int, reading: Reading) -> Track:
    """Store the reading, and start or end the wait for a commit."""
    since_ms = track.waiting_since_ms
    if reading.committed is None:
        # A consumer may have started at the end of the log. Then only a new record makes it commit.
        expects_commit = reading.unread > 0 and (since_ms is not None or reading.end > track.reading.end)
    else:
        expects_commit = reading.unread > 0 or reading.is_past_end
    if expects_commit:
        return track._replace(at_ms=at_ms, reading=reading, waiting_since_ms=at_ms if since_ms is None else since_ms)
    if track.inherited_wait_ms is not None and not reading.unread:
        track = track._replace(inherited_wait_ms=None)
    checkpoints = () if reading.unread else _appended(track.checkpoints, Checkpoint(at_ms, reading.end, reading.end))
    return track._replace(at_ms=at_ms, reading=reading, checkpoints=checkpoints, waiting_since_ms=None, backlog_since_ms=None)


def _without_commit(track: Track, at_ms: int, reading: Reading) -> Track:
    """Begin the wait again if the consumer has only now got the chance to read."""
    before = track.reading
    if reading.owner != before.owner:
        track = _with_new_owner(track, at_ms)
    is_released = (before.is_held and not reading.is_held) or (before.is_past_end and not reading.is_past_end)
    if is_released:
        return track._replace(waiting_since_ms=None, inherited_wait_ms=None)
    if track.unowned_commits and track.waited_ms > UNOWNED_WAIT_MAX_MS:
        return track._replace(unowned_commits=0)
    return track


def _with_new_owner(track: Track, at_ms: int) -> Track:
    """Give the next owner a wait of its own. The earlier owners' waits add up, so that a crash loop is found."""
    inherited_wait_ms = track.inherited_wait_ms or 0
    if track.reading.owner != NO_OWNER:
        inherited_wait_ms += track.waited_ms
    elif track.waited_ms > RESTART_MAX_MS:
        inherited_wait_ms = 0
    return track._replace(
        checkpoints=(),
        waiting_since_ms=None if track.waiting_since_ms is None else at_ms,
        backlog_since_ms=None,
        inherited_wait_ms=inherited_wait_ms,
        unowned_commits=0,
    )


def _with_commit(track: Track, commit: Checkpoint, reading: Reading) -> Track:
    before = track.reading
    if not track.checkpoints and not track.waited_ms and before.committed is not None and commit.committed < before.end:
        # The offset has moved at the first opportunity, so the first reading was probably up to date as well.
        track = track._replace(checkpoints=(Checkpoint(track.at_ms, before.committed, before.end),))
    shortest_gap_ms = track.shortest_gap_ms
    if track.committed_at_ms is not None:
        gap_ms = commit.at_ms - track.committed_at_ms
        shortest_gap_ms = min(gap_ms, shortest_gap_ms or gap_ms)
    # A wait for a transaction, or for a member to join, says nothing about the consumer's rhythm.
    is_typical = before.owner == reading.owner and not before.is_held
    backlog_since_ms = _backlog_since(track, commit)
    return track._replace(
        checkpoints=_appended(track.checkpoints, commit),
        waits_ms=(*track.waits_ms, track.waited_ms)[-WAITS_KEPT:] if is_typical else track.waits_ms,
        waiting_since_ms=None,
        backlog_since_ms=backlog_since_ms,
        troughs=() if backlog_since_ms is None else _troughs(track, commit),
        committed_at_ms=commit.at_ms,
        shortest_gap_ms=shortest_gap_ms,
        inherited_wait_ms=None,
        unowned_commits=track.unowned_commits + 1 if before.owner == reading.owner == NO_OWNER else 0,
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
