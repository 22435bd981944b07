"""Tests how benchmark results are written into the documentation, on small pages and on copies of the real ones.

`RESULTS` is the page with a table of results in each section. A list below each table says when and how each of
those rows was measured. An input row is (metric, median, range, bound, verdict), or in a comparison with Apache Kafka (metric,
ours, Kafka's, ratio, bound, verdict).
"""

import re
from pathlib import Path

import pytest

from bench.board import pages
from bench.broker import comparison
from bench.report import document, headlines, published, summary, table
from bench.report.document import FILES, RESULTS, ROOT, Manual

# The text of the test's results page before and after the table of the section "One".
BEFORE = "# Title\n\n## Text only\n\n## One\n\nHow.\n\n"
AFTER = "\nNotes.\n\n## Two\n\n| metric | measured |\n|---|---|\n| a | 1 |\n\n- Run of all rows: May\n"
MISSED_GOALS = "\n## Missed goals\n\n"
FRIDAY = {"all": "Friday"}


@pytest.fixture
def manual(real_manual: Manual, monkeypatch: pytest.MonkeyPatch) -> Manual:
    """Return a manual with a small page of results."""
    monkeypatch.setattr(published, "PARTS", {"One": ("a", "b"), "Two": ("all",), "Text only": ("all",)})
    first = "| metric | measured | goal |\n|---|---:|---|\n| a | 1 | ≤5 |\n| b | 2 |  |\n\n- Run of all rows: June\n"
    (real_manual.root / RESULTS).write_text(f"{BEFORE}{first}{AFTER}{MISSED_GOALS}- None.\n", "utf-8")
    return real_manual


def text(root: Path, name: str = RESULTS) -> str:
    return (root / name).read_text("utf-8")


def written_lines(manual: Manual) -> list[str]:
    """Return the rows and runs of the section "One". If any other section has changed, the result includes that too."""
    return text(manual.root).partition(MISSED_GOALS)[0].removeprefix(BEFORE).removesuffix(AFTER).splitlines()[2:]


def written_rows(manual: Manual) -> list[str]:
    return [line for line in written_lines(manual) if line and not line.startswith("- Run of")]


def written_runs(manual: Manual) -> list[str]:
    return [line for line in written_lines(manual) if line.startswith("- Run of")]


def test_update_replaces_only_the_measured_rows_and_their_runs_and_adds_none(manual: Manual) -> None:
    for runs in ({"`b`": "Monday", "`c`": "Monday"}, {"`b`": "Friday, once"}):
        manual.update_rows("One", [("b", "7", "6 to 8", "must be <= 5", "MISSED"), ("c", "8", "-", "", "")], runs)
    assert written_rows(manual) == ["| a | 1 | ≤5 |", "| b | 7 (6 to 8) | ≤5 **missed** |"]
    assert written_runs(manual) == ["- Run of `b`: Friday, once", "- Run of the other rows: June"]


def test_table_without_rows_gets_those_of_its_first_run(manual: Manual) -> None:
    (manual.root / RESULTS).write_text(text(manual.root).replace("| a | 1 | ≤5 |\n| b | 2 |  |\n", ""), "utf-8")
    for name in ("c", "d"):
        manual.update_rows("One", [(name, "8", "7 to 9", "must be <= 9", "holds")], FRIDAY)
    assert written_rows(manual) == ["| c | 8 (7 to 9) | ≤9 |"]


def test_parts_of_one_run_share_a_line_and_a_replaced_run_leaves_none(manual: Manual) -> None:
    published.PARTS["One"] = ("a", "b", "c", "d", "e")
    manual.update_rows("One", [], {"`a`": "Monday"})
    manual.update_rows("One", [], {"`a`": "Friday", "`b`": "Friday"})
    assert written_runs(manual) == ["- Run of `a`, `b`: Friday", "- Run of the other rows: June"]


def test_update_keeps_the_rows_and_the_run_of_a_failed_measurement(real_manual: Manual, monkeypatch: pytest.MonkeyPatch) -> None:
    failed = table.Outcome([{"acknowledged p99 to 8 processes, ms": 1}], failures=["no port"])
    results = {"secure": {table.OURS: table.Outcome([{"a": 1}])}, "producers": {table.OURS: failed}}
    monkeypatch.setattr(comparison, "measure", lambda *_: results.items())
    monkeypatch.setattr(document, "Manual", lambda: real_manual)
    monkeypatch.setattr(document, "circumstances", lambda: "Friday")
    comparison.main(["--only", "secure", "producers", "--update"])
    assert [part for part, run in real_manual.runs("One broker").items() if run.startswith("Friday")] == ["`secure`"]
    assert real_manual.rows("One broker") == Manual().rows("One broker")


def test_full_run_replaces_all_earlier_runs_of_its_section(manual: Manual) -> None:
    manual.update_rows("One", [], {"`b`": "Monday"})
    manual.update_rows("One", [], FRIDAY)
    assert written_runs(manual) == ["- Run of all rows: Friday"]


def test_run_names_the_cpu_model(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(document, "CPU_INFO", tmp_path / "cpuinfo")
    document.CPU_INFO.write_text("model\t\t: 85\nmodel name\t: Example 9 @ 2.00GHz\n", "utf-8")
    assert " cores of Example 9 @ 2.00GHz, " in document.circumstances()


def test_comparison_keeps_the_spread_of_the_ratio_or_else_of_our_value(manual: Manual) -> None:
    relative = ("a", "4 (3 to 5)", "2 (1 to 3)", "2 (1 to 4)", "must >= 3 x", "MISSED")
    absolute = ("b", "4 (3 to 5), worst 6", "2 (1 to 3), worst 4", "-", "must be <= 9", "holds")
    manual.update_rows("One", [relative, absolute], FRIDAY)
    assert written_rows(manual) == [
        "| a | 4 | 2 | 2 (1 to 4) | ≥3× **missed** |",
        "| b | 4 (3 to 5), worst 6 | 2, worst 4 | - | ≤9 |",
    ]


def test_section_without_a_table_raises_instead_of_changing_the_next_section(manual: Manual) -> None:
    with pytest.raises(LookupError, match="Text only"):
        manual.update_rows("Text only", [], FRIDAY)


def test_missed_goals_list_the_marked_rows_of_all_tables(manual: Manual) -> None:
    manual.update_rows("Two", [("a", "1", "-", "must be >= 3", "FAILED")], FRIDAY)
    manual.update_rows("One", [("a", "7", "-", "must be <= 5", "MISSED"), ("b", "1", "-", "", "")], FRIDAY)
    assert text(manual.root).endswith(f"{MISSED_GOALS}- [One](#one)\n    - a\n- [Two](#two)\n    - a (failed)\n")
    for title in ("One", "Two"):
        manual.update_rows(title, [("a", "4", "-", "must be <= 5", "holds")], FRIDAY)
    assert text(manual.root).endswith(f"{MISSED_GOALS}- None.\n")


def test_new_results_change_the_tables_of_both_readmes(real_manual: Manual) -> None:
    killed = [(name, "0.10 (0.05 to 0.20), worst 0.34", "9.97, worst 21.6", "-", "", "") for name in headlines.KILLED]
    real_manual.update_rows("Three brokers", killed, FRIDAY)
    assert "| 0.34 s | 22 s |" in text(real_manual.root, "README.md")
    assert "| 0.34초 | 22초 |" in text(real_manual.root, "README.ko.md")


@pytest.mark.parametrize(
    ("title", "name", "english", "korean"),
    [
        ("Pages", "memory of the whole board after use, MB", "98,000 MB of memory", "메모리를 98,000MB"),
        ("Pages", "memory of the seeded board under Compose, MB", "98,000 MB under Compose", "Compose에서는 98,000MB"),
        ("The REST API", "a post, per s", "a repeated read of a post | 98,000 |", "다시 읽기 | 98,000 |"),
        ("The REST API", "a first read, per s", "first read | 98,000 |", "처음 읽기 | 98,000 |"),
        ("The REST API", "writing a post, per s", "applied it | 98,000 |", "반영할 때까지) | 98,000 |"),
        ("The REST API", "a post in Django with cache_page (stale data), per s", "98,000 |\n| a post's", "98,000 |\n| 글을"),
        ("The REST API", "writing a post in tuned Django, per s", "| 98,000 | |", "| 98,000 | |"),
    ],
)
def test_new_result_reaches_its_place_in_the_text_of_both_readmes(
    real_manual: Manual, title: str, name: str, english: str, korean: str
) -> None:
    real_manual.update_rows(title, [(name, "97,600", "1 to 99,000", "", "")], FRIDAY)
    assert english in text(real_manual.root, "README.md")
    assert korean in text(real_manual.root, "README.ko.md")


def test_figure_in_the_readme_without_a_row_is_refused() -> None:
    readme = text(ROOT, "README.md").replace("under Compose)", "under Compose, 2 GB on Kubernetes)")
    with pytest.raises(LookupError, match="needs one entry in PARAGRAPH"):
        headlines.updated(readme, {})


def test_real_tables_have_exactly_the_rows_that_the_manual_uses() -> None:
    used = {*headlines.PARAGRAPH, ("Pages", pages.POPULAR_MEMORY)}  # docs/scaling.md calculates with popular's memory.
    used.add(("Pages", "CPU of the idle board, % of a core"))  # docs/benchmarks.md links to it.
    used |= {(title, name) for title, names in headlines.ROWS for name in names}
    for lines in summary.SECTIONS.values():
        used |= {(line.table, name) for line in lines for name in (*line.metrics, line.peer_metric) if name}
    present = {(title, row[0]) for title in published.PARTS for row in Manual().rows(title)}
    assert used <= present
    linked_as_a_whole = {"Fsync", "The REST API", "The event pipeline", "The inbox", "A small server", "Console", "A large board"}
    assert [name for title, name in present - used if title not in linked_as_a_whole] == []


def test_real_tables_compare_with_no_earlier_commit() -> None:
    names = [row[0] for title in published.PARTS for row in Manual().rows(title)]
    assert [name for name in names if re.search(r"\b[0-9a-f]{7,}\b", name)] == []


def test_every_row_of_the_real_tables_is_measured() -> None:
    rows = [row for title in published.PARTS for row in Manual().rows(title)]
    assert [row[0] for row in rows if not headlines.NUMBER.match(row[1])] == []


def test_missed_goals_page_for_users_and_readmes_are_those_of_the_real_tables(real_manual: Manual) -> None:
    real_manual.derive()
    assert {name: text(real_manual.root, name) for name in FILES} == {name: text(ROOT, name) for name in FILES}


@pytest.mark.parametrize("title", ["One broker", "Three brokers", "Celery"])
def test_ratios_and_verdicts_of_the_real_tables_follow_from_their_values(title: str) -> None:
    compared = [row for row in Manual().rows(title) if row[3] != "-"]
    assert compared
    for name, *cells, goal in compared:
        ours, theirs, ratio = (float(cell.split()[0].replace(",", "")) for cell in cells)
        assert ratio == pytest.approx(ours / theirs, rel=0.0051, abs=0.0051), name
        if bound := re.search(r"([≤≥])([\d.]+)×", goal):
            holds = ratio <= float(bound[2]) if bound[1] == "≤" else ratio >= float(bound[2])
            assert holds == ("**" not in goal), name
