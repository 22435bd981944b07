"""Tests when Compose's container `topics` takes the cluster for complete."""

from types import SimpleNamespace

from board_cli.compose import topics


def test_topics_wait_for_all_brokers_and_a_controller(monkeypatch):
    responses = [
        SimpleNamespace(brokers={1: "a"}, controller_id=1),
        SimpleNamespace(brokers={1: "a", 2: "b"}, controller_id=-1),
        SimpleNamespace(brokers={1: "a", 2: "b"}, controller_id=1),
    ]
    admin = SimpleNamespace(list_topics=lambda timeout: responses.pop(0))
    monkeypatch.setattr(topics, "AdminClient", lambda settings: admin)
    monkeypatch.setattr(topics, "POLL_SECONDS", 0)
    topics._wait_for_brokers("a:9092,b:9092")
    assert responses == []
