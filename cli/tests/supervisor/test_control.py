"""A drill that breaks processes, and whatever dies meanwhile: everything is restored. Drills are started as a page does, too."""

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
from waiting import wait_until

from .supervised import Supervised, is_alive, supervised_on

DRILL = Path(__file__).with_name("fake_drill.py")
ORDER = {"name": "popular-stops", "by": "minji"}


@pytest.fixture
def board(tmp_path: Path) -> Iterator[Supervised]:
    with supervised_on(tmp_path / "data") as one:
        one.start("store=good", "web=good")
        one.until("ready")
        yield one


@pytest.fixture
def drill(board: Supervised) -> Iterator["subprocess.Popen[str]"]:
    """One that was started in a shell, and has broken both processes."""
    with subprocess.Popen([sys.executable, str(DRILL), str(board.layout.data)], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "broken\n"
            board.until("a drill keeps it stopped")
            yield process
        finally:
            process.kill()


def ask(board: Supervised, method: str, order: object = None, **headers: str) -> tuple[int, dict[str, Any]]:
    """Status and body of an answer; with the right token unless `headers` has another."""
    token = board.layout.control_token_file.read_text()
    with new_session() as session:
        url = f"http://127.0.0.1:{board.layout.control_port}/run"
        answer = session.request(method, url, json=order, headers={"Authorization": f"Bearer {token}", **headers}, timeout=30)
    return answer.status_code, answer.json()


def is_suspended(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"


def check_whole(board: Supervised) -> None:
    """Store runs on as it was, and web again."""
    store = board.pids("store")[0]
    wait_until(lambda: not is_suspended(store), "store to run on")
    wait_until(lambda: [one.status for one in board.state().processes] == ["ready", "ready"], "all processes ready")
    assert board.pids("store") == [store]
    assert len(board.pids("web")) == 2
    assert not board.layout.drill_journal.exists()


@pytest.mark.full
def test_what_a_killed_drill_has_broken_is_restored(board: Supervised, drill: "subprocess.Popen[str]") -> None:
    assert is_suspended(board.pids("store")[0])
    assert board.state().processes[1].status == "held"
    drill.kill()
    board.until("a drill was killed; what it had changed is restored")
    check_whole(board)
    _, body = ask(board, "GET")
    assert (body["run"]["state"], body["run"]["problem"]) == ("failed", drill_lock.DIED)


@pytest.mark.full
def test_a_suspended_drill_is_ended_and_the_next_one_may_run(board: Supervised, drill: "subprocess.Popen[str]") -> None:
    drill.send_signal(signal.SIGSTOP)
    assert drill.wait(30) == -signal.SIGTERM
    board.until("a drill is suspended; ending it")
    check_whole(board)
    drill_lock.take(board.layout, "acks").lock.release()


@pytest.mark.full
def test_the_next_start_is_whole_when_the_supervisor_was_killed_as_well(
    board: Supervised, drill: "subprocess.Popen[str]"
) -> None:
    """The drill has outlived it, and would break the new one as well."""
    board.send(signal.SIGKILL)
    assert board.end() == -signal.SIGKILL
    wait_until(lambda: board.left_behind() == [], "no child left")
    board.start("store=good", "web=good")
    board.until("ready")
    assert drill.wait(30) == -signal.SIGTERM
    assert [one.status for one in board.state().processes] == ["ready", "ready"]
    assert not board.layout.drill_journal.exists()


@pytest.mark.full
@pytest.mark.parametrize("is_suspended_itself", [False, True])
def test_the_end_of_the_board_ends_the_drill_and_what_it_holds(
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
def test_a_second_drill_is_refused_wherever_it_is_started(board: Supervised, drill: "subprocess.Popen[str]") -> None:
    status, body = ask(board, "POST", ORDER)
    assert (status, body["run"]["name"], body["run"]["state"]) == (409, "popular-stops", "running")
    assert "started by a shell" in body["title"]
    with pytest.raises(drill_lock.Busy, match=r"the drill popular-stops .* is running, and one runs at a time"):
        drill_lock.take(board.layout, "acks")
    (board.layout.data / "enough").touch()
    assert drill.wait(30) == 0
    check_whole(board)


@pytest.mark.full
def test_a_drill_from_the_page_is_reported_to_its_end(board: Supervised) -> None:
    assert ask(board, "GET") == (200, {"run": None, "offered": list(DRILLS)})
    status, begun = ask(board, "POST", {**ORDER, "replicas": 3})
    assert status == 201
    assert (begun["name"], begun["by"], begun["replicas"], begun["state"]) == ("popular-stops", "minji", 3, "running")

    def run() -> dict[str, Any]:
        return dict(ask(board, "GET")[1]["run"])

    wait_until(lambda: run()["steps"], "its first step")
    assert run()["steps"][0].items() >= {"ko": "멈췄습니다", "en": "broken"}.items()
    (board.layout.data / "enough").touch()
    wait_until(lambda: run()["state"] == "finished", "its end")
    assert run().items() >= {"id": begun["id"], "outcome": {"answer": 2, "holds": True, "facts": {}}, "problem": None}.items()
    check_whole(board)


@pytest.mark.full
def test_a_drill_from_the_page_dies_with_the_supervisor(board: Supervised) -> None:
    ask(board, "POST", ORDER)
    board.until("a drill keeps it stopped")
    pid = int(board.layout.drill_lock_file.read_text())
    board.send(signal.SIGKILL)
    wait_until(lambda: not is_alive(pid), "its end")


@pytest.mark.full
def test_the_control_port_is_for_the_owner_of_the_board_alone(board: Supervised) -> None:
    assert board.layout.control_token_file.stat().st_mode & 0o777 == 0o600
    assert ask(board, "GET", Authorization="Bearer wrong")[0] == 401
    assert ask(board, "GET", Authorization=board.layout.control_token_file.read_text())[0] == 401
    assert ask(board, "GET", Host="example.org")[0] == 403
    assert ask(board, "GET", Host=f"localhost:{board.layout.control_port}")[0] == 200


@pytest.mark.full
def test_a_bad_order_names_its_field(board: Supervised) -> None:
    for order, said in (
        ([], "the body is no JSON object"),
        ({"by": "minji"}, "name: None is no drill; there are "),
        ({**ORDER, "name": ["x"]}, "name: ['x'] is no drill"),
        ({"name": "popular-stops"}, "by: the name of an account is needed"),
        ({**ORDER, "replicas": 2}, "replicas: 2 is not allowed; 1 and 3 are"),
        ({**ORDER, "replicas": True}, "replicas: True is not allowed"),
        ({**ORDER, "replicas": 1}, "name: popular-stops runs with 3 replicas only; with 1 run "),
        ({**ORDER, "slowly": True}, "slowly: there is no such field"),
    ):
        status, body = ask(board, "POST", order)
        assert status == 400
        assert said in body["title"]


@pytest.mark.full
def test_other_paths_and_methods_do_not_exist(board: Supervised) -> None:
    assert ask(board, "DELETE")[0] == 405
    token = board.layout.control_token_file.read_text()
    url = f"http://127.0.0.1:{board.layout.control_port}/"
    assert requests.get(url, headers={"Authorization": f"Bearer {token}"}, timeout=30).status_code == 404


@pytest.mark.full
def test_a_taken_port_is_named(board: Supervised) -> None:
    second = Supervised(board.layout.data.with_name("other"))
    second.layout = type(second.layout)(second.layout.data, board.layout.port_base)
    second.start("store=good")
    assert second.end() == 1
    assert f"the control port needs port {board.layout.control_port}, which is not available" in second.said[-1]
