"""The `ConsumerGroup` in `consumers.py` configures the worker's consumer, and the system check reports contradictions."""

from board_events.topics import ARTICLE_TOPIC
from django.core.checks import run_checks
from read_view.consumers import PROJECTION, group
from servicekit.checks import TAG
from servicekit.projections.worker import make_consumer


def test_the_consumer_follows_the_declaration(monkeypatch, settings) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = "127.0.0.1:1"  # The consumer connects only when it runs.
    monkeypatch.setattr(group, "name", "renamed")
    monkeypatch.setattr(group, "topics", [ARTICLE_TOPIC])
    name, topics = make_consumer().subscription()
    assert (name, list(topics)) == ("renamed", [ARTICLE_TOPIC])
    assert {topic for topic, _ in PROJECTION.partitions} == {ARTICLE_TOPIC}


def test_contradictions_are_reported(monkeypatch) -> None:
    assert run_checks(tags=[TAG]) == []
    monkeypatch.setattr(group, "name", "renamed")
    monkeypatch.setattr(group, "topics", [*group.topics[1:], "misspelt-topic"])
    assert [message.id for message in run_checks(tags=[TAG])] == ["servicekit.W004", "servicekit.E005", "servicekit.E006"]
