"""Follows the age of records at their commits, which is steady for the consumer of a retry topic, and grows for a slow one.

The rates cannot tell these apart if they are close, and restarts keep interrupting their measurement.
"""

from typing import NamedTuple

from tinykraft_cluster.events import MEMORY_MS

# Two rates count as equal if they differ by no more than this fraction. A delay then drifts by this fraction of the time.
RATE_TOLERANCE = 0.2
# A healthy consumer's commits may trail its reading by this much, for example if it commits the batch before the present one.
TRAILING_MS = 15_000


class Delay(NamedTuple):
    """The age of the oldest record that a commit at `at_ms` has covered, and the number of records that it has left."""

    at_ms: int
    age_ms: int
    left: int


def with_delay(delays: tuple[Delay, ...], newest: Delay, noise_ms: int) -> tuple[Delay, ...]:
    """Add a measurement, and return three: the baseline, the one that is furthest from it, and the newest.

    The baseline stays, so that even a slow drift adds up. `noise_ms` is how much the ages vary in a group that keeps up.
    """
    if not delays or newest.age_ms <= TRAILING_MS:
        return newest, newest, newest
    baseline, furthest, previous = delays
    drift_ms = newest.age_ms - baseline.age_ms
    # A burst makes the ages rise while it is read, but then fewer and fewer records are left.
    is_rising = drift_ms > 0 and newest.age_ms > furthest.age_ms and newest.left >= furthest.left
    if is_rising or (drift_ms < 0 and -drift_ms > abs(furthest.age_ms - baseline.age_ms)):
        furthest = newest
    was_backlog = -drift_ms > max(noise_ms, RATE_TOLERANCE * (newest.at_ms - baseline.at_ms))
    # A consumer that is too slow gets its delay little by little. One that is told to wait has it at once.
    is_step = previous.age_ms <= TRAILING_MS and drift_ms > noise_ms
    is_near = abs(drift_ms) <= noise_ms and baseline.age_ms > TRAILING_MS
    has_settled = not is_near and newest.at_ms - furthest.at_ms > MEMORY_MS / 2
    if was_backlog or is_step or has_settled:
        return newest, newest, newest
    return baseline, furthest, newest


def growing_at_ms(delays: tuple[Delay, ...], noise_ms: int) -> int | None:
    """Return when the delay and the backlog last reached a new peak. Return None if they have not grown, or are well past it."""
    if not delays:
        return None
    baseline, peak, newest = delays
    has_grown = min(peak.age_ms, newest.age_ms) - baseline.age_ms > noise_ms
    return peak.at_ms if has_grown and newest.left > (1 - RATE_TOLERANCE) * peak.left else None


def may_be_growing(delays: tuple[Delay, ...]) -> bool:
    """Return whether a delay that is still within the noise has just reached a new peak, as it would if it grew slowly."""
    baseline, peak, newest = delays
    # Measurements scatter by a second or two, so a peak counts only if it is not negligible beside the time that has passed.
    has_drifted = peak.age_ms - baseline.age_ms > RATE_TOLERANCE / 5 * (peak.at_ms - baseline.at_ms)
    return has_drifted and newest.at_ms - peak.at_ms <= TRAILING_MS


def steady_delay_ms(delays: tuple[Delay, ...], noise_ms: int) -> int | None:
    """Return the latest delay if it is steady, or else None."""
    if not delays:
        return None
    baseline, _, newest = delays
    span_ms = newest.at_ms - baseline.at_ms
    if min(span_ms, baseline.age_ms) <= TRAILING_MS:
        return None
    return newest.age_ms if abs(newest.age_ms - baseline.age_ms) <= min(noise_ms, RATE_TOLERANCE * span_ms) else None
