"""Tests that the preloaded library sees every kind of fsync, also in a process that gets none of its parent's variables."""

import subprocess
import sys
from pathlib import Path

import pytest

from bench.harness.slow_disk import slow_disk

pytestmark = [pytest.mark.full, pytest.mark.skipif("sys.platform != 'linux'", reason="preloads a library")]
SYNCING = """
import ctypes, mmap, os, sys
with open(sys.argv[1], "r+b") as file:
    os.fsync(file)
    os.fdatasync(file)
    ctypes.CDLL(None).syncfs(file.fileno())
    mmap.mmap(file.fileno(), 0).flush()
"""


def test_calls_are_listed_with_their_files_only_within_the_block(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_bytes(b"x")
    starter = [sys.executable, "-c", "import subprocess, sys; subprocess.run(sys.argv[1:], env={}, check=True)"]
    command = [*starter, sys.executable, "-c", SYNCING, path]
    with slow_disk() as disk:
        subprocess.run(command, check=True)
        with disk.listed_calls() as calls:
            subprocess.run(command, check=True)
    assert [call.path for call in calls] == [str(path)] * 3 + ["memory"]
