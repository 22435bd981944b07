"""Staff hide, lock, pin, move and delete articles. Each decision adds one row to the public moderation log, and one event.

A post is an article. "왜냐하면" ("because") is the sample reason.

Every decision publishes `article.decided`. Locks and pins also publish `article.moderated`, which has its own version counter.
Hiding, restoring, moving and deleting raise the version of the article itself (the aggregate "article").
"""

import contextlib
from functools import partial
from typing import Any
from urllib.parse import urlencode

import pytest
from article import moderation, services
from article.models import PINNED_MAX, Article
from at_once import at_once
from board_rules.decisions.models import Decision
from django.test import Client
from service_suite import client_of
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict, NotFound
from servicekit.testing import published

pytestmark = pytest.mark.usefixtures("database")
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
AUTHOR, STAFF = Caller(7, "author"), Caller(9, "staff", is_staff=True)
JSON = "application/json"
REASON = urlencode({"reason": "왜냐하면"})


@pytest.fixture
def staff() -> Client:
    return client_of(STAFF.id, staff=True)


def make(board_id: int = 1, by: Caller = AUTHOR) -> str:
    """Create an article, and return its id."""
    return str(services.article_create(board_id=board_id, title="t", content="c", by=by).id)


def put(client: Client, article_id: str, what: str, **body: Any) -> Any:
    """Send a decision. `what` is "hidden", "locked", "pinned", or "board" for a move."""
    return client.put(f"/v1/articles/{article_id}/{what}", {"reason": "왜냐하면", **body}, JSON)


def edit(client: Client, article_id: str, **more: Any) -> Any:
    return client.patch(f"/v1/articles/{article_id}", {"title": "edited", **more}, JSON)


def listed(board_id: int, part: str = "items") -> list[str]:
    """Return the ids on a board's first page as a guest sees it. `part` is "items" or "pinned"."""
    return [item["id"] for item in Client().get(f"/v1/articles?board_id={board_id}").json()[part]]


def decisions() -> list[dict[str, Any]]:
    """Return the moderation log, oldest first."""
    return list(reversed(Client().get("/v1/decisions").json()["items"]))


def test_each_decision_is_one_row_and_one_event_however_often_it_is_sent(staff: Client) -> None:
    post = make()
    for what in ("hidden", "locked", "pinned"):
        assert [put(staff, post, what).status_code for _ in range(2)] == [200, 200]
        assert [staff.delete(f"/v1/articles/{post}/{what}?{REASON}").status_code for _ in range(2)] == [200, 200]
    assert [put(staff, post, "board", board_id="2").status_code for _ in range(2)] == [200, 200]
    assert [staff.delete(f"/v1/articles/{post}?{REASON}").status_code for _ in range(2)] == [204, 404]
    rows = decisions()
    assert [row["action"] for row in rows] == ["hide", "restore", "lock", "unlock", "pin", "unpin", "move", "delete"]
    same = {"kind": "article", "subject_id": post, "article_id": post, "staff_id": "9", "reason": "왜냐하면"}
    assert all(row.items() >= same.items() for row in rows)
    announced = [event.data for event in published("article.decided")]
    assert announced == [{"decision_id": row.pop("id"), **row} for row in rows]
    # A consumer that skips the moderation events sees no gap in the article's versions.
    own = [(event.type, event.aggregateversion) for event in published() if event.aggregate == "article"]
    kinds = ["created", "hidden", "updated", "updated", "deleted"]  # The restoration and the move are updates.
    assert own == [(f"article.{kind}", version) for version, kind in enumerate(kinds, start=1)]
    flags = [(event.data["locked"], event.data["pinned"]) for event in published("article.moderated")]
    assert flags == [(True, False), (False, False), (False, True), (False, False)]


@on_sqlite
def test_members_cannot_moderate_and_deleting_an_own_article_is_not_logged(staff: Client) -> None:
    post, author = make(), client_of(AUTHOR.id)
    for what in ("locked", "pinned", "board"):
        assert [put(client, post, what, board_id="2").status_code for client in (Client(), author)] == [401, 403]
        assert put(staff, "5", what, board_id="2").status_code == 404
    assert {author.delete(f"/v1/articles/{post}/{what}").status_code for what in ("locked", "pinned")} == {403}
    assert author.delete(f"/v1/articles/{post}").status_code == 204
    assert staff.delete(f"/v1/articles/{make(by=STAFF)}").status_code == 204
    assert decisions() == []


@on_sqlite
def test_decision_is_rolled_back_when_it_cannot_be_logged(staff: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    post = make()
    monkeypatch.setattr(Decision, "save", lambda *_, **__: 1 / 0)
    assert {put(staff, post, what, board_id="2").status_code for what in ("hidden", "locked", "pinned", "board")} == {500}
    assert staff.delete(f"/v1/articles/{post}").status_code == 500
    assert (listed(1), len(published())) == ([post], 1)


@on_sqlite
def test_a_locked_article_is_edited_by_no_member_and_can_still_be_liked_and_deleted(staff: Client) -> None:
    post, notice, author = make(), make(by=STAFF), client_of(AUTHOR.id)
    put(staff, post, "locked"), put(staff, notice, "locked")
    refusal = edit(author, post)
    assert (refusal.status_code, refusal.json()["code"]) == (403, "article_locked")
    assert edit(staff, notice).status_code == 200
    assert Client().get(f"/v1/articles/access?ids={post}").json()["items"][0]["locked"] is True
    assert author.put(f"/v1/articles/{post}/likes/me").status_code == 200
    assert author.delete(f"/v1/articles/{post}").status_code == 204


@on_sqlite
def test_edit_does_not_undo_moderation_and_a_pin_causes_no_version_conflict(staff: Client) -> None:
    post, author = make(), client_of(AUTHOR.id)
    put(staff, post, "pinned")
    assert edit(author, post, version=1).status_code == 200
    put(staff, post, "board", board_id="2"), put(staff, post, "hidden")
    found = edit(author, post, board_id="1", pinned=False, hidden_reason="").json()
    assert (found["board_id"], found["pinned"], found["hidden_reason"]) == ("2", True, "왜냐하면")


def test_lists_follow_pins_and_moves(staff: Client) -> None:
    old, new = make(), make()
    put(staff, old, "pinned")
    assert (listed(1), listed(1, "pinned")) == ([new, old], [old])
    assert [item["id"] for item in Client().get("/v1/articles?page_size=1").json()["pinned"]] == [old]
    assert "pinned" not in Client().get(f"/v1/articles?board_id=1&cursor={new}").json()
    moved = put(staff, old, "board", board_id="2").json()
    assert moved["modified_at"] == moved["created_at"]
    assert (listed(1), listed(1, "pinned"), listed(2), listed(2, "pinned")) == ([new], [], [old], [old])
    put(staff, old, "hidden")
    assert listed(2, "pinned") == []
    assert put(staff, new, "board", board_id="99").json()["errors"][0]["code"] == "does_not_exist"


@pytest.mark.ci
def test_pin_limit_of_a_board_holds_under_concurrent_requests(staff: Client) -> None:
    def pin(article_id: str) -> None:
        with contextlib.suppress(FieldConflict):
            moderation.article_pin(article_id=int(article_id), by=STAFF, pinned=True, reason="")

    at_once([partial(pin, make()) for _ in range(PINNED_MAX + 3)])
    assert len(listed(1, "pinned")) == len(decisions()) == PINNED_MAX
    # A hidden article still counts towards the limit, and the error names it. Moving a pinned article here is refused too.
    other = make(2)
    put(staff, other, "pinned"), put(staff, hidden := listed(1, "pinned")[0], "hidden")
    for refusal in (put(staff, make(), "pinned"), put(staff, other, "board", board_id="1")):
        [error] = refusal.json()["errors"]
        assert (refusal.status_code, error["code"]) == (409, "too_many_pinned")
        assert hidden in error["problem"]


def test_concurrent_hide_edit_move_and_delete_keep_the_events_consistent() -> None:
    """In any order of the steps, no version is missing, no event after the hiding has the text, and the deletion is last."""

    def attempt(step: Any, article_id: int, **given: Any) -> None:
        with contextlib.suppress(NotFound):
            step(article_id=article_id, **given)

    kept, deleted = posts = [int(make()) for _ in range(2)]
    steps = [partial(attempt, services.article_delete, deleted, by=AUTHOR)]
    for post in posts:
        steps += [
            partial(attempt, services.article_update, post, by=AUTHOR, title="edited", content=text) for text in ("one", "two")
        ]
        steps += [partial(attempt, moderation.article_hide, post, by=STAFF, hidden=True, reason="spam")]
        steps += [partial(attempt, moderation.article_move, post, by=STAFF, board_id=2, reason="")]
    at_once(steps)
    found = Article.objects.get()
    assert (found.id, found.title, found.hidden_reason, found.board_id, found.version) == (kept, "edited", "spam", 2, 5)
    for post in posts:
        events = [event for event in published() if event.subject == str(post)]
        assert [event.aggregateversion for event in events] == list(range(1, len(events) + 1))
        order = ["article.created", "article.updated", "article.hidden", "article.deleted"]
        assert events == sorted(events, key=lambda event: order.index(event.type))


@on_sqlite
def test_moderation_log_is_paginated(staff: Client) -> None:
    for _ in range(3):
        put(staff, make(), "locked", reason="")
    first = Client().get("/v1/decisions?page_size=2").json()
    second = Client().get(f"/v1/decisions?page_size=2&cursor={first['next_cursor']}").json()
    assert (first["items"] + second["items"], second["next_cursor"]) == (decisions()[::-1], None)


@on_sqlite
def test_decision_needs_a_json_body_but_no_reason(staff: Client) -> None:
    path = f"/v1/articles/{make()}/pinned"
    assert staff.put(path).json()["errors"][0]["field"] == "body"
    assert staff.put(path, "{}", JSON).json()["pinned"] is True


def test_a_correction_is_logged_and_marked_until_the_author_changes_the_article(staff: Client) -> None:
    post, author = make(), client_of(AUTHOR.id)
    assert edit(staff, post, title="t").json()["version"] == 1
    corrected = edit(staff, post, reason="typo", version=1).json()
    assert (corrected["title"], corrected["writer_id"], corrected["edited_by_staff"]) == ("edited", "7", True)
    _, updated, decided = published()
    assert (updated.data["edited_by_staff"], decided.data["action"]) == (True, "edit")
    assert edit(author, post, title="mine", version=1).status_code == 409
    assert edit(author, post).json() == corrected
    assert edit(author, post, title="mine").json()["edited_by_staff"] is False
    assert edit(staff, make(by=STAFF)).json()["edited_by_staff"] is False
    assert list(Decision.objects.values_list("action", "staff_id", "reason")) == [("edit", STAFF.id, "typo")]


@on_sqlite
def test_staff_correct_a_locked_and_hidden_article_but_not_an_emptied_one(staff: Client) -> None:
    post = make()
    put(staff, post, "locked")
    put(staff, post, "hidden")
    assert edit(staff, post).json()["edited_by_staff"] is True
    assert published()[-2].type == "article.hidden"
    services.article_empty(article_id=int(post), by=AUTHOR)
    assert edit(staff, post).status_code == 403
    assert not Article.objects.get().edited_by_staff
