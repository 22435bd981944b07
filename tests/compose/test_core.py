"""Tests the core alone under Compose (BOARD_EXTRAS=0), and the ways from it to the whole board and back, on the same volumes.

Only `up` gets the variable, as when a user types it before that one command. `log_guard` checks that the logs stay quiet.
"""

import io
import zipfile
from collections.abc import Iterator

import pytest
from expected_outages import expect_service_outage
from waiting import wait_until

from .conftest import ONCE, RUNNING, Project
from .test_operating import containers_with, piped

pytestmark = pytest.mark.timeout(3000)
EXTRA_CONTAINERS = {"search", "search-worker", "notification", "notification-worker"}
AUTHOR, READER = 1, 2


def start_core(project: Project, *options: str) -> None:
    with pytest.MonkeyPatch.context() as shell:
        shell.setenv("BOARD_EXTRAS", "0")
        project.run("up", "--wait", *options)
    running = dict.fromkeys(RUNNING - EXTRA_CONTAINERS, "running healthy")
    assert project.states() == running | dict.fromkeys(ONCE, "exited 0")


@pytest.fixture(scope="module")
def project(engine: None) -> Iterator[Project]:
    """Yield a project on whose volumes only the core has ever run."""
    project = Project()
    try:
        start_core(project, "--build", "--quiet-pull")
        yield project
    finally:
        project.run("down", "--volumes", "--timeout", "15")
        assert project.kept() == []


def test_the_readmes_steps_work_on_the_core(project: Project) -> None:
    board = project.addresses()
    assert "30 posts" in project.board("seed", "--small")
    headers = {"Authorization": f"Bearer {project.board('token', 'minji').strip()}"}
    post = board.ask("web", "POST", "articles", {"board_id": "1", "title": "Hello", "content": "A first post"}, headers=headers)
    assert post.status_code == 201
    assert "no difference" in project.board("verify")
    assert {row.split()[0] for row in project.board("groups").splitlines()} == {"GROUP", "popular", "read-view"}
    assert {"search: off", "notification: off", "healthy"} <= set(project.board("status").splitlines())

    assert "A first post" in board.page(f"/a/{post.json()['id']}")
    assert "검색이 꺼져 있습니다" in board.page("/search?q=Hello")  # Search is off.
    for path in ("search", "lists/search", "notifications"):
        assert board.ask("web", "GET", path, headers=headers).json()["code"] == "service_off"


def test_a_change_of_mode_loses_and_leaks_nothing(project: Project) -> None:
    board, secret = project.addresses(), "zyxwvu7391"

    def comment(article_id: str, content: str) -> str:
        return str(board.made("comment", "POST", "comments", {"article_id": article_id, "content": content}, by=READER)["id"])

    def excerpts() -> str:
        return board.call("notification", "GET", "notifications/all", by=AUTHOR).text

    def hits(word: str) -> int:
        return len(board.made("search", "GET", "search", q=word)["items"])

    project.run("up", "--wait")
    post = board.made("article", "POST", "articles", {"board_id": "1", "title": "A thread", "content": "Text"}, by=AUTHOR)["id"]
    followed = board.post()["id"]
    board.made("notification", "PUT", f"follows/articles/{followed}", by=READER)
    regretted = comment(post, secret)
    wait_until(lambda: secret in excerpts() and hits(secret) == 1, "both services to have the comment")

    start_core(project)
    board.made("comment", "DELETE", f"comments/{regretted}", by=READER)
    comment(post, "meanwhile")
    assert "no difference" in project.board("verify")  # It also waits until the events are in the log.
    assert "search" not in project.board("groups")
    backup = piped(project, "board", "backup", "-")
    assert backup.returncode == 0, backup.stderr
    with zipfile.ZipFile(io.BytesIO(backup.stdout)) as archive:
        rows = b"".join(map(archive.read, archive.namelist()))
    assert b"meanwhile" in rows and secret.encode() not in rows

    comment(post, "unread before the purge")
    project.board("purge")
    # Makes PostgreSQL recycle the write-ahead log, which still has the text.
    project.inside("postgres", "psql", "-U", "board", "postgres", "-c", "SELECT pg_switch_wal()", "-c", "CHECKPOINT")
    assert containers_with(project, secret) == set()

    comment(post, "afterwards")
    project.run("up", "--wait")
    assert "no difference" in project.board("verify")
    assert (hits(secret), hits("meanwhile"), hits("afterwards")) == (0, 1, 1)
    assert all(text in excerpts() for text in ("meanwhile", "unread before the purge", "afterwards"))
    assert board.made("notification", "GET", f"follows/articles/{followed}", by=READER)["following"]

    expect_service_outage()
    project.run("stop", "search")
    assert board.ask("web", "GET", "search", q="meanwhile").json()["code"] == "unavailable"
    assert project.attempt("run", "--rm", "--no-TTY", "board", "status").returncode == 1
    start_core(project)
