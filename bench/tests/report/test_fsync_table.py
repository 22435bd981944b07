"""Tests the rows that compare our default with two Kafkas, and how they reach the results, the page for users and the READMEs."""

import pytest

from bench.report import fsync_table
from bench.report.document import SUMMARY, Manual
from bench.report.fsync_table import COMMIT, PRODUCE, TITLE
from bench.report.table import FAILED, FSYNCING, MISSED, OURS, THEIRS, Outcome, Row


def rows(figure: str, *values: float) -> list[Row]:
    """Return the rows of three brokers for our value, Kafka's, and that of Kafka with fsync."""
    sides = zip((OURS, THEIRS, FSYNCING), values, strict=False)
    return fsync_table.rows({"three": {side: Outcome([{figure: value}] * 2) for side, value in sides}})


@pytest.mark.parametrize(
    ("figure", "values", "goal"),
    [
        (PRODUCE, (140, 100, 56), (">= 1.4 x; >= 2.5 x", "holds")),
        (PRODUCE, (140, 101, 56), (">= 1.4 x; >= 2.5 x", MISSED)),
        (PRODUCE, (140, 100, 57), (">= 1.4 x; >= 2.5 x", MISSED)),
        (COMMIT, (2, 1, 2), ("none; <= 1 x", "holds")),
        (COMMIT, (2.1, 9, 2), ("none; <= 1 x", MISSED)),
        (COMMIT, (9,), ("", "")),
    ],
)
def test_row_holds_if_each_ratio_meets_its_limit(figure: str, values: tuple[float, ...], goal: tuple[str, str]) -> None:
    (row,) = rows(figure, *values)
    assert row[-2:] == goal


def test_failed_round_gets_a_row_with_its_reason() -> None:
    (row,) = fsync_table.rows({"one": {OURS: Outcome(), THEIRS: Outcome(failures=["no port"])}})
    assert (len(row), *row[-2:]) == (len(fsync_table.HEADER), f"{THEIRS}: no port", FAILED)


def test_new_result_reaches_all_pages_beside_both_kafkas(real_manual: Manual) -> None:
    real_manual.update_rows(TITLE, rows(PRODUCE, 120, 150, 40), {"all": "Friday"})
    ratios = ["0.80 (rounds: 0.80 to 0.80)", "3 (rounds: 3 to 3)"]
    assert real_manual.rows(TITLE)[0][1:] == ["120", "150", "40", *ratios, "≥1.4×; ≥2.5× **missed**"]
    assert real_manual.rows(TITLE, SUMMARY)[0][2:] == ["0.80", "**behind**", "3", "ahead"]
    assert "| 120 MB/s | 150 MB/s | 40 MB/s |" in (real_manual.root / "README.md").read_text("utf-8")
    assert "| 120MB/s | 150MB/s | 40MB/s |" in (real_manual.root / "README.ko.md").read_text("utf-8")
