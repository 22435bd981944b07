"""Tests the benchmark page for users: how new results reach it, and that the committed page agrees with itself and the tables."""

from collections.abc import Sequence

import pytest

from bench.report import headlines, table
from bench.report.document import ROOT, SUMMARY, Manual
from bench.report.summary import HIGHER, LEVEL_FROM, LEVEL_TO, NOT_MEASURED, SECTIONS

FRIDAY = {"all": "Friday"}
WRITING, MOVING = ("produce 100 B, MB/s", "Writing"), ("2 GB moved, s", "move 2 GB")


def cells(manual: Manual, title: str, label: str) -> Sequence[str]:
    """Return the cells after the label, of the only row whose label contains `label`."""
    (row,) = [row for row in manual.rows(title, SUMMARY) if label in row[0]]
    return row[1:]


@pytest.mark.parametrize(
    ("names", "ours", "theirs", "expected"),
    [
        (WRITING, "1,200", "400", ["higher", "3", "ahead"]),
        (WRITING, "94", "100", ["higher", "0.94", "**behind**"]),
        (WRITING, "95", "100", ["higher", "0.95", "level"]),
        (MOVING, "10.5", "10.0", ["lower", "1.05", "level"]),
        (MOVING, "10.6", "10.0", ["lower", "1.06", "**behind**"]),
        (MOVING, "0.26", "0.52", ["lower", "0.50", "ahead"]),
    ],
)
def test_new_result_gives_the_ratio_of_its_values_and_who_is_ahead(
    real_manual: Manual, names: tuple[str, str], ours: str, theirs: str, expected: list[str]
) -> None:
    metric, label = names
    real_manual.update_rows("Three brokers", [(metric, f"{ours} (0 to 9)", theirs, "-", "", "")], FRIDAY)
    assert cells(real_manual, "Three brokers", label) == expected


def test_pause_after_a_kill_is_the_worst_case_of_both_kinds_of_leader(real_manual: Manual) -> None:
    rows = [
        ("leader killed, s without acknowledgement", "0.10 (0.05 to 0.20), worst 0.90", "8, worst 9.00", "-", "", ""),
        ("leader killed that is the controller, s without acknowledgement", "0.30, worst 0.40", "7, worst 10.0", "-", "", ""),
    ]
    real_manual.update_rows("Three brokers", rows, FRIDAY)
    assert cells(real_manual, "Three brokers", "kill -9") == ["lower", "0.09", "ahead"]


def test_value_of_django_machina_comes_from_its_own_row(real_manual: Manual) -> None:
    name = "CPU of a member's post page {}, all processes, ms"
    rows = [(name.format(case), value, "1 to 99", "", "") for case, value in (("alone", "20"), ("in django-machina", "80"))]
    real_manual.update_rows("Pages", rows, FRIDAY)
    assert cells(real_manual, "A post's page", "later view") == ["lower", "0.25", "ahead"]


def test_failed_or_missing_result_leaves_no_old_value_on_the_page(real_manual: Manual) -> None:
    real_manual.update_rows("Three brokers", [(WRITING[0], "failed", "2", "-", "", "")], FRIDAY)
    real_manual.update_rows("The REST API", [("a list of 20 in tuned Django, per s", "-", "-", "", "")], FRIDAY)
    assert cells(real_manual, "Three brokers", "Writing") == ["higher", "-", NOT_MEASURED]
    assert cells(real_manual, "The REST API", "Listing") == ["higher", "-", NOT_MEASURED]


@pytest.mark.parametrize("title", SECTIONS)
def test_committed_page_has_the_quotients_of_the_committed_tables(title: str) -> None:
    for line, (label, _, *standings) in zip(SECTIONS[title], Manual().rows(title, SUMMARY), strict=True):
        rows = Manual().rows(line.table)
        ours = headlines.figure(rows, line.metrics, 1)
        for column, ratio in zip(line.peer_columns, standings[::2], strict=True):
            theirs = headlines.figure(rows, *(([line.peer_metric], 1) if line.peer_metric else (line.metrics, column)))
            assert float(ratio) == pytest.approx(table.number(ours) / table.number(theirs), rel=0.0051, abs=0.0051), label


def test_readmes_end_with_the_row_of_the_page_in_which_we_are_furthest_behind_kafka() -> None:
    times_worse = {}
    for title in ("Fsync", "Three brokers", "One broker"):
        for line, row in zip(SECTIONS[title], Manual().rows(title, SUMMARY), strict=True):
            ratio = float(row[2])
            times_worse[line.table, tuple(line.metrics)] = 1 / ratio if line.better == HIGHER else ratio
    assert max(times_worse, key=times_worse.get) == headlines.ROWS[-1]


def test_text_of_the_page_names_the_range_that_counts_as_level() -> None:
    assert f"From {LEVEL_FROM} to {LEVEL_TO} we call it level" in (ROOT / SUMMARY).read_text("utf-8")
