"""Tests how benchmark results are written into the two documentation pages, on temporary copies of those pages.

`RESULTS_PATH` is the page with a table of results in each section. `METHOD_PATH` is the page whose "Runs" table says when and how
each of those rows was measured. An input row is (metric, median, range, bound, verdict), or in a comparison with Apache Kafka
(metric, ours, Kafka's, ratio, bound, verdict). A bound is a hard limit ("must") or a goal ("aim").
"""

from pathlib import Path

import pytest

from bench.report import document

RUNS = "## Runs\n\n| table | rows | run |\n|---|---|---|\n"
# The text of the test's results page before and after the rows of the section "One".
BEFORE = "# Title\n\n## Text only\n\n## One\n\nHow.\n\n| metric | measured | goal |\n|---|---:|---|\n"
AFTER = "\nNotes.\n\n## Two\n\n| metric | measured |\n|---|---|\n| a | 1 |\n"
# Read at import, before `small_pages` replaces the paths.
REAL_PAGES = {name: getattr(document, name).read_text("utf-8") for name in ("RESULTS_PATH", "METHOD_PATH")}


@pytest.fixture(autouse=True)
def small_pages(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Point the module at two small temporary pages."""
    results, runs = f"{BEFORE}| a | 1 | ≤5 |\n| b | 2 |  |\n{AFTER}", f"{RUNS}| Two | all | May |\n| One | `b` | June |\n"
    for name, text in (("RESULTS_PATH", results), ("METHOD_PATH", runs)):
        (tmp_path / name).write_text(text, "utf-8")
        monkeypatch.setattr(document, name, tmp_path / name)


def written_rows() -> list[str]:
    """Return the rows of the section "One". If anything else on the page has changed, the result includes that too."""
    return document.RESULTS_PATH.read_text("utf-8").removeprefix(BEFORE).removesuffix(AFTER).splitlines()


def written_runs() -> list[str]:
    return document.METHOD_PATH.read_text("utf-8").removeprefix(RUNS).splitlines()


def test_update_replaces_or_appends_only_the_measured_rows_and_their_runs() -> None:
    for runs in ({"a": "Monday", "c": "Monday"}, {"a": "Friday, once"}):
        document.update_rows("One", [("a", "7", "6 to 8", "must be <= 5", "MISSED"), ("c", "8", "-", "", "")], runs)
    assert written_rows() == ["| a | 7 (6 to 8) | ≤5 **missed** |", "| b | 2 |  |", "| c | 8 |  |"]
    assert written_runs()[1:] == ["| One | `b` | June |", "| One | `a` | Friday, once |", "| One | `c` | Monday |"]


def test_full_run_replaces_all_rows_and_earlier_runs_of_its_section() -> None:
    document.replace_table("One", [("c", "8", "-", "", "")], "Friday")
    assert written_rows() == ["| c | 8 |  |"]
    assert written_runs() == ["| Two | all | May |", "| One | all | Friday |"]


def test_comparison_keeps_the_spread_of_the_ratio_or_else_of_our_value() -> None:
    relative = ("a", "4 (3 to 5)", "2 (1 to 3)", "2 (1 to 4)", "aim >= 3 x", "not reached")
    absolute = ("b", "4 (3 to 5), worst 6", "2 (1 to 3), worst 4", "-", "must be <= 9", "holds")
    document.replace_table("One", [relative, absolute], "Friday")
    assert written_rows() == [
        "| a | 4 | 2 | 2 (1 to 4) | aim ≥3× **not reached** |",
        "| b | 4 (3 to 5), worst 6 | 2, worst 4 | - | ≤9 |",
    ]


def test_only_the_worst_of_the_longest_waits_is_written() -> None:
    waits = (("Fetch", "90"), ("Produce", "1,200 (900 to 1,300)"), ("Metadata", "30"))
    rows = [(f"longest wait beside {name}", value, "-", "-", "must be <= 2000", "holds") for name, value in waits]
    document.replace_table("One", rows, "Friday")
    assert written_rows() == ["| longest wait beside Produce | 1,200 (900 to 1,300) | - | - | ≤2000 |"]


def test_memory_of_single_processes_is_not_written() -> None:
    names = ("broker-1", "read-view worker", "the largest web process")
    document.replace_table("One", [(f"memory of {name}, MB", "1", "-", "", "") for name in names], "Friday")
    assert written_rows() == ["| memory of the largest web process, MB | 1 |  |"]


def test_section_without_a_table_raises_instead_of_changing_the_next_section() -> None:
    with pytest.raises(LookupError, match="Text only"):
        document.replace_table("Text only", [], "Friday")


@pytest.mark.parametrize("title", ["One broker", "Three brokers", "Pages", "Console", "Upkeep", "A large board"])
def test_real_pages_have_each_generated_table_in_the_written_format(title: str) -> None:
    for name, text in REAL_PAGES.items():
        getattr(document, name).write_text(text, "utf-8")
    document.update_rows(title, [], {})
    assert {name: getattr(document, name).read_text("utf-8") for name in REAL_PAGES} == REAL_PAGES
    assert f"| {title} | all |" in REAL_PAGES["METHOD_PATH"]
