"""Tests of the supervisor's control port, and of its cleanup when a drill (failure experiment) or the supervisor itself dies.

A real supervisor runs two small children, `store` and `web`. fake_drill.py suspends the first and keeps the second stopped.

The supervisor runs the message board's processes, and its control port is an HTTP API that starts drills. A drill records its
changes in a journal, so that the supervisor can undo them. `Supervised` is the supervisor's process. `start("NAME=BEHAVIOUR",
...)` names its children, `until` reads its output up to a line with that text, and `end` waits for its exit status. `pids(name)`
has a pid for each start of a child, and `left_behind` lists the children that are still alive.
"""

import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from board_cli.deployment.loopback import new_session
from board_cli.drills import drill_lock
from board_lessons.drills import DRILLS
from process_states import is_alive, is_suspended
from waiting import wait_until

from .supervised import Supervised, supervised_on

DRILL = Path(__file__).with_name("fake_drill.py")
DRILL_REQUEST = {"name": "popular-stops", "by": "minji"}


@pytest.fixture
def board(tmp_path: Path) -> Iterator[Supervised]:
    with supervised_on(tmp_path / "data") as supervised:
        supervised.start("store=good", "web=good")
        supervised.until("ready")
        yield supervised


@pytest.fixture
def drill(board: Supervised) -> Iterator["subprocess.Popen[str]"]:
    """A drill that was started from a shell, and has broken both children."""
    with subprocess.Popen([sys.executable, str(DRILL), str(board.layout.data)], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "broken\n"
            board.until("a drill keeps it stopped")
            yield process
        finally:
            process.kill()


def ask(board: Supervised, method: str, order: object = None, **headers: str) -> tuple[int, dict[str, Any]]:
    """Send a request to /run, by default with the right token, and return its status and body."""
    token = board.layout.paths.control_token_file.read_text()
    with new_session() as session:
        url = f"http://127.0.0.1:{board.layout.port_numbers.control_port}/run"
        answer = session.request(method, url, json=order, headers={"Authorization": f"Bearer {token}", **headers}, timeout=30)
    return answer.status_code, answer.json()


def check_restored(board: Supervised) -> None:
    """Check that `store` was resumed, `web` was restarted, and the journal is gone."""
    store = board.pids("store")[0]
    wait_until(lambda: not is_suspended(store), "store to run on")
    wait_until(lambda: [process.status for process in board.state().processes] == ["ready", "ready"], "all processes ready")
    assert board.pids("store") == [store]
    assert len(board.pids("web")) == 2
    assert not board.layout.paths.drill_journal.exists()


@pytest.mark.full
def test_supervisor_restores_what_a_killed_drill_has_broken(board: Supervised, drill: "subprocess.Popen[str]") -> None:
    assert is_suspended(board.pids("store")[0])
    assert board.state().processes[1].status == "held"
    drill.kill()
    board.until("a drill was killed; what it had changed is restored")
    check_restored(board)
    _, body = ask(board, "GET")
    assert (body["run"]["state"], body["run"]["problem"]) == ("failed", drill_lock.DIED)


@pytest.mark.full
def test_suspended_drill_is_ended_and_its_lock_is_freed(board: Supervised, drill: "subprocess.Popen[str]") -> None:
    drill.send_signal(signal.SIGSTOP)
    assert drill.wait(30) == -signal.SIGTERM
    board.until("a drill is suspended; ending it")
    check_restored(board)
    drill_lock.take(board.layout, "acks").lock.release()


@pytest.mark.full
def test_new_supervisor_ends_a_drill_that_outlived_the_killed_one(board: Supervised, drill: "subprocess.Popen[str]") -> None:
    board.send(signal.SIGKILL)
    assert board.end() == -signal.SIGKILL
    wait_until(lambda: board.left_behind() == [], "no child left")
    board.start("store=good", "web=good")
    board.until("ready")
    assert drill.wait(30) == -signal.SIGTERM
    assert [process.status for process in board.state().processes] == ["ready", "ready"]
    assert not board.layout.paths.drill_journal.exists()


@pytest.mark.full
@pytest.mark.parametrize("is_suspended_itself", [False, True])
def test_stopping_the_board_ends_the_drill_and_all_children(
    board: Supervised, drill: "subprocess.Popen[str]", is_suspended_itself: bool
) -> None:
    if is_suspended_itself:
        drill.send_signal(signal.SIGSTOP)
    board.send(signal.SIGTERM)
    assert board.end() == 0
    assert drill.wait(30) == -signal.SIGTERM
    assert board.left_behind() == []
    assert list((board.layout.data / "run").iterdir()) == []


@pytest.mark.full
def test_second_drill_is_rejected_over_http_and_from_a_shell(board: Supervised, drill: "subprocess.Popen[str]") -> None:
    status, body = ask(board, "POST", DRILL_REQUEST)
    assert (status, body["run"]["name"], body["run"]["state"]) == (409, "popular-stops", "running")
    assert "started by a shell" in body["title"]
    with pytest.raises(drill_lock.Busy, match=r"the drill popular-stops .* is running, and one runs at a time"):
        drill_lock.take(board.layout, "acks")
    (board.layout.data / "enough").touch()  # This file tells the fake drill to finish.
    assert drill.wait(30) == 0
    check_restored(board)


@pytest.mark.full
def test_drill_started_over_http_is_reported_until_it_finishes(board: Supervised) -> None:
    assert ask(board, "GET") == (200, {"run": None, "offered": list(DRILLS)})
    status, begun = ask(board, "POST", {**DRILL_REQUEST, "replicas": 3})
    assert status == 201
    assert (begun["name"], begun["by"], begun["replicas"], begun["state"]) == ("popular-stops", "minji", 3, "running")

    def run() -> dict[str, Any]:
        return dict(ask(board, "GET")[1]["run"])

    wait_until(lambda: run()["steps"], "its first step")
    assert run()["steps"][0].items() >= {"ko": "멈췄습니다", "en": "broken"}.items()
    (board.layout.data / "enough").touch()
    wait_until(lambda: run()["state"] == "finished", "its end")
    assert run().items() >= {"id": begun["id"], "outcome": {"answer": 2, "holds": True, "facts": {}}, "problem": None}.items()
    check_restored(board)


@pytest.mark.full
def test_drill_started_over_http_dies_with_the_supervisor(board: Supervised) -> None:
    ask(board, "POST", DRILL_REQUEST)
    board.until("a drill keeps it stopped")
    pid = int(board.layout.paths.drill_lock_file.read_text())
    board.send(signal.SIGKILL)
    wait_until(lambda: not is_alive(pid), "its end")


@pytest.mark.full
def test_control_port_requires_the_token_and_a_loopback_host(board: Supervised) -> None:
    assert board.layout.paths.control_token_file.stat().st_mode & 0o777 == 0o600
    assert ask(board, "GET", Authorization="Bearer wrong")[0] == 401
    assert ask(board, "GET", Authorization=board.layout.paths.control_token_file.read_text())[0] == 401
    assert ask(board, "GET", Host="example.org")[0] == 403
    assert ask(board, "GET", Host=f"localhost:{board.layout.port_numbers.control_port}")[0] == 200


@pytest.mark.full
def test_invalid_request_gets_400_that_names_the_field(board: Supervised) -> None:
    for order, expected in (
        ([], "the body is no JSON object"),
        ({"by": "minji"}, "name: None is no drill; there are "),
        ({**DRILL_REQUEST, "name": ["x"]}, "name: ['x'] is no drill"),
        ({"name": "popular-stops"}, "by: the name of an account is needed"),
        ({**DRILL_REQUEST, "replicas": 2}, "replicas: 2 is not allowed; 1 and 3 are"),
        ({**DRILL_REQUEST, "replicas": True}, "replicas: True is not allowed"),
        ({**DRILL_REQUEST, "replicas": 1}, "name: popular-stops runs with 3 replicas only; with 1 run "),
        ({**DRILL_REQUEST, "slowly": True}, "slowly: there is no such field"),
    ):
        status, body = ask(board, "POST", order)
        assert status == 400
        assert expected in body["title"]


@pytest.mark.full
def test_other_methods_get_405_and_other_paths_404(board: Supervised) -> None:
    assert ask(board, "DELETE")[0] == 405
    token = board.layout.paths.control_token_file.read_text()
    url = f"http://127.0.0.1:{board.layout.port_numbers.control_port}/"
    assert requests.get(url, headers={"Authorization": f"Bearer {token}"}, timeout=30).status_code == 404


@pytest.mark.full
def test_busy_control_port_is_reported(board: Supervised) -> None:
    second = Supervised(board.layout.data.with_name("other"))
    second.layout = type(second.layout)(second.layout.data, board.layout.port_base)
    second.start("store=good")
    assert second.end() == 1
    assert f"the control port needs port {board.layout.port_numbers.control_port}, which is not available" in second.output[-1]
