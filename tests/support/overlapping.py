"""Runs two transactions of PostgreSQL so that they overlap."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from django.db import connection, transaction
from waiting import wait_until


def has_to_wait(first: Callable[[], object], second: Callable[[], object]) -> bool:
    """Run `second` while the work of `first` is not committed, and return whether it waited for that commit."""

    def run_second() -> None:
        try:
            second()
        finally:
            connection.close()

    def is_blocked() -> bool:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))")
            return bool(cursor.fetchall())

    with ThreadPoolExecutor(1) as pool:
        with transaction.atomic():
            first()
            future = pool.submit(run_second)
            wait_until(lambda: future.done() or is_blocked(), "the second transaction to end or to wait")
            has_waited = not future.done()
        future.result()
    return has_waited
