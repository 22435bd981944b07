"""Tests of `log_guard`, which fails a test whose board logs a problem: what counts as one, what excuses it, and who is blamed."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import expected_outages
import log_guard
import pytest
from board_cli.services import ROOT
from log_guard import Expectation, Watch
from log_problems import Problem, find_problems
from running_board import LogFiles

TRACEBACK = ["Traceback (most recent call last):", '  File "views.py", line 3, in page', "KeyError: 'title'"]
WRONG_TYPE = "WARNING board_web.forum.counting.reading: views are not counted: WRONGTYPE Operation against a key"
REFUSED = (
    "WARNING board_web.forum.counting.reading: views are not counted: Error 111 connecting to 127.0.0.1:6379. Connection refused."
)
TIMEOUT = "WARNING board_web.forum.counting.reading: views are not counted: Timeout reading from socket"


def json_line(level: str, message: str, **more: str) -> str:
    return (
        json.dumps({"time": "2026-01-08T15:00:00.123+00:00", "level": level, "logger": "web", "message": message, **more}) + "\n"
    )


def unexpected(lines: list[str], *, process: str = "web") -> list[str]:
    """Return the first lines of the problems that would fail the running test."""
    problems = Watch(unexpected, lambda: {process: lines}).take_unexpected(log_guard._expected, test_began_at=0)
    return [problem.first_line for problem in problems]


@pytest.mark.parametrize(
    "line",
    [
        "2026-01-08T15:00:00.123+00:00 WARNING board_web.shared.live: no updates",
        "2026-01-08 15:00:00,123 ERROR servicekit.outbox: no relay",
        "[2026-01-08 15:00:00,123] CRITICAL the disk has failed (tinykraft.node)",
        "[2026-01-08 15:00:00,123: WARNING/MainProcess] Celery's own format",
        "[2026-01-08 15:00:00,123] WARN Apache Kafka's format (kafka.server)",
        "2026-01-08 15:00:00.123 UTC [71] ERROR:  deadlock detected",
        "71:M 08 Jan 2026 15:00:00.123 # Can't persist AOF",
        "%3|1767884400.123|FAIL|rdkafka#consumer-1| Connection refused",
        "%4|1767884400.123|MAXPOLL|rdkafka#consumer-1| leaving group",
        "/srv/web/models.py:12: RuntimeWarning: received a naive datetime",
        "sys:1: ResourceWarning: unclosed socket",
        "WARNING:  Invalid HTTP request received.",
        "board: web worker died (exit status 1); starting it again in 0.5 s",
        "board: web did not end within 20 s and was killed",
        "Fatal Python error: Segmentation fault",
        "Exception ignored in: <function Client.__del__>",
        TRACEBACK[0],
    ],
)
def test_problem_is_found_in_each_format(line: str) -> None:
    assert len(find_problems("web", ["2026-01-08 15:00:00,000 INFO started", line])) == 1


@pytest.mark.parametrize(
    "line",
    [
        "2026-01-08T15:00:00.123+00:00 INFO servicekit: POST /v1/ERROR answered 404",
        "[2026-01-08 15:00:00,123] INFO WARNING is a topic now (tinykraft.controller)",
        "2026-01-08 15:00:00.123 UTC [71] LOG:  checkpoint starting",
        "71:M 08 Jan 2026 15:00:00.123 * Ready to accept connections",
        "%6|1767884400.123|FAIL|rdkafka#consumer-1| Disconnected while idle",
        "board: starting web worker",
        "71:M 08 Jan 2026 15:00:00.123 # Valkey is now ready to exit, bye bye...",
    ],
)
def test_ordinary_line_is_no_problem(line: str) -> None:
    assert find_problems("web", [line]) == []


def test_message_takes_its_chained_tracebacks_but_no_other() -> None:
    chained = ["ERROR failed", *TRACEBACK, "", "During handling of the above exception, another occurred:", "", *TRACEBACK]
    found = find_problems("web", [*chained, *TRACEBACK, "INFO next", "its second line"])
    assert found == [Problem("web", "\n".join(chained)), Problem("web", "\n".join(TRACEBACK))]


def test_files_are_read_once_from_the_start_of_the_watch_and_across_a_rotation(tmp_path: Path) -> None:
    log = tmp_path / "web.log"
    log.write_text(json_line("ERROR", "of an earlier board"))
    watch = Watch(unexpected, LogFiles(tmp_path).new_lines)
    (tmp_path / "web.log.1").write_text(log.read_text() + json_line("WARNING", "before the rotation"))
    log.write_text(json_line("INFO", "quotes\nERROR a visitor") + json_line("INFO", "after it", exception="\n".join(TRACEBACK)))
    (tmp_path / "valkey.log").write_text("71:M 08 Jan 2026 15:00:00.123 # Out of memory\n")

    assert watch.take_unexpected(set(), 0) == [
        Problem("web", "WARNING web: before the rotation"),
        Problem("web", "\n".join(TRACEBACK)),
        Problem("valkey", "WARNING Out of memory"),
    ]
    assert watch.take_unexpected(set(), 0) == []


def test_expectation_covers_only_its_process_and_its_message() -> None:
    log_guard.expect("web*", "WRONGTYPE")
    assert unexpected([WRONG_TYPE, REFUSED], process="web-worker") == [REFUSED]
    assert unexpected([WRONG_TYPE], process="popular") == [WRONG_TYPE]


def test_traceback_must_be_expected_as_such() -> None:
    log_guard.expect("web", "WRONGTYPE")
    assert unexpected([WRONG_TYPE, *TRACEBACK]) == [WRONG_TYPE]
    log_guard.expect("web", "KeyError: 'title'", traceback=True)
    assert unexpected([WRONG_TYPE, *TRACEBACK]) == []


@pytest.mark.parametrize("pattern", ["", ".*", ".", "WARNING", "^ERROR", "refused|"])
def test_pattern_for_everything_is_refused(pattern: str) -> None:
    with pytest.raises(ValueError, match="would allow every problem"):
        log_guard.expect("web", pattern)


@pytest.mark.parametrize("name", ["valkey", "broker-1", "article", "web worker"])
def test_outage_excuses_no_other_error_and_no_traceback(name: str) -> None:
    expected_outages.expect_outage(name)
    assert unexpected([WRONG_TYPE, REFUSED, *TRACEBACK]) == [WRONG_TYPE, REFUSED]
    assert unexpected([REFUSED]) == ([] if name == "valkey" else [REFUSED])
    died = [
        f"board: {name} died (killed by SIGKILL)",
        f"board: {name} died (exit status 1)",
        "board: search died (killed by SIGKILL)",
    ]
    assert unexpected(died, process="supervisor") == died[1:]


def test_slow_machine_excuses_only_the_warning_of_a_timeout() -> None:
    error = TIMEOUT.replace("WARNING", "ERROR")
    assert unexpected([TIMEOUT]) == []
    assert unexpected([error, REFUSED, WRONG_TYPE, TIMEOUT, *TRACEBACK]) == [error, REFUSED, WRONG_TYPE, TIMEOUT]


def test_excuse_of_a_start_ends_with_it() -> None:
    watch = Watch(unexpected, lambda: {"web": [REFUSED]})
    watch.read(Expectation("web", "Error 111"))
    assert watch.take_unexpected(set(), 0) == [Problem("web", REFUSED)]


def test_lines_of_an_outage_may_come_late_but_not_for_ever() -> None:
    watch = Watch(unexpected, lambda: {"web": [REFUSED]})
    watch.allow_late({Expectation("web", "Error 111")}, until=100)
    assert watch.take_unexpected(set(), test_began_at=99) == []
    assert watch.take_unexpected(set(), test_began_at=101) == [Problem("web", REFUSED)]


def test_start_is_excused_for_every_watch_of_its_directory_and_for_no_other(monkeypatch, tmp_path):
    monkeypatch.setattr(log_guard, "_watches", [])
    directories = [tmp_path / "restored", tmp_path / "restored", tmp_path / "other"]
    watches = [log_guard.watch(LogFiles, LogFiles(directory).new_lines, directory) for directory in directories]
    for directory in set(directories):
        directory.mkdir()
        (directory / "web.log").write_text(f"{REFUSED}\n")

    log_guard.read_directory(tmp_path / "restored", Expectation("web", "Connection refused"))

    assert [len(watch.take_unexpected(set(), 0.0)) for watch in watches] == [0, 0, 1]


SESSION = """
import pytest
from log_guard import expect, watch

class Board:
    def __init__(self, *lines):
        self.lines = lines = list(lines)
        watch(self, lambda: {"web": [lines.pop(0) for _ in lines[:]]})

@pytest.fixture(scope="session")
def shared():
    board = Board("WARNING at the start")
    yield board
    board.lines.append("WARNING at the stop")

def test_first(shared): pass
def test_quiet(shared): pass
def test_noisy(shared): shared.lines.append("ERROR in the test")
def test_outage(shared): expect("web", "refused"); shared.lines.append("WARNING refused")
def test_late(shared): shared.lines.append("WARNING refused")
def test_other_board(): Board("WARNING refused")
def test_failing(shared): shared.lines.append("ERROR the cause"); assert False, "its own"
def test_last(shared): pass
"""


@pytest.mark.ci
def test_failure_belongs_to_the_test_during_which_the_line_was_logged(tmp_path: Path) -> None:
    (tmp_path / "test_session.py").write_text(SESSION)
    environment = os.environ | {"PYTHONPATH": str(ROOT / "tests/support"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-p", "log_guard", "--tb=short"]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=120, check=False)

    assert sorted(re.findall(r"(test_\w+) _+\nThe board has logged.*\nweb: (.*)", done.stdout)) == [
        ("test_failing", "ERROR the cause"),
        ("test_first", "WARNING at the start"),
        ("test_last", "WARNING at the stop"),
        ("test_noisy", "ERROR in the test"),
        ("test_other_board", "WARNING refused"),
    ], done.stdout
    assert "4 failed, 4 passed, 2 errors" in done.stdout
