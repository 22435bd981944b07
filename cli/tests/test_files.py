"""Tests of the atomic file writer: permissions, the order of its fsyncs, and what a failure leaves behind."""

import errno
import os
import stat
from pathlib import Path

import pytest
from board_cli.files import write_atomically


def test_secret_gets_its_mode_although_a_crash_left_a_readable_temporary_file(tmp_path: Path) -> None:
    (tmp_path / "secret.tmp").touch(0o644)
    write_atomically(tmp_path / "secret", "비밀", mode=0o600)
    assert [(path.name, stat.S_IMODE(path.stat().st_mode)) for path in tmp_path.iterdir()] == [("secret", 0o600)]
    assert (tmp_path / "secret").read_text("utf-8") == "비밀"


def test_file_is_synced_before_the_rename_and_the_directory_after(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path, synced = tmp_path / "state.json", []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append((os.path.isdir(descriptor), path.exists())))
    write_atomically(path, "new")
    assert synced == [(False, False), (True, True)]  # For each fsync: is it of a directory, does the final file exist?


def test_failed_write_keeps_the_old_content(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "full")

    write_atomically(tmp_path / "state.json", "old")
    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="full"):
        write_atomically(tmp_path / "state.json", "new")
    assert (tmp_path / "state.json").read_text() == "old"


def test_file_system_that_cannot_sync_directories_is_tolerated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fsync(descriptor: int) -> None:
        if os.path.isdir(descriptor):
            raise OSError(errno.EINVAL, "not supported")

    monkeypatch.setattr(os, "fsync", fsync)
    write_atomically(tmp_path / "state.json", "new")
    assert (tmp_path / "state.json").read_text() == "new"
