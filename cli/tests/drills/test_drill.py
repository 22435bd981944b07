"""What a drill does to the processes of the board, and that all of it is undone."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, State
from board_cli.drills import drill as drills
from board_cli.drills import journal
from board_cli.drills.drill import Drill
from board_cli.drills.drill_lock import DrillLock
from board_cli.drills.journal import Journal
from board_cli.drills.report import Report
from board_cli.errors import CliError
from board_cli.terminal import Terminal
from tinykraft_cluster.values import Cluster

from .conftest import Children, became
from .fakes import FakeView, snapshot


@pytest.fixture
def drill(tmp_path: Path) -> Drill:
    turn = DrillLock(lock=None, journal=Journal(tmp_path / "journal"), report=Report(tmp_path / "report"))  # type: ignore[arg-type]
    return Drill(Layout(tmp_path), Terminal(), "en", turn)


@pytest.mark.parametrize("raises", [False, True])
def test_suspended_brokers_continue_whatever_happens(drill: Drill, children: Children, tmp_path: Path, raises: bool) -> None:
    first, last = children["broker-1"], children["broker-3"]
    try:
        with drill.suspended(1, 3):
            assert became(first, os.WSTOPPED) and became(last, os.WSTOPPED)
            assert (tmp_path / "journal").exists()
            if raises:
                raise KeyboardInterrupt
    except KeyboardInterrupt:
        assert raises
    assert became(first, os.WCONTINUED) and became(last, os.WCONTINUED)
    assert not (tmp_path / "journal").exists()


def test_a_broker_that_ends_meanwhile_does_not_keep_the_other_suspended(drill: Drill, children: Children) -> None:
    with drill.suspended(1, 2):
        children["broker-1"].kill()
        children["broker-1"].wait()
        assert became(children["broker-2"], os.WSTOPPED)
    assert became(children["broker-2"], os.WCONTINUED)


def test_a_full_disk_keeps_no_broker_suspended(drill: Drill, children: Children, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(journal: Journal) -> None:
        raise CliError("it cannot be written")

    def suspend() -> None:
        with drill.suspended(1, 2):
            assert became(children["broker-1"], os.WSTOPPED) and became(children["broker-2"], os.WSTOPPED)
            monkeypatch.setattr(Journal, "_save", fail)

    with pytest.raises(CliError, match="it cannot be written"):
        suspend()
    assert became(children["broker-1"], os.WCONTINUED) and became(children["broker-2"], os.WCONTINUED)


def test_a_held_process_is_gone_and_may_start_again_afterwards(drill: Drill, children: Children, tmp_path: Path) -> None:
    held = []

    def note(name: str) -> None:
        held.append(name)

    drill.wait_ready = note  # type: ignore[method-assign]
    with drill.held("popular worker"):
        assert children["popular worker"].poll() is not None
        assert journal.held(tmp_path / "journal") == {"popular worker"}
    assert journal.held(tmp_path / "journal") == frozenset()
    assert held == ["popular worker"]


@pytest.mark.parametrize("some", [True, False])
def test_deleting_posts_is_a_step_when_there_are_some(drill: Drill, monkeypatch: pytest.MonkeyPatch, some: bool) -> None:
    done: list[str] = []
    people = SimpleNamespace(have_posts=lambda: some, delete_posts=lambda: done.append("deleted"))
    monkeypatch.setattr(drills, "People", lambda layout, count: people)
    monkeypatch.setattr(drill, "tell", lambda text: done.append(text.en))
    drill.delete_posts()
    drill.people()
    drill.delete_posts()
    assert done == (["deleting the posts of the drill", "deleted"] if some else [])


def test_a_process_that_does_not_run_is_named(drill: Drill, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drills, "running_state", lambda layout: State(1, 8000, processes=[ProcessState("broker-1")]))
    with pytest.raises(CliError, match="broker-1 is not running"):
        drill.pid_of("broker-1")
    monkeypatch.setattr(drills, "running_state", lambda layout: None)
    with pytest.raises(CliError, match="stopped during the drill"):
        drill.pid_of("broker-1")


def test_a_partition_without_a_leader_is_named(drill: Drill) -> None:
    drill.view = FakeView([snapshot(None)], drill.tell)
    with pytest.raises(CliError, match=f"it is not so that {drills.TOPIC}-0 has a leader"):
        drill.leader()


@pytest.mark.parametrize(("leader", "controller", "follower"), [(1, 2, 3), (1, 1, 2), (2, 3, 1)])
def test_a_follower_is_neither_leader_nor_controller(drill: Drill, leader: int, controller: int, follower: int) -> None:
    """Looks that lack one of the two do not count."""
    unknown = (Cluster(), snapshot(leader, controller=None), snapshot(None, controller=(controller, 1)))
    drill.view = FakeView([*unknown, snapshot(leader, controller=(controller, 1))], drill.tell)
    assert drill.follower() == follower


def test_a_broker_is_back_when_another_process_is_in_the_isr(drill: Drill, monkeypatch: pytest.MonkeyPatch) -> None:
    """The controller may notice late that the old one has ended."""
    monkeypatch.setattr(drill, "end", lambda name, number: None)
    states = [("ready", 1), ("ready", 1), ("restarting", None), ("starting", 2), ("ready", 2), ("ready", 2)]

    def process(name: str) -> ProcessState:
        return ProcessState(name, *(states.pop(0) if len(states) > 1 else states[0]))

    monkeypatch.setattr(drill, "process", process)
    drill.view = FakeView([snapshot(1), snapshot(1), snapshot(1), snapshot(1, (1, 3)), snapshot(2)], drill.tell)
    drill.restart(2)
    assert states == [("ready", 2)]
    with pytest.raises(CliError, match="broker-2 has restarted and is in the ISR"):
        drill.restart(2)
