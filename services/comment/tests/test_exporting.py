"""`manage.py export_comments` prints only what readers see."""

import io
import json

import pytest
from comment.models import Comment
from comment.services import comment_create, comment_delete
from django.core.management import call_command
from servicekit.rest.identity import Caller


@pytest.mark.usefixtures("database")
def test_deleted_and_hidden_comments_keep_their_place_without_text_or_writer() -> None:
    first = comment_create(article_id=5, parent_id=None, content="regretted", writer_id=7)
    second = comment_create(article_id=5, parent_id=first.id, content="spam", writer_id=8)
    comment_create(article_id=5, parent_id=second.id, content="shown", writer_id=9)
    comment_delete(comment_id=first.id, by=Caller(7, "kim"))
    Comment.objects.filter(id=second.id).update(hidden_reason="an advertisement")

    output = io.StringIO()
    call_command("export_comments", stdout=output)
    deleted, hidden, shown, _ = map(json.loads, output.getvalue().splitlines())
    assert (hidden["parent_id"], hidden["is_hidden"]) == (deleted["id"], True)
    assert (shown["parent_id"], shown["content"], shown["writer_id"]) == (hidden["id"], "shown", 9)
    assert {"content", "writer_id"}.isdisjoint(deleted | hidden)
