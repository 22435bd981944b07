"""Causes a real database error that is no outage. SQLite raises OperationalError for it, and PostgreSQL ProgrammingError."""

import logging
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from django.db import connection
from django.db.models import Model


@contextmanager
def without_table(model: type[Model]) -> Iterator[None]:
    """Hide the model's table during the block, as if a migration had not run."""
    with connection.cursor() as cursor:
        cursor.execute(f'ALTER TABLE "{model._meta.db_table}" RENAME TO hidden')
    try:
        yield
    finally:
        with connection.cursor() as cursor:
            cursor.execute(f'ALTER TABLE hidden RENAME TO "{model._meta.db_table}"')


def query_missing_table(*arguments: object, **named: object) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT * FROM missing")


def errors_with_traceback(records: Iterable[logging.LogRecord]) -> str:
    """Return the messages of the log records that are errors and have a traceback."""
    return "\n".join(record.getMessage() for record in records if record.levelno == logging.ERROR and record.exc_info)
