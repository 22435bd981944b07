"""Turns the figures of the broker benchmarks into table rows with medians, quartiles, ratios and verdicts.

A figure is a named result of a measurement, such as "produce 1 kB, MB/s". This module also defines the goals (bounds) that the
figures must meet. A ratio and its verdict are computed from the two medians as they are printed, so that a reader can check them.
"""

import statistics
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import chain, count

from board_cli.terminal import Terminal, plain_table
from rich.text import Text

from bench.harness.requirements import NotRun

OURS, THEIRS = "ours", "Apache Kafka"
# Unlike our brokers, Kafka's do not fsync by default. This side has `log.flush.interval.messages=1`.
FSYNCING = "Apache Kafka with fsync"
# What a table compares: one or three brokers, or Celery's transports.
Setup = int | str
TASKS = "tasks"
HEADER = ("metric", OURS, THEIRS, "ratio", "bound", "verdict")
MISSED, FAILED, NOT_RUN = "MISSED", "FAILED", "not run"
REASON_LENGTH = 160
PRINTED_WIDTH = 200
Figures = dict[str, float]
Row = tuple[str, ...]
Bounds = dict[str, tuple[float, bool]]
TASK_RATE = "tasks/s at prefetch 64"
# Bounds on the ratio to Apache Kafka without fsync, by setup and figure: the limit, and whether more is better.
# Those for producing 1 kB records and for a single record are in `fsync_table`.
BOUNDS: dict[Setup, Bounds] = {
    1: {
        "produce 100 B events, plain, MB/s": (1.0, True),
        "produce 100 B events, plain, CPU-s per GB": (0.8, False),
        "produce 100 B events, lz4, MB/s": (1.0, True),
        "produce 100 B events, lz4, CPU-s per GB": (0.8, False),
        "produce 100 B events, zstd, MB/s": (1.0, True),
        "produce 100 B events, zstd, CPU-s per GB": (0.8, False),
        "CPU of a request to 200 partitions, ms": (2.2, False),
        "CPU of a single record from 200 producers, µs": (2.2, False),
        "CPU of a commit of 10 offsets, µs": (2.3, False),
        "compaction, plain, CPU-s per GB": (2.0, False),
        "compaction, lz4, CPU-s per GB": (2.0, False),
        "acknowledged p99 to 8 processes, ms": (1.0, False),
        "SASL_SSL, produce 1 kB, MB/s": (1.0, True),
        "SASL_SSL, consume 1 kB, MB/s": (1.0, True),
    },
    3: {
        "produce 100 B, MB/s": (1.2, True),
        # Both sides take the client's timeout of 60 s, which it checks once a second; hence the 2 % of tolerance.
        "leader stopped (SIGSTOP), s without acknowledgement": (1.02, False),
        "1,000 partitions created, s": (1.0, False),
        "1,000 partitions created and written to, s": (1.0, False),
        "2 GB moved, s": (1.0, False),
        "acknowledged p99 while 2 GB move, ms": (1.0, False),
    },
    TASKS: {TASK_RATE: (1.0, True)},
}
# Figures with absolute bounds, not relative to Apache Kafka's.
ABSOLUTE = {
    1: {},
    3: {
        "start to first acknowledged record, s": 1.0,
        "memory idle, MB": 60.0,
        "leader killed, s without acknowledgement": 1.0,
        "leader killed that is the controller, s without acknowledgement": 1.0,
    },
    TASKS: {},
}
# For these the worst value counts, not the median.
WORST = frozenset(name for name in ABSOLUTE[3] if "killed" in name)


@dataclass
class Outcome:
    """The results of one measurement on one side: the figures of each successful run, and the reasons of the failures."""

    figures: list[Figures] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def values(self, name: str) -> list[float]:
        return [run[name] for run in self.figures if name in run]

    def attempt(self, measure: Callable[[], list[Figures]]) -> bool:
        """Add the figures of `measure`, or the reason of its failure. Return whether it has succeeded."""
        try:
            self.figures.extend(measure())
        except Exception as error:  # noqa: BLE001 - whatever it is, the other measurements continue
            if not isinstance(error, NotRun):
                Terminal(stderr=True).say(traceback.format_exc())
            self.failures.append(reason(error))
            return False
        return True


# The outcomes of one measurement by side, and those of many by their names.
Outcomes = dict[str, Outcome]
Results = dict[str, Outcomes]


def reason(error: BaseException) -> str:
    """Return the first line of an error, shortened to fit a table cell."""
    first = str(error).partition("\n")[0].replace("|", "/")
    return f"{NOT_RUN if isinstance(error, NotRun) else type(error).__name__}: {first}"[:REASON_LENGTH]


def failure_cells(outcomes: Outcomes) -> tuple[str, str] | None:
    """Return the reasons and the verdict of a measurement that has failed or could not run, and None for any other."""
    reasons = [(side, why) for side, outcome in outcomes.items() for why in dict.fromkeys(outcome.failures)]
    if reasons and all(why.startswith(NOT_RUN) for _, why in reasons):
        return reasons[0][1].removeprefix(f"{NOT_RUN}: "), NOT_RUN
    return ("; ".join(f"{side}: {why}" if len(outcomes) > 1 else why for side, why in reasons), FAILED) if reasons else None


def succeeded(results: Results) -> Results:
    """Return the measurements without any failure. Only their figures may be published."""
    return {name: outcomes for name, outcomes in results.items() if not failure_cells(outcomes)}


def rows(results: Results, setup: Setup, rival: str = THEIRS) -> list[Row]:
    """Return the table's rows, with the columns of HEADER. A measurement that failed gets an extra row with the reason."""
    table_rows: list[Row] = []
    for measurement, sides in results.items():
        ours, theirs = sides[OURS], sides.get(rival, Outcome())
        for name in dict.fromkeys(chain.from_iterable([*ours.figures, *theirs.figures])):
            table_rows.append(_row(name, ours, theirs, setup))
        if failure := failure_cells(sides):
            table_rows.append((measurement, _failed(ours), _failed(theirs), "-", *failure))
    return table_rows


def show(header: Row, table_rows: Sequence[Row]) -> None:
    printed, terminal = plain_table(*header), Terminal()
    for row in table_rows:
        printed.add_row(*map(Text, row))
    terminal.width = max(terminal.width, PRINTED_WIDTH)
    terminal.show(printed)


def _row(name: str, ours: Outcome, theirs: Outcome, setup: Setup) -> Row:
    our_values, their_values = ours.values(name), theirs.values(name)
    if not our_values:
        return name, "failed", spread(their_values), "-", "", ""
    shown = max(our_values) if name in WORST else statistics.median(our_values)
    left = spread(our_values, worst=name in WORST)
    if not their_values:
        return name, left, "failed" if theirs.failures else "-", "-", *verdict(name, shown, None, setup)
    ratio, cell = compare(our_values, their_values, BOUNDS[setup][name][0] if name in BOUNDS[setup] else None)
    right = spread(their_values, worst=name in WORST)
    # An absolute bound needs no ratio.
    has_ratio = name not in ABSOLUTE[setup]
    return name, left, right, cell if has_ratio else "-", *verdict(name, shown, ratio, setup)


def compare(our_values: Sequence[float], their_values: Sequence[float], limit: float | None) -> tuple[float, str]:
    """Return the ratio of the printed medians, and its cell. That adds the quartiles of the rounds' ratios, to show the noise."""
    ratio = quotient(rounded(statistics.median(our_values)), rounded(statistics.median(their_values)))
    cell, of_rounds = printed_ratio(ratio, limit), ratios(our_values, their_values)
    if len(of_rounds) > 1:
        low, _, high = statistics.quantiles(of_rounds, n=4, method="inclusive")
        cell += f" (rounds: {rounded(low)} to {rounded(high)})"
    return ratio, cell


def _failed(outcome: Outcome) -> str:
    times = len(outcome.failures)
    return f"{times} of {times + len(outcome.figures)} failed" if times else "-"


def ratios(our_values: Sequence[float], their_values: Sequence[float]) -> list[float]:
    """Divide our values by theirs, round by round. If the sides ran different numbers of rounds, divide the medians."""
    if len(our_values) == len(their_values):
        return [a / b if b else float("inf") for a, b in zip(our_values, their_values, strict=True)]
    return ratios([statistics.median(our_values)], [statistics.median(their_values)])


def number(printed: str) -> float:
    """Return the value of a printed number, such as "1,140"."""
    return float(printed.replace(",", ""))


def quotient(ours: str, theirs: str) -> float:
    """Divide two printed numbers. The error of binary fractions is rounded away, or 0.56 / 0.70 would exceed a limit of 0.8."""
    return round(number(ours) / number(theirs), 9) if number(theirs) else float("inf")


def printed_ratio(ratio: float, limit: float | None) -> str:
    """Format a ratio, with more decimals if it would otherwise look equal to a limit from which it differs."""
    texts = chain([rounded(ratio)], (f"{ratio:.{decimals}f}" for decimals in count(3)))
    return next(text for text in texts if ratio == limit or number(text) != limit)


def rounded(value: float) -> str:
    """Format a result with three significant digits and at most two decimals. A whole number gets no decimals."""
    short = float(f"{value:.3g}")
    decimals = 0 if abs(short) >= 100 or float(value).is_integer() else 1 if abs(short) >= 10 else 2
    return f"{short if abs(short) >= 100 else value:,.{decimals}f}"


def spread(values: Sequence[float], *, worst: bool = False) -> str:
    """Format the median, with the quartiles in brackets if there are several values. `worst` adds the maximum."""
    if len(values) == 1:
        return rounded(values[0])
    low, middle, high = statistics.quantiles(values, n=4, method="inclusive")
    return f"{rounded(middle)} ({rounded(low)} to {rounded(high)})" + (f", worst {rounded(max(values))}" if worst else "")


def verdict(name: str, value: float, ratio: float | None, setup: Setup) -> tuple[str, str]:
    """Return the text of a figure's bound and whether it is met, or two empty strings if it has no bound."""
    bound = ABSOLUTE[setup].get(name)
    if bound is not None:
        return f"must be <= {bound:g}", "holds" if value <= bound else MISSED
    if name not in BOUNDS[setup] or ratio is None:
        return "", ""
    limit, more_is_better = BOUNDS[setup][name]
    holds = ratio >= limit if more_is_better else ratio <= limit
    relation = ">=" if more_is_better else "<="
    return f"must {relation} {limit:g} x", "holds" if holds else MISSED
