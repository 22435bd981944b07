"""Estimates how long a group's records wait for a commit, and so when a commit is overdue.

Kafka does not report a consumer's commit interval, and a commit is visible only if it changes an offset. So the estimate comes
from the waits that were seen: the time from a record's arrival to the next change of the committed offset.
"""

from collections.abc import Collection
from typing import NamedTuple

from tinykraft_cluster.commits import Commits
from tinykraft_cluster.readings import WINDOW_MS

MARGIN_MS = 5000
# Until its commits have been seen, a consumer may be one that commits every two minutes.
COLD_TIMEOUT_MS = 135_000
# The accepted chance that all the waits seen so far were much shorter than the commit interval.
RISK = 0.01
# Among fewer waits than this, a single long one may be the rhythm.
ENOUGH_WAITS = 6


class Rhythm(NamedTuple):
    """The usual longest wait for a commit, which is None until one was seen, and the wait after which a commit is overdue."""

    wait_ms: int | None
    timeout_ms: float


def rhythm_of(partitions: Collection[Commits], interval_ms: int | None = None) -> Rhythm:
    """Return the rhythm of the partitions with the most commits. `interval_ms` is the commit interval, if it is known."""
    count = max((len(commits.waits_ms) for commits in partitions), default=0)
    busiest = [commits for commits in partitions if len(commits.waits_ms) == count]
    wait_ms = max((wait_ms for commits in busiest for wait_ms in usual_waits_ms(commits)), default=None)
    if interval_ms is not None:
        wait_ms = max(wait_ms or 0, interval_ms) if count >= ENOUGH_WAITS else interval_ms
        return Rhythm(wait_ms, timeout_after(wait_ms))
    if wait_ms is None:
        return Rhythm(None, COLD_TIMEOUT_MS)
    # A rare record may arrive just before a commit, so a few short waits prove little. The chance that `count` waits all stay
    # below a fraction of the interval is that fraction to the power of `count`. Waits are measured to about a second.
    possible_interval_ms = (wait_ms + 1000) / RISK ** (1 / count)
    # The interval is also no longer than the time between any two commits.
    limits_ms = [commits.shortest_gap_ms + MARGIN_MS for commits in busiest if commits.shortest_gap_ms is not None]
    longest_interval_ms = min(possible_interval_ms, COLD_TIMEOUT_MS, *limits_ms)
    return Rhythm(wait_ms, max(timeout_after(wait_ms), longest_interval_ms))


def timeout_after(wait_ms: int) -> int:
    """Return when a commit is overdue that usually comes within `wait_ms`. One commit may be missed."""
    return max(WINDOW_MS, 2 * wait_ms + MARGIN_MS)


def usual_waits_ms(commits: Commits) -> list[int]:
    """Return the waits without the longest, if that was a hang. A hang must not hide the next one."""
    if not commits.waits_ms:
        return []
    *others, longest = sorted(commits.waits_ms)
    is_confirmed = longest <= timeout_after(max(others, default=0))
    # The commit interval is no longer than the time between any two commits.
    limit_ms = min(COLD_TIMEOUT_MS, timeout_after(commits.shortest_gap_ms or COLD_TIMEOUT_MS))
    is_plausible = len(commits.waits_ms) < ENOUGH_WAITS and longest <= limit_ms
    return [*others, longest] if is_confirmed or is_plausible else others
