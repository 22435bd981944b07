"""The REST API when a board, or the whole site, is readable only by members or by staff.

A board is a category of articles (posts), and its field `reading` says who may read it. `/v1/reading` has the policy for the
whole site. Other services cache the policy, and learn through Valkey that its `revision` has changed.
They refuse reads while they do not know the policy. No Valkey runs in these tests.
"""

from typing import Any

import pytest
from django.test import Client
from service_suite import client_of
from servicekit.testing import published

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.ci]
JSON = "application/json"


@pytest.fixture
def staff(database: Any) -> Client:
    """Restrict board 2 to members and board 3 to staff, and return a staff client."""
    client = client_of(9, staff=True)
    for board_id, reading in ((2, "members"), (3, "staff")):
        assert client.patch(f"/v1/boards/{board_id}", {"reading": reading}, JSON).json()["reading"] == reading
    return client


def write(client: Client, board_id: int) -> Any:
    return client.post("/v1/articles", {"board_id": str(board_id), "title": "minutes", "content": ""}, JSON)


def items(client: Client, path: str, name: str = "id") -> list[Any]:
    """Return one field of each item in a list response."""
    return [item[name] for item in client.get(f"/v1/{path}").json()["items"]]


@pytest.mark.full
def test_every_list_has_only_what_its_reader_may_read(staff: Client) -> None:
    posts = {write(staff, board_id).json()["id"]: board_id for board_id in (1, 4, 2, 1, 3, 3)}
    # The events of articles on private boards say who may read them.
    events = [event.data.get("reading") for event in published()]
    assert events == [None, None, "members", None, "staff", "staff"]
    for post_id in posts:  # Pinning fills the pinned lists and the moderation log (`decisions`).
        staff.put(f"/v1/articles/{post_id}/pinned", {}, JSON)
    # `closed` has the boards that the reader may not read.
    for client, closed in ((Client(), {2, 3}), (client_of(7), {3}), (staff, set())):
        expected = [post_id for post_id in reversed(posts) if posts[post_id] not in closed]
        for path in ("", "/states", "/slice", "/slice?by_likes=true", "/slice?writer_id=9"):
            assert items(client, f"articles{path}") == expected
        assert items(client, f"articles?page_size=2&cursor={expected[0]}") == expected[1:3]
        assert set(items(client, f"articles/states?ids={','.join(posts)}")) == set(expected)
        assert items(client, "decisions?page_size=3", "article_id") == expected[:3]
        assert client.get("/v1/articles/total").json()["total"] == len(expected)
        assert client.get("/v1/articles/cursors?every=100").json() == {"items": []}
        assert set(map(int, items(client, "boards"))) == set(range(1, 7)) - closed
        assert (b"minutes" in client.get("/v1/articles?board_id=3").content) == (not closed)


def test_outbox_route_shows_a_posts_events_only_to_those_who_may_read_it(staff: Client) -> None:
    path = f"/v1/outbox?key={write(staff, 3).json()['id']}"
    assert [len(client.get(path).json()["events"]) for client in (Client(), client_of(7), staff)] == [0, 0, 1]


def test_an_author_can_only_export_and_delete_what_was_moved_out_of_reach(staff: Client) -> None:
    author = client_of(7)
    article_id, before = write(author, 1).json()["id"], Client().get("/v1/reading").json()["revision"]
    path = f"/v1/articles/{article_id}"
    staff.put(f"{path}/board", {"board_id": "3"}, JSON)
    assert Client().get("/v1/reading").json()["revision"] != before
    refused = [author.get(path + part) for part in ("", "/likes", "/likes/me")]
    refused += [author.put(f"{path}/likes/me"), author.patch(path, {"title": "t", "version": 9}, JSON), client_of(8).delete(path)]
    assert {response.status_code for response in refused} == {404}
    # A private board looks like one that does not exist.
    assert write(author, 3).status_code == write(author, 33).status_code == 409
    assert items(author, f"articles/access?ids={article_id}", "readable") == [False]
    assert items(author, "writers/7/articles") == [article_id]  # The export of the author's own articles.
    assert author.delete(path).status_code == 204
    assert items(Client(), f"reading/articles?ids={article_id},5", "reading") == ["staff"]


def test_making_anything_private_is_refused_if_other_services_could_miss_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("READING_CHECKS")  # Valkey is down in these tests.
    client = client_of(9, staff=True)
    before = client.get("/v1/reading").json()
    board = {"slug": "minutes", "name_ko": "회의록", "name_en": "Minutes", "reading": "staff"}
    assert client.post("/v1/boards", board, JSON).status_code == 503
    assert client.patch("/v1/boards/1", {"reading": "staff"}, JSON).status_code == 503
    assert client.put("/v1/reading", {"site": "members"}, JSON).status_code == 503
    assert client.get("/v1/reading").json() == before
    assert client.patch("/v1/boards/1", {"reading": "everybody"}, JSON).status_code == 200


def test_further_board_can_be_made_private_while_valkey_is_down(staff: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    """The other services already know that some boards are private, so they need no announcement through Valkey."""
    monkeypatch.setenv("READING_CHECKS", "strict")
    assert staff.patch("/v1/boards/1", {"reading": "staff"}, JSON).json()["reading"] == "staff"


def test_board_reading_variable_keeps_the_site_private_until_it_is_unset_and_staff_open_it(staff: Client, settings: Any) -> None:
    def open_site(client: Client) -> int:
        return client.put("/v1/reading", {"site": "everybody"}, JSON).status_code

    settings.BOARD_READING = "members"
    assert Client().get("/v1/reading").json()["site_is_fixed"]
    assert open_site(staff) == 409
    settings.BOARD_READING = "everybody"
    assert Client().get("/v1/boards").status_code == Client().head("/v1/articles").status_code == 401
    assert "private" in client_of(7).get("/v1/boards")["Cache-Control"]
    assert [open_site(client) for client in (Client(), client_of(7), staff)] == [401, 403, 200]
    assert Client().get("/v1/boards").status_code == 200
