"""Tests of the notes with which a writer invalidates caches."""

from unittest.mock import Mock

import pytest
from peers.valkey import valkey
from redis import exceptions
from servicekit.config.project import service_name
from servicekit.outbox import changes
from servicekit.outbox.waking import relay_channel
from servicekit.runtime import change_feed
from servicekit.runtime.valkey_names import CHANGES_CHANNEL


def test_a_note_sets_its_key_and_is_passed_on_even_by_a_full_valkey(tmp_path, monkeypatch):
    monkeypatch.setattr(changes, "NOTED_SECONDS", 600)
    with valkey(tmp_path) as server, server.client() as client, client.pubsub() as subscription:
        monkeypatch.setattr(changes, "_client", lambda *_: client)
        subscription.subscribe(CHANGES_CHANNEL)
        subscription.get_message(timeout=30)
        changes.Changes().note("6")
        assert 0 < client.ttl("changed:6") <= changes.NOTED_SECONDS
        subscription.get_message(timeout=30)
        client.config_set("maxmemory", 1)
        changes.Changes().note("7")
        groups = subscription.get_message(timeout=30)["data"].split()
    assert set(groups) == {change_feed.of_subject(7), change_feed.of_publisher(service_name())}


@pytest.mark.parametrize("wakes_relay", [False, True])
def test_a_note_wakes_the_relay_only_on_request_and_after_the_caches(tmp_path, monkeypatch, wakes_relay):
    with valkey(tmp_path) as server, server.client() as client, client.pubsub() as subscription:
        monkeypatch.setattr(changes, "_client", lambda *_: client)
        for channel in (CHANGES_CHANNEL, relay_channel(), "end"):
            subscription.subscribe(channel)
            subscription.get_message(timeout=30)
        assert changes.Changes().note("7", wakes_relay=wakes_relay)
        client.publish("end", "")
        channels = list(iter(lambda: subscription.get_message(timeout=30)["channel"], "end"))
    assert channels == ([CHANGES_CHANNEL, relay_channel()] if wakes_relay else [CHANGES_CHANNEL])


@pytest.mark.parametrize(("timeout_seconds", "calls"), [(0, 1), (3600, 3)], ids=["slow", "quick"])
def test_a_refused_connection_opens_the_circuit_breaker_only_if_it_was_slow(monkeypatch, caplog, timeout_seconds, calls):
    command = Mock(side_effect=exceptions.ConnectionError("refused"))
    monkeypatch.setattr(changes, "_client", lambda *_: Mock(execute_command=command))
    monkeypatch.setattr(changes, "QUIET_SECONDS", 3600)
    monkeypatch.setattr(changes, "TIMEOUT_SECONDS", timeout_seconds)
    notes = changes.Changes()
    for _ in range(3):
        assert not notes.note("7")
    assert (command.call_count, len(caplog.records)) == (calls, 1)
