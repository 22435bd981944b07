"""Follows how far a group is behind in one partition from commit to commit. `trends` takes its rates from that."""

from typing import NamedTuple

from tinykraft_cluster.readings import COMMIT_SECONDS, WINDOW_MS


class Checkpoint(NamedTuple):
    """A moment at which the committed offset told how far the consumer really was: it had just committed, or had no lag."""

    at_ms: int
    committed: int
    end: int

    @property
    def lag(self) -> int:
        return self.end - self.committed


class Pace(NamedTuple):
    """A group's recent progress through a log.

    - `checkpoints`: a few that cover the last `WINDOW_MS` or the last two commits, from old to new.
    - `backlog_since_ms`: since when each commit has left a backlog, or None if the last one did not.
    - `troughs`: the last two checkpoints of the backlog after which its lag began to rise, as it does with each burst.
    """

    checkpoints: tuple[Checkpoint, ...] = ()
    backlog_since_ms: int | None = None
    troughs: tuple[Checkpoint, ...] = ()

    @property
    def has_backlog(self) -> bool:
        return self.backlog_since_ms is not None

    @property
    def consumed_per_ms(self) -> float:
        if len(self.checkpoints) < 2:
            return 0
        first, *_, last = self.checkpoints
        return (last.committed - first.committed) / (last.at_ms - first.at_ms)

    def with_commit(self, commit: Checkpoint, *, earlier_end: int, waiting_since_ms: int) -> "Pace":
        """Add a commit. `earlier_end` is the log's end in the reading before, because newer records may have come after it."""
        backlog_since_ms = self._backlog_since(commit, earlier_end - commit.committed, waiting_since_ms)
        troughs = () if backlog_since_ms is None else self._troughs(commit)
        return Pace(_appended(self.checkpoints, commit), backlog_since_ms, troughs)

    def without_lag(self, at_ms: int, end: int) -> "Pace":
        return Pace(_appended(self.checkpoints, Checkpoint(at_ms, end, end)), None, self.troughs)

    def interrupted(self) -> "Pace":
        return Pace(troughs=self.troughs)

    def after_jump(self, records: int) -> "Pace":
        """Keep a jump of the committed offset out of the rates."""
        checkpoints = tuple(checkpoint._replace(committed=checkpoint.committed + records) for checkpoint in self.checkpoints)
        return self._replace(checkpoints=checkpoints)

    def _backlog_since(self, commit: Checkpoint, left: int, waiting_since_ms: int) -> int | None:
        """Decide whether the records that a commit has left are a backlog. Timestamps cannot, because producers choose those."""
        if left <= 0:
            return None
        if not self.checkpoints:
            return self.backlog_since_ms or waiting_since_ms
        first, last = self.checkpoints[0], self.checkpoints[-1]
        consumed_per_second = (commit.committed - first.committed) * 1000 / max(1, commit.at_ms - first.at_ms)
        is_large = left > max(1, consumed_per_second * COMMIT_SECONDS)
        if self.has_backlog:
            is_shrinking = commit.lag < last.lag
            return self.backlog_since_ms if is_large or is_shrinking else None
        if not is_large:
            return None
        # The last checkpoint belongs to the backlog only if some of the records that waited then are still unread.
        return last.at_ms if commit.committed < last.end else max(waiting_since_ms, last.at_ms + 1)

    def _troughs(self, commit: Checkpoint) -> tuple[Checkpoint, ...]:
        """Return the troughs after a commit that leaves a backlog. The first is the checkpoint before the backlog."""
        if not self.has_backlog:
            return self.checkpoints[-1:]
        if len(self.checkpoints) < 2:
            return self.troughs
        previous, last = self.checkpoints[-2:]
        is_trough = previous.lag > last.lag < commit.lag
        return (*self.troughs[-1:], last) if is_trough else self.troughs


def _appended(checkpoints: tuple[Checkpoint, ...], newest: Checkpoint) -> tuple[Checkpoint, ...]:
    """Add a checkpoint, and keep only as many as a rate over `WINDOW_MS` needs."""
    kept = [checkpoint for checkpoint in checkpoints if checkpoint.at_ms < newest.at_ms]
    if len(kept) >= 2 and kept[-1].at_ms - kept[-2].at_ms < WINDOW_MS / 2:
        kept.pop()
    while len(kept) >= 2 and newest.at_ms - kept[1].at_ms >= WINDOW_MS:
        kept.pop(0)
    return (*kept, newest)
