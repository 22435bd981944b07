"""Whether a projection has read everything that is in the log."""

import pytest
from event_histories import posts
from servicekit.consuming import log_ends
from servicekit.consuming.log_ends import is_read
from servicekit.consuming.runner import GroupConsumer


@pytest.mark.full
def test_it_is_read_when_the_consumer_has_come_to_the_end(kafka, topic, name, diary, store, running, monkeypatch) -> None:
    assert is_read(kafka.bootstrap_servers, [topic], store)
    kafka.send(topic, *posts(3))
    with monkeypatch.context() as patch:
        patch.setattr(log_ends, "TIMEOUT_SECONDS", 0.5)
        assert not is_read(kafka.bootstrap_servers, [topic], store)
    monkeypatch.setattr(log_ends, "TIMEOUT_SECONDS", 30.0)
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        assert is_read(kafka.bootstrap_servers, [topic], store)


@pytest.mark.parametrize("missing", ["topic", "broker"])
def test_what_cannot_be_known_is_not_read(kafka, store, missing: str, monkeypatch) -> None:
    monkeypatch.setattr(log_ends, "TIMEOUT_SECONDS", 0.5)
    servers = "127.0.0.1:1" if missing == "broker" else kafka.bootstrap_servers
    assert not is_read(servers, ["no-such-topic"], store)
