"""Reading a day's ten best articles from a real Valkey.

A like is worth 3 points, a commenter 2 and a viewer 1. Days are those of Seoul.
"""

from datetime import date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from event_histories import History
from peers.valkey import valkey
from popular import selectors
from popular.projection import SHAPE
from servicekit.rest.problems import BadInput, NotFound, Unavailable

SEOUL = ZoneInfo("Asia/Seoul")
DAY = date(2026, 3, 1)


def seoul(day: int, clock: str) -> datetime:
    return datetime.fromisoformat(f"2026-03-{day:02}T{clock}").replace(tzinfo=SEOUL)


def article(number: int, likes: int, day: int = 1) -> History:
    """Return the history of an article that is created at nine and liked at noon."""
    history = History(str(number))
    history.create(seoul(day, "09:00:00"), title=f"글 {number}")
    for user in range(likes):
        history.like(seoul(day, "12:00:00"), user_id=str(user + 10))
    return history


def items(day: date = DAY, zone: ZoneInfo = SEOUL) -> list[dict]:
    return selectors.best(selectors.span_of_day(day, zone)).items


def ranked(day: date = DAY, zone: ZoneInfo = SEOUL) -> list[str]:
    return [item["article_id"] for item in items(day, zone)]


def test_item_has_the_score_and_the_counts_behind_it(feed) -> None:
    history = article(100, 2)
    history.comment(seoul(1, "13:00:00"))
    history.view(seoul(1, "13:00:00"))
    feed.deliver(*history.events)
    (item,) = items()
    expected = {
        "rank": 1,
        "article_id": "100",
        "board_id": "1",
        "title": "글 100",
        "writer_id": "5",
        "score": 9,
        "like_count": 2,
        "comment_count": 1,
        "view_count": 1,
    }
    assert item.items() >= expected.items()


def test_highest_score_comes_first_and_ties_go_to_the_newer_article(feed) -> None:
    for history in (article(100, 1), article(101, 3), article(9, 1), article(102, 0)):
        feed.deliver(*history.events)
    assert ranked() == ["101", "100", "9"]


def test_an_unlike_on_a_later_day_changes_the_top_ten(feed) -> None:
    articles = {number: article(number, 20 - number) for number in range(1, 13)}
    articles[11].comment(seoul(1, "13:00:00"))  # 27 + 2 points: one less than number 10 has
    for history in articles.values():
        feed.deliver(*history.events)
    assert ranked() == [str(number) for number in range(1, 11)]
    feed.deliver(articles[10].unlike(seoul(2, "00:00:00")))
    assert ranked() == [*(str(number) for number in range(1, 10)), "11"]


@pytest.mark.parametrize(
    ("zone", "midnight", "next_midnight"),
    [
        ("Asia/Seoul", "2026-03-01T00:00+09:00", "2026-03-02T00:00+09:00"),
        ("Asia/Kathmandu", "2026-03-01T00:00+05:45", "2026-03-02T00:00+05:45"),
        ("Pacific/Kiritimati", "2026-03-01T00:00+14:00", "2026-03-02T00:00+14:00"),
        ("America/New_York", "2026-11-01T00:00-04:00", "2026-11-02T00:00-05:00"),  # The day has 25 hours.
        ("America/New_York", "2026-03-08T00:00-05:00", "2026-03-09T00:00-04:00"),  # It has 23.
        ("America/Santiago", "2026-09-06T01:00-03:00", "2026-09-07T00:00-03:00"),  # The clocks skip midnight.
        ("Australia/Lord_Howe", "2026-04-05T00:00+11:00", "2026-04-06T00:00+10:30"),  # It has 24 hours and a half.
    ],
)
def test_an_article_belongs_to_the_day_it_was_created_on(feed, zone: str, midnight: str, next_midnight: str) -> None:
    start, end, moment = datetime.fromisoformat(midnight), datetime.fromisoformat(next_midnight), timedelta(milliseconds=1)
    for number, time in enumerate((start - moment, start, end - moment, end), start=100):
        history = History(str(number))
        feed.deliver(history.create(time), history.like())
    days = [start.date() + timedelta(days=offset) for offset in (-1, 0, 1)]
    assert [ranked(day, ZoneInfo(zone)) for day in days] == [["100"], ["102", "101"], ["103"]]


def test_better_articles_of_the_days_before_and_after_do_not_crowd_out_the_list(feed, monkeypatch) -> None:
    """They are of the same days in UTC."""
    monkeypatch.setattr(selectors, "CANDIDATES_MAX", selectors.SIZE)
    for number in range(100, 130):
        history = History(str(number))
        created = history.create(seoul(1, "23:59:59") if number % 2 else seoul(3, "00:00:00"))
        feed.deliver(created, history.like(), history.comment())
    feed.deliver(*article(99, 1, day=2).events)
    assert ranked(date(2026, 3, 2)) == ["99"]


def test_title_edited_on_a_later_day_is_shown(feed) -> None:
    history = article(100, 1)
    history.update(seoul(4, "09:00:00"), title="새 제목")
    feed.deliver(*history.events)
    assert [item["title"] for item in items()] == ["새 제목"]


def test_next_article_moves_up_when_one_is_deleted(feed) -> None:
    articles = [article(number, 2) for number in range(1, 12)]
    for history in articles:
        feed.deliver(*history.events)
    assert ranked() == [str(number) for number in range(11, 1, -1)]
    feed.deliver(articles[10].delete(seoul(3, "09:00:00")))
    assert ranked() == [str(number) for number in range(10, 0, -1)]
    assert [item["rank"] for item in items()] == list(range(1, 11))


@pytest.mark.parametrize("damaged", ["", "no json"])
def test_corrupt_document_is_skipped(feed, client, damaged: str) -> None:
    first, second = article(100, 2), article(101, 1)
    feed.deliver(*first.events, *second.events)
    client.set(f"popular:{SHAPE}.1:document:article:100", damaged)
    assert [(item["rank"], item["article_id"]) for item in items()] == [(1, "101")]


def test_parse_day_accepts_only_iso_dates_of_the_last_seven_days(set_clock) -> None:
    set_clock(seoul(1, "00:00:00"))
    assert selectors.parse_day(None, SEOUL) == DAY
    for days_ago in range(7):
        day = DAY - timedelta(days=days_ago)
        assert selectors.parse_day(day.isoformat(), SEOUL) == day
    for text in ("2026-03-02", "2026-02-22"):
        with pytest.raises(NotFound, match="2026-02-23 to 2026-03-01"):
            selectors.parse_day(text, SEOUL)
    for text in ("yesterday", "", "20260301", "2026-W09-7", "2026-02-30", "2026-03-01T00:00", "\x00"):
        with pytest.raises(BadInput) as caught:
            selectors.parse_day(text, SEOUL)
        assert caught.value.field == "date"


def test_valkey_outage_raises_unavailable(tmp_path, settings) -> None:
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        selectors._store.cache_clear()
        assert items() == []
        server.kill()
        with pytest.raises(Unavailable):
            items()
