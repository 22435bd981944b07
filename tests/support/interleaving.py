"""Lets a test change the database between a job's decision and its write, without threads."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connection
from django.db.models import Model


@contextmanager
def just_before(verb: str, model: type[Model], change: Callable[[], object]) -> Iterator[None]:
    """Call `change` before the first "DELETE FROM" or "UPDATE" on the model's table. The block must run such a statement."""
    pending = [change]

    def intercept(execute: Callable[..., Any], sql: str, *arguments: Any) -> Any:
        if pending and sql.startswith(f'{verb} "{model._meta.db_table}"'):
            pending.pop()()
        return execute(sql, *arguments)

    with connection.execute_wrapper(intercept):
        yield
    assert not pending, f"no {verb} {model._meta.db_table} was run"
