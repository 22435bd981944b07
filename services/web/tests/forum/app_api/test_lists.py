"""Tests that every list of the REST API has the same items, and that their counts of new comments are exact."""

import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any

import pytest
from board_services import BoardServices, Question, Refusal
from board_web.forum.app_api.lists import FoundItemOutput, FoundListOutput
from board_web.forum.notifications import service
from board_web.forum.pages import new_comments
from django.test import Client
from page_visitor import Visitor
from service_suite import client_of
from servicekit.envelope import format_time

Join = Callable[..., Visitor]
Json = dict[str, Any]
Write = Callable[..., Json]
COUNTS_PATH = "/v1/internal/comment-counts/new"
SOON = format_time(datetime.now(UTC) + timedelta(days=1))  # A post is unread only if it is newer than the account.


@pytest.fixture(autouse=True)
def _without_notifications(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(service, "put_with_token", lambda *arguments: {})


@pytest.fixture
def app(join: Join) -> Client:
    """The app of a member, whose `id` it has."""
    member = join("minji")
    client = client_of(int(member.id))
    client.id = member.id
    return client


@pytest.fixture
def write(services: BoardServices) -> Write:
    """Return a function that adds a comment to a post, each later than the one before."""
    seconds, began = count(1), datetime.now(UTC) + timedelta(days=2)
    return lambda post, **given: services.comment(
        post["id"], created_at=format_time(began + timedelta(seconds=next(seconds))), **given
    )


def mark_read(app: Client, post: Json, shown: list[Json] | None = None) -> None:
    body = {} if shown is None else {"comment_ids": [comment["id"] for comment in shown]}
    assert app.put(f"/v1/threads/{post['id']}/read", body, "application/json").status_code == 200


def new_in(app: Client, post: Json) -> list[str]:
    """Return the ids of the comments that the thread calls new, after checking that the list counts as many."""
    ids = [comment["id"] for comment in app.get(f"/v1/threads/{post['id']}").json()["comments"] if comment["is_new"]]
    (item,) = (item for item in app.get("/v1/home").json()["items"] if item["id"] == post["id"])
    assert item["new_comments"] == len(ids)
    return ids


def hit_of(post: Json, **given: Any) -> Json:
    ids = {"article_id": post["id"], "comment_id": None, "article_writer_id": post["writer_id"]}
    texts = {"title": {"text": post["title"], "marks": []}, "excerpt": {"text": "found", "marks": [[0, 5]]}}
    return ids | texts | {name: post[name] for name in ("board_id", "writer_id", "created_at")} | given


def test_own_hidden_and_blocked_comments_are_not_new(app: Client, join: Join, services: BoardServices, write: Write) -> None:
    post, pest = services.article(), join("pest")
    app.put(f"/v1/blocks/{pest.id}")
    mark_read(app, post)
    for _ in range(5):
        write(post, writer_id=app.id)
    assert new_in(app, post) == []
    write(post, hidden_reason="spam")
    blocked = write(post, writer_id=pest.id)
    assert new_in(app, post) == []
    app.delete(f"/v1/blocks/{pest.id}")
    assert new_in(app, post) == [blocked["id"]]


def test_deleting_earlier_comments_does_not_lower_the_count(app: Client, services: BoardServices, write: Write) -> None:
    post = services.article()
    earlier = [write(post) for _ in range(3)]
    mark_read(app, post)
    for comment in earlier:
        comment["deleted"] = True
    later = [write(post)["id"] for _ in range(3)]
    assert new_in(app, post) == later


def test_only_the_comments_that_the_app_has_shown_become_read(app: Client, services: BoardServices, write: Write) -> None:
    post, other_post = services.article(), services.article()
    shown, arrived = write(post), write(post)
    mark_read(app, post, [])
    assert new_in(app, post) == [shown["id"], arrived["id"]]
    mark_read(app, post, [shown, write(other_post)])
    assert new_in(app, post) == [arrived["id"]]
    mark_read(app, post, [shown, arrived])
    assert new_in(app, post) == []
    mark_read(app, post, [shown])  # An app's late request makes nothing new again.
    assert new_in(app, post) == []


def test_an_author_gets_a_count_without_opening_the_post(app: Client, services: BoardServices, write: Write) -> None:
    post = services.article(writer_id=app.id, created_at=SOON)
    old_post = services.article(writer_id=app.id, created_at="2020-01-01T00:00:00.000Z")  # Its visit may have been pruned.
    comment, _ = write(post), write(old_post)
    assert (new_in(app, post), new_in(app, old_post)) == ([comment["id"]], [])


@pytest.mark.usefixtures("web_cache")
def test_a_count_is_requested_once_for_each_state_of_a_thread(app: Client, services: BoardServices, write: Write) -> None:
    post = services.article()
    mark_read(app, post)
    write(post)
    app.get("/v1/home")
    services.asked.clear()
    assert app.get("/v1/home").json()["items"][0]["new_comments"] == 1
    assert services.asked == []
    write(post)
    assert app.get("/v1/home", headers={"Cache-Control": "no-cache"}).json()["items"][0]["new_comments"] == 2


def counts_at_home(app: Client) -> list[int]:
    return [item["new_comments"] for item in app.get("/v1/home").json()["items"]]


def test_a_crowded_thread_takes_one_request_and_leaves_every_count_right(
    app: Client, join: Join, services: BoardServices, write: Write
) -> None:
    crowded, quiet = (services.article(writer_id=app.id, created_at=SOON) for _ in range(2))
    troll = join("troll")
    assert app.put(f"/v1/blocks/{troll.id}").status_code < 300
    for writer_id in range(1, 2011):
        write(crowded, writer_id=str(writer_id + 10**6))
    for post in (crowded, quiet):
        write(post, writer_id=app.id), write(post, writer_id=troll.id)
    services.asked.clear()
    assert counts_at_home(app) == counts_at_home(app) == [0, 2010]
    assert [path for service, _, path in services.asked if service == "comment"] == [COUNTS_PATH]


def test_more_posts_than_one_request_takes_are_all_counted(
    app: Client, services: BoardServices, write: Write, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(new_comments, "PAGE_SIZE_MAX", 2)
    for _ in range(7):
        post = services.article(writer_id=app.id, created_at=SOON)
        write(post, writer_id=app.id), write(post)
    assert counts_at_home(app) == [1] * 7
    assert services.asked.count(("comment", "GET", COUNTS_PATH)) == 4


def test_a_list_shows_estimates_until_the_comment_service_is_upgraded(
    app: Client, services: BoardServices, write: Write, monkeypatch: pytest.MonkeyPatch
) -> None:
    post = services.article(writer_id=app.id, created_at=SOON)
    write(post, writer_id=app.id), write(post)

    def as_release_1_4(asked: Question) -> Json:
        raise Refusal(404, "not_found")

    with monkeypatch.context() as patch:
        patch.setattr(services, "_news_for_member", as_release_1_4)
        assert counts_at_home(app) == [2]
    assert counts_at_home(app) == [1]


def test_every_list_has_the_same_item(app: Client, join: Join, services: BoardServices, write: Write) -> None:
    post = services.article(writer_id=join("jun").id, like_count=1, like_version=1)
    services.found["items"] = [hit_of(post)]
    app.put(f"/v1/saved/{post['id']}")
    mark_read(app, post)
    write(post), write(post, writer_id=app.id)
    (item,) = app.get("/v1/home").json()["items"]
    assert (item["writer_name"], item["comment_count"], item["new_comments"], item["is_emptied"]) == ("jun", 2, 1, False)
    assert app.get("/v1/home?board_id=1&sort=liked").json()["items"] == [item]
    assert [entry["article"] for entry in app.get("/v1/home?ranking=true").json()["ranking"]["items"]] == [item]
    for path in ("/v1/lists/popular", "/v1/lists/search?q=found", "/v1/saved"):
        assert [entry["article"] for entry in app.get(path).json()["items"]] == [item], path


def test_an_emptied_post_is_flagged_and_not_unread(app: Client, services: BoardServices) -> None:
    services.article(created_at=SOON)
    services.comment(services.article(created_at=SOON, title="[deleted]", content="", is_emptied=True)["id"])
    items = app.get("/v1/home").json()["items"]
    assert [(item["is_emptied"], item["is_unread"]) for item in items] == [(True, False), (False, True)]


def test_a_board_has_only_its_own_posts_and_all_that_are_pinned(services: BoardServices, database: Any) -> None:
    pinned = [services.article(board_id="2", pinned=True)["id"] for _ in range(6)]
    services.article(board_id="1", like_count=1, pinned=True)
    page = Client().get("/v1/home?board_id=2&ranking=true").json()
    assert [item["id"] for item in page["items"]] == [item["id"] for item in page["pinned"]] == pinned[::-1]
    assert (page["popular"], page["ranking"]) == ([], None)
    assert [Client().get("/v1/home", {"board_id": board_id}).status_code for board_id in ("999", "free")] == [404, 400]


def test_the_ranking_falls_back_as_on_the_page(services: BoardServices, database: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    for _ in range(6):
        services.article(like_count=1, like_version=1)
    answer = services.answer
    monkeypatch.setattr(services, "answer", lambda asked: {"items": []} if asked.query.get("period") == "24h" else answer(asked))
    rankings = [Client().get(f"/v1/lists/popular{query}").json() for query in ("", "?period=24h")]
    rankings.append(Client().get("/v1/home?ranking=true").json()["ranking"])
    assert [(ranking["period"], len(ranking["items"])) for ranking in rankings] == [("7d", 6), ("24h", 0), ("7d", 5)]
    assert Client().get("/v1/lists/popular?period=1y").status_code == 400
    services.down = {"read-view"}
    assert Client().get("/v1/lists/popular").json()["items"][0]["article"]["like_count"] == 1
    services.down = {"popular"}
    assert Client().get("/v1/home?ranking=true").json()["ranking"] is None
    assert Client().get("/v1/lists/popular").status_code == 503


@pytest.mark.usefixtures("web_cache")
def test_the_next_best_replace_the_popular_posts_of_blocked_people(app: Client, join: Join, services: BoardServices) -> None:
    jun, pest = join("jun"), join("pest")
    ids = [services.article(like_count=20 - rank, writer_id=pest.id if rank < 2 else 7)["id"] for rank in range(13)]
    jun.post("/u/pest/block", form_at="/u/pest")
    for client, expected in ((app, ids[:10]), (client_of(int(jun.id)), ids[2:12]), (app, ids[:10])):
        assert [item["article"]["id"] for item in client.get("/v1/lists/popular").json()["items"]] == expected
    assert re.findall(r'href="/a/(\d+)"', jun.get("/popular").html) == ids[2:12]


def test_todays_list_says_which_posts_are_emptied(app: Client, services: BoardServices) -> None:
    services.article(like_count=2, title="[deleted]", content="", is_emptied=True)
    services.article(like_count=1)
    assert [item["is_emptied"] for item in app.get("/v1/home").json()["popular"]] == [True, False]


def test_search_names_writers_and_hides_blocked_people(app: Client, join: Join, services: BoardServices) -> None:
    jun, pest = join("jun"), join("pest")
    post = services.article(title="Spam", writer_id=pest.id)
    services.found |= {"items": [hit_of(post), hit_of(post, comment_id="5", writer_id=jun.id)], "count": 2}
    app.put(f"/v1/blocks/{pest.id}")
    response = app.get("/v1/lists/search", {"q": "found", "kind": "comment", "since": SOON})
    assert services.searched == [{"q": "found", "kind": "comment", "since": SOON, "sort": "relevance", "page_size": "20"}]
    (item,) = response.json()["items"]
    assert (response.json()["count"], item["writer_name"], item["article"]) == (1, "jun", None)
    assert b"Spam" not in response.content
    assert (set(response.json()), set(item)) == (set(FoundListOutput().fields), set(FoundItemOutput().fields))
    services.down = {"read-view"}
    assert [item["writer_name"] for item in Client().get("/v1/lists/search?q=found").json()["items"]] == ["pest", "jun"]
