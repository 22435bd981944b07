"""A repair corrects imported comments, and spares those that somebody has changed since the import listed them."""

import pytest
from comment.models import Comment
from comment.services import comment_create, comment_delete, comment_update
from comment.upkeep.importing import comments_import
from comment.upkeep.repairing import comments_repair, imported_texts
from rest_framework.exceptions import ValidationError
from servicekit.ids import IMPORT_MARK, IMPORT_STEP
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import Caller
from servicekit.testing import published

POST, FIRST, REPLY = (IMPORT_MARK + number * IMPORT_STEP for number in range(3))
WRITER = Caller(7, "kim")
CORRECTION = {"id": FIRST, "content": "Bring tents", "writer_id": 8}
REMOVALS = [{"id": FIRST, "remove": True}, {"id": REPLY, "remove": True}]


@pytest.fixture(autouse=True)
def comments(database):
    fields = {"article_id": POST, "content": "Bring", "writer_id": 7, "created_at": "2019-01-02T03:04:05Z"}
    comments_import([fields | {"id": FIRST}, fields | {"id": REPLY, "parent_id": FIRST}])


def test_listing_has_the_answers_of_members_in_imported_threads():
    answer = comment_create(article_id=POST, parent_id=REPLY, content="Yes", writer_id=9)
    comment_create(article_id=5, parent_id=None, content="Elsewhere", writer_id=9)
    assert {text.id: text.above_id for text in imported_texts()} == {FIRST: POST, REPLY: FIRST, answer.id: REPLY}


def test_correction_is_published_but_is_no_edit():
    OutboxEvent.objects.all().delete()
    assert [comments_repair([CORRECTION]) for _ in range(2)] == [1, 0]
    assert Comment.objects.values_list("content", "writer_id", "modified_at").get(id=FIRST) == ("Bring tents", 8, None)
    created, updated = published()
    assert (created.data["writer_id"], updated.type, updated.data["content"]) == ("8", "comment.updated", "Bring tents")


def test_edited_and_deleted_comments_stay_as_they_are():
    comment_update(comment_id=REPLY, content="Mine", by=WRITER)
    comment_delete(comment_id=FIRST, by=WRITER)
    assert comments_repair([CORRECTION, CORRECTION | {"id": REPLY}, *REMOVALS]) == 0
    assert [comment.content for comment in Comment.objects.order_by("id")] == ["", "Mine"]


def test_removal_spares_comments_while_a_member_has_answered_them():
    answer = comment_create(article_id=POST, parent_id=REPLY, content="Yes", writer_id=7)
    comments_repair(REMOVALS)
    assert Comment.objects.filter(deleted=False).count() == 3
    comment_delete(comment_id=answer.id, by=WRITER)
    comments_repair(REMOVALS)
    assert not Comment.objects.exists()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_repair_refuses_the_comment_of_a_member_before_it_changes_anything():
    answer = comment_create(article_id=POST, parent_id=None, content="Yes", writer_id=9)
    with pytest.raises(ValidationError, match="not imported"):
        comments_repair([CORRECTION, CORRECTION | {"id": str(answer.id)}])
    assert Comment.objects.get(id=answer.id).content == "Yes"
    assert Comment.objects.get(id=FIRST).content == "Bring"
