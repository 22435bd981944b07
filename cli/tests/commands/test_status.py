"""Tests of `board status` with fake processes: it exits with 0 only if everything is healthy, and names each problem.

The command probes each process, reads the brokers' metrics (`find_problems`) and the groups' lag, and shows when a service last
compared its read model with the services that own the data, its "origins" (`_comparison`).
"""

import json
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

import pytest
import requests
from board_cli.__main__ import build_parser
from board_cli.commands import status
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, State
from board_cli.installation import PROGRAM
from board_cli.running.clients.broker_metrics import Finding
from board_cli.running.clients.groups import BrokerSilent
from board_cli.services import SERVICES
from board_cli.supervisor import health as process_health
from board_cli.supervisor.health import Condition, Health
from tinykraft_cluster.values import Position

REPORT = {"began": "2026-03-01T12:00:00.000Z", "compared": 15, "repaired": 1, "complete": True, "problem": None}
SEEN = "compared 15 articles at 2026-03-01T12:00:00.000Z, repaired 1"


def response(code: int, body: object) -> requests.Response:
    result = requests.Response()
    result.status_code = code
    result._content = json.dumps(body).encode()
    return result


@dataclass
class FakeBoard:
    """A healthy board with a lag of two records. A test introduces a problem by changing a field."""

    layout: Layout
    phase: str = "ready"
    statuses: dict[str, str] = field(default_factory=dict)  # The supervisor's statuses, by the name of the process.
    responses: dict[str, requests.Response] = field(default_factory=dict)  # Those of /readyz, by the name of the process.
    findings: list[Finding] = field(default_factory=list)  # What the brokers' metrics show.
    silent_nodes: list[Finding] = field(default_factory=list)
    is_cluster_silent: bool = False
    lagging_partition: int = 0

    def run_status(self) -> int:
        return status.run(build_parser().parse_args(["status", f"--data={self.layout.data}"]))

    def require_running(self, data: Path) -> tuple[Layout, State]:
        processes = [ProcessState(spec.name, self.statuses.get(spec.name, "ready"), 1, 0) for spec in self.specs]
        return self.layout, State(1, 8000, phase=self.phase, processes=processes)

    @cached_property
    def specs(self):
        return self.layout.processes()

    def get(self, url: str, timeout: float) -> requests.Response:
        if url == "http://127.0.0.1:8004/v1/comparison":
            return response(200, REPORT)
        for spec in self.specs:
            if url in (spec.ready_url, spec.metrics_url):
                return self.responses.get(spec.name, response(200, {"status": "ok"}))
        return response(404, {})

    def group_positions(self, bootstrap_servers: str) -> list[Position]:
        if self.is_cluster_silent:
            raise BrokerSilent(f"the broker at {bootstrap_servers} does not answer")
        committed, log_end = 3, 5
        return [Position("popular", "article-topic", self.lagging_partition, committed, log_end, "member", "/127.0.0.1")]


@pytest.fixture
def board(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> FakeBoard:
    """Connect the command to a fake board. Only its sources are replaced, and none of its own functions."""
    board = FakeBoard(Layout(tmp_path))
    monkeypatch.setattr(requests.Session, "get", board.get)
    monkeypatch.setattr(status, "require_running", board.require_running)
    monkeypatch.setattr(status, "group_positions", board.group_positions)
    monkeypatch.setattr(status, "find_problems", lambda urls: list(board.findings) if len(urls) == 3 else [])
    monkeypatch.setattr(status, "silent_nodes", lambda servers, needs_quorum: board.silent_nodes)
    return board


def test_healthy_board_exits_with_zero(board: FakeBoard, capsys: pytest.CaptureFixture[str]) -> None:
    assert board.run_status() == 0
    out = capsys.readouterr().out
    compared = sum(service.jobs for service in SERVICES.values())
    # The header, the processes, the groups' lag, a comparison for each service with periodic jobs, and the verdict.
    assert len(out.splitlines()) == 1 + len(Layout(Path("/data")).processes()) + 1 + compared + 1
    assert "groups: total lag 2" in out
    assert f"read-view and its origins: {SEEN}" in out
    assert out.endswith("healthy\n")
    assert "not healthy" not in out


def test_interrupted_republish_is_reported(board: FakeBoard, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    Layout(tmp_path).paths.unfinished_republish_marker.touch()
    assert board.run_status() == 1
    assert f"run {PROGRAM} republish again" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("trouble", "expected"),
    [
        ({"phase": "starting"}, "not healthy (phase starting)"),
        ({"statuses": {"valkey": "restarting"}}, "restarting"),
        ({"responses": {"comment worker": response(503, {"problems": {"relay": "it waits"}})}}, "not ready: relay: it waits"),
        ({"findings": [Finding("broker-1 leads 2 partitions that lack an in-sync replica", is_fault=True)]}, "lack an in-sync"),
        ({"silent_nodes": [Finding("broker 2 does not answer", is_fault=True)]}, "broker 2 does not answer"),
        ({"is_cluster_silent": True}, "groups: the broker at 127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094 does not answer"),
    ],
)
def test_each_problem_is_reported_and_exits_with_one(
    board: FakeBoard, capsys: pytest.CaptureFixture[str], trouble: dict[str, object], expected: str
) -> None:
    for name, value in trouble.items():
        setattr(board, name, value)
    assert board.run_status() == 1
    out = capsys.readouterr().out
    assert expected in out
    assert "not healthy" in out


def test_slow_broker_is_reported_but_counts_as_healthy(board: FakeBoard, capsys: pytest.CaptureFixture[str]) -> None:
    board.findings = [Finding("broker 3 is 6 s behind", is_fault=False)]
    assert board.run_status() == 0
    assert capsys.readouterr().out.endswith("broker 3 is 6 s behind\nhealthy\n")


def test_unreachable_or_starting_process_is_not_healthy() -> None:
    spec = next(spec for spec in Layout(Path("/data"), 1024).processes() if spec.name == "article")
    assert str(process_health.of_process(ProcessState("article", "ready", 1), spec)) == "no answer (ConnectionError)"
    assert str(process_health.of_process(ProcessState("article", "starting", 1), spec)) == "starting"


def test_broker_that_does_not_answer_is_not_healthy(monkeypatch: pytest.MonkeyPatch) -> None:
    def hang(url: str, seconds: float) -> None:
        raise status.requests.ReadTimeout

    monkeypatch.setattr(process_health, "probe", hang)
    spec = next(spec for spec in Layout(Path("/data")).processes() if spec.name == "broker-1")
    assert str(process_health.of_process(ProcessState("broker-1", "ready", 1), spec)) == "no answer (ReadTimeout)"


@pytest.mark.parametrize(
    ("code", "body", "expected"),
    [
        (200, REPORT, SEEN),
        (200, REPORT | {"complete": False}, f"{SEEN}, the next run continues"),
        (200, REPORT | {"complete": False, "problem": "no origin"}, f"{SEEN}, ended early: no origin"),
        (404, {}, "not compared yet"),
        (503, {}, "no answer (HTTPError)"),
    ],
)
def test_result_of_the_last_comparison_is_described(
    code: int, body: object, expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(status, "probe", lambda url, timeout: response(code, body))
    assert status._comparison("http://127.0.0.1:8004") == expected


def test_log_fault_is_reported_with_its_remedy(board: FakeBoard, capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    board.responses["comment worker"] = response(200, {"warnings": {"log watch": "the log was lost. Run `board republish`"}})
    monkeypatch.setattr(status, "STALE_WARNING_SECONDS", 0.05)
    assert board.run_status() == 1
    assert f"\ncomment needs repair: the log was lost. Run `{PROGRAM} republish`\n" in capsys.readouterr().out


def test_warning_that_outlasts_a_repair_is_not_reported(tmp_path: Path, capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    healths = iter([Health(Condition.NEEDS_REPAIR, "the log was lost"), Health(Condition.OK)])
    monkeypatch.setattr(process_health, "at_url", lambda url: next(healths))
    state = State(1, 8000, phase="ready", processes=[ProcessState("web worker", "ready", 1, 0)])
    assert status._show_processes(status.Terminal(), state, {spec.name: spec for spec in Layout(tmp_path).processes()})
    assert "needs repair" not in capsys.readouterr().out


def test_lost_partition_history_is_reported(board: FakeBoard, capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    """The history of partition counts is checked only if a topic has more than its initial partitions 0 to 2."""
    monkeypatch.setattr(status.partitions, "problem", lambda servers: "the history is lost")
    assert board.run_status() == 0
    board.lagging_partition = 3
    assert board.run_status() == 1
    assert "\npartitions: the history is lost\n" in capsys.readouterr().out


def test_reason_why_a_worker_is_not_ready_is_printed_in_full(board: FakeBoard, capsys) -> None:
    cause = "events wait, " * 20 + "and this is the remedy"
    board.responses["comment worker"] = response(503, {"problems": {"relay": cause}})
    assert board.run_status() == 1
    assert f"\ncomment not ready: relay: {cause}\n" in capsys.readouterr().out


def test_rejected_mail_is_reported_with_the_mail_servers_message(board: FakeBoard, capsys) -> None:
    problem = "the server answered 550 5.4.5 Daily user sending limit exceeded"
    board.responses["web worker"] = response(200, {"warnings": {"mail": problem}})
    assert board.run_status() == 1
    assert f"\nweb cannot send mail: {problem}\n" in capsys.readouterr().out


def test_warnings_of_tasks_are_reported_but_count_as_healthy(board: FakeBoard, capsys) -> None:
    board.responses["web worker"] = response(200, {"warnings": {"tasks": "2 failed", "other": "hidden", "errands": "1 waits"}})
    assert board.run_status() == 0
    assert "\nweb worker: 2 failed; 1 waits\n" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("code", "components", "expected"),
    [
        (503, ["tasks", "mail", "proxy", "log watch"], "needs repair: about log watch"),
        (503, ["tasks", "mail", "proxy"], "refuses visitors: about proxy"),
        (503, ["tasks", "mail"], "not ready: relay: it waits"),
        (200, ["tasks", "mail"], "cannot send mail: about mail"),
        (200, ["tasks"], "ok, but about tasks"),
        (200, [], "ok"),
    ],
)
def test_most_urgent_condition_is_reported(code: int, components: list[str], expected: str) -> None:
    body = {"problems": {"relay": "it waits"}, "warnings": {name: f"about {name}" for name in components}}
    assert str(process_health._of_response(response(code, body))) == expected
