"""Counts SQL statements, for the tests that hold the work of each operation (ADR 0145)."""

from collections.abc import Callable

from django.db import connection
from django.test.utils import CaptureQueriesContext


def statements_of(operation: Callable[[], object]) -> list[str]:
    """Run the operation, and return the statements that it has sent in this thread, including BEGIN and COMMIT."""
    with CaptureQueriesContext(connection) as queries:
        operation()
    return [query["sql"] for query in queries]
