"""Measures a partition's rates from commit to commit, and decides whether its backlog shrinks or grows."""

import math
from collections.abc import Sequence
from typing import NamedTuple

from tinykraft_cluster.delays import RATE_TOLERANCE, TRAILING_MS
from tinykraft_cluster.pace import Checkpoint, Pace
from tinykraft_cluster.readings import WINDOW_MS
from tinykraft_cluster.samples import SPAN_MIN_MS
from tinykraft_cluster.verdicts import Status


class Rates(NamedTuple):
    """Records per second."""

    produced: float
    consumed: float


def trend_of(pace: Pace) -> Status:
    """Decide whether a backlog shrinks. Growth must last for a whole window, so that one burst of records is no alarm."""
    rates = backlog_rates(pace)
    if rates is None:
        return Status.UNKNOWN
    first, *_, last = _backlog_checkpoints(pace)
    is_trailing = last.lag <= rates.consumed * TRAILING_MS / 1000
    if is_trailing and math.isclose(rates.consumed, rates.produced, rel_tol=RATE_TOLERANCE):
        return Status.CAUGHT_UP
    if rates.consumed > rates.produced:
        return Status.CATCHING_UP
    if is_trailing or last.at_ms - first.at_ms < WINDOW_MS:
        return Status.UNKNOWN
    return Status.FALLING_BEHIND


def backlog_rates(pace: Pace) -> Rates | None:
    """Return the latest rates in a backlog. If records come in bursts, their rate is the average from one burst to the next."""
    rates = rates_between(_backlog_checkpoints(pace))
    if rates is None or len(pace.troughs) < 2:
        return rates
    earlier, later = pace.troughs
    last = pace.checkpoints[-1]
    period_ms = later.at_ms - earlier.at_ms
    elapsed_ms = last.at_ms - later.at_ms
    has_bursts = period_ms >= WINDOW_MS and elapsed_ms < 2 * period_ms
    if not has_bursts:
        return rates
    previous_rate = (later.end - earlier.end) * 1000 / period_ms
    present_rate = (last.end - later.end) * 1000 / max(period_ms, elapsed_ms)
    return Rates(max(previous_rate, present_rate), rates.consumed)


def _backlog_checkpoints(pace: Pace) -> list[Checkpoint]:
    since_ms = pace.backlog_since_ms
    return [] if since_ms is None else [checkpoint for checkpoint in pace.checkpoints if checkpoint.at_ms >= since_ms]


def rates_between(checkpoints: Sequence[Checkpoint]) -> Rates | None:
    """Return the rates from the first checkpoint to the last, or None if they are too close together."""
    if not checkpoints or checkpoints[-1].at_ms - checkpoints[0].at_ms < SPAN_MIN_MS:
        return None
    first, last = checkpoints[0], checkpoints[-1]
    seconds = (last.at_ms - first.at_ms) / 1000
    return Rates(max(0, last.end - first.end) / seconds, max(0, last.committed - first.committed) / seconds)
