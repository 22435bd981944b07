"""Tests the REST routes with the home page's lists and the views of a post."""

from collections.abc import Callable

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.forum.counting.models import Views
from board_web.forum.counting.reading import readers
from board_web.forum.pages import home_output
from board_web.forum.pages.views import lists
from board_web.shared.clients import board
from django.core.files.uploadedfile import SimpleUploadedFile
from django.test import Client
from page_visitor import Visitor
from rest_framework.renderers import JSONRenderer
from service_suite import client_of
from servicekit.outbox.changes import changes

Join = Callable[..., Visitor]


@pytest.fixture
def queued(monkeypatch: pytest.MonkeyPatch) -> list[tuple[int, str]]:
    """The pairs of post and reader that would go to Valkey, which counts equal pairs once."""
    views: list[tuple[int, str]] = []
    monkeypatch.setattr(readers._queue, "put_nowait", views.append)
    return views


def test_one_request_gives_names_boards_and_counts(join: Join, services: BoardServices) -> None:
    post = services.article(writer_id=join("minji", is_staff=True).id)
    services.comment(post["id"])
    Views.objects.create(article_id=post["id"], view_count=7, view_version=1)
    (item,) = Client().get("/v1/home").json()["items"]
    assert (item["writer_name"], item["writer_is_staff"], item["comment_count"], item["view_count"]) == ("minji", True, 1, 7)
    assert item["board"]["slug"] == services.boards[0]["slug"]
    assert Client().get(f"/v1/articles/{post['id']}/views").json() == {"article_id": post["id"], "view_count": 7}

    services.down = {"read-view", "popular"}
    home = Client().get("/v1/home").json()
    assert (home["items"][0]["writer_name"], home["popular"]) == ("minji", None)
    services.down.add("article")
    assert Client().get("/v1/home").status_code == 503


def test_the_json_is_what_its_serializer_describes(join: Join, services: BoardServices) -> None:
    minji = User.objects.get(id=join("minji").id)
    services.comment(services.article(writer_id=minji.id, like_count=1, pinned=True, excerpt="text")["id"])
    services.article()
    for services.down in (set(), {"read-view", "popular"}):
        home = lists.home_lists(minji, 20, board.NEWEST, None)
        assert home.items and home.pinned and (home.popular or services.down)
        assert JSONRenderer().render(home_output.as_json(home)) == JSONRenderer().render(home_output.HomeOutput(home).data)
    services.down = set()
    home = lists.home_lists(minji, 20, board.NEWEST, None, with_ranking=True)
    assert home.ranking.items and home_output.as_json(home) == home_output.HomeOutput(home).data


@pytest.mark.full
@pytest.mark.usefixtures("web_cache")
def test_members_share_the_lists_and_keep_their_own_marks(join: Join, services: BoardServices) -> None:
    minji, jun = join("minji"), join("jun")
    post = services.article(created_at="2999-01-01T00:00:00.000Z", writer_id=join("pest").id)

    def unread_marks() -> list[list[bool]]:
        homes = [client_of(int(member.id)).get("/v1/home").json() for member in (minji, jun)]
        return [[item["is_unread"] for item in home["items"]] for home in homes]

    assert unread_marks() == [[True], [True]]
    minji.get(f"/a/{post['id']}")
    jun.post("/u/pest/block", form_at="/u/pest")
    services.asked.clear()
    assert (unread_marks(), services.asked) == ([[False], []], [])
    services.article(created_at="2999-01-01T00:00:00.000Z")
    changes.invalidate("read_view")
    assert unread_marks() == [[True, False], [True]]


def test_cursors_list_each_post_once_without_drills_and_blocked_people(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    pest = join("pest")
    services.boards.append(services.boards[0] | {"id": "99", "slug": "drills"})
    board.boards.reload()
    posts = [services.article(writer_id=7 if n % 3 else pest.id, board_id="1" if n % 4 else "99") for n in range(24)]
    minji.post("/u/pest/block", form_at="/u/pest")
    listed = []
    cursor = ""
    while cursor is not None:
        page = client_of(int(minji.id)).get("/v1/home", {"page_size": 5, "cursor": cursor}).json()
        assert len(page["items"]) <= 5
        listed += [item["id"] for item in page["items"]]
        cursor = page["next_cursor"]
    assert listed == [post["id"] for post in reversed(posts) if post["board_id"] == "1" and post["writer_id"] != pest.id]
    assert "pest" in minji.get("/v1/home").html  # With only her session cookie, she is a guest.


def test_a_reader_is_the_same_in_the_api_and_on_the_page(join: Join, services: BoardServices, queued: list) -> None:
    minji = join("minji")
    post_id = services.article()["id"]
    minji.get(f"/a/{post_id}")
    Client().get(f"/a/{post_id}")
    for client in (client_of(int(minji.id)), Client()):
        assert client.post(f"/v1/articles/{post_id}/views", headers={"Sec-Fetch-Dest": "empty"}).status_code == 202
    assert queued[0] != queued[1]
    assert queued[2:] == queued[:2]


def test_reading_the_count_crawlers_and_closed_posts_do_not_count(join: Join, services: BoardServices, queued: list) -> None:
    minji = join("minji")
    post = services.article(writer_id=minji.id)
    path = f"/v1/articles/{post['id']}/views"
    assert Client().get(path).status_code == 200
    assert Client().post(path, headers={"User-Agent": "Googlebot/2.1"}).status_code == 202
    assert Client().post("/v1/articles/123/views").status_code == 404
    post["hidden_reason"] = "spam"
    assert Client().post(path).status_code == Client().get(path).status_code == 403
    assert client_of(int(minji.id)).post(path).status_code == 202
    assert queued == []


def test_strict_handling_covers_the_fields_of_an_upload(join: Join) -> None:
    client = client_of(int(join("minji").id))
    form = {"file": SimpleUploadedFile("a.txt", b"text"), "filename": "b.txt"}
    response = client.post("/v1/files", form, headers={"Prefer": "handling=strict"})
    assert (response.status_code, response["X-Unknown-Names"]) == (400, "filename")
    assert client.get("/v1/files").json()["items"] == []
