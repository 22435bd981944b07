"""Tests a service behind a real PgBouncer: session pooling keeps the service's SQL timeouts, and other modes are refused.

A service sets POSTGRES_TIMEOUTS on each session, so a pooler that shares sessions would pass them on to other clients.
`pgbouncer(url, **settings)` starts a pooler and yields its URL, `database_at(url)` points Django's default database there,
`use_pools` turns on the service's own connection pool, and `rows` runs a query.
"""

import io
import threading
from contextlib import ExitStack
from types import SimpleNamespace
from typing import Any

import psycopg
import pytest
from django.core.management import call_command
from django.db import OperationalError, connection, connections
from django.utils import timezone
from peers.pgbouncer import pgbouncer
from service_suite import Database, database_at
from servicekit.db.plain_sql import rows
from servicekit.db.pooled import use_pools
from servicekit.db.postgresql import sessions
from servicekit.outbox.models import OutboxEvent
from servicekit.runtime.environment import POSTGRES_TIMEOUTS
from servicekit.upkeep import snapshots

pytestmark = pytest.mark.parametrize("database", ["postgresql"], indirect=True)
IGNORING = {"ignore_startup_parameters": "options"}  # PgBouncer then ignores the startup parameter, instead of refusing it.


def timeouts() -> dict[str, str]:
    return {name: rows("SELECT current_setting(%s)", name)[0][0] for name in POSTGRES_TIMEOUTS}


def assert_next_clients_have_no_timeout(url: str) -> None:
    with ExitStack() as stack:
        for client in [stack.enter_context(psycopg.connect(url)) for _ in range(4)]:
            assert client.execute("SHOW lock_timeout").fetchone() == ("0",)


@pytest.mark.full
@pytest.mark.parametrize("has_pool", [False, True])
@pytest.mark.parametrize("configuration", [{}, IGNORING], ids=["refusing", "ignoring"])
def test_session_pooling_keeps_the_timeouts_and_the_options_of_the_url(
    database: Database, configuration: dict[str, str], has_pool: bool
) -> None:
    with pgbouncer(database.url, **configuration) as url:
        # The options are `-c search_path=public,\ other --lock-timeout=7s`.
        with database_at(f"{url}?options=-c%20search_path%3Dpublic,%5C%20other%20--lock-timeout%3D7s"):
            if has_pool:
                use_pools()
                connection.pool.timeout = 60
            try:
                assert timeouts() == POSTGRES_TIMEOUTS | {"lock_timeout": "7s"}
                assert rows("SHOW search_path") == [("public, other",)]
            finally:
                connections.close_all()
                connection.close_pool()
        assert_next_clients_have_no_timeout(url)


def test_the_last_session_of_a_full_pool_can_be_used(database: Database) -> None:
    with pgbouncer(database.url, default_pool_size=1) as url, database_at(url):
        assert timeouts() == POSTGRES_TIMEOUTS


@pytest.mark.full
def test_migrations_backups_and_purges_work_and_leave_the_timeouts_intact(database: Database, settings: Any) -> None:
    settings.PURGE_LOCK_SECONDS = 60
    OutboxEvent.objects.create(topic="t", key="k", value=b"text", sent_at=timezone.now())
    with pgbouncer(database.url) as url, database_at(url):
        call_command("migrate", verbosity=0)
        with snapshots.writers_held():  # This is what a backup does.
            snapshots.begin()
        assert [event.key for event in OutboxEvent.objects.iterator()] == ["k"]
        connection.close()
        # The purge erases deleted data, including sent outbox rows.
        call_command("purge", "after", "--began", timezone.now().isoformat(), stdout=io.StringIO())
        assert not OutboxEvent.objects.exists() and timeouts() == POSTGRES_TIMEOUTS


@pytest.mark.parametrize(
    "configuration",
    [
        {"pool_mode": "transaction"},
        {"pool_mode": "transaction", "server_round_robin": 1, **IGNORING},
        {"pool_mode": "statement"},
    ],
    ids=["transaction", "round-robin", "statement"],
)
def test_a_pooler_that_shares_sessions_is_refused_before_anything_is_set(database: Database, configuration: Any) -> None:
    with pgbouncer(database.url, **configuration) as url, database_at(url):
        # The first attempt finds a pooler without server connections, and the second one with several.
        for _ in range(2):
            with pytest.raises(OperationalError, match="set pool_mode = session"):
                call_command("migrate", verbosity=0)
            if configuration["pool_mode"] == "transaction":
                assert_next_clients_have_no_timeout(url)


class LateConnection:
    """Stands for a libpq connection whose queries reach the pooler a little later than those of other clients."""

    def __init__(self, pgconn: Any) -> None:
        self._pgconn = pgconn

    def __getattr__(self, name: str) -> Any:
        return getattr(self._pgconn, name)

    def send_query(self, query: bytes) -> None:
        threading.Timer(0.02, self._pgconn.send_query, [query]).start()


def test_sharing_is_found_although_the_second_query_of_the_probe_comes_late(database: Database, monkeypatch: Any) -> None:
    monkeypatch.setattr(sessions, "_BACKEND", b"SELECT pg_backend_pid() FROM pg_sleep(0.05)")
    monkeypatch.setattr(sessions, "PROBE_SECONDS", 30)
    with pgbouncer(database.url, pool_mode="transaction") as url:
        # Two open transactions leave the pooler with two idle servers.
        with psycopg.connect(url) as first, psycopg.connect(url) as second:
            assert sessions._backend_pid(first) != sessions._backend_pid(second)
        with psycopg.connect(url, autocommit=True, prepare_threshold=None) as own, psycopg.connect(url) as other:
            assert sessions._shares_sessions(own, SimpleNamespace(pgconn=LateConnection(other.pgconn)))
