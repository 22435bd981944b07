"""Tests how the time of a record is estimated from the growth of its log."""

import pytest
from tinykraft_cluster.timeline import POINTS_MAX, Point, Timeline


def timeline_of(*ends: int) -> Timeline:
    """Return a timeline that has seen these log ends, one each second."""
    timeline = Timeline()
    for second, end in enumerate(ends):
        timeline.add_end(Point(end, second * 1000))
    return timeline


def test_record_is_dated_between_the_polls_around_it_even_after_an_idle_period() -> None:
    timeline = timeline_of(5, 6, 6, 6, 6, 8)
    assert [timeline.estimate(offset) for offset in range(4, 9)] == [None, (500, 1000), (4250, 1000), (4750, 1000), None]


def test_fetched_record_dates_the_backlog_that_is_older_than_the_timeline() -> None:
    timeline = timeline_of(100, 100)
    timeline.add_record(Point(0, -100_000))
    assert timeline.estimate(50) == (-49_500, 100_000)


def test_truncated_log_starts_a_new_timeline() -> None:
    assert timeline_of(0, 10, 20, 5, 6).points == [(5, 3000), (6, 4000)]


def test_points_of_two_hours_are_bounded_and_date_every_record_within_a_fifth_of_its_age() -> None:
    seconds = 7200
    timeline = timeline_of(*(second**2 for second in range(seconds + 1)))
    assert len(timeline.points) == POINTS_MAX
    for age in (10, 60, 600, 3600, 7000):
        estimate = timeline.estimate((seconds - age) ** 2)
        assert estimate is not None
        assert seconds - estimate.at_ms / 1000 == pytest.approx(age, rel=0.2)
