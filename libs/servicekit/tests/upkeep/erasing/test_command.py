"""Tests that `manage.py purge` erases deleted data, by searching the files of SQLite and PostgreSQL for a secret text.

A purge runs in two steps, before and after Kafka's log is truncated. `before` waits until the outbox (the table of events for
Kafka) has sent its rows. `after` deletes the sent rows, blanks the request hashes (`digest`) of idempotency keys, and scrubs the
database's files; on PostgreSQL that rewrites tables with VACUUM FULL. `claim` stores an idempotency key, and returns None for a
new key, or else the id of the earlier request's object.
"""

import io
import json
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command
from django.db import connection
from django.utils import timezone
from peers.valkey import valkey
from service_suite import Database, database_at
from servicekit.outbox import refusals
from servicekit.outbox.idempotency import claim
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.publishing import unit_of_work
from servicekit.runtime import valkey_fsync
from servicekit.upkeep.erasing import outbox, postgresql
from servicekit.upkeep.erasing.batches import written_before
from waiting import wait_until

SECRET = b"call me at 010-5555-0123"


def purge(step: str) -> str:
    """Run one step, and return its description of what it could not erase."""
    output = io.StringIO()
    call_command("purge", step, "--began", timezone.now().isoformat(), stdout=output)
    return "".join(f"{line}\n" for line in json.loads(output.getvalue().splitlines()[-1])["remains"])


def sql(statement: str) -> list[tuple[str, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return list(cursor.fetchall()) if cursor.description else []


def files_with(secret: bytes) -> set[str]:
    """Return the names of the database files that contain the secret. For PostgreSQL these are the tables, without the WAL."""
    if connection.vendor == "sqlite":
        directory = Path(connection.settings_dict["NAME"]).parent
        connection.close()
        return {path.name for path in directory.iterdir() if secret in path.read_bytes()}
    sql("CHECKPOINT")
    tables = sql("SELECT relname, pg_relation_filepath(oid) FROM pg_class WHERE pg_relation_filepath(oid) IS NOT NULL")
    directory = Path(sql("SHOW data_directory")[0][0])
    return {name for name, path in tables if secret in (directory / path).read_bytes()}


def sent(value: bytes) -> None:
    """Add an outbox row that was already sent."""
    OutboxEvent.objects.create(topic="t", key="k", value=value, sent_at=timezone.now())


def test_purge_erases_sent_events_from_all_files(database: Database) -> None:
    sent(SECRET)
    sent(SECRET)
    sql("ANALYZE")  # PostgreSQL copies common values into its statistics.
    assert files_with(SECRET) == ({"database.sqlite3"} if database.vendor == "sqlite" else {"outbox_event", "pg_statistic"})
    remains = purge("after")
    assert not files_with(SECRET)
    assert ("WAL" in remains) == (database.vendor == "postgresql")


def test_rows_with_a_future_timestamp_are_erased_too(database: Database) -> None:
    sent(SECRET)
    with unit_of_work():
        claim("key", caller_id=7, new_id=1, given=(SECRET,), find=lambda found: found)
    for model in (OutboxEvent, IdempotencyKey):
        model.objects.update(created_at=timezone.now() + timedelta(days=5))
    purge("after")
    assert not files_with(SECRET) and IdempotencyKey.objects.get().digest == ""


def test_an_unsent_event_from_before_the_clock_was_set_back_is_waited_for(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outbox, "SEND_SECONDS", 0.0)
    OutboxEvent.objects.create(topic="t", key="k", value=b"new")
    OutboxEvent.objects.update(created_at=timezone.now() + timedelta(days=5))
    with pytest.raises(CommandError, match="1 events wait in the outbox"):
        purge("before")


def test_a_row_that_is_written_during_a_purge_does_not_count_as_earlier(database: Database) -> None:
    earlier = OutboxEvent.objects.filter(written_before("created_at", timezone.now()))
    OutboxEvent.objects.create(topic="t", key="k", value=b"new")
    assert not earlier.exists()


@pytest.mark.parametrize("refusal", [refusals.TASK_NOT_SENT, refusals.NOT_ACKNOWLEDGED])
def test_row_that_was_refused_during_an_outage_is_waited_for(database, monkeypatch, refusal):
    row = OutboxEvent.objects.create(topic="t", key="k", value=b"new", refusal=refusal, retry_at=timezone.now())
    monkeypatch.setattr(outbox, "SEND_SECONDS", 0.0)
    with pytest.raises(CommandError, match=f"1 refused by t: {refusals.reason_of(refusal)}"):
        purge("before")

    def send_and_wait(*arguments):
        OutboxEvent.objects.filter(id=row.id).update(refusal="", retry_at=None, sent_at=timezone.now())
        wait(*arguments)

    wait = outbox.wait_until
    monkeypatch.setattr(outbox, "wait_until", send_and_wait)
    # A permanent refusal beside it ends the purge without a wait.
    poison = OutboxEvent.objects.create(topic="u", key="k", value=b"big", refusal="MSG_SIZE_TOO_LARGE", retry_at=timezone.now())
    with pytest.raises(CommandError, match="1 refused by u: the event is too large"):
        purge("before")
    poison.delete()
    assert OutboxEvent.objects.get().sent_at is None
    assert purge("before") == ""
    assert OutboxEvent.objects.get().sent_at is not None


def test_unsent_events_stay_and_are_waited_for(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outbox, "SEND_SECONDS", 0.0)
    event = OutboxEvent.objects.create(topic="t", key="k", value=b"new")
    purge("after")
    with pytest.raises(CommandError, match="1 events wait in the outbox, and none was sent"):
        purge("before")
    OutboxEvent.objects.filter(id=event.id).update(refusal="MSG_SIZE_TOO_LARGE", retry_at=timezone.now())
    with pytest.raises(CommandError, match="1 refused by t: the event is too large"):
        purge("before")
    OutboxEvent.objects.filter(id=event.id).update(refusal="", retry_at=None, sent_at=timezone.now())
    assert purge("before") == ""


def test_idempotency_key_loses_its_hash_but_still_prevents_duplicates(database: Database) -> None:
    def ask(new_id: int) -> int | None:
        with unit_of_work():
            return claim("key", caller_id=7, new_id=new_id, given=(SECRET,), find=lambda found: found)

    assert ask(1) is None
    digest = IdempotencyKey.objects.get().digest.encode()
    assert files_with(digest)
    purge("after")
    assert not files_with(digest)
    assert ask(2) == 1


@pytest.mark.full
@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_a_table_that_takes_too_long_fails_the_purge_until_more_time_is_allowed(
    database: Database, monkeypatch, settings
) -> None:
    ask = postgresql._query

    def slowly(statement: str, *values: str) -> list[object]:
        is_rewrite = statement.startswith("VACUUM") and "outbox_event" in statement
        if is_rewrite:
            ask("SELECT pg_sleep(0.6)")
        return ask(statement, *values)

    monkeypatch.setattr(postgresql, "_query", slowly)
    monkeypatch.setattr(postgresql, "REWRITE_MS", 500)
    sent(SECRET)
    with pytest.raises(CommandError, match=r"still in .*outbox_event.* at a quiet hour with BOARD_PURGE_LOCK_SECONDS"):
        purge("after")
    settings.PURGE_LOCK_SECONDS = 60
    purge("after")
    assert not files_with(SECRET)


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_a_rewrite_gives_way_to_a_waiting_request_and_is_tried_again(database: Database, monkeypatch, settings) -> None:
    settings.PURGE_BLOCKING_SECONDS = 0.05
    monkeypatch.setattr(postgresql, "REWRITE_MS", 30_000)
    monkeypatch.setattr(postgresql, "PAUSE_SECONDS", 0)

    def request() -> None:
        """Query the table while the rewrite holds its lock."""
        with closing(connection):
            wait_until(
                lambda: sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()"),
                "the rewrite",
            )
            OutboxEvent.objects.count()

    postgresql._query("CREATE TEMPORARY SEQUENCE tries")
    # This stands in for a rewrite. It locks the table, and sleeps for 60 s at the first attempt and for 0 s at the second.
    slow_at_first = "DO $$ BEGIN LOCK outbox_event; PERFORM pg_sleep(60 * (2 - nextval('tries'))); END $$"
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(request)
        assert postgresql._run_locked(slow_at_first)
        waiting.result()
    assert sql("SELECT currval('tries')") == [(2,)]


def test_a_database_from_before_secure_delete_is_rewritten_when_it_is_migrated(tmp_path: Path, django_db_blocker: object) -> None:
    path = tmp_path / "old.sqlite3"
    with closing(sqlite3.connect(path, isolation_level=None)) as old:
        old.executescript("PRAGMA secure_delete=OFF; CREATE TABLE post (text)")
        old.execute("INSERT INTO post VALUES (?)", (SECRET * 1000,))
        old.execute("DELETE FROM post")
    assert SECRET in path.read_bytes()
    with django_db_blocker.unblock(), database_at(f"sqlite:///{path}"):  # type: ignore[attr-defined]
        call_command("migrate", "servicekit_erasing", verbosity=0)
        assert sql("PRAGMA secure_delete") == [(1,)]
        assert not files_with(SECRET)


@pytest.mark.ci
def test_the_fsync_step_fails_without_valkey(tmp_path: Path, settings, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(valkey_fsync, "FSYNC_INTERVAL_SECONDS", 0)
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        assert purge("fsync") == ""
    with pytest.raises(CommandError, match="the log was not cut"):
        purge("fsync")
