"""The rule of every list of GET /v1/popular: present points, from different people other than the author."""

import random
from dataclasses import replace
from datetime import datetime, timedelta
from unittest.mock import Mock

import pytest
from board_events import article
from django.test import Client
from event_histories import BEGIN, History, id_of
from fake_owners import article_state
from hypothesis import HealthCheck, given
from hypothesis import settings as hypothesis_settings
from hypothesis import strategies as st
from popular import people, projection, selectors, tasks
from reading_suite import Feed, ranked
from servicekit.envelope import Envelope

AUTHOR = "5"
DAY = timedelta(days=1)


@pytest.fixture
def listed(monkeypatch: pytest.MonkeyPatch, set_clock):
    """Return a function that gives the likers, commenters and viewers of each listed article, best first.

    Without a period it reads seven days, and checks that the list of the articles' day is the same.
    """
    monkeypatch.setattr(selectors, "is_behind", lambda *_, **__: False)

    def read(period: str | None = None, at: datetime = BEGIN + 3 * DAY) -> dict[str, tuple[int, int, int]]:
        set_clock(at)
        items = Client().get("/v1/popular", {"period": period or "7d"}).json()["items"]
        if period is None:
            assert Client().get("/v1/popular", {"date": BEGIN.date()}).json()["items"] == items
        assert all(sum(term["points"] for term in item["explanation"]) == item["score"] for item in items)
        return {item["article_id"]: (item["like_count"], item["comment_count"], item["viewer_count"]) for item in items}

    return read


def post(article_id: str = "100", at: datetime = BEGIN) -> History:
    history = History(article_id)
    history.create(at)
    return history


def changed(event: Envelope, **fields: object) -> Envelope:
    return replace(event, data={**event.data, **fields})


def test_each_person_counts_once_and_the_author_never(feed, listed) -> None:
    liked, noisy = post("100"), post("101")
    liked.like()
    noisy.like(user_id=AUTHOR)
    for writer_id in (AUTHOR, "9") * 3:
        noisy.comment(writer_id=writer_id)
    feed.deliver(*liked.events, *noisy.events)
    assert list(listed().items()) == [("100", (1, 0, 0)), ("101", (0, 1, 0))]


def test_reloading_earns_no_points_but_stays_in_the_view_counts(feed, listed) -> None:
    liked, by_author, by_guest = post("100"), post("101"), post("102")
    feed.deliver(*liked.events, *by_author.events, *by_guest.events)
    for number in range(1, 6):
        feed.deliver(liked.like(user_id=f"1{number}"), changed(liked.view(), viewer_count=number))
    for _ in range(24):
        feed.deliver(changed(by_author.view(), viewer_count=0), changed(by_guest.view(), viewer_count=1))
    assert list(listed().items()) == [("100", (5, 0, 5)), ("102", (0, 0, 1))]
    item = Client().get("/v1/popular?period=7d").json()["items"][1]
    assert (item["score"], item["view_count"], item["explanation"][2]["count"]) == (1, 24, 1)


def test_without_a_number_of_viewers_views_count_up_to_the_likers_and_commenters(feed, listed) -> None:
    history = post()
    feed.deliver(*history.events, history.view(), history.like(user_id=AUTHOR), history.comment(writer_id=AUTHOR))
    assert listed() == {}
    feed.deliver(history.like(user_id="7"), history.comment(writer_id="8"))
    for viewers in (1, 2, 2):
        assert listed() == {"100": (1, 1, viewers)}
        feed.deliver(history.view())


def test_counted_viewers_are_not_estimated_even_if_there_are_none(feed, listed) -> None:
    history = post()
    outdated = history.view()
    feed.deliver(*history.events, history.like(), changed(history.view(), viewer_count=0), outdated)
    assert listed() == {"100": (1, 0, 0)}


def test_emptied_article_is_in_no_list_until_it_is_written_again(feed, listed, store) -> None:
    history = post()
    feed.deliver(*history.events, history.like(), history.update(title="[deleted]"))
    assert listed() == {"100": (1, 0, 0)}  # A title says nothing.
    feed.deliver(changed(history.update(), is_emptied=True))
    assert listed() == {}
    assert ranked(store, "current:2026-03-01") == []
    feed.deliver(history.update())
    assert listed() == {"100": (1, 0, 0)}


def test_lagging_period_leaves_out_what_the_article_service_calls_emptied(feed, listed, monkeypatch) -> None:
    history = post()
    feed.deliver(*history.events, history.like())
    history.update()
    monkeypatch.setattr(selectors, "is_behind", lambda *_, **__: True)
    for is_emptied, expected in ((False, ["100"]), (True, [])):
        states = {100: {**article_state(history), "is_emptied": is_emptied}}
        monkeypatch.setattr(selectors, "current_articles", Mock(return_value=states))
        assert list(listed()) == expected


def test_points_come_and_go_after_midnight(feed, listed) -> None:
    evening = datetime.fromisoformat("2026-03-01T23:55+09:00")
    history = post(at=evening)
    feed.deliver(*history.events, history.like(evening + DAY / 4), history.comment(), changed(history.view(), viewer_count=1))
    assert listed("24h", evening + DAY / 2) == {"100": (1, 1, 1)}
    feed.deliver(history.hide(evening + 2 * DAY))
    assert listed() == {}
    feed.deliver(history.unlike(), history.uncomment(comment_id="1001"), history.update())
    assert listed() == {"100": (0, 0, 1)}


@pytest.mark.parametrize(("period", "days"), [("24h", 1), ("7d", 7), ("30d", 30)])
@pytest.mark.parametrize("created", ["2026-03-07T23:30-05:00", "2026-10-31T23:30-04:00"])
def test_period_ends_exactly_also_when_the_clocks_change(feed, listed, set_clock, created, period, days) -> None:
    created_at = datetime.fromisoformat(created)
    history = post(id_of(created_at), created_at)
    feed.deliver(*history.events, history.like())
    end = history.created_at + days * DAY
    set_clock(end)
    tasks.prune()
    assert list(listed(period, end)) == [history.article_id]
    assert listed(period, end + timedelta(milliseconds=1)) == {}


def test_articles_just_before_the_period_do_not_crowd_out_the_others(feed, listed) -> None:
    for history in (post("99", BEGIN + DAY / 4), *(post(str(number)) for number in range(100, 111))):
        feed.deliver(*history.events, history.like())
    assert list(listed("24h", BEGIN + DAY * 1.1)) == ["99"]


def test_new_author_stops_counting_and_the_former_one_begins(feed, listed) -> None:
    history = post()
    feed.deliver(*history.events, history.like(user_id="7"), history.comment(writer_id=AUTHOR))
    assert listed() == {"100": (1, 0, 0)}
    feed.deliver(changed(history.update(), writer_id="7"))
    assert listed() == {"100": (0, 1, 0)}


def test_neither_the_document_nor_what_an_event_loads_grows_with_the_comments(feed, client, monkeypatch) -> None:
    history = post()
    feed.deliver(*history.events)
    sizes = []
    for writer_id in range(10, 40):
        feed.deliver(history.comment(writer_id=str(writer_id)))
        sizes.append(client.strlen(f"popular:{projection.SHAPE}.1:document:article:100"))
    assert sizes[10] == sizes[-1] > 0

    spy = Mock(wraps=people.take_commenter)
    monkeypatch.setattr(people, "take_commenter", spy)
    feed.deliver(history.uncomment(comment_id="1001"))
    document, *_ = spy.call_args.args
    assert document["entries"].found.keys() == {"comment:1001", "writer:10"}


@pytest.mark.parametrize("query", ["period=", "period=1y", "period=7d&date=2026-03-01"])
def test_invalid_period_gets_a_400_that_names_the_field(query: str) -> None:
    response = Client().get(f"/v1/popular?{query}")
    assert (response.status_code, response.json()["errors"][0]["field"]) == (400, "period")


STEPS = st.tuples(
    st.sampled_from(["like", "comment", "comment", "remove", "hide"]), st.sampled_from([AUTHOR, "6", "7"]), st.sampled_from("123")
)


@pytest.mark.full
@hypothesis_settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(steps=st.lists(STEPS, min_size=4, max_size=12), seed=st.integers())
def test_ranking_does_not_depend_on_order_duplicates_or_a_purge(client, store, listed, steps, seed: int) -> None:
    """A comment that is created again has been restored, or handed over to another writer."""
    history = post(id_of(BEGIN))
    likers: set[str] = set()
    visible: dict[str, Envelope] = {}
    for action, person, comment_id in steps:
        history.now += DAY / 6
        if action == "like":
            (history.unlike if person in likers else history.like)(user_id=person)
            likers ^= {person}
        elif action == "comment":
            history.comment_events[-1] = visible[comment_id] = changed(history.comment(writer_id=person), comment_id=comment_id)
        elif action == "hide":
            history.hide()
        elif visible.pop(comment_id, None):
            history.uncomment(comment_id=comment_id)
    view, content = changed(history.view(), viewer_count=1), history.update()
    history.article_events[-2] = view
    likes = {"like_count": len(likers), "like_version": history.like_version}
    likes |= {"article_id": history.article_id, "writer_id": AUTHOR, "liked_by_writer": AUTHOR in likers}
    purged = [view, content, replace(content, type=article.LIKES_COUNTED, data=likes)]
    purged += [changed(event, comment_version=history.comment_version) for event in visible.values()]
    shuffled = history.events * 2 + purged
    random.Random(seed).shuffle(shuffled)

    commenters = {event.data["writer_id"] for event in visible.values()}
    for log in (history.events, shuffled, purged):
        client.flushall()
        Feed(store).deliver(*log)
        assert listed() == {history.article_id: (len(likers - {AUTHOR}), len(commenters - {AUTHOR}), 1)}


def test_repeated_events_bring_back_no_like_comment_or_author(feed, listed) -> None:
    history = post()
    outdated = [*history.events, history.like(user_id="7"), history.comment()]
    feed.deliver(*outdated, history.like(user_id=AUTHOR), history.unlike(user_id="7"), history.uncomment(comment_id="1001"))
    feed.deliver(changed(history.update(), writer_id="7"))
    for event in outdated:
        feed.deliver(event)
        assert listed() == {"100": (1, 0, 0)}


def test_republished_count_that_names_nobody_keeps_the_authors_like_out(feed, listed) -> None:
    history = post()
    like = history.like(user_id=AUTHOR)
    counted = replace(like, type=article.LIKES_COUNTED, data={"article_id": "100", "like_count": 3, "like_version": 3})
    feed.deliver(*history.events, counted)
    assert listed() == {"100": (2, 0, 0)}


def test_deleted_article_is_not_listed_even_if_a_damaged_index_has_it(feed, listed, client) -> None:
    history = post()
    feed.deliver(*history.events, history.like())
    (index,) = client.keys("*:index:current:2026-03-01")
    scores = dict(client.zrange(index, 0, -1, withscores=True))
    feed.deliver(history.delete())
    client.zadd(index, scores)
    assert listed() == {}
