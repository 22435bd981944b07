"""The pure functions that turn events into an article's document (its stored state) and its score.

An article is ranked only on its day of creation, by the likes, comments and views of that day. `projection.change(...).places`
maps each ranking to the article's score in it, where None removes the article.

`id_of(time)` is an id that encodes this creation time.
"""

import random
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from event_histories import History, deliveries, histories, id_of
from hypothesis import given
from hypothesis import strategies as st
from popular import consumers, daily, projection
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


def daily_places(found: Document) -> dict[str, float | None]:
    return {index: points for index, points in projection.change(found).places.items() if index.startswith("day:")}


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


@given(histories(views=True))
def test_score_is_computed_from_the_last_counts_of_the_day_of_creation(history: History) -> None:
    """Each of `likes`, `comments` and `views` is the (version, count) of that day's last event of its kind."""
    day = history.created_at.astimezone(SEOUL).date()
    same_day = [event for event in history.events if event.time.astimezone(SEOUL).date() == day]
    likes = max(((e.data["like_version"], e.data["like_count"]) for e in same_day if "like_version" in e.data), default=(0, 0))
    comments = max(
        ((e.data["comment_version"], e.data["comment_count"]) for e in same_day if "comment_version" in e.data), default=(0, 0)
    )
    views = max(((e.data["view_version"], e.data["view_count"]) for e in same_day if "view_version" in e.data), default=(0, 0))
    expected = None if history.deleted else (likes[1] * 3 + comments[1] * 2 + views[1]) or None
    assert daily_places(document(history.events)) == {f"day:{day}": expected}


@pytest.mark.parametrize(
    ("likes", "comments", "views", "points"), [(0, 0, 0, 0), (1, 0, 0, 3), (0, 1, 0, 2), (0, 0, 1, 1), (4, 3, 7, 25)]
)
def test_like_scores_three_points_a_comment_two_and_a_view_one(likes: int, comments: int, views: int, points: int) -> None:
    history = History("100")
    history.create()
    for _ in range(likes):
        history.like()
    for _ in range(comments):
        history.comment()
    for _ in range(views):
        history.view()
    assert daily.counts(document(history.events))[:3] == (likes, comments, views)
    assert projection.score(document(history.events)) == points


@pytest.mark.parametrize(
    ("at", "counts"), [(seoul(1, "23:59:59.999"), True), (seoul(1, "23:59:59"), True), (seoul(2, "00:00:00"), False)]
)
@pytest.mark.parametrize("early", [True, False])
def test_a_day_ends_at_midnight_in_its_zone(at: datetime, counts: bool, early: bool) -> None:
    """It makes no difference whether the event arrives before or after that of the article."""
    history = History(id_of(seoul(1, "09:00:00")))
    history.create(seoul(1, "09:00:00"))
    history.like(at)
    history.comment(at)
    history.view(at)
    events = [*reversed(history.events)] if early else history.events
    assert projection.score(document(events)) == (6 if counts else 0)


def test_events_after_the_day_of_creation_are_in_no_daily_count() -> None:
    """The documents are equal whichever event arrives first."""
    history = History("100")
    history.create(seoul(1, "09:00:00"))
    history.comment(seoul(3, "09:00:00"))
    assert document(history.events) == document([*reversed(history.events)])
    assert "comments" not in document(history.events)


@pytest.mark.parametrize(
    ("zone", "created", "same_day", "next_day"),
    [
        # Clocks go back: the day has 25 hours.
        ("America/New_York", "2026-11-01T00:30:00-04:00", "2026-11-01T23:59:59-05:00", "2026-11-02T00:00:00-05:00"),
        # Clocks go forward: it has 23.
        ("America/New_York", "2026-03-08T00:30:00-05:00", "2026-03-08T23:59:59-04:00", "2026-03-09T00:00:00-04:00"),
        ("Asia/Seoul", "2026-03-08T00:30:00+09:00", "2026-03-08T14:59:59+00:00", "2026-03-08T15:00:00+00:00"),
    ],
)
def test_days_follow_the_time_zone_across_daylight_saving_changes(
    settings, zone: str, created: str, same_day: str, next_day: str
) -> None:
    history = History("100")
    history.create(datetime.fromisoformat(created))
    history.like(datetime.fromisoformat(same_day))
    history.like(datetime.fromisoformat(next_day))
    settings.BOARD_ZONE = zone
    found = document(history.events)
    assert found["content"]["day"] == created[:10]
    assert daily.counts(found)[:3] == (1, 0, 0)


@pytest.mark.parametrize("at", [seoul(1, "23:00:00"), seoul(5, "09:00:00")])
def test_deleted_article_leaves_its_ranking_even_on_a_later_day(at: datetime) -> None:
    history = History("100")
    history.create(seoul(1, "09:00:00"))
    history.like(seoul(1, "10:00:00"))
    history.delete(at)
    found = document(history.events)
    assert not is_shown(found)
    assert daily_places(found) == {"day:2026-03-01": None}


def test_a_hidden_article_leaves_its_list_until_it_is_shown_again() -> None:
    history = History("100")
    history.create(seoul(1, "09:00:00"))
    history.like(seoul(1, "10:00:00"))
    history.hide(seoul(1, "11:00:00"))
    assert daily_places(document(history.events)) == {"day:2026-03-01": None}
    history.update(seoul(2, "11:00:00"))
    assert daily_places(document(history.events)) == {"day:2026-03-01": 3}


def test_view_of_a_pruned_article_does_not_recreate_its_document() -> None:
    """Its document has expired, and later views count for no list."""
    history = History(id_of(seoul(1, "09:00:00")))
    history.create(seoul(1, "09:00:00"))
    assert document([history.view(history.created_at + timedelta(days=projection.DAYS_KEPT + 1))]) == {}


def test_article_with_only_counts_is_not_ranked() -> None:
    history = History("100")
    history.create()
    event = history.comment()
    found: dict[str, Any] = document([event])
    assert not is_shown(found)
    assert daily_places(found) == {}


def test_an_article_that_is_restored_on_another_board_has_its_points_again() -> None:
    history = History("100")
    history.create(seoul(1, "10:00")), history.like(), history.hide(), history.move("2")
    assert daily_places(document(history.events)) == {"day:2026-03-01": None}
    history.update(seoul(3, "10:00"))
    found = document(history.events)
    assert (daily_places(found), found["content"]["board_id"]) == ({"day:2026-03-01": 3}, "2")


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


@pytest.mark.parametrize(("article_id", "score"), [(str(IMPORT_MARK), None), ("100", 6)])
def test_imported_article_is_in_no_ranking(article_id: str, score: int | None) -> None:
    data = {"id": article_id, "board_id": "1", "title": "t", "writer_id": "5", "version": 1, "created_at": "2026-03-02T00:00:00Z"}
    found = projection.take_content({"likes": {"2026-03-02": [2, 2]}}, data, SEOUL, deleted=False)
    assert daily_places(found) == {"day:2026-03-02": score}
    found["current"] = {"totals": {}, "commenters": 3, "author_liked": False, "author_commented": False}
    assert projection.change(found).places["current:2026-03-02"] == score


def test_the_released_handlers_for_a_zone_do_what_the_consumers_do() -> None:
    history, released = History(id_of(seoul(1, "12:00"))), projection.handlers(SEOUL)
    for act in (history.create, history.like, history.comment, history.view, history.update, history.hide):
        act()
    assert released.keys() <= consumers.group.handlers.keys()
    found: Document = {}
    for count, event in enumerate(history.events, start=1):
        found = released[event.type](found, event)
        assert found.items() <= document(history.events[:count]).items()
        assert daily_places(found) == daily_places(document(history.events[:count]))
    assert daily.counts(found)[:3] == (1, 1, 1)
