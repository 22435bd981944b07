"""Who may hand imported comments over to an account and back, and the event that this publishes."""

import json
from typing import Any

import pytest
from comment.models import Comment, Thread
from comment.upkeep.importing import comments_hand_over
from django.utils.timezone import now
from service_suite import client_of
from servicekit.ids import IMPORT_MARK
from servicekit.outbox.models import OutboxEvent
from servicekit.rest import service_key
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


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    ("author_id", "caller_id", "receiver_id", "has_key", "is_allowed"),
    [
        pytest.param(IMPORT_MARK, IMPORT_MARK, 7, False, True, id="by the imported author"),
        pytest.param(IMPORT_MARK, 7, 7, True, False, id="by the receiver"),
        pytest.param(7, 7, 8, True, False, id="between accounts"),
        pytest.param(7, 7, IMPORT_MARK, False, False, id="back by the account"),
        pytest.param(7, 7, IMPORT_MARK, True, True, id="back by a service"),
    ],
)
def test_only_an_imported_author_hands_over_and_only_a_service_hands_back(
    database: object, settings: Any, author_id: int, caller_id: int, receiver_id: int, has_key: bool, is_allowed: bool
) -> None:
    Thread.objects.create(article_id=5)
    Comment.objects.create(id=6, article_id=5, path="00000", content="c", writer_id=author_id, created_at=now())
    settings.VALKEY_URL = None  # The service key is then kept in this process.
    headers = service_key.headers() if has_key else {}
    body = {"writer_id": str(receiver_id)}
    response = client_of(caller_id).patch(f"/v1/writers/{author_id}/comments", body, "application/json", headers=headers)
    assert response.status_code == (200 if is_allowed else 403)
    assert Comment.objects.get().writer_id == (receiver_id if is_allowed else author_id)
