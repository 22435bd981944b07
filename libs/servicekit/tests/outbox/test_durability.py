"""Tests which SQLite connections get the fsync that makes a commit final. tests/hosts cuts the power of such a database."""

from contextlib import closing
from pathlib import Path

import pytest
from django.db.utils import ConnectionHandler
from pytest_django import DjangoDbBlocker

OFF, FULL, EXTRA = 0, 2, 3


@pytest.mark.parametrize(
    ("init_command", "expected"), [("", EXTRA), ("PRAGMA synchronous=OFF", OFF), ("PRAGMA journal_mode=WAL", FULL)]
)
def test_only_a_connection_with_the_defaults_of_sqlite_gets_another_fsync(
    tmp_path: Path, django_db_blocker: DjangoDbBlocker, init_command: str, expected: int
) -> None:
    database = {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": tmp_path / "db.sqlite3",
        "OPTIONS": {"init_command": init_command},
    }
    connections = ConnectionHandler({"default": database})
    with django_db_blocker.unblock(), closing(connections["default"]) as connection, connection.cursor() as cursor:
        assert cursor.execute("PRAGMA synchronous").fetchone() == (expected,)
