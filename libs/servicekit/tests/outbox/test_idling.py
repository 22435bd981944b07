"""Tests that idle background threads, which poll rarely, are woken through Valkey's pub/sub and survive a restart of Valkey.

These are the thread that follows the list of revoked tokens, the outbox relay, and the polling components of a worker.
`valkey` starts a real server, `running` runs a relay in a thread, and `FakeBroker.log` lists the records that were sent.
"""

import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from django.db import transaction
from fake_broker import FakeBroker
from peers.valkey import valkey
from servicekit.outbox import idling, waking
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import relay, relay_pacing
from servicekit.rest import revocations
from servicekit.runtime.valkey_names import REVOKED_TOKENS
from waiting import wait_until

from .sending.test_relay import running

# A program that prints the user ids 7 and 8, each as soon as it learns that the user's tokens are revoked. It polls only every
# 1000 s, so it must learn that through its subscription.
FOLLOWER = """
import sys, time
from django.conf import settings
settings.configure(VALKEY_URL=sys.argv[1])
from servicekit.rest import revocations
revocations.REFRESH_SECONDS, revocations.INTERVAL_SECONDS = 1000, 0.02
revocations.known.follow()
for user_id in (7, 8):
    while not revocations.known.is_revoked(user_id, 0):
        time.sleep(0.02)
    print(user_id, flush=True)
"""


def test_token_revocations_are_received_after_a_valkey_restart(tmp_path: Path, settings: Any) -> None:
    """The subscriber runs in a separate process, because its thread cannot be stopped."""
    with valkey(tmp_path) as server, server.client() as client:
        settings.VALKEY_URL = server.url
        with subprocess.Popen([sys.executable, "-c", FOLLOWER, server.url], stdout=subprocess.PIPE, text=True) as follower:
            try:
                assert follower.stdout is not None
                wait_until(lambda: client.pubsub_numsub(REVOKED_TOKENS)[0][1] == 1, "the subscription")
                revocations.announce({7: 1})  # Revoke the tokens of user 7 below generation 1.
                assert follower.stdout.readline() == "7\n"
                server.kill()
                server.start()
                revocations._client.cache_clear()
                revocations.announce({7: 1, 8: 1})
                assert follower.stdout.readline() == "8\n"
            finally:
                follower.kill()


@pytest.mark.usefixtures("database")
def test_idle_relay_wakes_for_a_new_event_a_valkey_outage_and_shutdown(
    tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module, name, value in (
        (relay_pacing, "IDLE_POLL_SECONDS", 1000.0),
        (relay_pacing, "IDLE_AFTER_SECONDS", 0.0),
        (relay_pacing, "POLL_SECONDS", 0.02),
    ):
        monkeypatch.setattr(module, name, value)
    monkeypatch.setattr(waking, "QUIET_SECONDS", 0.0)
    monkeypatch.setattr(waking, "TIMEOUT_SECONDS", 30.0)
    monkeypatch.setattr(waking, "_waker", waker := waking._Waker())
    broker, waits, wait = FakeBroker(), [0.0], waking.WakeupListener.wait

    def noted(listener: waking.WakeupListener, seconds: float) -> None:
        """Wait as usual. Meanwhile the last item of `waits` is the wait's timeout, and afterwards it is 0."""
        waits.append(seconds)
        wait(listener, seconds)
        waits.append(0.0)

    def write_when_idle() -> None:
        wait_until(lambda: waits[-1] == 1000.0, "a long wait")
        with transaction.atomic():
            OutboxEvent.objects.create(topic="article-topic", key="7", value=b"v")

    monkeypatch.setattr(waking.WakeupListener, "wait", noted)
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        with running(relay.Relay(broker.make_producer)):
            write_when_idle()
            waking.wake_relay()
            wait_until(lambda: len(broker.log) == 1, "the event after a wake-up")
            # Left to the garbage collector, its socket would fail a later test with a ResourceWarning.
            waker._client.connection_pool.disconnect()
            write_when_idle()
            server.kill()
            wait_until(lambda: len(broker.log) == 2, "the event without a wake-up")
            server.start()
            monkeypatch.setattr(waking, "_waker", waking._Waker())
            wait_until(lambda: waits[-1] == 1000.0, "a long wait")
    assert waits[-1] == 0.0  # The shutdown has ended the long wait.


@pytest.mark.parametrize("event", ["wake-up", "outage", "shutdown"])
def test_a_sleeping_component_wakes(tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch, event: str) -> None:
    monkeypatch.setattr(idling, "AWAKE_SECONDS", 0.0)
    monkeypatch.setattr(waking, "QUIET_SECONDS", 0.0)
    monkeypatch.setattr(waking, "TIMEOUT_SECONDS", 30.0)
    monkeypatch.setattr(waking, "_waker", waker := waking._Waker())
    worker, stop = idling.Idling(), threading.Event()
    worker.sleep(time.monotonic(), 1000)  # Nothing sleeps before the listener runs.
    with valkey(tmp_path) as server, server.client() as client:
        settings.VALKEY_URL = server.url
        threading.Thread(target=worker.run, args=(stop,), daemon=True).start()
        try:
            wait_until(lambda: client.pubsub_numsub(idling.channel())[0][1] and worker._listener.is_reliable, "the subscription")
            polled_at = time.monotonic()
            sleeper = threading.Thread(target=worker.sleep, args=(polled_at, 1000), daemon=True)
            sleeper.start()
            sleeper.join(0.05)
            assert sleeper.is_alive()
            {"wake-up": idling.Idling().wake, "outage": server.kill, "shutdown": stop.set}[event]()
            wait_until(lambda: not sleeper.is_alive(), "the end of the sleep")
            worker.sleep(polled_at, 1000)  # The event is not lost for a component that was still busy with its poll.
        finally:
            stop.set()
            if waker._client is not None:
                waker._client.connection_pool.disconnect()


def test_a_wake_up_is_repeated_soon_only_if_it_has_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(idling, "REPEAT_SECONDS", 1000.0)
    monkeypatch.setattr(idling, "publish_wakeup", publish := Mock(side_effect=[False, True]))
    writer = idling.Idling()
    for _ in range(3):
        writer.wake()
    assert publish.call_count == 2


@pytest.mark.parametrize(
    ("is_standby", "outcome", "sleeps"), [(False, False, 1), (False, True, 0), (False, OSError(), 0), (True, False, 0)]
)
def test_a_periodic_component_sleeps_only_as_the_leader_without_work_or_error(
    monkeypatch: pytest.MonkeyPatch, is_standby: bool, outcome: object, sleeps: int
) -> None:
    class Sweeper(LeaderPeriodic):
        name = "sweeper"
        run_once = Mock(side_effect=[outcome, False])

        def needs_polling(self) -> bool:
            return False

    monkeypatch.setattr("servicekit.outbox.lease.is_held_elsewhere", lambda: is_standby)
    monkeypatch.setattr("servicekit.worker.periodic.connections", Mock())
    monkeypatch.setattr(idling, "sleep", sleep := Mock())
    Sweeper(5, errors=(OSError,)).run(Mock(wait=Mock(side_effect=[False, False, True]), is_set=lambda: False))
    assert sleep.call_count == sleeps
