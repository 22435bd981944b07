"""The import command keeps the original ids and times in both rows and events, and imports all records or none.

The command reads one JSON record for each line from stdin. A `Thread` row has an article's comment count, and a version that
rises with each change of its comments.
"""

import io
import json
from datetime import UTC, datetime
from typing import Any

import pytest
from comment.models import Comment, Thread
from django.core.management import call_command
from django.core.management.base import CommandError
from servicekit.outbox.models import OutboxEvent

FIRST = {"id": "600", "article_id": "5", "content": "첫째", "writer_id": "7", "created_at": "2026-01-02T03:04:05Z"}
REPLY = {**FIRST, "id": "601", "parent_id": "600", "content": "둘째"}


def run(monkeypatch: pytest.MonkeyPatch, *records: dict[str, Any]) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("\n".join(json.dumps(record) for record in records)))
    call_command("import_comments", stdout=io.StringIO())


@pytest.mark.usefixtures("database")
def test_imported_rows_and_events_have_the_original_times(monkeypatch: pytest.MonkeyPatch) -> None:
    run(monkeypatch, FIRST, REPLY)
    thread = Thread.objects.get(article_id=5)
    assert (thread.comment_count, thread.comment_version) == (2, 2)
    assert thread.last_comment_at == datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    assert [(comment.id, comment.depth) for comment in Comment.objects.order_by("path")] == [(600, 1), (601, 2)]
    events = [json.loads(bytes(event.value)) for event in OutboxEvent.objects.order_by("id")]
    assert [(event["time"], event["data"]["comment_count"]) for event in events] == [
        ("2026-01-02T03:04:05.000Z", 1),
        ("2026-01-02T03:04:05.000Z", 2),
    ]


@pytest.mark.usefixtures("database")
def test_reply_before_its_parent_aborts_the_whole_import(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CommandError, match=r"nothing was imported: .*parent 600 is not there"):
        run(monkeypatch, REPLY, FIRST)
    assert not Comment.objects.exists()
    assert not OutboxEvent.objects.exists()
