"""The system check reports a `ConsumerGroup` that contradicts the settings or the index."""

from django.core.checks import run_checks
from search.consumers import group
from servicekit.checks import TAG


def test_contradictions_are_reported(monkeypatch) -> None:
    assert run_checks(tags=[TAG]) == []
    monkeypatch.setattr(group, "name", "renamed")
    monkeypatch.setattr(group, "topics", group.topics[:1])
    assert [message.id for message in run_checks(tags=[TAG])] == ["servicekit.W004", "search.E001"]
