"""Tests how benchmark results are written into the documentation, on small pages and on copies of the real ones.

`RESULTS` is the page with a table of results in each section. A list below each table says when and how each of
those rows was measured. An input row is (metric, median, range, bound, verdict), or in a comparison with Apache Kafka (metric,
ours, Kafka's, ratio, bound, verdict). A bound is a hard limit ("must") or a goal ("aim").
"""

import re
from pathlib import Path

import pytest

from bench.broker import comparison
from bench.report import document, table
from bench.report.board_table import HEADER
from bench.report.document import FILES, RESULTS, ROOT, Manual

# The text of the test's results page before and after the table of the section "One".
BEFORE = "# Title\n\n## Text only\n\n## One\n\nHow.\n\n"
AFTER = "\nNotes.\n\n## Two\n\n| metric | measured |\n|---|---|\n| a | 1 |\n\n- Run of all rows: May\n\n## New\n\nHow.\n\n"
NEW, MISSED_GOALS = "Not measured yet, except\nby hand.\n", "\n## Missed goals\n\n"
FRIDAY = {"all": "Friday"}


@pytest.fixture
def manual(real_manual: Manual) -> Manual:
    """Return a manual with a small page of results."""
    first = "| metric | measured | goal |\n|---|---:|---|\n| a | 1 | ≤5 |\n| b | 2 |  |\n\n- Run of all rows: June\n"
    (real_manual.root / RESULTS).write_text(f"{BEFORE}{first}{AFTER}{NEW}{MISSED_GOALS}- None.\n", "utf-8")
    return real_manual


def text(root: Path, name: str = RESULTS) -> str:
    return (root / name).read_text("utf-8")


def written_lines(manual: Manual) -> list[str]:
    """Return the rows and runs of the section "One". If any other section has changed, the result includes that too."""
    return text(manual.root).partition(MISSED_GOALS)[0].removeprefix(BEFORE).removesuffix(AFTER + NEW).splitlines()[2:]


def written_rows(manual: Manual) -> list[str]:
    return [line for line in written_lines(manual) if line and not line.startswith("- Run of")]


def written_runs(manual: Manual) -> list[str]:
    return [line for line in written_lines(manual) if line.startswith("- Run of")]


def test_update_replaces_or_appends_only_the_measured_rows_and_their_runs(manual: Manual) -> None:
    for runs in ({"`a`": "Monday", "`c`": "Monday"}, {"`a`": "Friday, once"}):
        manual.update_rows("One", [("a", "7", "6 to 8", "must be <= 5", "MISSED"), ("c", "8", "-", "", "")], runs)
    assert written_rows(manual) == ["| a | 7 (6 to 8) | ≤5 **missed** |", "| b | 2 |  |", "| c | 8 |  |"]
    assert written_runs(manual) == ["- Run of `a`: Friday, once", "- Run of `c`: Monday", "- Run of the other rows: June"]


def test_parts_of_one_run_share_a_line_and_a_replaced_run_leaves_none(manual: Manual) -> None:
    manual.update_rows("One", [], {"`a`": "Monday"})
    manual.update_rows("One", [], {"`a`": "Friday", "`b`": "Friday"})
    assert written_runs(manual) == ["- Run of `a`, `b`: Friday", "- Run of the other rows: June"]


def test_update_keeps_the_run_of_a_measurement_that_gave_no_figure(real_manual: Manual, monkeypatch: pytest.MonkeyPatch) -> None:
    results = {"memory": {table.OURS: table.Outcome([{"a": 1}])}, "start": {table.OURS: table.Outcome(failures=["no port"])}}
    monkeypatch.setattr(comparison, "measure", lambda *_: results.items())
    monkeypatch.setattr(document, "Manual", lambda: real_manual)
    monkeypatch.setattr(document, "circumstances", lambda: "Friday")
    comparison.main(["--only", "memory", "start", "--update"])
    assert [part for part, run in real_manual.runs("One broker").items() if run.startswith("Friday")] == ["`memory`"]


def test_full_run_replaces_all_rows_and_earlier_runs_of_its_section(manual: Manual) -> None:
    manual.update_rows("One", [], {"`b`": "Monday"})
    manual.replace_table("One", HEADER, [("c", "8", "-", "", "")], FRIDAY)
    assert written_rows(manual) == ["| c | 8 |  |"]
    assert written_runs(manual) == ["- Run of all rows: Friday"]


def test_comparison_keeps_the_spread_of_the_ratio_or_else_of_our_value(manual: Manual) -> None:
    relative = ("a", "4 (3 to 5)", "2 (1 to 3)", "2 (1 to 4)", "aim >= 3 x", "not reached")
    absolute = ("b", "4 (3 to 5), worst 6", "2 (1 to 3), worst 4", "-", "must be <= 9", "holds")
    manual.replace_table("One", HEADER, [relative, absolute], FRIDAY)
    assert written_rows(manual) == [
        "| a | 4 | 2 | 2 (1 to 4) | aim ≥3× **not reached** |",
        "| b | 4 (3 to 5), worst 6 | 2, worst 4 | - | ≤9 |",
    ]


def test_only_the_worst_of_the_longest_waits_is_written(manual: Manual) -> None:
    waits = (("Fetch", "90"), ("Produce", "1,200 (900 to 1,300)"), ("Metadata", "30"))
    rows = [(f"longest wait beside {name}", value, "-", "-", "must be <= 2000", "holds") for name, value in waits]
    manual.replace_table("One", HEADER, rows, FRIDAY)
    assert written_rows(manual) == ["| longest wait beside Produce | 1,200 (900 to 1,300) | - | - | ≤2000 |"]


def test_memory_of_single_processes_is_not_written(manual: Manual) -> None:
    names = ("broker-1", "read-view worker", "the largest web process")
    manual.replace_table("One", HEADER, [(f"memory of {name}, MB", "1", "-", "", "") for name in names], FRIDAY)
    assert written_rows(manual) == ["| memory of the largest web process, MB | 1 |  |"]


def test_section_without_a_table_raises_instead_of_changing_the_next_section(manual: Manual) -> None:
    with pytest.raises(LookupError, match="Text only"):
        manual.replace_table("Text only", HEADER, [], FRIDAY)


def test_first_run_replaces_the_note_of_its_section_by_a_table(manual: Manual) -> None:
    manual.replace_table("New", table.HEADER, [("a", "4", "2", "2", "", "")], FRIDAY)
    header = "| metric | ours | Apache Kafka | ratio | goal |\n|---|---:|---:|---:|---|\n"
    assert f"{AFTER}{header}| a | 4 | 2 | 2 |  |\n\n- Run of all rows: Friday\n{MISSED_GOALS}" in text(manual.root)


def test_pictures_replace_the_note_and_then_earlier_pictures(manual: Manual) -> None:
    for name in ("first", "second"):
        manual.replace_pictures("New", {f"pictures/{name}.svg": (name, b"<svg/>")})
    assert f"{AFTER}![second](pictures/second.svg)\n{MISSED_GOALS}" in text(manual.root)
    assert text(manual.root, "bench/pictures/second.svg") == "<svg/>"


def test_missed_goals_list_the_marked_rows_of_all_tables(manual: Manual) -> None:
    manual.replace_table("New", HEADER, [("compose", "-", "-", "no engine", "not run")], FRIDAY)
    manual.replace_table("One", HEADER, [("a", "7", "-", "must be <= 5", "MISSED"), ("b", "1", "-", "", "")], FRIDAY)
    assert text(manual.root).endswith(f"{MISSED_GOALS}- [One](#one)\n    - a\n- [New](#new)\n    - compose (not run)\n")
    for title in ("One", "New"):
        manual.replace_table(title, HEADER, [("a", "4", "-", "must be <= 5", "holds")], FRIDAY)
    assert text(manual.root).endswith(f"{MISSED_GOALS}- None.\n")


def test_new_results_change_the_figures_of_both_readmes(real_manual: Manual) -> None:
    killed = ("leader killed, s without acknowledgement", "0.10 (0.05 to 0.20), worst 0.34", "9.97, worst 21.6", "-", "", "")
    real_manual.replace_table("Three brokers", table.HEADER, [killed], FRIDAY)
    real_manual.replace_table("Pages", HEADER, [("memory of the whole board after use, MB", "139", "-", "", "")], FRIDAY)
    english, korean = text(real_manual.root, "README.md"), text(real_manual.root, "README.ko.md")
    assert "| 0.34 s | 22 s |" in english and "150 MB" in english
    assert "| 0.34초 | 22초 |" in korean and "150MB" in korean


def test_missed_goals_page_for_users_and_readmes_are_those_of_the_real_tables(real_manual: Manual) -> None:
    real_manual.derive()
    assert {name: text(real_manual.root, name) for name in FILES} == {name: text(ROOT, name) for name in FILES}


@pytest.mark.parametrize("title", ["One broker", "Three brokers", "Baselines", "Separate hosts", "Celery"])
def test_ratios_and_verdicts_of_the_real_tables_follow_from_their_values(title: str) -> None:
    compared = [row for row in Manual().rows(title) if row[3] != "-"]
    assert compared
    for name, *cells, goal in compared:
        ours, theirs, ratio = (float(cell.split()[0].replace(",", "")) for cell in cells)
        assert ratio == pytest.approx(ours / theirs, rel=0.0051, abs=0.0051), name
        if bound := re.search(r"([≤≥])([\d.]+)×", goal):
            holds = ratio <= float(bound[2]) if bound[1] == "≤" else ratio >= float(bound[2])
            assert holds == ("**" not in goal), name
