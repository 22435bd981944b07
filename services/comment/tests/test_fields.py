"""Every field that `board_events.fields` declares for a comment is stored, served, published, imported and erased.

A "text" is a field that the writer types, such as `content`; COMMENT_TEXTS has their names. These tests fail when a field is
declared but not handled everywhere. A new field of any type fails the tests at the end of this file, until erasure, export,
import and idempotency handle it, or it is listed below as an exception.
"""

from itertools import count
from typing import Any

import field_decisions
import pytest
from board_events import comment as types
from board_events.catalog import CATALOG
from board_events.fields import COMMENT_TEXTS
from board_events.fields import Comment as Declared
from comment import events
from comment.api import serializers
from comment.models import Comment, Thread
from comment.upkeep.importing import comments_import
from comment.upkeep.republishing import Comments, Threads
from service_suite import client_of
from servicekit.testing import published

JSON = "application/json"
TEXTS = {name: f"the {name}" for name in COMMENT_TEXTS}

# The author does not choose these, or they say which comment it is. They stay in a placeholder, and an import need not copy them.
SET_BY_THE_BOARD = {
    *("id", "article_id", "parent_id", "path", "writer_id", "created_at", "modified_at"),
    *("version", "deleted", "hidden_reason", "edited_by_staff"),
}
TESTED_ELSEWHERE: set[str] = set()  # Tests of their own show what erasure and export do with these.
KEPT_WHEN_DELETED: set[str] = set()
NOT_EXPORTED: set[str] = set()
NOT_IMPORTED: set[str] = set()
NOT_COMPARED: set[str] = set()
IN_THE_LOG = {"reason"}  # The moderation log stores it.
# These are derived, or belong to the thread.
NOT_STORED = {"comment_id", "depth", "comment_count", "comment_version", "last_comment_at"}
EXAMPLES: dict[str, Any] = {}  # A valid value for each field whose type alone does not suggest one.

HERE = "in services/comment/tests/test_fields.py"
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
comment_ids = count(1)


def texts_in(found: dict[str, Any]) -> dict[str, Any]:
    """Return the text fields that are not empty."""
    return {name: found[name] for name in COMMENT_TEXTS if found.get(name)}


def last_event() -> dict[str, Any]:
    return published()[-1].data


def test_the_model_and_the_serializer_have_every_field() -> None:
    declared = set(Declared.__annotations__)
    differ = "services/comment/src/comment/api/serializers.py and libs/events/src/board_events/fields.py differ"
    assert set(serializers.CommentOutput().fields) == declared, differ
    undeclared = {field.attname for field in Comment._meta.fields} - declared - {"path"}  # The API has the depth instead.
    assert not undeclared, f"declare {undeclared} in Comment in libs/events/src/board_events/fields.py"
    used = declared | {*serializers.CommentCreateInput().fields, *serializers.CommentUpdateInput().fields}
    for event_type in (types.CREATED, types.UPDATED):
        used |= CATALOG[event_type].schema(max(CATALOG[event_type].versions))["properties"].keys()
    missing = used - field_decisions.stored_names(Comment) - NOT_STORED - IN_THE_LOG
    assert not missing, (
        f"add {missing} to Comment in services/comment/src/comment/models.py, or if it is derived, to NOT_STORED {HERE}"
    )


@pytest.mark.ci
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


@pytest.mark.ci
def test_every_text_is_imported_and_compared_by_a_republish(database: Any) -> None:
    comments_import([{"id": "9", "article_id": "1", "writer_id": "5", "created_at": "2026-01-02T03:04:05Z", **TEXTS}])
    restated = events.created(Comment.objects.get(), Thread.objects.get()).data
    assert texts_in(last_event()) == texts_in(restated) == TEXTS
    # A republish compares the database with the Kafka log by these digests, so each text must change the digest.
    variants = [restated, *(restated | {name: "other"} for name in COMMENT_TEXTS)]
    assert len({Comments().fact(types.CREATED, data).digest for data in variants}) == len(variants)


def chosen_by_the_author() -> set[str]:
    return field_decisions.stored_names(Comment) - SET_BY_THE_BOARD - TESTED_ELSEWHERE


def imported(record: dict[str, Any]) -> Comment:
    new_id = next(comment_ids)
    comments_import([record | {"id": new_id}])
    return Comment.objects.get(id=new_id)


def new_comment() -> Comment:
    return imported({"article_id": "1", "writer_id": "5", "created_at": "2026-01-02T03:04:05Z", **TEXTS})


def advice(problem: str, file: str, exceptions: str) -> str:
    return (
        f"{problem}. If the author chooses the field, handle it in services/comment/src/comment/{file}. "
        f"Otherwise add it to SET_BY_THE_BOARD, {exceptions} or TESTED_ELSEWHERE {HERE}."
    )


@on_sqlite
def test_every_field_is_erased_or_kept_on_purpose(database: Any) -> None:
    def erase(comment: Comment) -> None:
        reply = {"article_id": "1", "parent_id": str(comment.id), **TEXTS}  # With a reply below it, the row stays.
        assert client_of(6, staff=True).post("/v1/comments", reply, JSON).status_code == 201
        assert client_of(5).delete(f"/v1/comments/{comment.id}").status_code == 204

    kept = field_decisions.not_erased(chosen_by_the_author() - KEPT_WHEN_DELETED, new_comment, erase, EXAMPLES)
    assert not kept, advice(f"A deleted comment with replies keeps {kept}", "services.py (erase)", "KEPT_WHEN_DELETED")


@on_sqlite
def test_every_field_is_exported_or_left_out_on_purpose(database: Any) -> None:
    lost = field_decisions.not_exported(chosen_by_the_author() - NOT_EXPORTED, new_comment, "export_comments", EXAMPLES)
    file = "management/commands/export_comments.py, and in web's exporting/spool.py and lines.py"
    assert not lost, advice(f"./board export leaves out {lost}", file, "NOT_EXPORTED")


@on_sqlite
def test_every_exported_field_is_imported_or_left_out_on_purpose(database: Any) -> None:
    names = chosen_by_the_author() - NOT_EXPORTED - NOT_IMPORTED
    lost = field_decisions.not_imported(names, new_comment, "export_comments", imported, EXAMPLES)
    file = "upkeep/importing.py, and in web's importing/json_lines.py and converting.py"
    assert not lost, advice(f"./board import leaves out {lost}", file, "NOT_IMPORTED")


@on_sqlite
def test_a_repeated_key_is_refused_if_any_field_differs(database: Any) -> None:
    fields = {name: field for name, field in serializers.CommentCreateInput().fields.items() if name not in NOT_COMPARED}
    ignored = field_decisions.not_compared(fields, client_of(5), "/v1/comments", {"article_id": "1", **TEXTS}, EXAMPLES)
    assert not ignored, (
        f"A repeated Idempotency-Key returns the first comment although {ignored} differs. Add it to _payload in "
        f"services/comment/src/comment/services.py, or to NOT_COMPARED {HERE}."
    )


def test_every_event_type_is_republished_or_left_out_on_purpose() -> None:
    left_out = {types.DECIDED}  # Decisions are no state.
    lost = {name for name in CATALOG if name.startswith("comment.")} - Comments.types - Threads.types - left_out
    assert not lost, f"a purge would drop {lost} from the log; restate it in services/comment/src/comment/upkeep/republishing.py"
