"""Tests the connection pool on a real PostgreSQL. A thread holds a connection only during a transaction or for a cursor.

`use_pools` turns the pool on for Django's connections, and `rows` runs a query. `RelayLease` serves only as some table to query.
"""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
import pytest
from django.db import DataError, connection, connections, transaction
from service_suite import Database
from servicekit.db.plain_sql import rows
from servicekit.db.pooled import PoolExhausted, use_pools
from servicekit.outbox.models import RelayLease

pytestmark = pytest.mark.parametrize("database", ["postgresql"], indirect=True)


@pytest.fixture(autouse=True)
def pool(database: Database, settings: Any) -> Iterator[Any]:
    settings.DATABASE_POOL_SIZE = 1
    use_pools()
    connection.pool.timeout = 60
    yield connection.pool
    connections.close_all()
    connection.close_pool()


def session() -> int:
    """Return the id of the PostgreSQL session that this thread's query gets."""
    return rows("SELECT pg_backend_pid()")[0][0]


def test_threads_that_never_close_share_one_connection() -> None:
    together = threading.Barrier(8, timeout=60)

    def work(_: int) -> int:
        """Use the database in several ways. All threads can pass each barrier only if none keeps the pool's single connection."""
        list(RelayLease.objects.iterator())
        together.wait()
        with transaction.atomic():
            RelayLease.objects.update(expires_ms=0)
            transaction.on_commit(RelayLease.objects.count)
        together.wait()
        with pytest.raises(DataError), transaction.atomic():
            rows("SELECT 1 / 0")
        together.wait()
        return session()

    with ThreadPoolExecutor(8) as threads:
        assert len(set(threads.map(work, range(8)))) == 1


def test_a_transaction_or_a_cursor_keeps_its_connection(pool: Any) -> None:
    with ThreadPoolExecutor(1) as other:
        for keep in (transaction.atomic, connection.cursor):
            with keep():
                ours, pool.timeout = session(), 0.01
                with pytest.raises(PoolExhausted, match="BOARD_DB_POOL_SIZE"):
                    other.submit(session).result()
            pool.timeout = 60
            assert other.submit(session).result() == ours


def test_connection_closed_by_the_server_is_replaced_without_an_error(database: Database) -> None:
    first = session()
    with psycopg.connect(database.url) as administrator:
        administrator.execute("SELECT pg_terminate_backend(%s, 60000)", [first])
    assert session() != first


def test_a_callback_outside_a_transaction_keeps_no_connection() -> None:
    called = threading.Event()
    transaction.on_commit(called.set)
    assert called.is_set() and connection.connection is None
