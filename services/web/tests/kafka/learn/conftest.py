"""Fixtures of the lessons' tests: visitors, a fake cluster snapshot, and a fake of the supervisor's control port."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any

import pytest
from board_lessons.drills import DRILLS
from local_http import LocalHTTPServer
from page_visitor import guest, join, pytest_generate_tests
from tinykraft_cluster.values import Broker, Cluster, Partition

__all__ = ["guest", "join", "pytest_generate_tests"]

Json = dict[str, Any]
TOKEN = "a token of the tests"
STEPS = [{"seconds": 1.2, "ko": "브로커 2를 끕니다", "en": "broker 2 is killed"}]


def cluster(*alive: int) -> Cluster:
    """Three brokers, and a partition that broker 2 leads while it is alive."""
    brokers = {
        broker_id: Broker(broker_id, "localhost", 9091 + broker_id, fenced=broker_id not in alive, answers=broker_id in alive)
        for broker_id in (1, 2, 3)
    }
    leader = 2 if 2 in alive else min(alive)
    partition = Partition("article-topic", 0, leader, 5, (1, 2, 3), alive, log_start=0, log_end=4198)
    return Cluster("a-cluster", brokers, None, {("article-topic", 0): partition}, {}, groups_complete=True)


class ControlPort:
    """A fake of the supervisor's control port. It runs one drill at a time, which ends when the test calls `end` or `fail`."""

    def __init__(self) -> None:
        self.run: Json | None = None
        self.refusal: str | None = None
        self.offered = list(DRILLS)
        self.orders: list[Json] = []
        self._server = LocalHTTPServer(("127.0.0.1", 0), _handler(self))
        self._server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def stop(self) -> None:
        self._server.shutdown()
        self._server.server_close()

    def begin(self, name: str, by: str = "", replicas: int = 3) -> Json:
        self.run = {
            "id": f"run-{len(self.orders)}-{name}-{by}",
            "name": name,
            "by": by,
            "replicas": replicas,
            "began": "2026-12-24T15:00:00",
        }
        self.run |= {"state": "running", "steps": STEPS, "outcome": None, "problem": None}
        return self.run

    def end(self, answer: int | None, *, holds: bool, **facts: Any) -> None:
        assert self.run is not None
        self.run |= {"state": "finished", "outcome": {"answer": answer, "holds": holds, "facts": facts}}

    def fail(self, problem: str) -> None:
        assert self.run is not None
        self.run |= {"state": "failed", "problem": problem}

    def answer(self, method: str, body: Json) -> tuple[int, Json]:
        if method == "GET":
            return 200, {"run": self.run, "offered": self.offered}
        if self.refusal is not None:
            return 400, {"title": self.refusal}
        if self.run is not None and self.run["state"] == "running":
            return 409, {"title": "a drill runs", "run": self.run}
        self.orders.append(body)
        return 201, self.begin(body["name"], body["by"], body["replicas"])


def _handler(port: ControlPort) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        def _answer(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
            known = self.headers["Authorization"] == f"Bearer {TOKEN}" and self.path == "/run"
            status, found = port.answer(self.command, body) if known else (401, {})
            data = json.dumps(found).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = _answer

        def log_message(self, *_: Any) -> None:
            pass

    return Handler


@pytest.fixture
def looked(monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return a function that sets which brokers are alive in the snapshot. At first all are."""
    from board_web.kafka.console import snapshots

    def say(*alive: int) -> None:
        monkeypatch.setattr(snapshots, "shown", lambda _request: snapshots.Snapshot(0, cluster(*alive)))

    say(1, 2, 3)
    return say


@pytest.fixture
def control(looked: Any, settings: Any, tmp_path: Path) -> Iterator[ControlPort]:
    """A board that offers drills on its pages."""
    from board_web.base.deployment import Control

    port = ControlPort()
    (tmp_path / "token").write_text(TOKEN + "\n", encoding="ascii")
    settings.CONTROL, settings.FIRST_IS_STAFF = Control(port.url, tmp_path / "token"), True
    settings.CONSOLE_IS_PUBLIC = True
    yield port
    port.stop()
