"""Tests the counts of new comments that web's lists ask for: their values, their cost, and the privacy of the blocks."""

import logging
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any

import pytest
from board_services import BoardServices
from comment import selectors
from comment.api import new_counts
from comment.api.new_counts import BLOCKED_HEADER, BLOCKS_MAX, ITEMS_MAX
from comment.articles import Articles
from comment.models import Comment
from django.db import connection
from django.test import Client
from service_suite import client_of
from servicekit.rest.fields import ID_MAX
from statements import statements_of

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
PATH = "/v1/internal/comment-counts/new"
MEMBER, FRIEND, TROLL = 1, 2, ID_MAX
VISIT = datetime.fromtimestamp(1000, UTC)
LATER = VISIT + timedelta(seconds=1)
_ids = count(1)


@pytest.fixture
def others(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[BoardServices]:
    """A fake of the article service."""
    services = BoardServices()
    for name, value in services.settings.items():
        setattr(settings, name, value)
    monkeypatch.setattr(new_counts, "articles", Articles())
    yield services
    services.stop()


def write(article_id: int | str, writer_ids: Any, **fields: Any) -> None:
    fields = {"article_id": article_id, "created_at": LATER} | fields
    numbered = zip(writer_ids, _ids, strict=False)
    Comment.objects.bulk_create(
        Comment(id=number, path=f"{number:016x}", writer_id=writer, **fields) for writer, number in numbered
    )


def ask(*article_ids: str, blocked: str | None = None) -> Any:
    query = {"since": ",".join(f"{article_id}-{VISIT.timestamp() * 1000:.0f}" for article_id in article_ids)}
    return client_of(MEMBER).get(PATH, query, headers={} if blocked is None else {BLOCKED_HEADER: blocked})


def test_each_article_has_one_count_however_many_people_have_commented(others: BoardServices) -> None:
    crowded, quiet, silent = (others.article()["id"] for _ in range(3))
    write(crowded, range(100, 100 + ITEMS_MAX + 10))
    write(quiet, [FRIEND, FRIEND])
    for article_id in (crowded, quiet, silent):
        write(article_id, [MEMBER, TROLL])
    items = ask(crowded, quiet, silent, blocked=str(TROLL)).json()["items"]
    assert items == [{"article_id": crowded, "count": ITEMS_MAX + 10}, {"article_id": quiet, "count": 2}]
    assert len(statements_of(lambda: ask(crowded, quiet, silent))) == 1


def test_only_visible_comments_after_the_visit_count(others: BoardServices) -> None:
    post, hidden = others.article()["id"], others.article(hidden_reason="spam")["id"]
    for fields in ({}, {"created_at": VISIT}, {"deleted": True}, {"hidden_reason": "spam"}):
        write(post, [FRIEND], **fields)
    write(hidden, [FRIEND])
    assert ask(post, hidden).json() == {"items": [{"article_id": post, "count": 1}]}
    assert ask(hidden).json() == {"items": []}


def test_a_guest_gets_no_counts() -> None:
    assert Client().get(PATH, {"since": "1-0"}).status_code == 401


def test_the_blocks_reach_no_cache_and_no_log(others: BoardServices, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.DEBUG):
        response = ask(others.article()["id"], blocked=",".join([str(TROLL)] * BLOCKS_MAX))
    assert (response.status_code, response["Cache-Control"]) == (200, "no-store")
    assert PATH in caplog.text and str(TROLL) not in caplog.text


@pytest.mark.parametrize("blocked", ["", "x", "1,", "0", str(ID_MAX + 1), ",".join(["1"] * (BLOCKS_MAX + 1))], ids=range(6))
def test_a_bad_list_of_blocks_is_refused(blocked: str) -> None:
    response = ask("1", blocked=blocked)
    assert (response.status_code, response.json()["errors"][0]["field"]) == (400, BLOCKED_HEADER)


@pytest.mark.parametrize("article_count", [1, 2, 100])
def test_counting_reads_neither_older_comments_nor_other_threads(article_count: int) -> None:
    since = dict.fromkeys(range(1, article_count + 1), VISIT)

    def instructions() -> int:
        """Count the steps of SQLite's virtual machine, which grow with every row that a statement reads."""
        steps = []
        connection.connection.set_progress_handler(lambda: steps.append(1), 1)
        assert selectors.counts_by_article(since, ignored_writer_ids={MEMBER, TROLL}) == {1: 1}
        connection.connection.set_progress_handler(None, 1)
        return len(steps)

    write(1, [FRIEND])
    write(999, [FRIEND])
    before = instructions()
    write(1, range(100, 300), created_at=VISIT)
    write(999, range(100, 300))
    assert instructions() <= before
