"""Tests of the older copies of the sample data, from which `board seed --posts` and the benchmark make a large board."""

from datetime import UTC, datetime, timedelta

import pytest
from board_cli.sample import generate
from board_cli.sample.copies import Copies
from servicekit.ids import made_at

NOW = datetime(2026, 6, 15, 20, 7, tzinfo=UTC)


def copies_at(now: datetime, count: int) -> Copies:
    return Copies(generate(["1", "2", "3"], "9", {"free": "1"}, now, count=30, crowd=5), count)


@pytest.mark.parametrize("count", [0, 1, 30, 31, 1000])
def test_there_are_exactly_as_many_posts_as_asked_for_and_each_comment_has_its_post(count: int) -> None:
    copies = copies_at(NOW, count)
    ids = [article["id"] for article in copies.articles()]
    assert len(ids) == len(set(ids)) == count
    assert {comment["article_id"] for comment in copies.comments()} <= set(ids)


def test_copies_are_older_than_the_sample_and_their_ids_agree_with_their_times() -> None:
    copies = copies_at(NOW, 100)
    assert {comment["parent_id"] for comment in copies.comments()} == {None}
    for record in (*copies.articles(), *copies.comments()):
        created_at = datetime.fromisoformat(record["created_at"])
        assert timedelta(days=10) < NOW - created_at < timedelta(days=380)
        assert abs(made_at(int(record["id"])) - created_at) <= timedelta(milliseconds=1)


def test_a_second_run_repeats_no_id() -> None:
    runs = [copies_at(NOW + timedelta(seconds=seconds), 100) for seconds in (0, 1)]
    ids = [article["id"] for copies in runs for article in (*copies.articles(), *copies.sample.articles)]
    assert len(set(ids)) == len(ids)
