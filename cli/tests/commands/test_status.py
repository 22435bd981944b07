"""Tests of `board status` with fake processes: it exits with 0 only if everything is healthy, and names each problem.

The command probes each process (`_health`, `_readiness`), reads the brokers' metrics (`find_problems`) and the groups' lag, and
shows when a service last compared its read model with the services that own the data, its "origins" (`_comparison`).
"""

import argparse
import json
from collections.abc import Callable
from pathlib import Path

import pytest
import requests
from board_cli.clients.broker_metrics import Finding
from board_cli.clients.groups import BrokerSilent
from board_cli.commands import status
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, State
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES
from tinykraft_cluster.values import Position

ROW = Position("popular", "article-topic", 0, 3, 5, "member", "/127.0.0.1")  # Partition 0: committed 3, log end 5.


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Callable[..., int]:
    """Return a function that runs the command on a healthy board with a lag of two records. Its arguments introduce problems.

    `states` overrides process statuses by name, the process named `ill` reports `health`, and with `silent` no broker responds.
    """

    def run_status(
        *,
        phase: str = "ready",
        states: dict[str, str] | None = None,
        ill: str = "",
        health: str = "not ready: the relay waits",
        silent: bool = False,
        hangs: bool = False,
        findings: tuple[Finding, ...] = (),
    ) -> int:
        layout = Layout(tmp_path)
        processes = [ProcessState(s.name, (states or {}).get(s.name, "ready"), 1, 0) for s in layout.processes()]
        monkeypatch.setattr(status, "require_running", lambda data: (layout, State(1, 8000, phase=phase, processes=processes)))
        real = status._health
        monkeypatch.setattr(status, "_health", lambda process, spec: answer(real, process, spec, ill, health))

        def rows(bootstrap_servers: str) -> list[Position]:
            if silent:
                raise BrokerSilent(f"the broker at {bootstrap_servers} does not answer")
            return [ROW]

        monkeypatch.setattr(status, "group_positions", rows)
        monkeypatch.setattr(status, "find_problems", lambda urls: list(findings) if len(urls) == 3 else [])
        no_answer = [Finding("broker 2 does not answer", is_fault=True)] if hangs else []
        monkeypatch.setattr(status, "silent_nodes", lambda servers, needs_quorum: no_answer)
        monkeypatch.setattr(status, "_comparison", lambda url: f"compared at {url}")
        return status.run(argparse.Namespace(data=tmp_path))

    def answer(real: Callable[..., str], process: ProcessState, spec: object, ill: str, health: str) -> str:
        if process.status != "ready":
            return real(process, spec)
        return health if process.name == ill else "ok"

    return run_status


def test_healthy_board_exits_with_zero(run: Callable[..., int], capsys: pytest.CaptureFixture[str]) -> None:
    assert run() == 0
    out = capsys.readouterr().out
    compared = sum(service.jobs for service in SERVICES.values())
    # The header, the processes, the groups' lag, a comparison for each service with periodic jobs, and the verdict.
    assert len(out.splitlines()) == 1 + len(Layout(Path("/data")).processes()) + 1 + compared + 1
    assert "groups: total lag 2" in out
    assert "read-view and its origins: compared at http://127.0.0.1:8004" in out
    assert out.endswith("healthy\n")
    assert "not healthy" not in out


def test_interrupted_republish_is_reported(run: Callable[..., int], tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    Layout(tmp_path).unfinished_republish_marker.touch()
    assert run() == 1
    assert f"run {PROGRAM} republish again" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("trouble", "expected"),
    [
        ({"phase": "starting"}, "not healthy (phase starting)"),
        ({"states": {"valkey": "restarting"}}, "restarting"),
        ({"ill": "comment worker"}, "not ready: the relay waits"),
        ({"findings": (Finding("broker-1 leads 2 partitions that lack an in-sync replica", is_fault=True),)}, "lack an in-sync"),
        ({"hangs": True}, "broker 2 does not answer"),
        ({"silent": True}, "groups: the broker at 127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094 does not answer"),
    ],
)
def test_each_problem_is_reported_and_exits_with_one(
    run: Callable[..., int], capsys: pytest.CaptureFixture[str], trouble: dict[str, object], expected: str
) -> None:
    assert run(**trouble) == 1
    out = capsys.readouterr().out
    assert expected in out
    assert "not healthy" in out


def test_slow_broker_is_reported_but_counts_as_healthy(run: Callable[..., int], capsys: pytest.CaptureFixture[str]) -> None:
    assert run(findings=(Finding("broker 3 is 6 s behind", is_fault=False),)) == 0
    assert capsys.readouterr().out.endswith("broker 3 is 6 s behind\nhealthy\n")


def test_unreachable_or_starting_process_is_not_healthy() -> None:
    spec = next(spec for spec in Layout(Path("/data"), 1024).processes() if spec.name == "article")
    assert status._health(ProcessState("article", "ready", 1), spec) == "no answer (ConnectionError)"
    assert status._health(ProcessState("article", "starting", 1), spec) == "starting"


def test_broker_that_does_not_answer_is_not_healthy(monkeypatch: pytest.MonkeyPatch) -> None:
    def hang(url: str, seconds: float) -> None:
        raise status.requests.ReadTimeout

    monkeypatch.setattr(status, "probe", hang)
    spec = next(spec for spec in Layout(Path("/data")).processes() if spec.name == "broker-1")
    assert status._health(ProcessState("broker-1", "ready", 1), spec) == "no answer (ReadTimeout)"


REPORT = {"began": "2026-03-01T12:00:00.000Z", "compared": 15, "repaired": 1, "complete": True, "problem": None}
SEEN = "compared 15 articles at 2026-03-01T12:00:00.000Z, repaired 1"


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
    answer = requests.Response()
    answer.status_code, answer._content = code, json.dumps(body).encode()
    monkeypatch.setattr(status, "probe", lambda url, timeout: answer)
    assert status._comparison("http://127.0.0.1:8004") == expected


def test_log_fault_is_reported_with_its_remedy(run: Callable[..., int], capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    answer = requests.Response()
    warnings = {"log watch": "the log was lost. Run `board republish`"}
    answer.status_code, answer._content = 200, json.dumps({"status": "ok", "warnings": warnings}).encode()
    monkeypatch.setattr(status, "probe", lambda url, timeout: answer)
    monkeypatch.setattr(status, "STALE_WARNING_SECONDS", 0.05)
    assert run(ill="comment worker", health=status._readiness("/readyz")) == 1
    assert f"\ncomment needs repair: the log was lost. Run `{PROGRAM} republish`\n" in capsys.readouterr().out


def test_warning_that_outlasts_a_repair_is_not_reported(tmp_path: Path, capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    healths = iter(["needs repair: the log was lost", "ok"])
    monkeypatch.setattr(status, "_readiness", lambda url: next(healths))
    state = State(1, 8000, phase="ready", processes=[ProcessState("web worker", "ready", 1, 0)])
    assert status._show_processes(status.Terminal(), state, {spec.name: spec for spec in Layout(tmp_path).processes()})
    assert "needs repair" not in capsys.readouterr().out


def test_lost_partition_history_is_reported(run: Callable[..., int], capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    """The history of partition counts is checked only if a topic has more than its initial partitions 0 to 2."""
    monkeypatch.setattr(status.partitions, "problem", lambda servers: "the history is lost")
    assert run() == 0
    monkeypatch.setitem(globals(), "ROW", Position("popular", "article-topic", 3, 3, 5, "member", "/127.0.0.1"))
    assert run() == 1
    assert "\npartitions: the history is lost\n" in capsys.readouterr().out


def test_reason_why_a_worker_is_not_ready_is_printed_in_full(
    run: Callable[..., int], capsys, monkeypatch: pytest.MonkeyPatch
) -> None:
    answer, cause = requests.Response(), "events wait, " * 20 + "and this is the remedy"
    answer.status_code, answer._content = 503, json.dumps({"status": "unavailable", "problems": {"relay": cause}}).encode()
    monkeypatch.setattr(status, "probe", lambda url, timeout: answer)
    assert run(ill="comment worker", health=status._readiness("/readyz")) == 1
    assert f"\ncomment not ready: relay: {cause}\n" in capsys.readouterr().out


def test_rejected_mail_is_reported_with_the_mail_servers_message(
    run: Callable[..., int], capsys, monkeypatch: pytest.MonkeyPatch
) -> None:
    response, problem = requests.Response(), "the server answered 550 5.4.5 Daily user sending limit exceeded"
    response.status_code, response._content = 200, json.dumps({"status": "ok", "warnings": {"mail": problem}}).encode()
    monkeypatch.setattr(status, "probe", lambda url, timeout: response)
    assert run(ill="web worker", health=status._readiness("/readyz")) == 1
    assert f"\nweb cannot send mail: {problem}\n" in capsys.readouterr().out
