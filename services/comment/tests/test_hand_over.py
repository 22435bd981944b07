"""The event of an imported comment that an account takes over."""

import json

import pytest
from comment.models import Comment, Thread
from comment.upkeep.importing import comments_hand_over
from django.utils.timezone import now
from servicekit.ids import IMPORT_MARK
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import Caller


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_hidden_comment_names_its_new_writer_and_not_its_text(database: object) -> None:
    fields = {"content": "secret", "writer_id": IMPORT_MARK, "created_at": now(), "hidden_reason": "spam"}
    Thread.objects.create(article_id=5)
    Comment.objects.create(id=IMPORT_MARK, article_id=5, path="00000", **fields)
    comments_hand_over(author_id=IMPORT_MARK, writer_id=7, by=Caller(IMPORT_MARK, "author"))
    event = json.loads(bytes(OutboxEvent.objects.get().value))
    assert (event["type"], event["data"]["writer_id"]) == ("comment.deleted", "7")
    assert "secret" not in str(event)
