"""Tests the benchmark page for users: how new results reach it, and that the committed page agrees with itself and the tables."""

from collections.abc import Sequence

import pytest

from bench.report import headlines, table
from bench.report.document import ROOT, SUMMARY, Manual
from bench.report.summary import HIGHER, LEVEL_FROM, LEVEL_TO, NOT_MEASURED, SECTIONS

FRIDAY = {"all": "Friday"}
READING, MOVING = ("consume 1 kB, MB/s", "Reading"), ("2 GB moved, s", "Moving")


def cells(manual: Manual, title: str, label: str) -> Sequence[str]:
    """Return the cells after the label, of the only row whose label contains `label`."""
    (row,) = [row for row in manual.rows(title, SUMMARY) if label in row[0]]
    return row[1:]


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        (READING, ["higher", "1,200", "400", "3", "ahead"]),
        (READING, ["higher", "94", "100", "0.94", "**behind**"]),
        (READING, ["higher", "95", "100", "0.95", "level"]),
        (MOVING, ["lower", "10.5", "10.0", "1.05", "level"]),
        (MOVING, ["lower", "10.6", "10.0", "1.06", "**behind**"]),
        (MOVING, ["lower", "0.26", "0.52", "0.50", "ahead"]),
    ],
)
def test_new_result_gives_its_values_their_ratio_and_who_is_ahead(
    real_manual: Manual, names: tuple[str, str], expected: list[str]
) -> None:
    metric, label = names
    real_manual.update_rows("Three brokers", [(metric, f"{expected[1]} (0 to 9)", expected[2], "-", "", "")], FRIDAY)
    assert cells(real_manual, "Three brokers", label) == expected


def test_pause_after_a_kill_is_the_worst_case_of_both_kinds_of_leader(real_manual: Manual) -> None:
    rows = [
        ("leader killed, s without acknowledgement", "0.10 (0.05 to 0.20), worst 0.90", "8, worst 9.00", "-", "", ""),
        ("leader killed that is the controller, s without acknowledgement", "0.30, worst 0.40", "7, worst 10.0", "-", "", ""),
    ]
    real_manual.update_rows("Three brokers", rows, FRIDAY)
    assert cells(real_manual, "Three brokers", "kill -9") == ["lower", "0.90", "10.0", "0.09", "ahead"]


def test_value_of_django_machina_comes_from_its_own_row(real_manual: Manual) -> None:
    name = "CPU of a member's post page {}, all processes, ms"
    rows = [(name.format(case), value, "1 to 99", "", "") for case, value in (("alone", "20"), ("in django-machina", "80"))]
    real_manual.update_rows("Pages", rows, FRIDAY)
    assert cells(real_manual, "A post's page", "later view") == ["lower", "20", "80", "0.25", "ahead"]


def test_failed_or_missing_result_leaves_no_old_value_on_the_page(real_manual: Manual) -> None:
    real_manual.update_rows("Three brokers", [(READING[0], "failed", "2", "-", "", "")], FRIDAY)
    real_manual.update_rows("A small server", [("smallest limit at which everything works, MB", "-", "-", "", "")], FRIDAY)
    assert cells(real_manual, "Three brokers", "Reading") == ["higher", NOT_MEASURED, "2", "-", "-"]
    assert cells(real_manual, "The whole board", "small server") == ["lower", NOT_MEASURED]


@pytest.mark.parametrize("title", SECTIONS)
def test_committed_page_has_the_values_of_the_committed_tables_and_their_quotients(title: str) -> None:
    peer, lines = SECTIONS[title]
    for line, (label, _, *values) in zip(lines, Manual().rows(title, SUMMARY), strict=True):
        sources = [row for row in Manual().rows(line.table) if row[0] in {*line.metrics, line.peer_metric}]
        assert set(values[:2]) <= {word for row in sources for cell in row[1:3] for word in cell.split()}, label
        if peer:
            ours, theirs, ratio = (float(value.replace(",", "")) for value in values[:3])
            assert ratio == pytest.approx(ours / theirs, rel=0.0051, abs=0.0051), label


def test_readmes_end_with_the_row_of_the_page_in_which_we_are_furthest_behind_kafka() -> None:
    times_worse = {}
    for title in ("Three brokers", "One broker"):
        _, lines = SECTIONS[title]
        for line, row in zip(lines, Manual().rows(title, SUMMARY), strict=True):
            ratio = table.quotient(row[2], row[3])
            times_worse[line.table, tuple(line.metrics)] = 1 / ratio if line.better == HIGHER else ratio
    assert max(times_worse, key=times_worse.get) == headlines.ROWS[-1]


def test_text_of_the_page_names_the_range_that_counts_as_level() -> None:
    assert f"From {LEVEL_FROM} to {LEVEL_TO} we call it level" in (ROOT / SUMMARY).read_text("utf-8")
