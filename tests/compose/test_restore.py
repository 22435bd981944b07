"""The procedure of docs/operating.md: a backup of a running project, restored into another one."""

import re
import subprocess
import zipfile
from pathlib import Path

import pytest

from .conftest import COMMAND_TIMEOUT_SECONDS, Project

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3000)]


def piped(project: Project, *words: str, given: bytes = b"") -> "subprocess.CompletedProcess[bytes]":
    command = project.command("run", "--rm", "--no-TTY", *words)
    return subprocess.run(
        command, env=project.environment, input=given, capture_output=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False
    )


def test_a_backup_becomes_another_project(project: Project, tmp_path: Path) -> None:
    board, copy = project.addresses(), Project(name=f"{project.name}-copy")
    project.board("seed", "--small")
    article_id = board.post("백업에 든 글")["id"]
    board.comment(article_id)
    backup = piped(project, "board", "backup", "-")
    assert backup.returncode == 0, backup.stderr
    (tmp_path / "board.zip").write_bytes(backup.stdout)
    assert zipfile.is_zipfile(tmp_path / "board.zip")
    assert b"would be gone with this container" in piped(project, "board", "backup", "board.zip").stderr
    assert b"the database is not empty" in piped(project, "restore", "-", given=backup.stdout).stderr
    project.run("stop", "--timeout", "15")
    try:
        assert b"is damaged" in piped(copy, "restore", "-", given=backup.stdout[:-100]).stderr
        restored = piped(copy, "restore", "-", given=backup.stdout)
        assert restored.returncode == 0, restored.stderr
        copy.run("up", "--wait")
        shown = copy.addresses().call("read-view", "GET", f"articles/{article_id}")
        assert (shown.headers["X-Source"], shown.json()["comment_count"]) == ("projection", 1)
        said = copy.board("verify")
        assert int(re.findall(r"compared (\d+) articles", said)[0]) >= 30 and "no difference" in said
    finally:
        copy.run("down", "--volumes", "--timeout", "15")
