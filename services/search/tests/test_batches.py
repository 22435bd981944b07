"""A batch of events gives the same index as one event at a time, with fewer statements."""

from itertools import pairwise
from typing import Any

import pytest
from django.db import transaction
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from search.consumers import group
from search.engines import Match, run
from search.entries import PLACE_MAX, Entries
from search.tables import LIVE
from searching import Index, post, saying
from servicekit.envelope import Envelope
from statements import statements_of


def varied_log() -> list[Envelope]:
    events = []
    for ending in ("hide", "delete", "update"):
        article, created = post("first")
        events += [created, article.comment(), article.move("2"), article.update(title="second"), article.comment()]
        events += [saying(article.edit_comment(), comment_id="1001", content="third")]
        events += [saying(article.uncomment(), comment_id="1002"), getattr(article, ending)()]
    return events


def contents() -> list[Any]:
    terms = ("first", "second", "third", ":article", ":comment", ":1:", ":2:")
    places = [LIVE.engine.find(Match([[term]], (), 0, PLACE_MAX), 100) for term in terms]
    return [run("SELECT * FROM live_entry ORDER BY article_id, comment_id"), places]


@pytest.mark.full
@settings(max_examples=12, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.data())
def test_any_split_into_batches_gives_the_same_index(index: Index, data: st.DataObject) -> None:
    log = varied_log()
    log = data.draw(st.permutations(log + log[:4]))
    log = log[: len(log) - data.draw(st.integers(0, 12))]  # Later events could conceal a difference.
    cuts = data.draw(st.sets(st.integers(1, len(log) - 1)))
    with transaction.atomic():
        for event in log:
            group.handlers[event.type](Entries(LIVE), event)
        expected = contents()
        transaction.set_rollback(True)
    with transaction.atomic():
        for start, end in pairwise([0, *sorted(cuts), len(log)]):
            index.indexing.apply_all([], log[start:end])
        assert contents() == expected
        transaction.set_rollback(True)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("size", [1, 10])
def test_statements_of_posts_and_comments(index: Index, size: int) -> None:
    articles, posts = zip(*(post() for _ in range(size)), strict=True)
    comments = [article.comment() for article in articles]
    assert len(statements_of(lambda: index.indexing.apply_all([], posts))) == 3 + 4 * size
    assert len(statements_of(lambda: index.indexing.apply_all([], comments))) == 3 + 3 * size
