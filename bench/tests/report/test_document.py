"""Rows that are measured again replace their own lines in the details and in the summary, and nothing else."""

from pathlib import Path

import pytest

from bench.report import document

HEAD = "| metric | ours | bound | verdict |\n|---|---:|---|---|\n"
ROWS = "| a | 1 | must be <= 5 | holds |\n| b | 2 |  |  |\n"
TEXT = f"# Title\n\n## One\n\nWhen.\n\n{HEAD}{ROWS}\n## Two\n\n| a | 1 |\n"
SUMMARY = "# Title\n\n## One\n\nHow.\n\n| metric | ours | goal |\n|---|---:|---|\n| a | 1 | ≤5 |\n\n## Two\n\n| a | 1 |\n"


def test_rows_are_replaced_or_added(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, text in (("PATH", TEXT), ("SUMMARY_PATH", SUMMARY)):
        (tmp_path / name).write_text(text, "utf-8")
        monkeypatch.setattr(document, name, tmp_path / name)
    for runs in ({"a": "Monday", "c": "Monday"}, {"a": "Friday, once"}):
        document.update_rows("One", [("a", "7 (6 to 8)", "must be <= 5", "MISSED"), ("c", "8", "", "")], runs)
    rows = "| a | 7 (6 to 8) | must be <= 5 | MISSED |\n| b | 2 |  |  |\n| c | 8 |  |  |\n"
    note = "Measured separately: `a` (Friday, once); `c` (Monday)."
    assert document.PATH.read_text("utf-8") == TEXT.replace(ROWS, f"{rows}\n{note}\n")
    assert document.SUMMARY_PATH.read_text("utf-8") == SUMMARY.replace("| a | 1 | ≤5 |", "| a | 7 | ≤5 **missed** |")


def test_the_summary_has_only_the_worst_of_the_longest_waits() -> None:
    waits = (("Fetch", "90"), ("Produce", "1,200 (900 to 1,300)"), ("Metadata", "30"))
    rows = "".join(f"| longest wait beside {name} | {value} | must be <= 2000 | holds |\n" for name, value in waits)
    assert document.summary(HEAD + rows).splitlines()[2:] == ["| longest wait beside Produce | 1,200 | ≤2000 |"]


def test_the_summary_in_the_docs_agrees_with_the_details() -> None:
    sections = document.PATH.read_text("utf-8").split("\n\n")
    tables = [document.summary(paragraph) for paragraph in sections if paragraph.startswith("| metric |")]
    assert len(tables) >= 5
    assert [table for table in tables if table not in document.SUMMARY_PATH.read_text("utf-8")] == []
