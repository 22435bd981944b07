"""Tests that `board verify` waits for each service that reports a delay, and names the delay at the deadline."""

import json
from typing import Any

import pytest
import requests
from board_cli.running.clients.api import Board
from board_cli.verify.delays import Delayed, notifications_of, wait_for_notifications, wait_for_projections

DEADLINE = 60.0
LATE_CALLS = 100  # With a pause after each, these take most of the time until the deadline.
# An answer is the headers and the body of a response.
Answer = tuple[dict[str, str], dict[str, Any]]
CURRENT: dict[str, Answer] = {
    "read-view": ({"X-Source": "projection", "X-Projection-Lag-Ms": "900"}, {}),
    "search": ({}, {"index": {"state": "current"}}),
}


class ScriptedBoard(Board):
    """Gives the answers of each service in turn, and repeats the last one."""

    def __init__(self, answers: dict[str, list[Answer]]) -> None:
        self.answers = {service: [answer] for service, answer in CURRENT.items()} | answers

    def call(self, service: str, *arguments: Any, **query: Any) -> requests.Response:
        left, response = self.answers[service], requests.Response()
        headers, body = left.pop(0) if len(left) > 1 else left[0]
        response.headers.update(headers)
        response._content = json.dumps(body).encode()
        return response


@pytest.fixture(autouse=True)
def _fake_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    pauses: list[float] = []
    monkeypatch.setattr("time.monotonic", lambda: sum(pauses))
    monkeypatch.setattr("time.sleep", pauses.append)


def page(title: str | None, next_cursor: str | None = None) -> Answer:
    return {}, {"items": [{"title": title}], "next_cursor": next_cursor}


@pytest.mark.parametrize(
    ("service", "late", "message"),
    [
        ("read-view", ({"X-Source": "origin"}, {}), "read-view is still building"),
        ("read-view", ({"X-Source": "projection", "X-Projection-Lag-Ms": "31000"}, {}), "read-view is 31 s behind"),
        ("search", ({}, {"index": {"state": "building"}}), "the search index is building"),
        ("search", ({}, {"index": {"state": "behind"}}), "the search index is behind"),
    ],
)
def test_late_projection_is_waited_for_and_then_named(service: str, late: Answer, message: str) -> None:
    board = ScriptedBoard({service: [*[late] * LATE_CALLS, CURRENT[service]]})
    wait_for_projections(board, DEADLINE)
    assert board.answers[service] == [CURRENT[service]]
    with pytest.raises(Delayed, match=message):
        wait_for_projections(ScriptedBoard({service: [late]}), DEADLINE)


def test_projection_that_has_evicted_articles_is_not_late() -> None:
    wait_for_projections(ScriptedBoard({"read-view": [({"X-Source": "origin", "X-Evicted-Below": "7"}, {})]}), DEADLINE)


def test_delayed_notification_service_is_waited_for_and_then_named() -> None:
    delayed, current = ({}, {"delayed": True}), ({}, {"delayed": False})
    wait_for_notifications(ScriptedBoard({"notification": [*[delayed] * LATE_CALLS, current]}), DEADLINE, "7")
    with pytest.raises(Delayed, match="notification is delayed"):
        wait_for_notifications(ScriptedBoard({"notification": [delayed]}), DEADLINE, "7")


def test_withheld_notifications_are_waited_for_and_then_named() -> None:
    board = ScriptedBoard({"notification": [*[page(None)] * LATE_CALLS, page("Hike")]})
    assert notifications_of(board, DEADLINE, "7") == [{"title": "Hike"}]
    with pytest.raises(Delayed, match="notification is delayed"):
        notifications_of(ScriptedBoard({"notification": [page(None)]}), DEADLINE, "7")


def test_notifications_are_read_again_if_a_delay_begins_between_two_pages() -> None:
    board = ScriptedBoard({"notification": [page("Hike", "more"), page(None), page("Hike", "more"), page("Swim")]})
    assert notifications_of(board, DEADLINE, "7") == [{"title": "Hike"}, {"title": "Swim"}]
