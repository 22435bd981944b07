"""Tests that a purge fails, and names the cause, while something keeps deleted rows in PostgreSQL's files.

`postgresql.scrub()` erases deleted rows with VACUUM FULL, and raises NotErased if a holder prevents that: an old transaction, a
lock, a standby or a replication slot. It runs as the database's owner, who is no superuser. `peer` starts real PostgreSQL
servers, whose superuser is `board`. The fixture `server` puts SECRET into the table `note`.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from django.db import connection
from peers import postgresql as peer
from service_suite import database_at
from servicekit.upkeep.erasing import holders, postgresql
from servicekit.upkeep.erasing.waiting import NotErased
from waiting import wait_until

pytestmark = pytest.mark.ci
SECRET = "call me at 010-5555-0123"


class Server:
    """`superuser` is connected to the purged database, and `other_url` names another database of the same server."""

    def __init__(self, other_url: str, superuser: psycopg.Connection) -> None:
        self.other_url, self.url, self.superuser = other_url, other_url.replace("/other", "/notes"), superuser

    def has(self, query: str) -> bool:
        return bool(self.superuser.execute(query).fetchall())

    def delete_and_expect_failure(self, message: str) -> None:
        self.superuser.execute("DELETE FROM note")
        with pytest.raises(NotErased, match=message):
            postgresql.scrub()

    def expect_erasure(self) -> None:
        """Purge, and assert that the secret is in the files of neither the table nor the planner's statistics."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(postgresql, "READERS_SECONDS", 60)
            postgresql.scrub()
        self.superuser.execute("CHECKPOINT")
        for table in ("note", "pg_statistic"):
            query = "SELECT current_setting('data_directory'), pg_relation_filepath(%s)"
            assert SECRET.encode() not in Path(*self.superuser.execute(query, [table]).fetchone()).read_bytes()


@pytest.fixture(scope="module")
def other_url() -> Iterator[str]:
    try:
        with peer.postgresql("other", wal_level="logical", max_prepared_transactions=1, autovacuum="off") as url:
            with psycopg.connect(url, autocommit=True) as superuser:
                superuser.execute("CREATE ROLE owner LOGIN")
                superuser.execute("CREATE DATABASE notes OWNER owner")
            yield url
    except peer.PostgresMissing as missing:
        pytest.skip(str(missing))


@pytest.fixture
def server(other_url: str, django_db_blocker: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    monkeypatch.setattr(postgresql, "READERS_SECONDS", 0)
    monkeypatch.setattr(postgresql, "PAUSE_SECONDS", 0)
    monkeypatch.setattr(postgresql, "REWRITE_MS", 60_000)
    url = other_url.replace("/other", "/notes")
    with (
        psycopg.connect(url, autocommit=True) as superuser,
        django_db_blocker.unblock(),
        database_at(url.replace(f"{peer.USER}@", "owner@")),
    ):
        with connection.cursor() as cursor:
            cursor.execute("DROP TABLE IF EXISTS note; CREATE TABLE note (content text)")
            cursor.execute("INSERT INTO note VALUES (%s), (%s); ANALYZE note", [SECRET, SECRET])
        yield Server(other_url, superuser)


@pytest.mark.full
@pytest.mark.parametrize(("database", "statement"), [("notes", "SELECT 1"), ("other", "SELECT pg_current_xact_id()")])
def test_an_open_transaction_of_another_role_is_named(server: Server, database: str, statement: str) -> None:
    with psycopg.connect(server.url, dbname=database, autocommit=True) as session:
        session.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {statement}")
        server.delete_and_expect_failure(rf"the role board in the database {database} .*\({session.info.backend_pid}\)")
    server.expect_erasure()


@pytest.mark.full
def test_reader_of_another_database_does_not_block_the_purge(server: Server) -> None:
    with psycopg.connect(server.other_url, autocommit=True) as session:
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        server.superuser.execute("DELETE FROM note")
        server.expect_erasure()


def test_a_session_that_keeps_a_table_locked_is_named(server: Server) -> None:
    with psycopg.connect(server.url) as session:
        session.execute("LOCK note IN ACCESS SHARE MODE")
        server.delete_and_expect_failure(rf"note, which is kept locked by .*\({session.info.backend_pid}\)")
    server.expect_erasure()


def test_a_prepared_transaction_is_named(server: Server) -> None:
    with psycopg.connect(server.other_url, autocommit=True) as session:
        session.execute("BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'forgotten'")
        server.delete_and_expect_failure("the prepared transaction 'forgotten' in the database other")
        session.execute("ROLLBACK PREPARED 'forgotten'")
    server.expect_erasure()


@pytest.mark.full
def test_a_query_on_a_standby_is_named(server: Server) -> None:
    with peer.standby(server.url) as url, psycopg.connect(url, autocommit=True) as session:
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        wait_until(lambda: server.has("SELECT 1 FROM pg_stat_replication WHERE backend_xmin IS NOT NULL"), "the feedback")
        server.delete_and_expect_failure("held by a query on the standby 'walreceiver'")
        session.execute("COMMIT")
        server.expect_erasure()


@pytest.mark.parametrize(
    ("creation", "place"),
    [
        ("pg_create_logical_replication_slot('forgotten', 'pgoutput')", "pg_statistic"),
        ("pg_create_physical_replication_slot('forgotten', true)", "the WAL"),
    ],
)
def test_a_slot_without_a_reader_is_named(server: Server, creation: str, place: str) -> None:
    server.superuser.execute(f"SELECT {creation}")
    server.delete_and_expect_failure(f"still in {place}, held by the unused replication slot forgotten")
    server.superuser.execute("SELECT pg_drop_replication_slot('forgotten')")
    server.expect_erasure()


def test_the_slot_of_a_stopped_standby_is_named(server: Server) -> None:
    with peer.standby(server.url, slot="stopped"):
        wait_until(lambda: server.has("SELECT 1 FROM pg_replication_slots WHERE xmin IS NOT NULL"), "the feedback")
    wait_until(lambda: server.has("SELECT 1 FROM pg_replication_slots WHERE NOT active"), "the end of the WAL sender")
    server.delete_and_expect_failure("still in note, held by the unused replication slot stopped")
    server.superuser.execute("SELECT pg_drop_replication_slot('stopped')")
    server.expect_erasure()


def test_deferred_cleanup_is_named(server: Server) -> None:
    def defer(transactions: int) -> None:
        server.superuser.execute(f"ALTER SYSTEM SET vacuum_defer_cleanup_age = {transactions}")
        server.superuser.execute("SELECT pg_reload_conf()")
        wait_until(lambda: postgresql._query("SHOW vacuum_defer_cleanup_age") == [(str(transactions),)], "the new setting")

    # PostgreSQL 16 and later have no such setting, and there the purge has to work without it.
    if server.has("SELECT 1 FROM pg_settings WHERE name = 'vacuum_defer_cleanup_age'"):
        defer(100)
        server.delete_and_expect_failure("held by the setting vacuum_defer_cleanup_age")
        defer(0)
    server.superuser.execute("DELETE FROM note")
    server.expect_erasure()


def test_purge_fails_if_vacuum_keeps_rows_for_an_undetected_reason(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(holders, "of_deleted_rows", lambda *_, **__: [])
    with psycopg.connect(server.url, autocommit=True) as session:
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        server.delete_and_expect_failure("still in note, because VACUUM FULL keeps them")


def test_a_table_that_vacuum_skips_fails_the_purge(server: Server) -> None:
    server.superuser.execute(f"ALTER DATABASE notes OWNER TO {peer.USER}")
    server.delete_and_expect_failure("still in pg_statistic, which this role may not vacuum")
    server.superuser.execute("ALTER DATABASE notes OWNER TO owner")
    server.expect_erasure()
