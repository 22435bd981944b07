"""Tests of a worker thread of `board load` against fake services: what it records in the ledger, and what it counts.

The ledger is the file in which the load generator (`board load`) records its writes, so that `board verify` can check that none
was lost. An entry is `certain` if the write was acknowledged, and the output calls entries "promises". For a share of its writes
(SAMPLE_SHARE), the worker also measures the delay until the read-view service shows the write in its projection (a read model
built from Kafka events).

`worker.board` is the REST client, and `_do` performs one action. The event `stop` ends the load, and `hurry` also ends the
waiting for writes to appear.
"""

import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from board_cli.commands import load
from board_cli.commands.load import Article, Metrics, Place, Worker
from board_cli.deployment.layout import Layout
from board_cli.running.clients.api import NoResponse, Refused
from board_cli.sample.ledger import Entry, Ledger, read_ledgers
from board_cli.terminal import Terminal


class Failing:
    """A board whose every write fails in the same way."""

    def __init__(self, error: Exception) -> None:
        self._error = error

    def __getattr__(self, name: str) -> Any:
        def fail(*arguments: object, **more: object) -> None:
            raise self._error

        return fail


class Accepting:
    """A board that accepts every write, and whose projection never shows one."""

    def update_article(self, article_id: str, changes: object, writer_id: str) -> dict[str, object]:
        return {"id": article_id, "version": 5}

    def create_comment(self, article_id: str, *arguments: object) -> dict[str, object]:
        return {"id": "90"}

    def like(self, article_id: str, user_id: str, *, liked: bool) -> None:
        pass

    def delete_article(self, article_id: str, writer_id: str) -> None:
        pass

    def find(self, service: str, path: str) -> None:
        return None


@pytest.fixture
def worker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Worker]:
    """A worker that owns one article of version 4, and measures no delays."""
    monkeypatch.setattr(load, "SAMPLE_SHARE", 0.0)
    ledger = Ledger(tmp_path / "ledger" / "1.jsonl")
    place = Place(Layout(tmp_path), "1", {"7": "token", "8": "token"})  # The message board's id, and tokens by user id.
    worker = Worker(place, Metrics(), ledger, threading.Event(), threading.Event(), seed="1", rate=1.0)
    worker.board.close()
    worker.articles = [Article("7", 4)]
    yield worker
    ledger.close()


def entries(worker: Worker) -> list[Entry]:
    return list(read_ledgers(worker.ledger.path.parent))


def test_every_acknowledged_write_is_recorded_in_the_ledger(worker: Worker) -> None:
    worker.board = Accepting()  # type: ignore[assignment]
    for action in ("update", "like", "comment", "unlike", "delete"):
        worker._do(action)
    found = entries(worker)
    assert [(entry.operation, entry.certain) for entry in found] == [
        ("update", True), ("like", True), ("comment", True), ("unlike", True), ("delete", True)
    ]  # fmt: skip
    assert (found[0].version, found[2].comment_id) == (5, "90")
    assert found[1].user_id == found[3].user_id
    assert worker.metrics.writes == 5
    assert worker.articles == []


@pytest.mark.parametrize("error", [NoResponse("no answer"), Refused(503, "busy"), Refused(500, "broken")])
def test_write_with_an_unknown_outcome_is_recorded_as_uncertain(worker: Worker, error: Exception) -> None:
    worker.board = Failing(error)  # type: ignore[assignment]
    worker._do("like")
    (entry,) = entries(worker)
    assert (entry.operation, entry.certain) == ("like", False)
    assert not worker.articles[0].certain
    assert worker.articles[0].likes == set()
    assert worker.metrics.writes == 0
    assert worker.metrics.refused + worker.metrics.unanswered == 1


def test_rejected_write_leaves_no_ledger_entry(worker: Worker) -> None:
    worker.board = Failing(Refused(400, "bad"))  # type: ignore[assignment]
    worker._do("like")
    assert entries(worker) == []
    assert worker.articles[0].certain
    assert worker.metrics.refused == 1


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
def test_ledger_write_error_stops_the_load(worker: Worker) -> None:
    worker.board = Accepting()  # type: ignore[assignment]
    worker.ledger = Ledger(Path("/dev/full"))
    worker._do("like")
    assert worker.stop.is_set()
    assert worker.hurry.is_set()
    with pytest.raises(OSError, match="No space left"):
        worker.ledger.close()


def test_interrupted_load_does_not_wait_for_writes_to_appear(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load, "SAMPLE_SHARE", 1.0)
    worker.board = Accepting()  # type: ignore[assignment]
    worker.hurry.set()
    worker._do("like")
    assert worker.metrics.unseen == 0
    assert worker.metrics.delays_ms == []


def test_write_that_never_appears_is_counted_as_unseen(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load, "SAMPLE_SHARE", 1.0)
    monkeypatch.setattr(load, "VIEW_TIMEOUT_SECONDS", 0.05)
    worker.board = Accepting()  # type: ignore[assignment]
    worker._do("like")
    assert worker.metrics.unseen == 1
    assert len(entries(worker)) == 1


def test_summary_reports_rate_errors_and_delays(worker: Worker, capsys: pytest.CaptureFixture[str]) -> None:
    metrics = Metrics(requests=100, reads=60, writes=38, delays_ms=[float(n) for n in range(1, 101)])
    metrics.error("refused", "503 busy")
    metrics.error("refused", "503 busy")
    load._print(Terminal(), metrics, worker.ledger, 10.0, 10.0)  # The seconds elapsed, and the requested rate.
    out = capsys.readouterr().out
    assert "not reached" not in out
    assert "100 requests in 10.0 s (10.0/s): 60 reads, 38 writes, 2 refused, 0 without an answer, 0 never seen" in out
    assert "event to view: p50 51 ms, p99 100 ms over 100 samples" in out
    assert "  2 x 503 busy" in out
    assert f"0 promises in the ledger {worker.ledger.path}" in out
    load._print(Terminal(), metrics, worker.ledger, 10.0, 100_000.0)
    assert "the rate of 100000/s was not reached: 8 threads" in capsys.readouterr().out


class Answer:
    """A response of the read-view service. `source` is "projection", or "origin" if it fell back to the article service."""

    def __init__(self, source: str, body: object) -> None:
        self.headers = {"X-Source": source}
        self._body = body

    def json(self) -> object:
        return self._body


def test_new_article_counts_as_visible_only_in_the_projections_list(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    """A read by id would fetch it from the article service, and report `projection` from then on even without an event."""
    monkeypatch.setattr(load, "SAMPLE_SHARE", 1.0)
    monkeypatch.setattr(load, "VIEW_TIMEOUT_SECONDS", 5.0)
    made = {"id": "8", "version": 1}
    pages = [Answer("origin", {"items": [made]}), Answer("projection", {"items": []}), Answer("projection", {"items": [made]})]

    class Late(Accepting):
        def create_article(self, *arguments: object) -> dict[str, object]:
            return made

        def find(self, service: str, path: str) -> None:
            raise AssertionError("the article must not be requested by its id")

        def call(self, *arguments: object, **more: object) -> Answer:
            return pages.pop(0)

    worker.board = Late()  # type: ignore[assignment]
    worker._do("create")
    assert pages == []
    assert len(worker.metrics.delays_ms) == 1
