"""Finds out whether a group reads each record after about the same delay, as the consumer of a retry topic does.

Such a group's lag rises and falls with the traffic, so its rates mislead. The age of the records that it commits stays the same.
"""

from typing import NamedTuple

from tinykraft_cluster.events import MEMORY_MS

# Two rates count as equal if they differ by no more than this fraction. A delay then drifts by this fraction of the time.
RATE_TOLERANCE = 0.2
# A healthy consumer's commits may trail its reading by this much, for example if it commits the batch before the present one.
TRAILING_MS = 15_000


class Delay(NamedTuple):
    """The age of the oldest record that a commit at `at_ms` has covered."""

    at_ms: int
    age_ms: int


def with_delay(delays: tuple[Delay, ...], newest: Delay, noise_ms: int) -> tuple[Delay, ...]:
    """Add a measurement, and return three: the baseline, the next baseline, and the newest.

    `noise_ms` is how much the ages vary in a group that keeps up.
    """
    if not delays or newest.age_ms <= TRAILING_MS:
        return newest, newest, newest
    baseline, successor, previous = delays
    drop_ms = baseline.age_ms - newest.age_ms
    was_backlog = drop_ms > max(noise_ms, RATE_TOLERANCE * (newest.at_ms - baseline.at_ms))
    # A consumer that is too slow gets its delay little by little. One that is told to wait has it at once.
    is_step = newest.age_ms - previous.age_ms > noise_ms
    if was_backlog or is_step:
        return newest, newest, newest
    # The baseline stays while the delay is near it, so that even a slow drift adds up and is found.
    if abs(drop_ms) <= noise_ms and baseline.age_ms > TRAILING_MS:
        return baseline, newest, newest
    if newest.at_ms - successor.at_ms > MEMORY_MS / 2:
        return successor, newest, newest
    return baseline, successor, newest


def steady_delay_ms(delays: tuple[Delay, ...], noise_ms: int) -> int | None:
    """Return the latest delay if it is steady, or else None."""
    if not delays:
        return None
    baseline, _, newest = delays
    span_ms = newest.at_ms - baseline.at_ms
    if min(span_ms, baseline.age_ms) <= TRAILING_MS:
        return None
    return newest.age_ms if abs(newest.age_ms - baseline.age_ms) <= min(noise_ms, RATE_TOLERANCE * span_ms) else None
