"""Rows that are measured again replace their own lines, and nothing else."""

from pathlib import Path

import document
import pytest

TEXT = "# Title\n\n## One\n\nWhen.\n\n| metric | ours |\n|---|---:|\n| a | 1 |\n| b | 2 |\n\n## Two\n\n| a | 1 |\n"


def test_rows_are_replaced_or_added(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "benchmarks.md"
    path.write_text(TEXT, "utf-8")
    monkeypatch.setattr(document, "PATH", path)
    for runs in ({"a": "Monday", "c": "Monday"}, {"a": "Friday, once"}):
        document.update_rows("One", [("a", "7"), ("c", "8")], runs)
    rows, note = "| a | 7 |\n| b | 2 |\n| c | 8 |\n", "Measured separately: `a` (Friday, once); `c` (Monday)."
    assert path.read_text("utf-8") == TEXT.replace("| a | 1 |\n| b | 2 |\n", f"{rows}\n{note}\n")
