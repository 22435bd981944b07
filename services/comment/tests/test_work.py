"""Holds the database's work for writing and importing comments."""

import pytest
from comment import services
from comment.models import Comment
from comment.upkeep.importing import comments_import
from django.db import connection
from servicekit.outbox import now
from statements import statements_of

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


def write() -> None:
    services.comment_create(article_id=5, parent_id=None, content="c", writer_id=7)


def instructions_of_a_comment() -> int:
    """Count the steps of SQLite's virtual machine, which grow with every row that a statement reads."""
    steps = []
    connection.connection.set_progress_handler(lambda: steps.append(1), 1)
    write()
    connection.connection.set_progress_handler(None, 1)
    return len(steps)


def test_statements_of_a_comment() -> None:
    write()
    assert [sql.split()[0] for sql in statements_of(write)] == ["BEGIN", "SELECT", "INSERT", "UPDATE", "INSERT", "COMMIT"]


def test_the_5000th_comment_costs_no_more_than_the_first() -> None:
    first = instructions_of_a_comment()
    fields = {"article_id": 5, "writer_id": 7, "created_at": now()}
    Comment.objects.bulk_create(Comment(id=number, path=f"{number:016x}", **fields) for number in range(1, 4999))
    assert instructions_of_a_comment() <= first


def test_an_import_of_twenty_comments_takes_the_statements_of_one() -> None:
    fields = {"content": "c", "writer_id": 7, "created_at": now()}
    first, *others = [{"id": number, "article_id": number, **fields} for number in range(1, 22)]
    assert len(statements_of(lambda: comments_import(others))) == len(statements_of(lambda: comments_import([first])))
