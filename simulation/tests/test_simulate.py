"""Tests the command `./board simulate`: its saved totals ("sums"), failure reports, options, and stopping and resuming.

The command runs many seeds of a deterministic simulation of the brokers in worker processes. A "kind" names a run's set-up and
mix of faults, and `Outcome` has the statistics of a passed run. The totals are kept for each version of the code. For each kind,
`seeds.next` is the first unused seed, and `seeds.again` lists the interrupted ones.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import simulate
from board_cli.deployment import lock
from simulation.oracle import InvariantBroken
from simulation.scenario import KINDS, Outcome
from simulation.scripted import RANDOM_SCRIPTS
from sums import Sums, Version, this_version
from tinykraft.node.coordinator_log import NodeCoordinatorLog
from waiting import wait_until

from simulation import workers

ROOT = Path(__file__).resolve().parents[2]
SEEDS_MAX = 4
SHORTEST_KINDS = ("consumer-groups-alone", "share-groups-alone")
# The report of a wrong committed offset. The groups are the seed, the message, the replay command and the trace file's path.
FAILURE_REPORT = r"^FAILED  process, seed (\d+): (group .* stands at .*)\n +replay it: (.*)\n +what happened: (.*)$"


def saved_sums(data: Path) -> Sums:
    return Sums.load(data / "simulation" / "sums.json", this_version())


def start(data: Path, *arguments: str) -> "subprocess.Popen[str]":
    """Start the command as a process in its own process group."""
    return subprocess.Popen(
        [sys.executable, "-m", "board_cli", "simulate", *arguments],
        env=os.environ | {"BOARD_DATA": str(data)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


@pytest.fixture
def fake_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the simulation with instant fake runs. Seed 3 of the kind "disk" fails, and so does every seed from 100 on."""

    def fake_run(seed: int, kind: str, prepare: object) -> Outcome:
        if (kind, seed) == ("disk", 3) or seed >= 100:
            raise InvariantBroken(f"disk {seed} is bad")
        is_beyond_budget = kind == "machine"  # `beyond_budget`: the run destroyed more data than replication can survive.
        return Outcome("abc", acknowledged=7, struck={"kill": 2}, occurrences={"election": 1}, beyond_budget=is_beyond_budget)

    monkeypatch.setattr(workers, "run", fake_run)
    monkeypatch.setattr(simulate, "load_everything", lambda: None)


@pytest.mark.full
def test_failure_is_reported_with_its_seed_trace_and_a_working_replay_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    data_option = ["--data", str(tmp_path)]
    with monkeypatch.context() as patch:
        # Plant a bug: the broker forgets committed offsets when it restarts.
        patch.setattr(NodeCoordinatorLog, "read_batches", lambda self, partition: iter(()))
        assert simulate.main(["--kind", "process", "--runs", str(SEEDS_MAX), *data_option]) == 1
        out = capsys.readouterr().out
        report = re.search(FAILURE_REPORT, out, re.M)
        assert report is not None, out
        seed, message, command, trace = report.groups()
        assert Path(trace).read_text().splitlines()[-1] == message
        assert int(seed) in {failure.seed for failure in saved_sums(tmp_path).version.failures}
        # The replay command gives the same failure, with the whole trace.
        words = shlex.split(command)
        assert words[:2] == ["./board", "simulate"]
        assert simulate.main([*words[2:], *data_option]) == 1
        replay_output = capsys.readouterr().out
        assert f"FAILED  process, seed {seed}: {message}\n" in replay_output
        assert "    0.000 broker-1: starts, life 1\n" in replay_output
        assert re.search(r"faults: .* at broker-1\n", replay_output)
    # Without the planted bug, the same seed passes.
    assert simulate.main([*words[2:], *data_option]) == 0
    assert "no violation; digest " in capsys.readouterr().out


@pytest.mark.full
@pytest.mark.usefixtures("fake_runs")
def test_totals_and_seeds_continue_across_invocations_until_fresh(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["--kind", "process", "machine", "--data", str(tmp_path)]
    assert simulate.main(["--runs", "4", *arguments]) == 0
    assert simulate.main(["--runs", "5", *arguments]) == 0
    sums = saved_sums(tmp_path)
    assert {kind: total.runs for kind, total in sums.version.kinds.items()} == {"process": 5, "machine": 4}
    assert {kind: seeds.next for kind, seeds in sums.seeds.items()} == {"process": 5, "machine": 4}
    total = sums.version.total
    # Nine fake runs have 7 records, 2 kills and 1 election each. The four "machine" runs are beyond the budget.
    assert (total.acknowledged, total.beyond_budget, total.faults, total.occurrences) == (63, 4, {"kill": 18}, {"election": 9})
    capsys.readouterr()
    assert simulate.main(["--sums", *arguments]) == 0
    out = capsys.readouterr().out
    # The columns are kind, runs, failures, runs beyond the budget, simulated time, acknowledged records, and faults.
    assert re.search(r"^process +5 +0 +0 +0.00 +35 +10 *$", out, re.M)
    assert re.search(r"^machine +4 +0 +4 +0.00 +28 +8 *$", out, re.M)
    assert "faults: kill 18\noccurred: election 9\n" in out
    assert simulate.main(["--fresh", "--runs", "1", *arguments]) == 0
    assert saved_sums(tmp_path).version.total.runs == 1


@pytest.mark.usefixtures("fake_runs")
def test_totals_are_shown_separately_for_each_version_of_the_code(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ["--runs", "3", "--kind", "process", "--data", str(tmp_path)]
    for digest in ("old", "older", "new"):
        monkeypatch.setattr(simulate, "this_version", lambda digest=digest: Version(digest, "1a2b3c4"))
        assert simulate.main(arguments) == 0
    out = capsys.readouterr().out
    assert "  code new (commit 1a2b3c4): 3 runs, " in out
    assert "  2 other versions of the code: 6 runs, " in out
    assert "  all: 9 runs, " in out
    assert saved_sums(tmp_path).seeds["process"].next == 9


@pytest.mark.full
@pytest.mark.usefixtures("fake_runs")
def test_command_continues_after_one_failure_and_stops_after_many(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert simulate.main(["--kind", "disk", "--runs", "8", "--data", str(tmp_path)]) == 1
    assert saved_sums(tmp_path).version.total.runs == 8
    assert capsys.readouterr().out.count("replay it: ./board simulate --kind disk --seed 3\n") == 2, (
        "printed at once and at the end"
    )
    assert simulate.main(["--kind", "disk", "--seed", "100", "--minutes", "5", "--data", str(tmp_path)]) == 1
    out = capsys.readouterr().out
    # Each failure is printed twice. Runs that are in progress when the limit is reached may add one failure per core.
    assert simulate.FAILURES_MAX <= out.count("FAILED") / 2 <= simulate.FAILURES_MAX + workers.cores()
    assert saved_sums(tmp_path).version.total.runs == 8, "runs with an explicit --seed are not added to the totals"


@pytest.mark.full
@pytest.mark.usefixtures("fake_runs")
def test_all_kinds_are_run_by_default(tmp_path: Path) -> None:
    kinds = [*KINDS, *RANDOM_SCRIPTS]
    assert simulate.main(["--runs", str(len(kinds) * 2), "--data", str(tmp_path)]) == 0
    assert {kind: total.runs for kind, total in saved_sums(tmp_path).version.kinds.items()} == dict.fromkeys(kinds, 2)


@pytest.mark.usefixtures("fake_runs")
def test_progress_is_redrawn_on_a_terminal_and_printed_as_lines_elsewhere(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(simulate, "PLAIN_LINE_SECONDS", 0.0)
    arguments = ["--kind", "process", "--runs", "6", "--data", str(tmp_path)]
    simulate.main(arguments)
    lines = re.findall(r"^\d+ s: (\d) runs, .*, 0 failures$", capsys.readouterr().out, re.M)
    assert lines[-1] == "6"
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    simulate.main(arguments)
    out = capsys.readouterr().out
    assert "6 runs, " in out and "faults: kill 12" in out and "occurred: election 6" in out
    assert "\x1b[" in out, "escape sequences redraw the lines"


def test_second_invocation_on_the_same_data_directory_is_rejected(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    held_lock = lock.take(tmp_path / "simulation" / "lock")
    try:
        assert simulate.main(["--runs", "1", "--data", str(tmp_path)]) == 1
    finally:
        held_lock.release()
    assert capsys.readouterr().err == f"board: another ./board simulate (process {os.getpid()}) runs on {tmp_path}\n"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--runs", "0"], "argument --runs: '0' is not allowed; a whole number above 0 is"),
        (["--seed", "-1"], "argument --seed: '-1' is not allowed; a whole number from 0 is"),
        (["--minutes", "nan"], "argument --minutes: 'nan' is not allowed; a number above 0 is"),
        (["--processes", "x"], "argument --processes: 'x' is not allowed"),
        (["--kind", "earthquake"], "argument --kind: invalid choice: 'earthquake'"),
    ],
)
def test_invalid_option_is_rejected_with_the_allowed_values(
    arguments: list[str], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as raised:
        simulate.main(arguments)
    assert raised.value.code == 2
    assert message in capsys.readouterr().err


def test_unusable_data_directory_is_named_in_the_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "file").write_text("")
    assert simulate.main(["--runs", "1", "--data", str(tmp_path / "file")]) == 1
    assert capsys.readouterr().err == (
        f"board: {tmp_path / 'file'} cannot be used: Not a directory; choose another with --data DIR\n"
    )


@pytest.mark.full
@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.soak)])
def test_signal_stops_the_command_promptly_and_the_next_invocation_resumes(tmp_path: Path, number: signal.Signals) -> None:
    process = start(tmp_path, "--minutes", "10", "--kind", *SHORTEST_KINDS)
    wait_until(lambda: process.poll() is not None or saved_sums(tmp_path).version.total.runs >= 2, "two runs")
    signal_time = time.monotonic()
    os.killpg(process.pid, number)  # Like Ctrl-C, signal the whole process group.
    out, error = process.communicate(timeout=60)
    assert (process.returncode, error) == (0, "")
    assert time.monotonic() - signal_time < 30
    runs_before = saved_sums(tmp_path).version.total.runs
    assert re.search(rf"^all +{runs_before} +0 ", out, re.M)
    assert f": {runs_before} runs, " in out.splitlines()[-1]
    second_process = start(tmp_path, "--runs", "3", "--kind", *SHORTEST_KINDS)
    out, error = second_process.communicate(timeout=250)
    assert (second_process.returncode, error) == (0, "")
    sums = saved_sums(tmp_path)
    assert f": {runs_before + 3} runs, " in out.splitlines()[-1]
    interrupted_count = sum(len(seeds.again) for seeds in sums.seeds.values())
    assert sum(seeds.next for seeds in sums.seeds.values()) == sums.version.total.runs + interrupted_count, (
        "a seed was skipped or repeated"
    )
