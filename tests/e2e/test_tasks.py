"""End-to-end tests of background tasks (mail, exports, jobs) on a real board: they survive outages, kills and restores.

The process "web worker" runs Celery tasks from a Kafka topic, with a share group if the cluster supports them. `MailServer`
accepts mail only inside `up()`.
"""

import re
import subprocess
import zipfile
from pathlib import Path

import log_guard
import pytest
import requests
from board_cli.installation import tinykraft
from expected_outages import expect_mail_outage
from mail_server import MailServer
from running_board import EmbeddedBoard, embedded_board, given_board
from tinykraft.testing import Cluster
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),
]
NAME, ADDRESS, PASSWORD = "forgetful", "forgetful@example.org", "outbox before broker"


class Member:
    """A browser without JavaScript."""

    def __init__(self, board: EmbeddedBoard) -> None:
        self._url, self._browser = board.urls["web"], requests.Session()
        self._browser.trust_env = False
        self._browser.headers["Connection"] = "close"

    def get(self, path: str) -> requests.Response:
        return self._browser.get(self._url + path, timeout=TIMEOUT_SECONDS)

    def send(self, path: str, **fields: str) -> None:
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', self.get(path).text)[0]
        answer = self._browser.post(self._url + path, {"csrfmiddlewaretoken": token, **fields}, timeout=TIMEOUT_SECONDS)
        assert answer.ok, answer.text


def request_mail_during_outage(board: EmbeddedBoard) -> Member:
    """Request a password reset mail while the mail server is down."""
    expect_mail_outage()
    member, log = Member(board), board.layout.paths.log_directory / "web-worker.log"
    member.send("/signup", name=NAME, password=PASSWORD, email=ADDRESS)
    member.send("/forgot", name_or_email=ADDRESS)
    wait_until(lambda: "Retry in" in log.read_text(), "an attempt that fails")
    return member


def kill_and_receive(board: EmbeddedBoard, server: MailServer) -> str:
    """Kill the worker, start the mail server, and return the key of the reset link that arrives."""
    # A worker that dies between sending a retry and acknowledging the task leaves two attempts, which then run at once.
    log_guard.expect("web-worker", "waits for the server's reply to an earlier attempt")
    board.kill("web worker")
    with server.up():
        wait_until(lambda: bool(server.texts), "the mail", 180)
    (key,) = re.findall(r"/reset\?key=([\w-]+)", server.texts[0])
    assert NAME in Member(board).get(f"/reset?key={key}").text
    return str(key)


def test_mail_survives_a_server_outage_and_a_killed_worker_and_an_export_is_downloaded(tmp_path: Path) -> None:
    server = MailServer()
    with embedded_board(tmp_path / "board", brokers=1, environment=server.environment) as board:
        member = request_mail_during_outage(board)
        key = kill_and_receive(board, server)
        member.send("/settings/export")
        wait_until(lambda: "/settings/export/file" in member.get("/settings/export").text, "the export")
        assert member.get("/settings/export/file").json()["account"]["email"] == ADDRESS
        # The worker reports the mail as waiting until it next looks at its queue.
        wait_until(lambda: "cannot send mail" not in board.run("status").stdout, "the end of the warning")
        assert "without share groups" not in board.must("status")
        board.must("backup", str(tmp_path / "board.zip"))
    with zipfile.ZipFile(tmp_path / "board.zip") as backup:
        # Exports of personal data stay out of backups.
        assert not [name for name in backup.namelist() if "exports" in name]
    # Kafka's files and the logs name the task, but contain neither the reset key nor the address.
    written = b"".join(path.read_bytes() for name in ("broker", "log") for path in (board.layout.data / name).rglob("*.log"))
    assert b"send_reset_mail" in written and key.encode() not in written and ADDRESS.encode() not in written


@pytest.mark.soak
def test_queued_mail_survives_a_backup_and_restore(tmp_path: Path) -> None:
    server = MailServer()
    with embedded_board(tmp_path / "board", brokers=1, environment=server.environment) as board:
        request_mail_during_outage(board)
        board.must("backup", str(tmp_path / "board.zip"))
    EmbeddedBoard(tmp_path / "restored").must("restore", str(tmp_path / "board.zip"))
    with server.up(), embedded_board(tmp_path / "restored", brokers=1, environment=server.environment):
        wait_until(lambda: bool(server.texts), "the mail")


@pytest.mark.soak
def test_mail_jobs_and_purge_work_on_a_cluster_without_share_groups(tmp_path: Path) -> None:
    log_guard.expect("*", "tasks run without share groups")
    server = MailServer()
    with Cluster(1, {"log.retention.check.interval.ms": "1000"}) as cluster:
        turn_off_share_groups(cluster)
        with embedded_board(tmp_path, external_broker=cluster.bootstrap_servers, environment=server.environment) as board:
            request_mail_during_outage(board)
            kill_and_receive(board, server)
            board.must("jobs")
            wait_until(lambda: "not compared yet" not in board.run("status").stdout, "the comparisons")
            assert "web worker: tasks run without share groups" in board.run("status").stdout
            assert "purged in" in board.must("purge")


def turn_off_share_groups(cluster: Cluster) -> None:
    command = [tinykraft(), "features", "--bootstrap-server", cluster.bootstrap_servers, "disable", "--feature", "share.version"]
    subprocess.run(command, check=True, capture_output=True)
