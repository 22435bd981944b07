"""The import command keeps the original ids and times in both rows and events, and imports all records or none.

The command reads one JSON record for each line from stdin.
"""

import io
import json
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any

import pytest
from comment.models import Comment, Thread
from comment.services import comment_delete
from django.core.management import call_command
from django.core.management.base import CommandError
from servicekit.ids import IMPORT_MARK, IMPORT_STEP
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import Caller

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


@pytest.mark.usefixtures("database")
def test_repeated_archive_continues_a_thread_without_its_deleted_comments(monkeypatch: pytest.MonkeyPatch) -> None:
    ids = [IMPORT_MARK + number * IMPORT_STEP for number in range(14)]
    chain = [{**FIRST, "id": key, "parent_id": parent_id} for parent_id, key in pairwise([None, *ids])]
    run(monkeypatch, *chain[:2])
    comment_delete(comment_id=ids[1], by=Caller(7, "kim"))
    run(monkeypatch, *chain)
    comments = list(Comment.objects.order_by("path"))
    assert [comment.id for comment in comments] == [ids[0], *ids[2:]]
    assert [comment.depth for comment in comments] == [1, *range(1, 11), 10, 10]
    assert comments[-1].parent == comments[-4]
    assert Thread.objects.values_list("comment_count", "comment_version").get() == (13, 15)
