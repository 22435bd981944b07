"""Tests `is_read`, which reports whether a projection has applied every record that is in the Kafka log.

`is_read` waits for up to TIMEOUT_SECONDS. `posts` makes sample events.
"""

import pytest
from event_histories import posts
from servicekit.consuming import log_ends
from servicekit.consuming.runner import GroupConsumer
from servicekit.projections.worker import is_read


@pytest.mark.ci
def test_log_counts_as_read_once_the_consumer_has_reached_its_end(kafka, topic, name, diary, store, running, monkeypatch) -> None:
    assert is_read(kafka.bootstrap_servers, [topic], store)
    kafka.send(topic, *posts(3))
    with monkeypatch.context() as patch:
        patch.setattr(log_ends, "TIMEOUT_SECONDS", 0.5)
        assert not is_read(kafka.bootstrap_servers, [topic], store)
    monkeypatch.setattr(log_ends, "TIMEOUT_SECONDS", 30.0)
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        assert is_read(kafka.bootstrap_servers, [topic], store)


@pytest.mark.parametrize("missing", ["topic", "broker"])
def test_log_does_not_count_as_read_if_the_topic_or_the_broker_is_missing(kafka, store, missing: str, monkeypatch) -> None:
    monkeypatch.setattr(log_ends, "TIMEOUT_SECONDS", 0.5)
    servers = "127.0.0.1:1" if missing == "broker" else kafka.bootstrap_servers
    assert not is_read(servers, ["no-such-topic"], store)
