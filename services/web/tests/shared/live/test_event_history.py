"""Tests that a position in the history of events means the same in all processes of web."""

import pytest
from board_web.shared.live import event_history
from board_web.shared.live.event_history import EventHistory, Position


def happen(article_id: str, *histories: EventHistory) -> None:
    for history in histories:
        history.record({"id": article_id, "board_id": "1", "is_deleted": False}, {"type": "article.liked"})


def missed(history: EventHistory, position: Position) -> list[str] | None:
    entries, _ = history.since(position)
    return None if entries is None else [entry.change["article_id"] for entry in entries]


def test_a_position_is_valid_in_each_process_that_has_the_events_after_it() -> None:
    first, second = EventHistory(), EventHistory()
    first.begin_epoch(100)
    _, before_second = first.since(None)
    happen("1", first)
    first.begin_epoch(200)
    second.begin_epoch(200)
    happen("2", first, second)
    _, shared = second.since(None)
    happen("3", first, second)
    assert missed(first, shared) == missed(second, shared) == ["3"]
    assert (missed(first, before_second), missed(second, before_second)) == (["1", "2", "3"], None)
    happen("4", first)  # The second process has not read it yet.
    assert missed(second, first.since(None)[1]) is None


def test_after_a_rebuild_the_processes_agree_on_new_positions() -> None:
    first, second = EventHistory(), EventHistory()
    for history in (first, second):
        history.begin_epoch(100)
    _, before = first.since(None)
    for history in (first, second):
        history.restart_with_peers()
    assert (missed(second, before), missed(second, first.since(None)[1])) == (None, [])


def test_the_oldest_epoch_is_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_history, "EPOCHS_MAX", 2)
    history = EventHistory()
    for epoch in (100, 200, 300):
        history.begin_epoch(epoch)
    assert (missed(history, Position(100, 0)), missed(history, Position(200, 0))) == (None, [])
