"""Tests of the leak detection in growth.py, with made-up resource curves.

`problems` takes the samples of a long run and reports the curves that leak. A curve is named "kind:subject", and must level off
unless growth.py allows otherwise. Each case gives one curve's value by day, over 400 days with one post a day.
"""

from collections.abc import Callable

import pytest
from year.growth import MB, problems


@pytest.mark.parametrize(
    ("name", "value_on", "is_reported"),
    [
        ("memory:web", lambda day: 90 * MB + min(day, 100) * MB / 10, False),  # A cache that fills up.
        ("memory:web", lambda day: 90 * MB + day * 32 * 1024, True),
        ("descriptors:broker-1", lambda day: 160 + day // 20, True),
        ("rows:web visit", lambda day: min(day, 180), False),
        ("rows:web visit", lambda day: day, True),
        ("bytes:database article", lambda day: day * 2000, False),  # A database may grow with the posts,
        ("bytes:database article", lambda day: day * day * 20, True),  # but not faster.
        # Segments that come and go.
        ("files:topic board.delayed.web-jobs", lambda day: 12 if day < 300 else 27 + day % 4 * 12, False),
        ("files:topic board.delayed.web-jobs", lambda day: 12 + day // 30 * 12, True),
        ("restarts:all", lambda day: day == 7, True),  # Any restart is reported.
    ],
)
def test_only_growth_beyond_the_content_is_reported(name: str, value_on: Callable[[int], float], is_reported: bool) -> None:
    samples = [{"hours": day * 24.0, "posts": day, name: value_on(day)} for day in range(1, 401)]
    assert bool(problems(samples)) == is_reported
