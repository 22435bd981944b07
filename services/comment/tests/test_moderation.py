"""Moderation of comments: hiding, deleting, locked articles, and removing all of one person. Each decision is logged once.

The Korean reasons for hiding are 욕설 (abuse) and 광고 (advertising).
"""

import contextlib
from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest
from at_once import at_once
from board_services import BoardServices
from comment import articles, moderation, services
from comment.api import comments, writers
from comment.models import Comment, Thread
from django.test import Client
from service_suite import client_of
from servicekit.rest.identity import Caller
from servicekit.rest.problems import NotFound
from servicekit.testing import published

pytestmark = pytest.mark.usefixtures("database", "others")
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
WRITER, OTHER, STAFF = Caller(7, "writer"), Caller(8, "other"), Caller(9, "staff", is_staff=True)
JSON = "application/json"


@pytest.fixture
def others(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[BoardServices]:
    """A fake of the article service and read-view."""
    found, fresh = BoardServices(), articles.Articles()
    found.article(id="5")  # `write` comments on this one by default.
    for name, value in found.settings.items():
        setattr(settings, name, value)
    for module in (comments, writers):
        monkeypatch.setattr(module, "articles", fresh)
    yield found
    found.stop()


def client(by: Caller) -> Client:
    return client_of(by.id, staff=by.is_staff)


def write(by: Caller = WRITER, article_id: str = "5", **more: str) -> Any:
    return client(by).post("/v1/comments", {"article_id": article_id, "content": "secret", **more}, JSON)


def edit(by: Caller, comment_id: str) -> Any:
    return client(by).patch(f"/v1/comments/{comment_id}", {"content": "secret, edited"}, JSON)


def hide(comment_id: str, by: Caller = STAFF, reason: str = "욕설") -> Any:
    return client(by).put(f"/v1/comments/{comment_id}/hidden", {"reason": reason}, JSON)


def thread_events() -> list[tuple[str, int]]:
    """Return the type and the comment count of each event of the thread, and assert that their versions have no gap."""
    events = [event for event in published() if event.aggregate == "article-comments"]
    assert [event.aggregateversion for event in events] == list(range(1, len(events) + 1))
    return [(event.type.removeprefix("comment."), event.data["comment_count"]) for event in events]


def decisions() -> list[tuple[Any, ...]]:
    """Return the moderation log, oldest first, and assert that each entry has its event.

    An entry is (action, kind of subject, subject id, article id, reason).
    """
    rows = Client().get("/v1/decisions").json()["items"][::-1]
    assert [event.subject for event in published("comment.decided")] == [row["id"] for row in rows]
    return [(row["action"], row["kind"], row["subject_id"], row["article_id"], row["reason"]) for row in rows]


@on_sqlite
def test_hidden_comment_is_readable_only_by_its_author_and_staff_and_its_replies_stay() -> None:
    comment_id = write().json()["id"]
    write(OTHER, parent_id=comment_id, content="a reply")
    hide(comment_id)
    paths = [f"comments/{comment_id}", "comments?article_id=5", f"comments/states?ids={comment_id}", "writers/7/comments"]
    for reader, reads in ((Client(), False), (client(OTHER), False), (client(WRITER), True), (client(STAFF), True)):
        assert [b"secret" in reader.get(f"/v1/{path}").content for path in paths] == [reads] * len(paths)
    thread = Client().get("/v1/comments?article_id=5").json()
    assert [(item["content"], item["hidden_reason"]) for item in thread["items"]] == [("", "욕설"), ("a reply", "")]
    assert thread["comment_count"] == 1
    assert Client().get("/v1/writers/7/comments").json()["items"] == []
    assert write(OTHER, parent_id=comment_id).json()["errors"][0]["code"] == "hidden"


def test_hiding_and_restoring_update_count_and_events_and_an_edit_does_not_unhide() -> None:
    comment_id = write().json()["id"]
    assert [hide(comment_id, WRITER).status_code, hide(comment_id, reason=" ").status_code, hide("1").status_code] == [
        403,
        400,
        404,
    ]
    # Hiding again for the same reason changes nothing. Another reason is a new decision.
    hide(comment_id), hide(comment_id), hide(comment_id, reason="광고")
    assert edit(WRITER, comment_id).json()["hidden_reason"] == "광고"
    assert client(WRITER).delete(f"/v1/comments/{comment_id}/hidden").status_code == 403
    for _ in range(2):
        assert client(STAFF).delete(f"/v1/comments/{comment_id}/hidden").json()["hidden_reason"] == ""
    hide(comment_id)
    assert client(STAFF).delete(f"/v1/comments/{comment_id}?reason=over").status_code == 204
    # Consumers see a hidden comment as deleted, and a restored one as created. Three "deleted" events come from hiding twice and
    # editing while hidden, and the last two from hiding and deleting.
    assert thread_events() == [("created", 1), *[("deleted", 0)] * 3, ("created", 1), *[("deleted", 0)] * 2]
    assert [event.data["content"] for event in published() if "content" in event.data] == ["secret", "secret, edited"]
    made = [("hide", "욕설"), ("hide", "광고"), ("restore", ""), ("hide", "욕설"), ("delete", "over")]
    assert decisions() == [(action, "comment", comment_id, "5", reason) for action, reason in made]


@on_sqlite
@pytest.mark.parametrize("down", [set(), {"article"}])
@pytest.mark.ci
def test_only_staff_can_comment_on_a_locked_article(others: BoardServices, down: set[str]) -> None:
    post = others.article()
    comment_id = write(article_id=post["id"]).json()["id"]
    post["locked"], others.down = True, down
    for refusal in (write(article_id=post["id"]), write(article_id=post["id"], parent_id=comment_id), edit(WRITER, comment_id)):
        assert (refusal.status_code, refusal.json()["code"]) == (403, "article_locked")
    assert edit(STAFF, write(STAFF, post["id"]).json()["id"]).status_code == 200
    assert Client().get(f"/v1/comments?article_id={post['id']}").json()["comment_count"] == 2
    assert client(WRITER).delete(f"/v1/comments/{comment_id}").status_code == 204
    post["locked"], others.down = False, set()
    assert write(article_id=post["id"]).status_code == 201
    assert decisions() == []


@on_sqlite
def test_only_the_person_and_staff_can_list_or_remove_all_their_comments(others: BoardServices) -> None:
    post = others.article()
    comment_id = write(article_id=post["id"]).json()["id"]
    post["hidden_reason"] = "spam"
    path = "/v1/writers/7/comments?scope=all"
    assert [[item["id"] for item in client(by).get(path).json()["items"]] for by in (WRITER, STAFF)] == [
        [comment_id],
        [comment_id],
    ]
    for stranger, status in ((Client(), 401), (client(OTHER), 403)):
        assert stranger.get(path).status_code == stranger.delete(path).status_code == status


@pytest.mark.parametrize("by", [WRITER, STAFF], ids=["own", "staff"])
@pytest.mark.full
def test_persons_comments_are_removed_in_batches_and_the_replies_of_others_stay(
    by: Caller, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(moderation, "BATCH", 3)
    answered, parent = write().json()["id"], write().json()["id"]
    write(OTHER, parent_id=answered, content="a reply"), write(parent_id=parent), write(parent_id=answered)
    hide(answered)
    responses = [client(by).delete("/v1/writers/7/comments?reason=spam").json() for _ in range(3)]
    assert [(response["removed"], response["remaining"]) for response in responses] == [(3, 1), (1, 0), (0, 0)]
    items = client(STAFF).get("/v1/comments?article_id=5").json()["items"]
    assert [(item["deleted"], item["content"], item["hidden_reason"]) for item in items] == [
        (True, "", ""),
        (False, "a reply", ""),
    ]
    assert thread_events()[-1] == ("deleted", 1)
    assert decisions()[1:] == ([("remove_comments", "user", "7", None, "spam")] if by.is_staff else [])


def test_concurrent_hide_edit_delete_and_removal_keep_the_count_correct() -> None:
    def attempt(step: Any, **given: Any) -> None:
        with contextlib.suppress(NotFound):
            step(**given)

    steps = [partial(moderation.comments_remove, writer_id=WRITER.id, by=STAFF, reason="")] * 2
    for by in (WRITER, WRITER, OTHER):
        comment_id = int(write(by).json()["id"])
        steps += [partial(attempt, services.comment_update, comment_id=comment_id, by=by, content="edited")]
        steps += [partial(attempt, moderation.comment_hide, comment_id=comment_id, by=STAFF, hidden=True, reason="spam")]
        steps += [partial(attempt, services.comment_delete, comment_id=comment_id, by=by)] if by == WRITER else []
    write(OTHER, content="stays")
    at_once(steps)
    assert list(Comment.objects.order_by("id").values_list("content", "hidden_reason")) == [("edited", "spam"), ("stays", "")]
    assert thread_events()[-1][1] == Thread.objects.get().comment_count == 1


def test_etag_changes_with_each_write_and_is_per_reader_when_a_comment_is_hidden(others: BoardServices) -> None:
    article = others.article()
    comment_id, path = write(article_id=article["id"]).json()["id"], f"/v1/comments?article_id={article['id']}"

    def revalidate(reader: Client, tag: str, query: str = "") -> int:
        """Return the status of a conditional GET: 304 if the ETag still holds for this reader."""
        return reader.get(path + query, headers={"If-None-Match": tag}).status_code

    # While nothing is hidden, all readers share one ETag for each query.
    readers, tag = [Client(), client(OTHER), client(WRITER), client(STAFF)], client(WRITER).get(path)["ETag"]
    assert [revalidate(reader, tag) for reader in readers] == [304] * 4 and revalidate(Client(), tag, "&page_size=1") == 200
    for change in (partial(edit, WRITER, comment_id), partial(write, article_id=article["id"]), partial(hide, comment_id)):
        change()
        assert revalidate(client(WRITER), tag) == 200
        tag = client(WRITER).get(path)["ETag"]
    # Now that the comment is hidden, the writer's ETag holds only for the writer.
    assert [revalidate(reader, tag) for reader in readers] == [200, 200, 304, 200]
    client(WRITER).delete(f"/v1/comments/{comment_id}")
    assert revalidate(client(WRITER), tag) == 200
    tag = Client().get(path)["ETag"]
    article["hidden_reason"] = "spam"
    assert revalidate(Client(), tag) == 403


def test_a_correction_is_logged_and_marked_until_the_author_changes_the_comment() -> None:
    comment = services.comment_create(article_id=5, parent_id=None, content="first", writer_id=WRITER.id)

    def is_marked_after(by: Caller, content: str) -> bool:
        response = client(by).patch(f"/v1/comments/{comment.id}", {"content": content, "reason": "typo"}, JSON)
        return response.json()["edited_by_staff"]

    assert not is_marked_after(STAFF, "first")
    assert is_marked_after(STAFF, "second") and is_marked_after(WRITER, "second")
    _, updated, decided = published()
    assert updated.data["edited_by_staff"]
    assert [decided.data[name] for name in ("action", "article_id", "staff_id", "reason")] == ["edit", "5", "9", "typo"]
    for hidden in (True, False):
        moderation.comment_hide(comment_id=comment.id, by=STAFF, hidden=hidden, reason="spam")
    assert published()[-2].data["edited_by_staff"]
    assert not is_marked_after(WRITER, "third")
    assert published()[-1].type == "comment.updated"


@on_sqlite
@pytest.mark.parametrize("decision", [{"locked": True}, {"hidden_reason": "spam"}])
def test_retry_returns_the_saved_comment_after_its_article_was_closed(others: BoardServices, decision: dict[str, Any]) -> None:
    def post(key: str, by: Caller = WRITER) -> Any:
        return client(by).post("/v1/comments", {"article_id": "5", "content": "secret"}, JSON, headers={"Idempotency-Key": key})

    saved = post("one").json()
    others.now.articles["5"] |= decision
    retry = post("one")
    assert (retry.status_code, retry.json()) == (201, saved)
    assert (post("two").status_code, post("one", OTHER).status_code, Comment.objects.count()) == (403, 403, 1)


@on_sqlite
def test_neither_an_old_etag_nor_a_retry_undoes_a_correction() -> None:
    comment_id = write().json()["id"]
    path = f"/v1/comments/{comment_id}"
    patch = partial(client(WRITER).patch, path, {"content": "spam"}, JSON)
    first_etag = Client().get(path)["ETag"]
    write(OTHER, parent_id=comment_id)
    old_etag = patch(headers={"If-Match": first_etag, "Idempotency-Key": "one"})["ETag"]
    corrected = edit(STAFF, comment_id)
    assert patch(headers={"If-Match": old_etag}).status_code == 412
    assert client(WRITER).delete(path, headers={"If-Match": old_etag}).status_code == 412
    assert patch(headers={"Idempotency-Key": "one"}).json() == corrected.json()
    hide = partial(client(STAFF).put, f"{path}/hidden", {"reason": "spam"}, JSON)
    assert [hide(headers={"If-Match": etag}).status_code for etag in (old_etag, corrected["ETag"])] == [412, 200]
    assert client(WRITER).delete(path, headers={"If-Match": corrected["ETag"]}).status_code == 204


@on_sqlite
def test_deleted_comment_with_a_reply_has_no_writer() -> None:
    comment_id = write().json()["id"]
    write(OTHER, parent_id=comment_id)
    client(STAFF).delete(f"/v1/comments/{comment_id}")
    thread = Client().get("/v1/comments?article_id=5").json()["items"]
    assert [comment["writer_id"] for comment in thread] == ["8999999999999999999", str(OTHER.id)]
    assert Client().get(f"/v1/comments/{comment_id}").json() == thread[0]


def test_last_activity_follows_hiding_restoring_and_deleting() -> None:
    def last_comment_at() -> str | None:
        stored = Client().get("/v1/articles/5/comment-count").json()["last_comment_at"]
        changes = [event.data for event in published() if "comment_version" in event.data]
        assert changes[-1]["last_comment_at"] == stored
        return stored

    old_id, old_time = write(OTHER).json()["id"], "2026-01-02T03:04:05.000Z"
    Comment.objects.update(created_at=old_time)
    spam = write().json()
    client(STAFF).put(f"/v1/comments/{spam['id']}/hidden", {"reason": "광고"}, JSON)
    assert last_comment_at() == old_time
    client(STAFF).delete(f"/v1/comments/{spam['id']}/hidden")
    assert last_comment_at() == spam["created_at"]
    write()
    client(STAFF).delete(f"/v1/writers/{WRITER.id}/comments")
    assert last_comment_at() == old_time
    client(STAFF).delete(f"/v1/comments/{old_id}")
    assert last_comment_at() is None


@on_sqlite
def test_retry_of_a_saved_edit_succeeds_after_a_lock(others: BoardServices) -> None:
    patch = partial(client(WRITER).patch, f"/v1/comments/{write().json()['id']}", {"content": "new"}, JSON)
    patch(headers={"Idempotency-Key": "one"})
    others.now.articles["5"]["locked"] = True
    assert [patch(headers={"Idempotency-Key": key}).status_code for key in ("one", "two")] == [200, 403]
