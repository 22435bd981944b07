"""End-to-end tests of low-memory mode, in which each service's server, worker and jobs are one process.

The memory itself is measured by `./board bench pages --only small-server`. With BOARD_LOW_MEMORY=on, the other end-to-end tests
run in this mode too, except those that name a worker's process.

This board also runs on the Valkey that BOARD_TEST_VALKEY_SERVER names, which in CI is conda-forge's build.
"""

import os
import re
from pathlib import Path

import log_guard
import pytest
import requests
from board_cli.drills import drill_lock
from board_cli.running.processes.log_rotation import LOG_BYTES_MAX
from board_cli.services import SERVICES
from redis import Redis
from running_board import embedded_board
from waiting import wait_until

pytestmark = pytest.mark.timeout(300)
MACHINES_VALKEY = Path(os.environ.get("BOARD_TEST_VALKEY_SERVER", ""))


@pytest.fixture(scope="module")
def board(tmp_path_factory):
    environment = {"BOARD_LOW_MEMORY": "on"}
    if MACHINES_VALKEY.is_file():
        environment["PATH"] = f"{MACHINES_VALKEY.parent}{os.pathsep}{os.environ['PATH']}"
    with embedded_board(tmp_path_factory.mktemp("board"), environment=environment, fresh=True) as board:
        yield board


def test_status_and_metrics_show_every_part_of_a_service(board):
    assert list(board.processes()) == [*board.broker_names(), "valkey", *SERVICES]
    status = board.must("status")
    assert "low-memory mode" in status
    for name in ("popular", "popular worker", "popular jobs"):
        assert re.search(rf"^{name} +{board.pid('popular')} +\d+ +ready +0 +ok", status, re.MULTILINE), status
    for name, port in board.layout.port_numbers.service_metrics_ports().items():
        service, _, part = name.partition(" ")
        metrics = requests.get(f"http://127.0.0.1:{port}/metrics", timeout=30).text
        assert f'board_source_up{{process="{part or "server"}",service="{service}"' in metrics
        assert ("process_resident_memory_bytes" in metrics) == (not part), "a process's memory must be counted once"


@pytest.mark.skipif(not MACHINES_VALKEY.is_file(), reason="valkey-server: BOARD_TEST_VALKEY_SERVER names none")
def test_the_machines_valkey_runs_and_status_names_it(board):
    with Redis("127.0.0.1", board.layout.port_numbers.valkey_port) as client:
        server = client.info("server")
    assert server["executable"] == str(MACHINES_VALKEY)
    assert f"Valkey {server['valkey_version']} from PATH ({MACHINES_VALKEY})" in board.must("status")


def test_full_logs_are_rotated_and_their_processes_keep_writing(board):
    log_guard.expect("valkey", "after the rotation")
    logs = [board.layout.paths.log_file(name) for name in ("supervisor", "valkey", "broker-1", "web")]
    for log in logs:
        with log.open("a") as file:
            file.write("x" * LOG_BYTES_MAX + "\n")
    wait_until(lambda: all(log.stat().st_size < LOG_BYTES_MAX for log in logs), "the rotations")
    with Redis("127.0.0.1", board.layout.port_numbers.valkey_port) as client:
        client.eval("redis.log(redis.LOG_WARNING, 'after the rotation')", 0)
    output = board.must("logs", "valkey")
    assert output.index("Ready to accept connections") < output.index("after the rotation")


def test_events_flow_and_jobs_run_after_services_were_killed(board):
    article_id = board.post("저메모리 low")["id"]
    for name in ("article", "read-view"):
        board.kill(name)
    wait_until(lambda: all(board.processes()[name]["restarts"] for name in ("article", "read-view")), "the restarts")
    board.wait_ready()
    board.comment(article_id)
    wait_until(lambda: board.call("read-view", "GET", f"articles/{article_id}").json().get("comment_count") == 1, "the comment")
    board.must("jobs")
    for name in ("popular", "read-view"):
        wait_until(lambda name=name: board.call(name, "GET", "comparison").ok, f"the job of {name}")
    board.must("verify")


@pytest.mark.parametrize("name", ["popular-is-killed", pytest.param("one-group-stops", marks=pytest.mark.soak)])
def test_drill_stops_one_consumer(board, name):
    others = {service: board.pid(service) for service in SERVICES if service != "popular"}
    board.must("drill", name)
    assert drill_lock.latest(board.layout).outcome["holds"]
    assert others == {service: board.pid(service) for service in others}
