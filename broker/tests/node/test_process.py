"""Tests of the process statistics behind the metrics: open files and resident memory."""

import errno
import os
from pathlib import Path

import pytest
from tinykraft.node import process
from tinykraft.storage.real import descriptor_limit


def test_open_files_are_counted(tmp_path: Path) -> None:
    before = process.open_files()
    with (tmp_path / "a").open("w"), (tmp_path / "b").open("w"):
        assert process.open_files() == before + 2
    assert process.open_files() == before


def test_open_files_equals_the_limit_when_no_descriptor_is_left(monkeypatch: pytest.MonkeyPatch) -> None:
    """Counting lists a directory, which itself needs a free descriptor."""

    def refuse(path: Path) -> list[str]:
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(os, "listdir", refuse)
    assert process.open_files() == descriptor_limit()


def test_resident_memory_is_zero_where_the_system_does_not_report_it(monkeypatch: pytest.MonkeyPatch) -> None:
    if process.MEMORY.exists():  # The file under /proc that reports memory use exists only on Linux.
        assert process.resident_bytes() > 1_000_000
    monkeypatch.setattr(process, "MEMORY", Path("/no/such/file"))
    assert process.resident_bytes() == 0
