"""Reads the results of test suites from pytest's JUnit files, and prints the summary of `./board test`."""

from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

from suites import Suite

SLOWEST_SHOWN = 10
# Of the tests that were skipped for the same reason, such as a missing compiler, the summary names this many.
SKIPPED_SHOWN = 3


@dataclass
class Outcome:
    """The result of one test suite."""

    passed: int = 0
    seconds: float = 0.0
    not_run: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    # The seconds of each test, with those of the fixtures that it was the first to use.
    times: dict[str, float] = field(default_factory=dict)
    # Whether pytest selected any test. It may have run none of them, as with --collect-only.
    collected: bool = True
    # pytest's exit status, or None after a timeout.
    exit_status: int | None = 0
    suite_name: str = ""

    @property
    def is_empty(self) -> bool:
        """Whether no test was selected, and nothing went wrong."""
        return not self.times and not self.failures

    @property
    def slowest(self) -> dict[str, float]:
        """The seconds of its slowest tests, beginning with the slowest."""
        names = sorted(self.times, key=self.times.__getitem__, reverse=True)
        return {name: self.times[name] for name in names[:SLOWEST_SHOWN]}


def read(suite: Suite, report: Path) -> Outcome:
    """Parse a suite's JUnit file. The outcome is empty if pytest ended before writing it."""
    outcome = Outcome(suite_name=suite.name)
    for case in ElementTree.parse(report).iter("testcase") if report.exists() else ():
        name = f"{suite.name}: {case.get('classname', '')}::{case.get('name', '')}"
        outcome.times[name] = float(case.get("time", 0))
        skipped = case.find("skipped")
        if case.find("failure") is not None or case.find("error") is not None:
            outcome.failures.append(name)
        elif skipped is not None:
            outcome.not_run.append(f"{name} ({skipped.get('message', '')})")
        else:
            outcome.passed += 1
    return outcome


def line(suite: Suite, outcome: Outcome) -> str:
    if outcome.is_empty:
        return f"{suite.name:20} no test was selected"
    return f"{suite.name:20} {outcome.passed:6} passed {len(outcome.failures):4} failed {outcome.seconds:7.1f} s"


def abridged(not_run: list[str]) -> list[str]:
    """Return the first few entries for each reason, and a count of the others. An entry ends with its reason in parentheses."""
    by_reason: dict[str, list[str]] = {}
    for entry in not_run:
        reason = entry.rpartition(" (")[2]
        by_reason.setdefault(reason, []).append(entry)
    lines = []
    for entries in by_reason.values():
        lines += entries[:SKIPPED_SHOWN]
        if len(entries) > SKIPPED_SHOWN:
            lines.append(f"and {len(entries) - SKIPPED_SHOWN} more for the same reason")
    return lines


def print_times(outcomes: list[Outcome]) -> None:
    """Print the slowest tests of each suite, and then the seconds of each suite. Both lists begin with the slowest suite."""
    ran = [outcome for outcome in outcomes if not outcome.is_empty]
    ran.sort(key=lambda outcome: outcome.seconds, reverse=True)
    print("\n== the slowest tests ==")
    for outcome in ran:
        for name, seconds in outcome.slowest.items():
            print(f"{seconds:7.1f} s  {name}")
        print()
    print("== the seconds of each suite ==")
    for outcome in ran:
        print(f"{outcome.seconds:7.1f} s  {outcome.suite_name}")


def summarize(outcomes: list[Outcome], remark: str, *, require_all: bool) -> bool:
    """Print the summary, ending in `N passed, N failed`, and return whether all passed. `require_all` fails skipped tests."""
    failures = [name for outcome in outcomes for name in outcome.failures]
    not_run = [name for outcome in outcomes for name in outcome.not_run]
    print_times(outcomes)
    print("\n== summary ==")
    for name in failures:
        print(f"FAILED  {name}")
    for name in abridged(not_run):
        print(f"{'FAILED, ' if require_all else ''}not run  {name}")
    passed, failed = sum(outcome.passed for outcome in outcomes), len(failures) + (len(not_run) if require_all else 0)
    print(f"{len(not_run)} not run; {remark}" if not_run else remark)
    print(f"{passed} passed, {failed} failed")
    return passed > 0 and failed == 0
