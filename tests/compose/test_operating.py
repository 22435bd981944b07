"""Tests the procedures of the operating guides under Compose: erasure, a public address, backups, a move, and secure mode.

`project` is a running Compose project: `run(...)` runs a Compose command (`attempt` also lets it fail), `board(...)` runs the
project's `board` command line tool, and `inside(container, ...)` runs a command in a container. `project.addresses()` is a client
of the site's REST API. `board purge` erases deleted content from all files, and `board verify` compares the data built from Kafka
events (the "projection") with the services' databases.
"""

import re
import subprocess
import zipfile
from functools import partial
from pathlib import Path

import log_guard
import pytest
import requests
from expected_outages import expect_drill, expect_lost_data, expect_service_outage
from waiting import TIMEOUT_SECONDS, wait_until

from .conftest import BROKERS, COMMAND_TIMEOUT_SECONDS, Project

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3000)]
# Produces to article-topic with the container's own credentials, and prints the error.
FORBIDDEN_WRITE = """
from confluent_kafka import Producer
from tinykraft_wire.client.client_file import ClientFile
producer = Producer({"bootstrap.servers": "broker-1:19092", **ClientFile.read("/secrets/client.properties").for_producer()})
producer.produce("article-topic", b"{}", on_delivery=lambda error, _: print(error and error.name()))
producer.flush(60)
"""


def piped(project: Project, *words: str, given: bytes = b"") -> "subprocess.CompletedProcess[bytes]":
    """Run a one-off container with `given` as its standard input, and return the finished process with its binary output."""
    command = project.command("run", "--rm", "--no-TTY", *words)
    return subprocess.run(
        command, env=project.environment, input=given, capture_output=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False
    )


def containers_with(project: Project, text: str) -> set[str]:
    """The containers that have the text in a file of their data."""
    places = {**dict.fromkeys(BROKERS, "/var/lib/kafka/data"), "valkey": "/data", "postgres": "/var/lib/postgresql/data"}
    found = {name: project.attempt("exec", "--no-TTY", name, "grep", "-rlaF", text, place) for name, place in places.items()}
    assert all(done.returncode in (0, 1) or "No such file" in done.stderr for done in found.values()), found
    return {name for name, done in found.items() if done.stdout}


def test_deleted_account_is_erased_from_every_volume(project: Project) -> None:
    board, name, text = project.addresses(), "who-leaves-7391", "010-5555-0123"
    headers = {"Authorization": f"Bearer {project.board('token', name).strip()}"}
    post = board.ask("article", "POST", "articles", {"board_id": "1", "title": text, "content": text}, headers=headers).json()
    board.comment(post["id"])
    wait_until(lambda: containers_with(project, text) == {*BROKERS, "valkey", "postgres"}, "the text in every store")
    project.board("delete-account", name)
    project.board("purge")
    # Makes PostgreSQL recycle the write-ahead log, which still has the text.
    project.inside("postgres", "psql", "-U", "board", "postgres", "-c", "SELECT pg_switch_wal()", "-c", "CHECKPOINT")
    assert (containers_with(project, text), containers_with(project, name)) == (set(), set())
    assert "댓글" in board.page(f"/a/{post['id']}")  # The other person's comment (댓글) stays.
    assert "no difference" in project.board("verify")


def test_a_proxy_on_the_host_is_trusted(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_PUBLIC_URL", "https://board.example.org")
    monkeypatch.setenv("BOARD_SECURE", "off")  # Otherwise the shared project would stay secured.
    project.run("up", "--wait")
    monkeypatch.undo()
    try:
        urls, proxied = project.addresses().urls, {"Host": "board.example.org", "X-Forwarded-Proto": "https"}
        page = requests.get(f"{urls['web']}/login", headers=proxied, allow_redirects=False, timeout=TIMEOUT_SECONDS)
        assert (page.status_code, "Secure" in page.headers["Set-Cookie"]) == (200, True)
        console = requests.get(f"{urls['web']}/console", headers=proxied, allow_redirects=False, timeout=TIMEOUT_SECONDS)
        assert console.headers["Location"].startswith("/login")  # A closed board sends guests there from every page.
        assert requests.get(f"{urls['article']}/v1/boards", headers=proxied, timeout=TIMEOUT_SECONDS).status_code == 401
        assert "https://board.example.org/signup?" in project.board("invite")
    finally:
        project.run("up", "--wait")
        # The address has closed the board, which the other tests read as guests.
        staff = {"Authorization": f"Bearer {project.board('token', 'chair', '--staff').strip()}"}
        project.addresses().ask("article", "PUT", "reading", {"site": "everybody"}, headers=staff).raise_for_status()
        project.board("signup", "open")


def test_backup_is_restored_into_another_project(project: Project, tmp_path: Path) -> None:
    expect_lost_data()
    expect_service_outage()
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
        copy.run("build")
        assert b"is damaged" in piped(copy, "restore", "-", given=backup.stdout[:-100]).stderr
        restored = piped(copy, "restore", "-", given=backup.stdout)
        assert restored.returncode == 0, restored.stderr
        copy.run("up", "--wait")
        shown = copy.addresses().call("read-view", "GET", f"articles/{article_id}")
        assert (shown.headers["X-Source"], shown.json()["comment_count"]) == ("projection", 1)
        output = copy.board("verify")
        assert int(re.findall(r"compared (\d+) articles", output)[0]) >= 30 and "no difference" in output
    finally:
        copy.run("down", "--volumes", "--timeout", "15")
        project.run("up", "--wait")


def test_club_moves_to_another_project_in_one_command(project: Project) -> None:
    expect_lost_data()
    expect_service_outage()

    def as_staff(site: Project) -> partial:
        token = site.board("token", "chair", "--staff").strip()
        return partial(site.addresses().made, "article", headers={"Authorization": f"Bearer {token}"})

    old, copy = as_staff(project), Project(name=f"{project.name}-moved")
    board_id = old("POST", "boards", {"slug": "inner", "name_ko": "안", "name_en": "Inner", "reading": "members"})["id"]
    mail = "From j  Tue Jul 10 11:29:44 2012\nFrom: j@example.org\nSubject: Sněžka\n\ntext\n".encode("latin2")
    assert piped(project, "board", "import", "--board=inner", "--charset=latin2", "-", given=mail).returncode == 0
    (imported,) = old("GET", "articles", board_id=board_id)["items"]
    index = project.addresses().post("Start here", board_id)
    assert old("PATCH", f"articles/{index['id']}", {"content": f"[trip](/a/{imported['id']})"})["edited_by_staff"]
    assert old("PATCH", f"articles/{imported['id']}", {"content": f"[index](/a/{index['id']})"})["edited_by_staff"]
    export = piped(project, "board", "export", "-")
    assert export.returncode == 0, export.stderr
    old("PATCH", f"boards/{board_id}", {"reading": "everybody"})  # The other tests expect a site without private boards.
    project.run("stop", "--timeout", "15")
    try:
        copy.run("up", "--build", "--wait")
        moved = piped(copy, "board", "import", "-", given=export.stdout)
        assert moved.returncode == 0, moved.stderr
        new = as_staff(copy)
        (board,) = [board for board in new("GET", "boards")["items"] if board["slug"] == "inner"]
        index, trip = new("GET", "articles", board_id=board["id"])["items"]
        assert (board["reading"], trip["title"]) == ("members", "Sněžka")
        assert (index["content"], trip["content"]) == (f"[trip](/a/{trip['id']})", f"[index](/a/{index['id']})")
        assert "no difference" in copy.board("verify")
    finally:
        copy.run("down", "--volumes", "--timeout", "15")
        project.run("up", "--wait")


def test_board_switched_to_secure_mode_stays_secured(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    expect_drill()
    log_guard.expect("broker*", "denied WRITE on TOPIC 'article-topic' to 'User:popular'")
    board = project.addresses()
    assert project.inside("valkey", "valkey-cli", "PING") == "PONG"
    article_id = board.post()["id"]
    with monkeypatch.context() as patch:
        patch.setenv("BOARD_SECURE", "on")
        project.run("up", "--wait")
        # Secure mode turns on authentication. The second `up` below lacks the variable, and must not turn it off.
        assert "NOAUTH" in project.inside("valkey", "valkey-cli", "PING")
    project.run("up", "--wait")
    assert "NOAUTH" in project.inside("valkey", "valkey-cli", "PING")
    assert project.inside("popular-worker", "python3", "-c", FORBIDDEN_WRITE) == "TOPIC_AUTHORIZATION_FAILED"
    assert project.inside("popular-worker", "stat", "--format=%a", "/secrets/client.properties") == "600"
    board.comment(article_id)
    assert "\nconfirmed: " in project.board("drill", "new-broker")  # The added broker needs the certificate and a login.
    project.board("purge")
    assert project.board("verify").endswith("no difference\n")
