"""Tests of the `Drill` toolkit with real child processes: what it suspends or stops is restored, whatever fails.

A drill writes each change to a journal file first, so that the supervisor can undo the change if the drill dies. `children` has
sleeping processes by name, and `became` waits until one is stopped or continued. `FakeView` returns the given cluster snapshots
in order; `snapshot(leader, isr)` builds one, and its `controller` is (id, epoch).
"""

import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, State
from board_cli.drills import drill as drills
from board_cli.drills import journal, processes, report, texts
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
    lock = DrillLock(lock=None, journal=Journal(tmp_path / "journal"), report=Report(tmp_path / "report"))  # type: ignore[arg-type]
    return Drill(Layout(tmp_path), Terminal(), "en", lock)


def test_slow_check_does_not_lengthen_the_wait_that_is_drawn(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    now = 0.0
    monkeypatch.setattr(report, "time", SimpleNamespace(monotonic=lambda: now, time=lambda: now))
    drill = Drill(Layout(tmp_path), Terminal(), "en", SimpleNamespace(journal=None, report=Report(tmp_path / "report")))
    now = 8.4
    with drill.at_this_moment():
        now = 9.5
        drill.report(texts.ACKNOWLEDGED, acks="all", seconds=8.4)
    drill.report(texts.IN_SYNC)
    step, drawn, later_step = map(json.loads, (tmp_path / "report").read_text().splitlines())
    assert [step["seconds"], drawn["events"][-1]["seconds"], later_step["seconds"]] == [8.4, 8.4, 9.5]


@pytest.mark.parametrize(("topic", "has_note"), [("article-topic", True), ("playground", False)])
def test_caption_says_that_posts_of_all_partitions_are_counted(drill: Drill, topic: str, has_note: bool) -> None:
    drill.view = FakeView([snapshot(1)], drill.report)
    drill.draw_roles(topic)
    assert ("counted in all partitions" in drill.picture.chart.en) == has_note


@pytest.mark.parametrize("raises", [False, True])
def test_suspended_brokers_are_resumed_even_after_an_exception(
    drill: Drill, children: Children, tmp_path: Path, raises: bool
) -> None:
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


def test_broker_that_dies_while_suspended_does_not_keep_the_other_suspended(drill: Drill, children: Children) -> None:
    with drill.suspended(1, 2):
        children["broker-1"].kill()
        children["broker-1"].wait()
        assert became(children["broker-2"], os.WSTOPPED)
    assert became(children["broker-2"], os.WCONTINUED)


def test_brokers_are_resumed_even_if_the_journal_cannot_be_written(
    drill: Drill, children: Children, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(journal: Journal) -> None:
        raise CliError("it cannot be written")

    def suspend() -> None:
        with drill.suspended(1, 2):
            assert became(children["broker-1"], os.WSTOPPED) and became(children["broker-2"], os.WSTOPPED)
            monkeypatch.setattr(Journal, "_save", fail)

    with pytest.raises(CliError, match="it cannot be written"):
        suspend()
    assert became(children["broker-1"], os.WCONTINUED) and became(children["broker-2"], os.WCONTINUED)


def test_held_process_is_stopped_and_in_the_journal_only_during_the_block(
    drill: Drill, children: Children, tmp_path: Path
) -> None:
    """`held` ends a process, and keeps the supervisor from restarting it until the block ends."""
    held = []

    def note(name: str) -> None:
        held.append(name)

    drill.wait_ready = note  # type: ignore[method-assign]
    with drill.held("popular worker"):
        assert children["popular worker"].poll() is not None
        assert journal.held(tmp_path / "journal") == {"popular worker"}
    assert journal.held(tmp_path / "journal") == frozenset()
    assert held == ["popular worker"]


@pytest.mark.parametrize("has_posts", [True, False])
def test_deletion_of_posts_is_reported_only_if_there_are_posts(
    drill: Drill, monkeypatch: pytest.MonkeyPatch, has_posts: bool
) -> None:
    done: list[str] = []
    people = SimpleNamespace(have_posts=lambda: has_posts, delete_posts=lambda show: done.append("deleted"))
    monkeypatch.setattr(drills, "People", lambda layout, count: people)
    monkeypatch.setattr(drill, "report", lambda text: done.append(text.en))
    drill.delete_posts()
    drill.people()  # Creates the simulated users. Before that, there are no posts to delete.
    drill.delete_posts()
    assert done == (["deleting the posts of the drill", "deleted"] if has_posts else [])


def test_pid_of_raises_if_the_process_or_the_board_is_not_running(drill: Drill, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "running_state", lambda layout: State(1, 8000, processes=[ProcessState("broker-1")]))
    with pytest.raises(CliError, match="broker-1 is not running"):
        drill.pid_of("broker-1")
    monkeypatch.setattr(processes, "running_state", lambda layout: None)
    with pytest.raises(CliError, match="stopped during the drill"):
        drill.pid_of("broker-1")


def test_leader_raises_if_the_partition_has_none(drill: Drill) -> None:
    drill.view = FakeView([snapshot(None)], drill.report)
    with pytest.raises(CliError, match=f"it is not so that {drills.TOPIC}-0 has a leader"):
        drill.leader()


@pytest.mark.parametrize(("leader", "controller", "follower"), [(1, 2, 3), (1, 1, 2), (2, 3, 1)])
def test_a_follower_is_neither_leader_nor_controller(drill: Drill, leader: int, controller: int, follower: int) -> None:
    """Snapshots without a leader or without a controller are skipped."""
    unknown = (Cluster(), snapshot(leader, controller=None), snapshot(None, controller=(controller, 1)))
    drill.view = FakeView([*unknown, snapshot(leader, controller=(controller, 1))], drill.report)
    assert drill.follower() == follower


def test_restart_waits_for_a_new_process_that_is_in_the_isr(drill: Drill, monkeypatch: pytest.MonkeyPatch) -> None:
    """The controller may notice late that the old process has ended."""
    monkeypatch.setattr(drill, "end", lambda name, number: None)
    states = [("ready", 1), ("ready", 1), ("restarting", None), ("starting", 2), ("ready", 2), ("ready", 2)]  # Status and pid.

    def process(name: str) -> ProcessState:
        return ProcessState(name, *(states.pop(0) if len(states) > 1 else states[0]))

    monkeypatch.setattr(drill, "process", process)
    drill.view = FakeView([snapshot(1), snapshot(1), snapshot(1), snapshot(1, (1, 3)), snapshot(2)], drill.report)
    drill.restart(2)
    assert states == [("ready", 2)]
    with pytest.raises(CliError, match="broker-2 has restarted and is in the ISR"):
        drill.restart(2)
