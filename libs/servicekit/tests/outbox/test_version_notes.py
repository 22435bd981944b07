"""Notes of versions reach every reader, stay bounded, and never claim to be complete when they have a gap."""

import time
from collections.abc import Iterator
from typing import Any
from unittest.mock import Mock

import pytest
from django.db import transaction
from redis import Redis
from servicekit.config.project import service_name
from servicekit.outbox import NewEvent, publish, publish_all, version_notes
from servicekit.outbox.changes import Changes
from servicekit.outbox.publishing import now
from servicekit.outbox.version_notes import Note, VersionNotes
from servicekit.runtime.valkey_names import VERSION_NOTES, VERSION_NOTES_COVERAGE, VERSION_NOTES_HEAD
from waiting import wait_until

pytestmark = pytest.mark.usefixtures("database")
EDITED = "order.edited"


@pytest.fixture(autouse=True)
def client(valkey_server: Any, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Redis]:
    settings.VALKEY_URL, settings.OUTBOX_NOTED_VERSIONS = valkey_server.url, {EDITED: "order_id"}
    monkeypatch.setattr(version_notes, "changes", Changes())
    monkeypatch.setattr(version_notes, "REPORT_SECONDS", 0)
    with valkey_server.client() as client:
        client.delete(VERSION_NOTES, VERSION_NOTES_HEAD, VERSION_NOTES_COVERAGE)
        yield client
        wait_until(lambda: not version_notes._gaps._is_running, "the report of a gap")


def event(order_id: int, version: int, event_type: str = EDITED) -> NewEvent:
    return NewEvent(event_type, "customer", {"order_id": str(order_id)}, topic="orders", aggregate=("order", version))


def edit(order_id: int, version: int, event_type: str = EDITED) -> None:
    with transaction.atomic():
        publish(event(order_id, version, event_type))


def relay_sends_everything() -> None:
    for _ in range(2):
        VersionNotes().cover(service_name(), time.time())


def is_complete(reader: VersionNotes, lag_seconds: float = 0) -> bool:
    reader.follow()
    return reader.is_complete(service_name(), lag_seconds)


def test_running_and_new_readers_learn_the_last_noted_version() -> None:
    running = VersionNotes()
    edit(7, 2)
    running.follow()
    edit(7, 3)
    edit(8, 2, "order.paid")
    for reader in (running, VersionNotes()):
        reader.follow()
        assert reader.newer_than(service_name(), 7, 2) == Note(3, EDITED)
        assert reader.newer_than(service_name(), 7, 3) is None
        assert reader.newer_than(service_name(), 8, 1) is None
        assert reader.newer_than("another", 7, 1) is None


def test_note_precedes_the_commit_so_that_no_crash_can_lose_it(client: Redis) -> None:
    with transaction.atomic():
        publish_all([(event(7, 2), now()), (event(8, 2), now())])
        assert client.xlen(VERSION_NOTES) == 2


def test_reader_with_the_current_head_asks_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    edit(7, 2)
    reader = VersionNotes()
    reader.follow()
    head = reader._send("GET", VERSION_NOTES_HEAD).decode()
    monkeypatch.setattr(reader, "_send", send := Mock())
    reader.follow(head)
    send.assert_not_called()


def test_gap_ends_only_for_a_consumer_that_was_at_the_end_after_the_backlog_was_sent() -> None:
    reader = VersionNotes()
    for _ in range(2):
        VersionNotes().cover(service_name(), time.time() - 60)
    assert not is_complete(reader)
    VersionNotes().cover(service_name(), time.time())
    assert is_complete(reader)
    assert not is_complete(reader, lag_seconds=3600)
    assert not reader.is_complete("another", 0)


def test_notes_are_bounded_and_passing_the_bound_is_a_gap(client: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(version_notes, "NOTES_MAX", 4)
    reader = VersionNotes()
    relay_sends_everything()
    for order_id in range(1, 12):
        edit(order_id, 2)
        assert is_complete(reader) == (order_id <= 4)
        assert max(client.xlen(VERSION_NOTES), len(reader._notes)) <= 4
    assert reader.newer_than(service_name(), 11, 1)
    wait_until(lambda: not version_notes._gaps._is_running, "the report of the gap")
    relay_sends_everything()
    assert is_complete(reader)


def test_note_that_was_not_written_is_a_gap(monkeypatch: pytest.MonkeyPatch) -> None:
    reader = VersionNotes()
    relay_sends_everything()
    assert is_complete(reader)
    monkeypatch.setattr(version_notes.changes, "send", lambda *command: None)
    edit(7, 2)
    wait_until(lambda: not is_complete(reader), "the gap")


def test_reader_that_cannot_reach_valkey_keeps_its_notes_and_sees_a_gap(settings: Any) -> None:
    reader = VersionNotes()
    relay_sends_everything()
    edit(7, 2)
    assert is_complete(reader)
    settings.VALKEY_URL = None
    assert not is_complete(reader)
    assert reader.newer_than(service_name(), 7, 1)


def test_another_server_may_have_lost_notes(client: Redis) -> None:
    reader = VersionNotes()
    relay_sends_everything()
    client.hset(VERSION_NOTES_COVERAGE, "server", "the id before a restart")
    assert not is_complete(reader)
    VersionNotes().cover(service_name(), time.time())
    assert not is_complete(reader)
    VersionNotes().cover(service_name(), time.time())
    assert is_complete(reader)
