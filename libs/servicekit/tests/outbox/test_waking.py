"""Tests waking the outbox relay through a real Valkey's pub/sub, and that a missing or hanging Valkey delays no writer.

A writer calls `wake_relay` after its commit, which ends the relay's `WakeupListener.wait`. The first `wait` also subscribes.
Without the fixture `server`, VALKEY_URL names an address at which nothing listens.
"""

import os
import signal
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from django.db import transaction
from fake_broker import FakeBroker
from peers.valkey import ValkeyServer, valkey
from servicekit.outbox import waking
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import relay_pacing
from servicekit.outbox.sending.relay import Relay
from servicekit.outbox.waking import WakeupListener, wake_relay
from waiting import wait_until

LONG = 60.0  # A timeout in seconds that only a missed wake-up would reach.


@pytest.fixture(autouse=True)
def fresh_waker(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(waking, "_waker", waker := waking._Waker())
    yield
    # Left to the garbage collector, its socket would fail a later test with a ResourceWarning.
    if waker._client is not None:
        waker._client.connection_pool.disconnect()


@pytest.fixture
def server(tmp_path: Path, settings: Any) -> Iterator[ValkeyServer]:
    with valkey(tmp_path) as started:
        settings.VALKEY_URL = started.url
        yield started


def listeners(server: ValkeyServer) -> int:
    with server.client() as client:
        return int(client.pubsub_numsub("outbox:sample_service")[0][1])


def test_waiting_listener_is_woken(server: ValkeyServer) -> None:
    listener = WakeupListener()
    thread = threading.Thread(target=listener.wait, args=(LONG,))
    started = time.monotonic()
    thread.start()
    wait_until(lambda: listeners(server) == 1, "somebody to wait")
    wake_relay()
    thread.join(LONG)
    assert time.monotonic() - started < LONG / 2
    listener.close()


def test_many_wake_ups_are_coalesced_into_one(server: ValkeyServer) -> None:
    listener = WakeupListener()
    listener.wait(0.01)
    for _ in range(50):
        wake_relay()
    started = time.monotonic()
    listener.wait(LONG)
    assert time.monotonic() - started < LONG / 2
    # All earlier wake-ups were consumed, so this wait lasts for its whole timeout.
    started = time.monotonic()
    listener.wait(0.3)
    assert time.monotonic() - started >= 0.3
    listener.close()


def test_wake_up_between_two_waits_is_not_lost(server: ValkeyServer) -> None:
    listener = WakeupListener()
    listener.wait(0.01)
    wake_relay()
    started = time.monotonic()
    listener.wait(LONG)
    assert time.monotonic() - started < LONG / 2
    listener.close()


def test_listener_only_sleeps_without_valkey() -> None:
    listener = WakeupListener()
    started = time.monotonic()
    listener.wait(0.3)
    assert 0.3 <= time.monotonic() - started < LONG / 2
    listener.close()


def test_wake_up_returns_quickly_without_valkey(caplog: pytest.LogCaptureFixture) -> None:
    started = time.monotonic()
    for _ in range(1000):
        wake_relay()
    assert time.monotonic() - started < 10
    # The circuit breaker opens after the first failure.
    assert 1 <= len([record for record in caplog.records if "it polls" in record.getMessage()]) <= 10


def test_hanging_valkey_delays_a_wake_up_only_briefly(server: ValkeyServer) -> None:
    wake_relay()
    os.kill(server.pid, signal.SIGSTOP)
    try:
        started = time.monotonic()
        wake_relay()
        wake_relay()
        assert time.monotonic() - started < LONG / 4
    finally:
        os.kill(server.pid, signal.SIGCONT)


def test_wake_ups_work_again_after_valkey_restarts(server: ValkeyServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(waking._waker._breaker, "open_seconds", 0.0)
    listener = WakeupListener()
    listener.wait(0.01)
    server.kill()
    listener.wait(0.01)
    wake_relay()
    server.start()
    thread = threading.Thread(target=listener.wait, args=(LONG,))
    started = time.monotonic()
    thread.start()
    wait_until(lambda: listeners(server) == 1, "the listener to be there again")
    wake_relay()
    thread.join(LONG)
    assert time.monotonic() - started < LONG / 2
    listener.close()


def test_a_commit_wakes_the_relay(database: object, server: ValkeyServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """The relay would sleep far longer than this test waits."""
    monkeypatch.setattr(relay_pacing, "POLL_SECONDS", 1000.0)
    broker, stop = FakeBroker(), threading.Event()
    thread = threading.Thread(target=Relay(broker.make_producer).run, args=(stop,), daemon=True)
    thread.start()
    wait_until(lambda: listeners(server) == 1, "the relay to wait")
    with transaction.atomic():
        OutboxEvent.objects.create(topic="article-topic", key="7", value=b"v")
        transaction.on_commit(wake_relay)
    wait_until(lambda: broker.log != [], "the event to be sent")
    stop.set()
    wake_relay()
    thread.join(LONG)
    assert not thread.is_alive()
    # At a stop, a thread of the relay publishes a wake-up too. It would fail if `fresh_waker` closed its socket meanwhile.
    wait_until(lambda: "relay stop" not in [alive.name for alive in threading.enumerate()], "the relay's last wake-up")
