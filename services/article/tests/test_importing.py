"""The import command keeps the original ids and times in both rows and events, and imports all records or none.

`manage.py import_articles` reads one JSON record from each line of its standard input. `OutboxEvent` has the events that wait to
be sent to Kafka.
"""

import io
import json
from pathlib import Path
from typing import Any

import pytest
from article.models import Article, Like
from article.services import article_delete
from article.upkeep.importing import articles_import
from django.core.management import call_command
from django.core.management.base import CommandError
from servicekit.ids import IMPORT_MARK, IMPORT_STEP
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import Caller
from statements import statements_of

ARTICLE = {
    "id": "5000",
    "board_id": "1",
    "title": "옛 글",
    "content": "  indented",
    "writer_id": "7",
    "created_at": "2026-01-02T03:04:05.678+09:00",
    "likes": [{"user_id": "9", "created_at": "2026-01-03T00:00:00Z"}, {"user_id": "8", "created_at": "2026-01-02T00:00:00Z"}],
}


def run(monkeypatch: pytest.MonkeyPatch, *records: dict[str, Any]) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("\n".join(json.dumps(record) for record in records)))
    call_command("import_articles", stdout=io.StringIO())


@pytest.mark.usefixtures("database")
def test_imported_rows_and_events_have_the_original_times(monkeypatch: pytest.MonkeyPatch) -> None:
    run(monkeypatch, ARTICLE)
    article = Article.objects.get(id=5000)
    assert (article.content, article.like_count, article.like_version, article.version) == ("  indented", 2, 2, 1)
    assert article.created_at.isoformat() == "2026-01-01T18:04:05.678000+00:00"
    assert Like.objects.filter(article=article).count() == 2
    events = [json.loads(bytes(event.value)) for event in OutboxEvent.objects.order_by("id")]
    assert [(event["type"], event["time"]) for event in events] == [
        ("article.created", "2026-01-01T18:04:05.678Z"),
        ("article.liked", "2026-01-02T00:00:00.000Z"),
        ("article.liked", "2026-01-03T00:00:00.000Z"),
    ]
    assert [event["data"]["like_count"] for event in events[1:]] == [1, 2]


@pytest.mark.usefixtures("database")
# The second record has a duplicate id, an empty title, or an unknown board.
@pytest.mark.parametrize("wrong", [{"id": "5000"}, {"id": "5001", "title": ""}, {"id": "5001", "board_id": "999"}])
def test_one_invalid_record_aborts_the_whole_import(monkeypatch: pytest.MonkeyPatch, wrong: dict[str, Any]) -> None:
    with pytest.raises(CommandError, match="nothing was imported: "):
        run(monkeypatch, ARTICLE, {**ARTICLE, "likes": [], **wrong})
    assert not Article.objects.exists()
    assert not OutboxEvent.objects.exists()


@pytest.mark.usefixtures("database")
def test_repeated_archive_adds_neither_a_present_nor_a_deleted_article(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("servicekit.upkeep.importing.BATCH", 2)
    ids, output = [IMPORT_MARK + number * IMPORT_STEP for number in range(3)], io.StringIO()
    run(monkeypatch, *({**ARTICLE, "id": key} for key in ids[:2]))
    article_delete(article_id=ids[0], by=Caller(7, "kim"))
    (tmp_path / "records").write_text("\n".join(json.dumps({**ARTICLE, "id": key}) for key in ids))
    call_command("import_articles", file=tmp_path / "records", stdout=output)
    assert [json.loads(line)["count"] for line in output.getvalue().splitlines()] == [0, 1]
    assert sorted(Article.objects.values_list("id", flat=True)) == ids[1:]


@pytest.mark.usefixtures("database")
def test_twenty_articles_take_the_statements_of_one() -> None:
    first, *others = [{**ARTICLE, "id": str(IMPORT_MARK + number * IMPORT_STEP)} for number in range(1, 22)]
    assert len(statements_of(lambda: articles_import(others))) == len(statements_of(lambda: articles_import([first])))
    assert OutboxEvent.objects.count() == 21 * 3
