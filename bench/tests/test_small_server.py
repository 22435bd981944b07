"""A memory limit is too small if a request or a command fails under it, even though no process is killed."""

from contextlib import nullcontext
from pathlib import Path
from subprocess import CompletedProcess, TimeoutExpired
from unittest.mock import MagicMock, Mock

import pytest

from bench.board import small_server

WITHOUT_FAILURES = {"failed requests": 0, "failed commands": 0, "requests": 7}


def use_board(monkeypatch, *, failed_requests=(), purge_status=0):
    """Run the members' visit with one member, on a board whose purge ends with this status."""
    member = Mock(sent=7, failures=list(failed_requests))
    monkeypatch.setattr(small_server, "Member", lambda *_: member)
    monkeypatch.setattr(small_server, "note", Mock())
    for name, value in {"MEMBERS": 1, "USE_SECONDS": 0, "SETTLE_SECONDS": 0}.items():
        monkeypatch.setattr(small_server, name, value)
    board = Mock()
    board.layout.data = Path("data")
    board.run = lambda command, *_: CompletedProcess(command, purge_status if command == "purge" else 0, stderr="")
    return small_server.use(board, Mock())


def test_a_visit_without_failures_counts_its_requests(monkeypatch):
    assert use_board(monkeypatch) == WITHOUT_FAILURES


def test_a_failed_purge_is_counted(monkeypatch):
    assert use_board(monkeypatch, purge_status=1) == WITHOUT_FAILURES | {"failed commands": 1}


def test_failed_requests_are_counted(monkeypatch):
    figures = use_board(monkeypatch, failed_requests=["_like: timed out", "_read: 503"])
    assert figures == WITHOUT_FAILURES | {"failed requests": 2}


@pytest.mark.parametrize(
    "failure",
    [
        WITHOUT_FAILURES | {"failed commands": 1},
        WITHOUT_FAILURES | {"failed requests": 2},
        AssertionError("the post has no picture"),
        TimeoutExpired("purge", 300),
    ],
)
def test_the_limit_is_raised_after_a_failure(monkeypatch, failure):
    group = Mock(kills=lambda: 0, pids=list, peaks_mb=[500])
    monkeypatch.setattr(small_server, "memory_group", lambda _: nullcontext(group))
    monkeypatch.setattr(small_server, "use", Mock(side_effect=[failure, dict(WITHOUT_FAILURES)]))
    for name in ("ConfinedBoard", "uncache_libraries", "note", "idle_percent"):
        monkeypatch.setattr(small_server, name, MagicMock())
    assert small_server.measure(512)[small_server.LIMIT] == 576
