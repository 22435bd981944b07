"""Every field that `board_events.fields` declares for a comment is stored, served, published, imported and erased.

A "text" is a field that the writer types, such as `content`; COMMENT_TEXTS has their names. These tests fail when a field is
declared but not handled everywhere.
"""

from typing import Any

import pytest
from board_events import comment as types
from board_events.fields import COMMENT_TEXTS
from board_events.fields import Comment as Declared
from comment import events
from comment.api import comments
from comment.models import Comment, Thread
from comment.upkeep.importing import comments_import
from comment.upkeep.republishing import Comments
from service_suite import client_of
from servicekit.envelope import decode
from servicekit.outbox.models import OutboxEvent

JSON = "application/json"
TEXTS = {name: f"the {name}" for name in COMMENT_TEXTS}


def texts_in(found: dict[str, Any]) -> dict[str, Any]:
    """Return the text fields that are not empty."""
    return {name: found[name] for name in COMMENT_TEXTS if found.get(name)}


def last_event() -> dict[str, Any]:
    return decode(bytes(OutboxEvent.objects.latest("id").value)).data


def test_the_model_and_the_serializer_have_every_field() -> None:
    # The API has the depth, which the model computes from the path.
    stored = {field.attname for field in Comment._meta.fields} ^ {"path", "depth"}
    assert stored == set(comments.CommentOutput().fields) == set(Declared.__annotations__), "the model, API and fields.py differ"


@pytest.mark.full
def test_every_text_is_written_edited_withheld_and_erased(database: Any) -> None:
    author, staff = client_of(5), client_of(6, staff=True)
    written = author.post("/v1/comments", {"article_id": "1", **TEXTS}, JSON).json()
    assert texts_in(written) == texts_in(last_event()) == TEXTS
    path, expected = f"/v1/comments/{written['id']}", dict(TEXTS)
    for name in COMMENT_TEXTS:
        expected[name] = f"another {name}"
        assert texts_in(author.patch(path, expected, JSON).json()) == texts_in(last_event()) == expected
    # With a reply below it, the row of a deleted comment stays.
    assert staff.post("/v1/comments", {"article_id": "1", "parent_id": written["id"], **TEXTS}, JSON).status_code == 201
    assert staff.put(f"{path}/hidden", {"reason": "spam"}, JSON).status_code == 200
    seen = client_of(7).get("/v1/comments", {"article_id": "1"}).json()["items"]
    assert [texts_in(comment) for comment in seen] == [{}, TEXTS]
    assert author.delete(path).status_code == 204
    assert texts_in(Comment.objects.values().get(id=written["id"])) == texts_in(last_event()) == {}


@pytest.mark.full
def test_every_text_is_imported_and_compared_by_a_republish(database: Any) -> None:
    comments_import([{"id": "9", "article_id": "1", "writer_id": "5", "created_at": "2026-01-02T03:04:05Z", **TEXTS}])
    restated = events.created(Comment.objects.get(), Thread.objects.get()).data
    assert texts_in(last_event()) == texts_in(restated) == TEXTS
    # A republish compares the database with the Kafka log by these digests, so each text must change the digest.
    variants = [restated, *(restated | {name: "other"} for name in COMMENT_TEXTS)]
    assert len({Comments().fact(types.CREATED, data).digest for data in variants}) == len(variants)
