"""Tests that each way to start the board on Windows says in one line what to use instead."""

import os
import subprocess
import sys
from pathlib import Path

import board_command
import pytest

ROOT = Path(__file__).resolve().parents[2]
ADVICE = "board: the board does not run on Windows itself; use Docker Compose (docker compose up) or WSL 2"
WINDOWS = sys.platform == "win32"


def test_installed_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "execve", lambda *_: pytest.fail("the board was started"))
    with monkeypatch.context() as patch, pytest.raises(SystemExit) as ended:  # noqa: PT012 - pytest must see the real platform
        patch.setattr(sys, "platform", "win32")
        board_command.main()
    assert ended.value.code == ADVICE


@pytest.mark.skipif(WINDOWS, reason="it needs a POSIX shell")
@pytest.mark.parametrize("system", ["MINGW64_NT-10.0-22631", "MSYS_NT-10.0", "CYGWIN_NT-10.0"])
def test_launcher_in_git_bash_and_its_like(system: str, tmp_path: Path) -> None:
    (tmp_path / "uname").write_text(f"#!/bin/sh\necho {system}\n")
    (tmp_path / "uname").chmod(0o755)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    done = subprocess.run([ROOT / "board", "--version"], env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (1, "", f"{ADVICE}\n")
