"""A pytest plugin that fails a test if a process of a whole board logs a problem that the test has not expected.

A problem is a warning, an error or a traceback. Whatever starts a board gives its logs to `watch`. They are judged after each
test and again after its fixtures, so the start and the stop of a shared board count for its first and its last test.
A test names what it provokes with `expect`, or with a function of `expected_outages`.
"""

import re
import threading
import time
import weakref
from collections.abc import Callable, Generator, Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

import pytest
from log_problems import Problem, find_problems
from machine_warnings import is_caused_by_machine

# A process may notice an outage only when a request times out, and by then a later test may have the board.
LATE_SECONDS = 60.0
SHOWN_PROBLEMS_MAX = 20

# Returns the lines that are new since its last call, by the name of their process.
ReadLines = Callable[[], dict[str, list[str]]]


@dataclass(frozen=True)
class Expectation:
    process: str
    pattern: str
    traceback: bool = False

    def covers(self, problem: Problem) -> bool:
        if problem.has_traceback and not self.traceback:
            return False
        text = problem.text if self.traceback else problem.first_line
        return fnmatchcase(problem.process, self.process) and re.search(self.pattern, text) is not None


class Watch:
    """The problems in one board's logs that have not been judged yet, and what earlier tests have expected of that board."""

    def __init__(self, owner: object, read_lines: ReadLines, directory: Path | None = None) -> None:
        self.owner = weakref.ref(owner)
        self.directory = directory
        self._read_lines = read_lines
        self._lock = threading.Lock()  # Tests also run commands in threads.
        self._problems: list[Problem] = []
        self._late_until: dict[Expectation, float] = {}

    def read(self, *excused: Expectation) -> None:
        """Read the new lines, to which alone `excused` applies. Call this before anything empties or removes the logs."""
        with self._lock:
            for process, lines in self._read_lines().items():
                self._problems += [problem for problem in find_problems(process, lines) if not _is_allowed(problem, excused)]

    def take_unexpected(self, expected: set[Expectation], test_began_at: float) -> list[Problem]:
        self.read()
        with self._lock:
            problems, self._problems = self._problems, []
        allowed = expected | {late for late, until in self._late_until.items() if test_began_at < until}
        return [problem for problem in problems if not _is_allowed(problem, allowed)]

    def allow_late(self, expected: set[Expectation], until: float) -> None:
        self._late_until |= dict.fromkeys(expected, until)


_watches: list[Watch] = []
_expected: set[Expectation] = set()  # By the test that is running.
_BEGAN_AT = pytest.StashKey[float]()


def watch(owner: object, read_lines: ReadLines, directory: Path | None = None) -> Watch:
    """Judge these logs for as long as `owner` exists, to which `read_lines` must not refer."""
    _watches.append(Watch(owner, read_lines, directory))
    return _watches[-1]


def read_directory(directory: Path, *excused: Expectation) -> None:
    """Call `Watch.read` for the logs in a directory. It has several watches if a test has made several objects for one board."""
    for each in _watches:
        if each.directory == directory:
            each.read(*excused)


def expect(process: str, pattern: str, *, traceback: bool = False) -> None:
    """Allow the running test's boards to log problems whose first line has the regular expression `pattern`.

    `process` is the name of a log, such as `web-worker`, and may have a shell's wildcards. A problem with a traceback needs
    `traceback=True`, and the pattern may then be in any of its lines. Nothing fails if no such problem is logged.
    """
    if re.search(pattern, "WARNING") or re.search(pattern, "ERROR"):
        raise ValueError(f"the pattern {pattern!r} would allow every problem; name the message")
    _expected.add(Expectation(process, pattern, traceback))


def _is_allowed(problem: Problem, allowed: Iterable[Expectation]) -> bool:
    return is_caused_by_machine(problem) or any(expectation.covers(problem) for expectation in allowed)


def judge(test_began_at: float = 0.0) -> None:
    """Fail if a board has logged an unexpected problem. A test's program that runs outside pytest calls this itself."""
    found = [problem for each in _watches for problem in each.take_unexpected(_expected, test_began_at)]
    if distinct := list(dict.fromkeys(found)):
        shown = "\n".join(f"{problem.process}: {problem.text}" for problem in distinct[:SHOWN_PROBLEMS_MAX])
        advice = "Mend the cause, or call log_guard.expect if the test provokes it."
        pytest.fail(f"The board has logged what the test did not expect ({len(found)} in all). {advice}\n{shown}", pytrace=False)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    item.stash[_BEGAN_AT] = time.monotonic()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    yield  # If the test itself fails, its logs are judged after its fixtures.
    judge(item.stash[_BEGAN_AT])


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item) -> Generator[None, None, None]:
    try:
        yield
    finally:
        try:
            judge(item.stash[_BEGAN_AT])
        finally:
            _end_test()


def _end_test() -> None:
    _watches[:] = [each for each in _watches if each.owner() is not None]
    for each in _watches:
        each.allow_late(_expected, time.monotonic() + LATE_SECONDS)
    _expected.clear()
