"""Parses the rate limits of posting from BOARD_POSTING_LIMITS, which is `off` or like `new-posts=3/1h,10/1d comments=off`."""

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import lru_cache

from servicekit.runtime import environment

VARIABLE = "BOARD_POSTING_LIMITS"
# `6/10m,15/1d` allows 6 in any 10 minutes, and 15 in any day. A name that the variable does not set keeps its default.
DEFAULTS = "new-posts=6/10m,15/1d new-comments=30/10m,200/1d posts=15/10m,100/1d comments=60/10m,600/1d"
OFF = "off"
NEW_ACCOUNT_AGE = timedelta(days=1)  # The limits with the prefix `new-` apply while an account is younger than this.
WINDOW_MAX = timedelta(days=1)
COUNT_MAX = 10_000
_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86_400}
_RATE = re.compile(r"(?P<count>[0-9]{1,5})/(?P<length>[0-9]{0,5})(?P<unit>[smhd])")  # 6/10m, or 6/m for 6/1m
_ALLOWED = f"{OFF}, or some of {DEFAULTS}; each is {OFF} or COUNT/TIME, with 1 to {COUNT_MAX} in 1s to 1d"


@dataclass(frozen=True)
class Rate:
    """A limit of `count` posts within any window of `seconds`."""

    count: int
    seconds: int

    def free_at(self, times: Sequence[float]) -> float:
        """Return the earliest time at which another post is allowed, given the ascending `times` of the earlier ones."""
        return times[-self.count] + self.seconds if len(times) >= self.count else 0.0


def configured() -> dict[str, list[Rate]]:
    """Return the rates for each name in DEFAULTS, with the variable's overrides. An invalid value exits the process."""
    return dict(_rates_for(os.environ.get(VARIABLE, "")))


@lru_cache(maxsize=1)  # Each post asks in its transaction, for which other writers may be waiting.
def _rates_for(value: str) -> dict[str, list[Rate]]:
    rates = _parse(DEFAULTS)
    if value.strip().lower() == OFF:
        return {name: [] for name in rates}
    try:
        changes = _parse(value)
    except ValueError:
        environment.refuse(VARIABLE, value, _ALLOWED)
    if not changes.keys() <= rates.keys():
        environment.refuse(VARIABLE, value, _ALLOWED)
    return rates | changes


def _parse(text: str) -> dict[str, list[Rate]]:
    """Parse `name=rates` pairs. Raises ValueError if the text is malformed."""
    prefix, *parts = re.split(r"([a-z-]+)\s*=", text.lower())  # `parts` alternates between a name and its rates.
    if prefix.strip():
        raise ValueError(text)
    return {name: _rates(re.findall(r"[^\s,;]+", rates)) for name, rates in zip(parts[::2], parts[1::2], strict=True)}


def _rates(words: list[str]) -> list[Rate]:
    """Parse the rates of one name. Raises ValueError if one is malformed or out of range."""
    if words == [OFF]:
        return []
    matches = [_RATE.fullmatch(word) for word in words]
    rates = [Rate(int(match["count"]), int(match["length"] or 1) * _UNITS[match["unit"]]) for match in matches if match]
    usable = [rate for rate in rates if 1 <= rate.count <= COUNT_MAX and 1 <= rate.seconds <= WINDOW_MAX.total_seconds()]
    if not words or len(usable) != len(words):
        raise ValueError(words)
    return rates
