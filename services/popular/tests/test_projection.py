"""The pure functions that turn events into an article's document (its stored state) and its score.

`ranking.change(...).places` maps each sorted set to the article's score in it, where None removes the article.

`id_of(time)` is an id that encodes this creation time.
"""

import random
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from event_histories import BEGIN, History, deliveries, histories, id_of
from hypothesis import given
from hypothesis import strategies as st
from popular import consumers, projection, ranking
from popular.documents import Document, is_shown
from servicekit.envelope import Envelope
from servicekit.ids import IMPORT_MARK

SEOUL = ZoneInfo("Asia/Seoul")


def document(events: list[Envelope]) -> Document:
    """Apply the events in this order to an empty document, and return the result."""
    found: Document | None = None
    for event in events:
        found = consumers.group.handlers[event.type](found or {}, event)
    assert found is not None
    return found


def score(found: Document) -> float | None:
    """Return the score, which is the same in the sorted sets of the day and of the hour."""
    (points,) = set(ranking.change(found).places.values())
    return points


def seoul(day: int, clock: str) -> datetime:
    return datetime.fromisoformat(f"2026-03-{day:02}T{clock}").replace(tzinfo=SEOUL)


@given(st.data())
def test_document_does_not_depend_on_the_order_between_topics_or_on_duplicates(data: st.DataObject) -> None:
    history = data.draw(histories(views=True))
    assert document(data.draw(deliveries(history))) == document(history.events)


@given(histories(views=True), st.randoms(use_true_random=False))
@pytest.mark.ci
def test_document_does_not_depend_on_the_order_within_a_topic(history: History, rng: random.Random) -> None:
    shuffled = history.events * 2
    rng.shuffle(shuffled)
    assert document(shuffled) == document(history.events)


@pytest.mark.parametrize(
    ("likes", "comments", "views", "points"), [(0, 0, 0, 0), (1, 0, 0, 3), (0, 1, 0, 2), (0, 0, 1, 1), (4, 3, 7, 25)]
)
def test_like_scores_three_points_a_comment_two_and_a_view_one(likes: int, comments: int, views: int, points: int) -> None:
    history = History(id_of(BEGIN))
    history.create()
    for person in range(likes):
        history.like(user_id=f"1{person}")
    for person in range(comments):
        history.comment(writer_id=f"1{person}")
    view = history.view()
    found = document([*history.events, replace(view, data={**view.data, "viewer_count": views, "view_version": 2})])
    assert ranking.counts(found)[:3] == (likes, comments, views)
    assert score(found) == (points or None)


def test_an_article_is_in_the_sorted_sets_of_its_day_and_its_hour_in_utc() -> None:
    history = History("100")
    history.create(seoul(2, "08:59:59"))
    history.like(seoul(5, "09:00:00"))
    assert ranking.change(document(history.events)).places == {"current:2026-03-01": 3, "current:2026-03-01T23": 3}


@pytest.mark.parametrize("at", [seoul(1, "23:00:00"), seoul(5, "09:00:00")])
def test_deleted_article_leaves_its_ranking_even_on_a_later_day(at: datetime) -> None:
    history = History("100")
    history.create(seoul(1, "09:00:00"))
    history.like(seoul(1, "10:00:00"))
    history.delete(at)
    found = document(history.events)
    assert not is_shown(found)
    assert score(found) is None


def test_a_hidden_article_leaves_its_list_until_it_is_shown_again() -> None:
    history = History("100")
    history.create(seoul(1, "09:00:00"))
    history.like(seoul(1, "10:00:00"))
    history.hide(seoul(1, "11:00:00"))
    assert score(document(history.events)) is None
    history.update(seoul(2, "11:00:00"))
    assert score(document(history.events)) == 3


def test_view_of_a_pruned_article_does_not_recreate_its_document() -> None:
    """Its document has expired, and later views count for no list."""
    history = History(id_of(seoul(1, "09:00:00")))
    history.create(seoul(1, "09:00:00"))
    assert document([history.view(history.created_at + projection.KEPT_FOR + timedelta(seconds=1))]) == {}


def test_article_with_only_counts_is_not_ranked() -> None:
    history = History("100")
    history.create()
    event = history.comment()
    found: dict[str, Any] = document([event])
    assert not is_shown(found)
    assert ranking.change(found).places == {}


def test_an_article_that_is_restored_on_another_board_has_its_points_again() -> None:
    history = History("100")
    history.create(seoul(1, "10:00")), history.like(), history.hide(), history.move("2")
    assert score(document(history.events)) is None
    history.update(seoul(3, "10:00"))
    found = document(history.events)
    assert (score(found), found["content"]["board_id"]) == (3, "2")


def test_the_released_event_types_are_handled() -> None:
    released_types = {
        "article.created",
        "article.deleted",
        "article.hidden",
        "article.liked",
        "article.likes-counted",
        "article.unliked",
        "article.updated",
        "article.viewed",
        "comment.counted",
        "comment.created",
        "comment.deleted",
        "comment.updated",
    }
    assert released_types <= consumers.group.handlers.keys()


@pytest.mark.parametrize(("article_id", "points"), [(str(IMPORT_MARK), None), ("100", 3)])
def test_imported_article_is_in_no_ranking(article_id: str, points: int | None) -> None:
    history = History(article_id)
    assert score(document([history.create(), history.like()])) == points
