"""Tests of `Changes`, the bounded record of recently changed articles from which reconnecting pages catch up.

`Changes(now)` starts recording at that time, in seconds. `take(article id, fields, time)` records a change, and returns whether
anything was new. `since(time)` returns the changes by article id, or None if the record does not reach back that far. `of`
returns what is known about these articles.
"""

from typing import Any

from board_web.shared.live import changes
from board_web.shared.live.changes import Changes


def test_changes_since_a_time_are_merged_per_article() -> None:
    known = Changes(now=10)
    assert known.take("1", {"like_count": 1}, 11) and known.take("2", {"like_count": 5}, 12)
    assert known.take("1", {"view_count": 3}, 13)
    assert known.since(10) == {"1": {"like_count": 1, "view_count": 3}, "2": {"like_count": 5}}
    assert known.since(12.5) == {"1": {"like_count": 1, "view_count": 3}}
    assert known.since(14) == {}
    assert known.of({"2": 10, "3": 10}) == {"2": {"like_count": 5}}


def test_unchanged_values_are_not_recorded_again() -> None:
    known = Changes(now=0)
    known.take("1", {"like_count": 1, "view_count": 3}, 1)
    assert not known.take("1", {"like_count": 1}, 2)
    assert known.since(1.5) == {}


def test_changes_older_than_the_retained_ones_are_reported_as_unknown(monkeypatch: Any) -> None:
    monkeypatch.setattr(changes, "ARTICLES_MAX", 2)
    known = Changes(now=10)
    assert known.since(9) is None
    for number in (1, 2, 3):
        known.take(str(number), {"like_count": number}, 10 + number)
    assert known.since(10.5) is None
    assert known.since(11) == {"2": {"like_count": 2}, "3": {"like_count": 3}}


def test_an_edit_is_flagged_only_for_the_pages_that_have_missed_it() -> None:
    known = Changes(now=10)
    known.take("1", {"version": 2}, 11, is_edit=True)
    known.take("1", {"view_count": 3}, 13)
    assert known.since(10) == known.of({"1": 11}) == {"1": {"version": 2, "view_count": 3, "is_edited": True}}
    assert known.since(12) == known.of({"1": 13}) == {"1": {"version": 2, "view_count": 3}}


def test_an_edit_is_flagged_even_if_another_update_has_brought_its_version() -> None:
    known = Changes(now=10)
    known.take("1", {"version": 2, "like_count": 1}, 11)
    assert known.take("1", {"version": 2, "like_count": 1}, 12, is_edit=True)
    assert known.since(12)["1"]["is_edited"]
    known.take("1", {"version": 3, "like_count": 2}, 13)
    assert known.since(13)["1"]["is_edited"]
