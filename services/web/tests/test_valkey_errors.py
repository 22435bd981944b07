"""Tests that web handles no error of Valkey as an outage unless it is one. A key of the wrong type stands for such an error."""

import asyncio
import logging
import threading
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any
from unittest.mock import Mock

import pytest
from board_rules.reading import announcements
from board_rules.reading.policy import EVERYBODY, Policy
from board_web.accounts import revoking
from board_web.club.staff import health_notes
from board_web.forum.counting import reading, valkey, writing
from board_web.gateway.caching.feed_follower import Follower
from board_web.gateway.caching.store import store as cache_store
from board_web.kafka.console import board_backend, snapshots
from board_web.shared.live.feed import Feed
from django.contrib.auth.models import AnonymousUser
from django.db import DataError
from django.test import RequestFactory
from peers.valkey import ValkeyServer
from redis import Redis, ResponseError
from servicekit.rest import revocations
from waiting import wait_until


@pytest.fixture
def client(server: ValkeyServer, settings: Any) -> Iterator[Redis]:
    settings.VALKEY_URL = server.url
    with server.client() as client:
        client.flushall()
        yield client
        client.flushall()


def logged_errors(caplog: pytest.LogCaptureFixture) -> str:
    """Return the tracebacks of the records that are errors."""
    return "".join(record.exc_text or "" for record in caplog.records if record.levelno == logging.ERROR)


def test_a_view_that_fails_does_not_pause_the_counter(client: Redis, monkeypatch: pytest.MonkeyPatch, caplog: Any) -> None:
    monkeypatch.setattr(reading, "BACKOFF_SECONDS", 3600)
    monkeypatch.setattr(valkey, "connect", lambda: client)
    monkeypatch.setattr(valkey.viewers, "made_at", lambda article_id: datetime.now(UTC))
    client.rpush("board_web:viewers:7", "")
    request = RequestFactory().get("/")
    request.user = AnonymousUser()
    readers = reading.Readers()
    readers.count(request, 7)
    readers.count(request, 8)
    wait_until(lambda: client.hget("board_web:views:new", "8") == "1", "the second view")
    assert "WRONGTYPE" in logged_errors(caplog)


@pytest.mark.parametrize("cause", ["WRONGTYPE", "DataError"])
def test_the_view_counter_logs_a_bug_and_keeps_the_views(
    database: Any, client: Redis, monkeypatch: pytest.MonkeyPatch, caplog: Any, cause: str
) -> None:
    def refuse(batch: valkey.Batch) -> None:
        raise DataError("out of range")

    valkey.see(client, 7, "a")
    if cause == "WRONGTYPE":
        client.set("board_web:views:full", "")
    monkeypatch.setattr(valkey, "connect", lambda: client)
    monkeypatch.setattr(writing, "write", refuse)
    stop, counter = threading.Event(), writing.ViewCounter()
    thread = threading.Thread(target=counter.run, args=(stop,))
    thread.start()
    try:
        wait_until(counter.problem, "the problem")
    finally:
        stop.set()
        thread.join()
    assert cause in logged_errors(caplog)
    client.delete("board_web:views:full")
    assert valkey.take(client).views == {7: 1}


@pytest.mark.parametrize("key", ["notification:unseen", "board_web:cache-marker"])
def test_the_feed_logs_a_bug_and_goes_on(client: Redis, settings: Any, caplog: Any, key: str) -> None:
    async def scenario() -> None:
        following = asyncio.create_task(Feed(1, cache=Follower(cache_store)).run())
        await asyncio.to_thread(wait_until, lambda: "WRONGTYPE" in logged_errors(caplog), "the error")
        assert not following.done()
        following.cancel()
        await asyncio.wait([following])

    settings.RESPONSE_CACHE = True
    client.rpush(key, "")
    asyncio.run(scenario())


def test_the_console_does_not_say_that_valkey_is_down(client: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(board_backend, "_valkey", lambda url: client)
    client.set("board_web:looks:2:kept", "")
    with pytest.raises(ResponseError, match="WRONGTYPE"):
        snapshots.shown(RequestFactory().get("/console"))
    with pytest.raises(ResponseError, match="WRONGTYPE"):
        snapshots.past(1)


def test_a_broken_list_of_revocations_is_logged(
    database: Any, client: Redis, monkeypatch: pytest.MonkeyPatch, caplog: Any
) -> None:
    monkeypatch.setattr(revocations, "_client", lambda url: client)
    monkeypatch.setattr(revoking, "connection", Mock())
    client.rpush("board_web:revoked-tokens", "")
    announcer = revoking.Announcer()
    announcer.check()
    assert "WRONGTYPE" in logged_errors(caplog)
    assert "WRONGTYPE" in announcer.warning()


def test_a_broken_note_is_logged(client: Redis, settings: Any, caplog: Any) -> None:
    settings.HELM_RELEASE = "board"
    client.rpush("board:note:backup", "")
    assert health_notes._read("backup", "at") is None
    assert "WRONGTYPE" in logged_errors(caplog)


def test_a_broken_announcement_of_the_reading_policy_is_not_trusted_and_fails_a_closing(
    client: Redis, monkeypatch: pytest.MonkeyPatch, caplog: Any
) -> None:
    monkeypatch.setattr(announcements, "_client", lambda *_: client)
    client.rpush("article:reading", "")
    assert announcements.says_public() is None
    announcements.announce(Policy(EVERYBODY))
    assert logged_errors(caplog).count("ResponseError: WRONGTYPE") == 2
    with pytest.raises(ResponseError, match="WRONGTYPE"):
        announcements.announce_closing()
