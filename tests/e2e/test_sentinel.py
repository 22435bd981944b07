"""A whole board on Valkey behind Sentinel, through a failover that loses the last writes.

The services read-view and popular keep projections (read models) in Valkey. The article service announces there, under
"article:reading", who may read what. After the failover that announcement is outdated and says "public", so services must refuse
to answer until the article service confirms the policy.
"""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import log_guard
import pytest
from board_rules.reading.lease import RETRY_SECONDS
from expected_outages import expect_valkey_outage
from peers.valkey import replicate, sentinel, valkey
from running_board import COMMAND_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)
# `up` always gives the services a Valkey of its own, so the test runs the commands with another URL in its place.
WITH_EXTERNAL_VALKEY = """
import sys
from board_cli.__main__ import main
from board_cli.deployment.layout import Layout

url, usual = sys.argv.pop(1), Layout.service_env
Layout.service_env = lambda layout, service: usual(layout, service) | {"VALKEY_URL": url}
sys.exit(main())
"""


class BoardWithExternalValkey(EmbeddedBoard):
    valkey_url = ""

    def command(self, command: str, *arguments: str) -> list[str]:
        return [sys.executable, "-c", WITH_EXTERNAL_VALKEY, self.valkey_url, *super().command(command, *arguments)[1:]]


@contextmanager
def board_on(valkey_url: str, directory: Path) -> Iterator[EmbeddedBoard]:
    board, log = BoardWithExternalValkey(directory / "data", brokers=1), directory / "up.log"
    board.valkey_url = valkey_url
    board.log_files.add("supervisor", log)
    command = board.command("up", "--port-base", str(board.layout.port_base), "--brokers", "1")
    with log.open("w") as output, subprocess.Popen(command, env=board.environment, stdout=output, stderr=output) as supervisor:
        try:
            wait_until(lambda: log.read_text().endswith("\nready\n") or supervisor.poll() is not None, "the board", 300)
            assert supervisor.poll() is None, log.read_text()
            yield board
        finally:
            supervisor.terminate()
            supervisor.wait(COMMAND_TIMEOUT_SECONDS)


def listed(board: EmbeddedBoard, headers: dict[str, str] | None = None) -> set[str] | None:
    """The titles in the projection's list; None while the list is unavailable or comes from the article service."""
    response = board.ask("read-view", "GET", "articles", headers=headers)
    return {item["title"] for item in response.json()["items"]} if response.headers.get("X-Source") == "projection" else None


def test_board_keeps_working_and_private_posts_stay_hidden_after_a_lossy_failover(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    expect_valkey_outage()
    log_guard.expect("*", "No master found|MasterNotFoundError|The previous master is now a slave")
    log_guard.expect("*", "You can't write against a read only replica")
    directory = tmp_path_factory.mktemp
    with valkey(directory("primary")) as primary, valkey(directory("replica")) as second, second.client() as replica:
        replicate(replica, primary)
        with (
            sentinel(directory("sentinel"), primary, down_after_ms=5000) as port,
            board_on(f"redis+sentinel://127.0.0.1:{port}/board/0", directory("board")) as board,
        ):
            staff = {"Authorization": f"Bearer {board.staff_token()}"}
            board.post("kept")
            moved, deleted = board.post("moved")["id"], board.post("deleted")["id"]
            wait_until(lambda: listed(board) == {"kept", "moved", "deleted"}, "the first posts")
            with primary.client() as client:
                written = client.info("replication")["master_repl_offset"]
            wait_until(lambda: replica.info("replication")["slave_repl_offset"] >= written, "the replica to have them")

            # From here on, the replica misses everything.
            replica.config_set("masterauth", "wrong")
            replica.client_kill_filter(_type="master")
            board.made("article", "PUT", f"articles/{moved}/board", {"board_id": "2"}, headers=staff)
            board.made("article", "PATCH", "boards/2", {"reading": "staff"}, headers=staff)
            board.made("article", "DELETE", f"articles/{deleted}")
            board.post("lost")
            wait_until(lambda: listed(board) == {"kept", "lost"}, "the changes")
            assert replica.get("article:reading").startswith("public")

            def is_closed_in_doubt() -> bool:
                """Whether the failover is over and read-view answers 503. The private post must stay hidden all along."""
                assert not board.ask("read-view", "GET", f"articles/{moved}").ok
                has_failed_over = (
                    replica.info("replication")["role"] == "master" and replica.pubsub_numsub("article:reading")[0][1]
                )
                return bool(has_failed_over) and board.ask("read-view", "GET", "articles").status_code == 503

            with board.stopped("article"):
                primary.kill()
                # The restarted popular service has no cached policy, only the outdated one on the promoted replica.
                board.kill("popular")
                wait_until(is_closed_in_doubt, "the failover")
                wait_until(
                    lambda: board.processes()["popular"]["restarts"] and board.processes()["popular"]["status"] == "ready",
                    "popular",
                )
                assert board.ask("popular", "GET", "popular").status_code == 503

            wait_until(lambda: listed(board) == {"kept", "lost"}, "the projection to read the lost events again")
            time.sleep(RETRY_SECONDS)  # Another of read-view's processes may still pause after its last failed renewal.
            board.post("after")
            wait_until(lambda: listed(board, staff) == {"kept", "moved", "lost", "after"}, "a new post")
            assert board.ask("read-view", "GET", f"articles/{moved}").status_code == 404
            wait_until(lambda: "after" in board.page("/"), "the page")
            board.must("verify")
