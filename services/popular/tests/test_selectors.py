"""Reading a day's ten best articles from a real Valkey.

An article is ranked only on its day of creation (in Seoul), with 3 points for each like of that day, 2 for a comment and 1 for a
view.
"""

from datetime import UTC, date, datetime, timedelta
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
        history.like(seoul(day, "12:00:00"), user_id=str(user + 1))
    return history


def ranked(day: date = DAY) -> list[str]:
    return [item["article_id"] for item in selectors.daily_list(day).items]


def test_item_has_the_score_and_the_counts_behind_it(feed) -> None:
    history = article(100, 2)
    history.comment(seoul(1, "13:00:00"))
    history.view(seoul(1, "13:00:00"))
    feed.deliver(*history.events)
    (item,) = selectors.daily_list(DAY).items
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


def test_unlike_after_midnight_does_not_change_the_top_ten(feed) -> None:
    """Number 11 has one point less than number 10, so the unlike would swap them if it counted."""
    articles = {number: article(number, 20 - number) for number in range(1, 13)}
    articles[11].comment(seoul(1, "13:00:00"))  # 27 + 2 points: one less than number 10 has
    for history in articles.values():
        feed.deliver(*history.events)
    assert ranked() == [str(number) for number in range(1, 11)]
    feed.deliver(articles[10].unlike(seoul(2, "00:00:00")))
    assert ranked() == [str(number) for number in range(1, 11)]


@pytest.mark.ci
def test_an_unlike_of_number_10_at_the_last_second_counts(feed) -> None:
    articles = {number: article(number, 20 - number) for number in range(1, 13)}
    articles[11].comment(seoul(1, "13:00:00"))
    for history in articles.values():
        feed.deliver(*history.events)
    feed.deliver(articles[10].unlike(seoul(1, "23:59:59")))
    assert ranked() == [*(str(number) for number in range(1, 10)), "11"]


def test_an_article_belongs_to_the_day_it_was_created_on(feed) -> None:
    last, first = History("100"), History("101")
    last.create(seoul(1, "23:59:59"))
    first.create(seoul(2, "00:00:00"))
    for history in (last, first):
        history.like(history.now)
        feed.deliver(*history.events)
    assert ranked(DAY) == ["100"]
    assert ranked(date(2026, 3, 2)) == ["101"]


def test_a_late_comment_event_of_the_day_still_counts(feed) -> None:
    """The event's own time counts, even if it was delayed past midnight or for a week."""
    history = article(100, 1)
    late = history.comment(seoul(1, "23:59:59"))
    feed.deliver(*history.article_events, article(101, 1, day=8).create(), late)
    assert [(item["article_id"], item["score"]) for item in selectors.daily_list(DAY).items] == [("100", 5)]


def test_title_edited_on_a_later_day_is_shown(feed) -> None:
    history = article(100, 1)
    history.update(seoul(4, "09:00:00"), title="새 제목")
    feed.deliver(*history.events)
    assert [item["title"] for item in selectors.daily_list(DAY).items] == ["새 제목"]


def test_next_article_moves_up_when_one_is_deleted(feed) -> None:
    articles = [article(number, 2) for number in range(1, 12)]
    for history in articles:
        feed.deliver(*history.events)
    assert ranked() == [str(number) for number in range(11, 1, -1)]
    feed.deliver(articles[10].delete(seoul(3, "09:00:00")))
    assert ranked() == [str(number) for number in range(10, 0, -1)]
    assert [item["rank"] for item in selectors.daily_list(DAY).items] == list(range(1, 11))


@pytest.mark.parametrize("damaged", ["", "no json"])
def test_corrupt_document_is_skipped(feed, client, damaged: str) -> None:
    first, second = article(100, 2), article(101, 1)
    feed.deliver(*first.events, *second.events)
    client.set(f"popular:{SHAPE}.1:document:article:100", damaged)
    assert [(item["rank"], item["article_id"]) for item in selectors.daily_list(DAY).items] == [(1, "101")]


def test_today_uses_the_boards_time_zone(settings) -> None:
    for zone in ("Pacific/Kiritimati", "Pacific/Pago_Pago"):
        settings.BOARD_ZONE = zone
        before = datetime.now(UTC)
        assert before.astimezone(ZoneInfo(zone)).date() <= selectors.today()
        assert selectors.today() <= datetime.now(UTC).astimezone(ZoneInfo(zone)).date()


def test_parse_day_accepts_only_iso_dates_of_the_last_seven_days(monkeypatch) -> None:
    monkeypatch.setattr(selectors, "today", lambda: DAY)
    assert selectors.parse_day(None) == DAY
    for days_ago in range(7):
        day = DAY - timedelta(days=days_ago)
        assert selectors.parse_day(day.isoformat()) == day
    for text in ("2026-03-02", "2026-02-22"):
        with pytest.raises(NotFound, match="2026-02-23 to 2026-03-01"):
            selectors.parse_day(text)
    for text in ("yesterday", "", "20260301", "2026-W09-7", "2026-02-30", "2026-03-01T00:00", "\x00"):
        with pytest.raises(BadInput) as caught:
            selectors.parse_day(text)
        assert caught.value.field == "date"


def test_valkey_outage_raises_unavailable(tmp_path, settings) -> None:
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        selectors._store.cache_clear()
        assert selectors.daily_list(DAY).items == []
        server.kill()
        with pytest.raises(Unavailable):
            selectors.daily_list(DAY)
