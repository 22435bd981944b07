"""Upgrade test: today's docker-compose.yml opens the volumes that the Compose file of an earlier commit wrote.

`Project` is a Compose project: `run(...)` runs a Compose command, `inside(...)` a command in a container, and `board(...)` the
project's command line tool. `addresses()` is a client of the REST API, whose `call` sends a token, `ask` sends none, and `made`
returns the JSON of a successful call. read-view is the service that builds a "projection" of the posts from Kafka events, which
`board verify` compares with the databases. `engine` skips the test without Docker.
"""

import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest
from expected_outages import expect_drill
from peers.earlier import export
from prerequisites import needs_clone
from release_history import commit_of, last_release
from waiting import wait_until
from wheels import clone_as_on_windows

from .conftest import Project

pytestmark = [needs_clone, pytest.mark.soak, pytest.mark.timeout(3000)]
POST = {"board_id": "1", "title": "예전 글", "content": "본문"}


@pytest.mark.parametrize(("commit", "has_accounts"), [("6741810c", True), ("7c3e7dc", True), ("1834e65", False)])
def test_post_written_by_an_earlier_version_survives_the_upgrade(
    engine: None, tmp_path: Path, commit: str, has_accounts: bool
) -> None:
    check_upgrade_from(commit, tmp_path, has_accounts=has_accounts)


def test_post_written_by_the_last_release_survives_the_upgrade(engine: None, tmp_path: Path) -> None:
    check_upgrade_from(commit_of(last_release().name), tmp_path, has_accounts=True)


def check_upgrade_from(commit: str, tmp_path: Path, *, has_accounts: bool) -> None:
    expect_drill()
    export(commit, tmp_path)
    (tmp_path / "today").mkdir()
    today = Project(root=clone_as_on_windows(tmp_path / "today", mode=0o644))
    # The same project name, ports and volumes, with the old checkout's file.
    earlier, board = replace(today, root=tmp_path, is_earlier_release=True), today.addresses()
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
        check_broker_kill_under_load(today)
    finally:
        today.run("down", "--volumes", "--remove-orphans", "--timeout", "15")


def check_broker_kill_under_load(project: Project) -> None:
    """Every write that `board load` has noted in its ledger must be there afterwards."""

    def acknowledged_writes() -> int:
        return int(project.inside("drills", "sh", "-c", "cat /data/ledger/*.jsonl | wc -l"))

    with ThreadPoolExecutor() as pool:
        load = pool.submit(project.board, "load", "--seconds", "45", "--rate", "20", "--no-wait")
        wait_until(lambda: load.done() or acknowledged_writes() >= 10, "the first writes", 120)
        project.run("kill", "--signal", "SIGKILL", "broker-2")
        writes_at_kill = acknowledged_writes()
        load.result()
    assert acknowledged_writes() > writes_at_kill
    project.run("up", "--wait", "--no-deps", "broker-2")
    output = project.board("verify")
    assert re.search(r" [1-9]\d* promises of the ledger", output) and "no difference" in output
