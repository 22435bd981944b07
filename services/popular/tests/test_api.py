"""GET /v1/popular, which returns a day's highest-ranked articles, through Django's test client.

A like scores three points. Days are those of Seoul, and today is 2026-03-03.
"""

from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
import yaml
from board_rules import site_zone
from django.test import Client
from event_histories import History
from noted_versions import Notes, notes
from openapi_suite import served
from popular import selectors
from popular.urls import urlpatterns
from private_reading import reading
from servicekit.projections.projecting import configured_projection

__all__ = ["notes", "reading"]
WEIGHTS = {"like": 3, "comment": 2, "view": 1}


@pytest.fixture
def web(set_clock) -> Client:
    set_clock(datetime.fromisoformat("2026-03-03T23:00+09:00"))
    return Client()


def liked(number: int, at: str) -> History:
    """Return the history of an article with this id that was created at this time in Seoul, and has one like."""
    history = History(str(number))
    history.create(datetime.fromisoformat(at).replace(tzinfo=ZoneInfo("Asia/Seoul")), title=f"글 {number}")
    history.like()
    return history


def test_response_has_the_ranked_articles_of_the_requested_day(web: Client, feed) -> None:
    feed.deliver(*liked(9007199254740993, "2026-03-01T12:00:00").events, *liked(100, "2026-03-02T12:00:00").events)
    response = web.get("/v1/popular?date=2026-03-01")
    assert response.status_code == 200
    body = response.json()
    assert body["date"] == "2026-03-01"
    assert body["weights"].items() >= WEIGHTS.items()
    assert body["may_be_stale"] is True  # No consumer has reported, and no article service runs.
    expected = {
        "rank": 1,
        # The id is a string, because it is too large for a JavaScript number.
        "article_id": "9007199254740993",
        "board_id": "1",
        "title": "글 9007199254740993",
        "writer_id": "5",
        "score": 3,
        "like_count": 1,
        "comment_count": 0,
        "view_count": 0,
    }
    (item,) = body["items"]
    assert item.items() >= expected.items()
    assert item["explanation"][0] == {"name": "likes", "count": 1, "weight": 3, "points": 3}


def test_item_has_its_date_and_its_present_totals(web: Client, feed) -> None:
    history = liked(100, "2026-03-01T12:00:00")
    feed.deliver(*history.events, history.comment(history.now + timedelta(days=1)))
    (item,) = web.get("/v1/popular?date=2026-03-01").json()["items"]
    assert datetime.fromisoformat(item["created_at"]) == history.created_at
    assert item["totals"].items() >= {"like_count": 1, "comment_count": 1, "view_count": 0}.items()
    assert item["comment_count"] == 1


@pytest.mark.parametrize(("query", "length"), [({}, 10), ({"limit": 1}, 1), ({"limit": 11}, 11), ({"limit": 100}, 12)])
def test_limit_sets_the_length_of_a_list(web: Client, feed, query: dict[str, int], length: int) -> None:
    for number in range(100, 112):
        feed.deliver(*liked(number, "2026-03-03T12:00:00").events)
    for ranking in ({}, {"period": "7d"}):
        assert len(web.get("/v1/popular", query | ranking).json()["items"]) == length


@pytest.mark.parametrize("text", ["0", "101", "ten"])
def test_invalid_limit_gets_a_400_that_names_the_field(web: Client, text: str) -> None:
    response = web.get("/v1/popular", {"limit": text})
    assert (response.status_code, response.json()["errors"][0]["field"]) == (400, "limit")


def test_date_defaults_to_today(web: Client, feed) -> None:
    feed.deliver(*liked(100, "2026-03-03T00:00:00").events)
    response = web.get("/v1/popular").json()
    assert response["date"] == "2026-03-03"
    assert [item["article_id"] for item in response["items"]] == ["100"]


def test_today_begins_at_midnight_in_the_zone_that_web_has_announced(web: Client, feed, set_clock) -> None:
    feed.deliver(*liked(100, "2026-03-03T12:00:00").events)  # In New York that is 22:00 on the 2nd.

    def today_at(time: str) -> tuple[str, int]:
        set_clock(datetime.fromisoformat(time))
        body = web.get("/v1/popular").json()
        return body["date"], len(body["items"])

    assert today_at("2026-03-03T23:59:59.999+09:00") == ("2026-03-03", 1)
    assert today_at("2026-03-04T00:00+09:00") == ("2026-03-04", 0)
    site_zone.announce("America/New_York")
    assert today_at("2026-03-02T23:59:59.999-05:00") == ("2026-03-02", 1)
    assert today_at("2026-03-03T00:00-05:00") == ("2026-03-03", 0)


def test_the_zone_outlasts_an_emptied_valkey_and_a_guessed_one_is_marked(web: Client, client, monkeypatch) -> None:
    def today() -> tuple[str, bool]:
        body = web.get("/v1/popular").json()
        return body["date"], body["may_be_stale"]

    site_zone.announce("Pacific/Kiritimati")
    assert today() == ("2026-03-04", False)
    client.flushall()
    assert today() == ("2026-03-04", False)
    monkeypatch.setattr(site_zone, "announced", site_zone.Announced())  # As after a restart.
    assert today() == ("2026-03-03", True)


def test_a_day_without_points_is_empty(web: Client) -> None:
    body = web.get("/v1/popular?date=2026-03-02").json()
    assert body.pop("weights").items() >= WEIGHTS.items()
    assert body == {"date": "2026-03-02", "items": [], "may_be_stale": False}


@pytest.mark.parametrize("text", ["tomorrow", "", "2026-13-01", "2026-3-1"])
def test_invalid_date_gets_a_400_that_names_the_field(web: Client, text: str) -> None:
    response = web.get("/v1/popular", {"date": text})
    assert response.status_code == 400
    assert response["Content-Type"] == "application/problem+json"
    assert [error["field"] for error in response.json()["errors"]] == ["date"]


@pytest.mark.parametrize("text", ["2026-03-04", "2026-02-24"])
def test_date_outside_the_last_seven_days_gets_a_404(web: Client, text: str) -> None:
    response = web.get("/v1/popular", {"date": text})
    assert (response.status_code, response["Content-Type"]) == (404, "application/problem+json")


def test_valkey_outage_gets_a_503_with_retry_after(web: Client, settings) -> None:
    settings.VALKEY_URL = "redis://127.0.0.1:1/0"
    selectors._store.cache_clear()
    response = web.get("/v1/popular")
    assert response.status_code == 503
    assert response["Content-Type"] == "application/problem+json"
    assert int(response["Retry-After"]) >= 1


@pytest.mark.usefixtures("reading")
def test_noted_articles_stay_away_with_and_without_their_owner(
    web: Client, feed, store, owners, notes: Notes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("board_rules.reading.lag.is_relay_behind", lambda owner: False)
    deleted, edited, _ = histories = [liked(number, "2026-03-03T12:00:00") for number in (103, 102, 101)]
    for history in histories:
        feed.deliver(*history.events)
    owners.know(*histories)
    store.mark_ends(configured_projection().partitions)
    deleted.delete()
    edited.update(title="-")
    notes.add("article.deleted", 103, 2)
    notes.add("article.updated", 102, 2)
    assert [item["title"] for item in web.get("/v1/popular").json()["items"]] == ["-", "글 101"]
    owners.is_down = True
    assert [item["title"] for item in web.get("/v1/popular").json()["items"]] == ["글 101"]
    notes.has_gap = True
    assert web.get("/v1/popular").status_code == 503


def test_openapi_document_has_every_path(web: Client) -> None:
    paths = yaml.safe_load(web.get("/v1/openapi").content)["paths"]
    assert set(paths) == {path for path, _ in served(urlpatterns)} >= {"/v1/popular", "/v1/comparison", "/v1/replays"}
    assert {parameter["name"] for parameter in paths["/v1/popular"]["get"]["parameters"]} == {"date", "period", "limit", "Prefer"}


@pytest.mark.parametrize("path", ["/v1/popular", "/v1/popular?period=7d"])
def test_lagging_ranking_is_confirmed_and_filled_up(web: Client, feed, store, owners, path: str) -> None:
    histories = [liked(number, "2026-03-03T12:00:00") for number in range(112, 100, -1)]
    for history in histories:
        feed.deliver(*history.events)
    owners.know(*histories)
    histories[0].hide()
    histories[1].delete()
    histories[2].update(title="-")
    body = web.get(path).json()
    assert [item["title"] for item in body["items"]] == ["-", *(f"글 {number}" for number in range(109, 100, -1))]
    assert body["may_be_stale"] is False

    owners.requests.clear()
    store.mark_ends(configured_projection().partitions)
    assert web.get(path).json()["may_be_stale"] is False
    assert owners.requests == []
