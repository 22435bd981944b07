"""Tests how benchmark results become table rows: medians, quartiles, ratios to Apache Kafka, bounds and failures.

Each measurement is repeated in rounds on two sides: this project's broker (`OURS`) and Apache Kafka (`THEIRS`). A figure is one
named number from a round. `rows(results, brokers)` takes {measurement: {side: Outcome}} and returns rows of (metric, ours,
theirs, ratio, bound, verdict). Bounds are looked up by the figure's name.
"""

import pytest

from bench.harness.requirements import NotRun
from bench.report.table import (
    FAILED,
    HEADER,
    MISSED,
    NOT_RUN,
    OURS,
    REASON_LENGTH,
    THEIRS,
    Outcome,
    ratios,
    reason,
    rounded,
    rows,
    spread,
)

KILLED = "leader killed, s without acknowledgement"


def outcome(name: str, *values: float, failures: tuple[str, ...] = ()) -> Outcome:
    """Return the outcome of one side, with one round for each value of the figure `name`."""
    return Outcome([{name: value} for value in values], list(failures))


def test_spread_shows_the_median_and_the_quartiles() -> None:
    assert spread([5, 1, 4, 2, 3]) == "3 (2 to 4)"
    assert spread([1, 2]) == "1.50 (1.25 to 1.75)"
    assert spread([7]) == "7"
    assert spread([1, 1, 9], worst=True) == "1 (1 to 5), worst 9"


def test_results_are_rounded_to_three_significant_digits() -> None:
    values = (205604.69, 311.34, 99.96, 37.86, 22.0, 1.257, 0.994, 0.004, -12.26, float("inf"))
    assert " ".join(map(rounded, values)) == "206,000 311 100 37.9 22 1.26 0.99 0.00 -12.3 inf"


def test_ratios_are_computed_round_by_round() -> None:
    """The machine was slow in the second round for both sides, which must not affect the ratio."""
    assert ratios([10, 100], [5, 50]) == [2, 2]


def test_ratio_uses_medians_when_the_numbers_of_rounds_differ() -> None:
    assert ratios([1, 2, 30], [4]) == [0.5]


def test_ratio_to_zero_is_infinite() -> None:
    assert ratios([1], [0]) == [float("inf")]


def test_a_row_has_both_sides_and_their_ratio() -> None:
    name = "produce 100 B, MB/s"
    results = {"small-records": {OURS: outcome(name, 300, 310), THEIRS: outcome(name, 150, 155)}}
    (row,) = rows(results, 3)
    assert len(row) == len(HEADER)
    assert row == (
        name,
        "305 (302 to 308)",
        "152 (151 to 154)",
        "2.01 (rounds: 2 to 2)",
        "must >= 1.2 x",
        "holds",
    )


@pytest.mark.parametrize(
    ("ours", "theirs", "ratio", "result"),
    [
        ((330, 348, 400), (300, 390, 355), "0.98 (rounds: 1.00 to 1.11)", MISSED),
        ((280, 324, 330), (322, 300, 340), "1.01 (rounds: 0.92 to 1.03)", "holds"),
        ((324,), (325,), "0.997", MISSED),
        ((323.6,), (324.4,), "1", "holds"),
    ],
)
def test_ratio_and_verdict_follow_from_the_printed_medians(
    ours: tuple[float, ...], theirs: tuple[float, ...], ratio: str, result: str
) -> None:
    """In the first two cases, the median of the rounds' ratios would give the opposite verdict."""
    name = "SASL_SSL, produce 1 kB, MB/s"
    (row,) = rows({"secure": {OURS: outcome(name, *ours), THEIRS: outcome(name, *theirs)}}, 1)
    assert row[3:] == (ratio, "must >= 1 x", result)


def test_ratio_that_equals_its_limit_meets_it() -> None:
    name = "produce 100 B events, plain, CPU-s per GB"
    (row,) = rows({"events": {OURS: outcome(name, 0.56), THEIRS: outcome(name, 0.7)}}, 1)
    assert row[3:] == ("0.80", "must <= 0.8 x", "holds")


def test_row_with_an_absolute_bound_has_no_ratio() -> None:
    name = "memory idle, MB"
    results = {"start": {OURS: outcome(name, 41), THEIRS: outcome(name, 401)}}
    assert rows(results, 3) == [(name, "41", "401", "-", "must be <= 60", "holds")]


def test_failover_verdict_uses_the_worst_round_instead_of_the_median() -> None:
    results = {"kill": {OURS: outcome(KILLED, 0.1, 0.1, 0.1, 1.5), THEIRS: outcome(KILLED, 10)}}
    (row,) = rows(results, 3)
    assert row[1].endswith("worst 1.50")
    assert row[-2:] == ("must be <= 1", MISSED)


@pytest.mark.parametrize(
    ("ours", "theirs", "cells", "times"),
    [
        (outcome("x", failures=("no",)), outcome("x", 2), ("failed", "2"), ("1 of 1 failed", "-")),
        (outcome("x", 1), outcome("x", failures=("no", "no")), ("1", "failed"), ("-", "2 of 2 failed")),
        (outcome("x", 1, failures=("no",)), outcome("x", 2), ("1", "2"), ("1 of 2 failed", "-")),
    ],
)
def test_failure_on_one_side_adds_a_row_and_keeps_the_successful_results(
    ours: Outcome, theirs: Outcome, cells: tuple[str, str], times: tuple[str, str]
) -> None:
    figure, failure = rows({"measurement": {OURS: ours, THEIRS: theirs}}, 1)
    assert (figure[0], *figure[1:3]) == ("x", *cells)
    assert (failure[0], *failure[1:3], failure[-1]) == ("measurement", *times, FAILED)
    assert failure[-2] == f"{OURS if ours.failures else THEIRS}: no"


def test_measurement_that_failed_on_both_sides_has_a_row_with_both_reasons() -> None:
    results = {"stop": {OURS: Outcome(failures=["needs root"]), THEIRS: Outcome(failures=["needs root"])}}
    assert rows(results, 3) == [
        ("stop", "1 of 1 failed", "1 of 1 failed", "-", "ours: needs root; Apache Kafka: needs root", FAILED)
    ]


def test_run_without_kafka_has_no_ratios_and_checks_only_absolute_bounds() -> None:
    results = {"all": {OURS: Outcome([{"memory idle, MB": 70, "produce 100 B, MB/s": 100}])}}
    assert rows(results, 3) == [
        ("memory idle, MB", "70", "-", "-", "must be <= 60", MISSED),
        ("produce 100 B, MB/s", "100", "-", "-", "", ""),
    ]


def test_failure_reason_is_one_short_line_without_table_separators() -> None:
    assert reason(RuntimeError("a | b\nmore")) == "RuntimeError: a / b"
    assert len(reason(RuntimeError("x" * 1000))) == REASON_LENGTH


def test_measurement_that_cannot_run_is_not_reported_as_a_failure() -> None:
    def measure() -> list[dict[str, float]]:
        raise NotRun("needs root")

    ours = Outcome()
    assert not ours.attempt(measure)
    assert rows({"stop": {OURS: ours}}, 3)[0][-2:] == ("needs root", NOT_RUN)
