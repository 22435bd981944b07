"""`./board release --gate`: checks the pins, and runs the full tier and one short scenario of each suite of the soak tier.

The tests are calls of `.ci/run`, for which a skipped test or an empty selection is a failure. All parts run in a new clone of the
commit, so later edits cannot reach them. No earlier result is read: after a fix, the whole gate runs again.
"""

import os
import secrets
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from release_history import Release, last_release

LIMIT_MINUTES = 120
GIT_TIMEOUT_SECONDS = 300
# The time that a stopped part gets to end its boards and containers.
END_SECONDS = 180
# The project's other variables are removed, because they could point the tests at another environment, board or broker.
KEPT_VARIABLES = ("BOARD_NEWER_PYTHON", "BOARD_TEST_KUBECONFIG", "BOARD_TEST_LOAD_IMAGES")
PASSED = "passed"
PINS_SCRIPT = "tools/release_pins.py"


@dataclass(frozen=True)
class Part:
    """A call of `.ci/run`. Without a suite, it runs the checks and the full tier.

    With a suite, it runs only the soak tests that `tests` selects, an expression for pytest's `-k`.
    With a script, the gate's own Python runs that instead, so that `.ci/run` still chooses the Python of the clone's environment.
    """

    name: str
    suite: str = ""
    tests: str = ""
    script: str = ""

    @property
    def command(self) -> list[str]:
        if self.script:
            return [sys.executable, self.script]
        return [".ci/run", "--soak", self.suite, "-k", self.tests] if self.suite else [".ci/run", "--full"]


def parts(last: Release) -> list[Part]:
    """Return the parts of the gate for a commit that follows this release."""
    stored = f"format-{last.data_format}"
    return [
        Part("pins", script=PINS_SCRIPT),
        Part("full-tier"),
        Part("live-comparison", "differential", "test_our_broker_answers_as_kafka_does[records]"),
        Part("system-tests", "system", "test_no_record_is_lost_when_the_leader_is_cut_off_killed_stopped_or_paused"),
        Part("separate-hosts", "hosts", "test_a_power_cut_of_all_nodes_loses_nothing"),
        Part("year", "year", "test_board_behaves_as_documented_across_a_change_of_the_clocks"),
        Part("newest-python", "python", "test_the_quick_tier_passes_on_the_newest_python"),
        Part("upgrade-brokers", "crash", "test_a_cluster_of_two_releases_replicates_and_moves_replicas"),
        Part("upgrade-data", "promises", f"test_a_data_directory_opens[{stored}]"),
        Part("upgrade-compose", "compose", "test_post_written_by_the_last_release_survives_the_upgrade"),
        Part("kubernetes", "kubernetes", "test_helm_test_passes_on_both_replicas_and_the_purge_job_erases_its_post"),
    ]


def passes(root: Path, commit: str) -> bool:
    """Run the gate on a commit of this checkout, and keep its logs and summary in dist/gate. A failed part does not stop it."""
    began = time.monotonic()
    deadline = began + LIMIT_MINUTES * 60
    logs = root / "dist" / "gate"
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    print(f"running the gate on {commit}; each part writes its log to {logs}", flush=True)
    failed = []
    # Containers may leave files that this user cannot delete.
    with tempfile.TemporaryDirectory(prefix="board-gate-", ignore_cleanup_errors=True) as directory:
        clone = _clone(root, commit, Path(directory))
        for part in parts(last_release(clone)):
            part_began = time.monotonic()
            verdict = _run(part, clone, _environment(root), logs / f"{part.name}.log", deadline)
            _report(logs, f"{part.name:16} {_minutes_since(part_began):5.1f} min  {verdict}")
            if verdict != PASSED:
                failed.append(part.name)
            _keep_reports(clone, logs / part.name)
    result = f"FAILED ({', '.join(failed)})" if failed else PASSED
    _report(logs, f"the gate {result} on {commit} in {_minutes_since(began):.0f} minutes")
    return not failed


def _clone(root: Path, commit: str, directory: Path) -> Path:
    directory.chmod(0o755)  # Some tests run programs as another user.
    clone = directory / "board"
    _git(root, "clone", "--quiet", "--no-checkout", "--no-tags", str(root), str(clone))
    _git(clone, "checkout", "--quiet", "--detach", commit)
    return clone


def _environment(root: Path) -> dict[str, str]:
    ours = ("BOARD_", "TINYKRAFT_")
    kept = {name: value for name, value in os.environ.items() if name in KEPT_VARIABLES or not name.startswith(ours)}
    return kept | {"CI_ORIGINAL_CHECKOUT": str(root)}


def _run(part: Part, clone: Path, environment: dict[str, str], log: Path, deadline: float) -> str:
    """Run a part, and return PASSED or what went wrong."""
    seconds_left = deadline - time.monotonic()
    if seconds_left <= 0:
        return f"FAILED: not run within the gate's {LIMIT_MINUTES} minutes"
    # A soak would draw its seed itself. It is drawn here, so that a failure can name it. The full tier keeps its fixed seeds.
    seed = 1 + secrets.randbelow(10**9) if part.suite else 0
    with log.open("wb") as output:
        process = subprocess.Popen(
            part.command,
            cwd=clone,
            env=environment | {"BOARD_SEED": str(seed)},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        status = process.wait(seconds_left)
    except subprocess.TimeoutExpired:
        return f"FAILED: not finished within the gate's {LIMIT_MINUTES} minutes"
    finally:
        _stop(process)
    if status != 0:
        return f"FAILED: BOARD_SEED={seed} {shlex.join(part.command)}"
    if changed := _git(clone, "diff", "--name-only", "HEAD").splitlines():
        return f"FAILED: the clone differs from the commit in {', '.join(changed)}"
    return PASSED


def _keep_reports(clone: Path, destination: Path) -> None:
    """Move the output and the test times of a part's suites out of the clone, which is deleted afterwards."""
    reports = clone / "dist" / "tests"
    if reports.is_dir():
        shutil.move(reports, destination)


def _stop(process: subprocess.Popen[bytes]) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL):
        if process.poll() is None:
            os.killpg(process.pid, number)
            with suppress(subprocess.TimeoutExpired):
                process.wait(END_SECONDS)


def _git(directory: Path, *words: str) -> str:
    return subprocess.check_output(["git", *words], cwd=directory, text=True, timeout=GIT_TIMEOUT_SECONDS)


def _report(logs: Path, line: str) -> None:
    print(line, flush=True)
    with (logs / "summary.txt").open("a", encoding="utf-8") as summary:
        print(line, file=summary)


def _minutes_since(moment: float) -> float:
    return (time.monotonic() - moment) / 60
