"""Upgrade test: today's docker-compose.yml opens the volumes that the Compose file of an earlier commit wrote.

`Project` is a Compose project: `run(...)` runs a Compose command, `inside(...)` a command in a container, and `board(...)` the
project's command line tool. `addresses()` is a client of the REST API, whose `call` sends a token, `ask` sends none, and `made`
returns the JSON of a successful call. read-view is the service that builds a "projection" of the posts from Kafka events, which
`board verify` compares with the databases. `engine` skips the test without Docker.
"""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from board_cli.services import ROOT
from waiting import wait_until
from wheels import clone_as_on_windows

from .conftest import Project

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3000)]
POST = {"board_id": "1", "title": "예전 글", "content": "본문"}


@pytest.mark.parametrize(("commit", "has_accounts"), [("6741810c", True), ("7c3e7dc", True), ("1834e65", False)])
def test_post_written_by_an_earlier_version_survives_the_upgrade(
    engine: None, tmp_path: Path, commit: str, has_accounts: bool
) -> None:
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, timeout=60, check=True).stdout
    subprocess.run(["tar", "-x", "-C", tmp_path], input=archive, timeout=60, check=True)
    (tmp_path / "today").mkdir()
    today = Project(root=clone_as_on_windows(tmp_path / "today", mode=0o644))
    # The same project name, ports and volumes, with the old checkout's file.
    earlier, board = replace(today, root=tmp_path), today.addresses()
    try:
        earlier.run("up", "--build", "--wait")
        if has_accounts:  # The token names the writer.
            written = board.call("article", "POST", "articles", POST)
        else:
            written = board.ask("article", "POST", "articles", POST | {"writer_id": "1"})
        assert written.ok, written.text
        path = f"articles/{written.json()['id']}"
        wait_until(lambda: board.call("read-view", "GET", path).headers.get("X-Source") == "projection", "the projection", 120)
        earlier.inside("valkey", "valkey-cli", "SET", "left-behind", commit)
        earlier.run("down", "--timeout", "15")

        today.run("up", "--build", "--wait")
        assert board.made("article", "GET", path)["title"] == POST["title"]
        assert today.inside("valkey", "valkey-cli", "GET", "left-behind") == commit
        # With the token from before, where there was one.
        board.comment(board.post("새 글")["id"])
        output = today.board("verify")
        assert "compared 2 articles" in output and "no difference" in output
        assert "\nconfirmed: " in today.board("drill", "leader-dies")
    finally:
        today.run("down", "--volumes", "--remove-orphans", "--timeout", "15")
