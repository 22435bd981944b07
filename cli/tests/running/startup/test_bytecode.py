"""Tests the compilation of the libraries before a start in low-memory mode."""

from pathlib import Path

import pytest
from board_cli.running.startup import bytecode


def test_libraries_are_compiled_once_despite_invalid_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bytecode, "MISSING", tmp_path / "missing")
    bytecode.MISSING.touch()
    (tmp_path / "lib").mkdir()
    (tmp_path / "lib/invalid.py").write_text("(")
    (tmp_path / "lib/valid.py").touch()
    bytecode.compile_libraries(print)
    assert [path.name.split(".")[0] for path in tmp_path.rglob("*.pyc")] == ["valid"]
    assert not bytecode.MISSING.exists()
