"""Tests of a real supervisor over small children (fake_board.py): start order, restarts, and shutdown without leftovers.

`Supervised` is the supervisor's process. `start("NAME=BEHAVIOUR", ...)` names its children, `until` reads its output up to a line
with that text, and `end` waits for its exit status. `pids(name)` has a pid for each start of a child, and `left_behind` lists the
children that are still alive.

A child is `good`, always `dies` before it listens, dies `once`, `refuses` a setting with exit status 2, or is `stubborn` and
ignores SIGTERM. The first child starts before the others.
"""

import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from board_cli.deployment.state import running_state
from board_cli.errors import CliError
from board_cli.running.clients.supervisor import Action, request, wait_for
from board_cli.services import SERVICES
from waiting import wait_until

from .supervised import Supervised, supervised_on


@pytest.fixture
def supervised(tmp_path: Path) -> Iterator[Supervised]:
    with supervised_on(tmp_path / "data") as supervisor:
        yield supervisor


@pytest.fixture
def short_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten the delays between restarts, for a test that depends on the number of failed starts and not on their times."""
    monkeypatch.setenv("FAKE_BOARD_BACKOFF_SECONDS", "0.05")


@pytest.mark.full
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_children_start_in_order_and_a_signal_stops_all_of_them(supervised: Supervised, number: int) -> None:
    supervised.start("store=good", "web=good", "worker=good")
    supervised.until("ready")
    assert supervised.output == [
        "starting store",
        *(f"migrating {service.name}" for service in SERVICES.values() if service.database),
        f"creating topics on {supervised.layout.bootstrap_servers}",
        "starting web",
        "starting worker",
        "ready",
    ]
    state = supervised.state()
    assert state.phase == "ready"
    assert [(p.name, p.status, p.restarts) for p in state.processes] == [(n, "ready", 0) for n in ("store", "web", "worker")]
    assert [p.pid for p in state.processes] == [supervised.pids(n)[0] for n in ("store", "web", "worker")]
    supervised.send(number)
    assert supervised.end() == 0
    assert supervised.output[-1] == "stopping"
    assert supervised.left_behind() == []
    assert list((supervised.layout.data / "run").iterdir()) == []


@pytest.mark.full
def test_dead_child_is_reported_and_restarted_with_backoff(supervised: Supervised) -> None:
    supervised.start("store=good", "web=good")
    supervised.until("ready")
    os.kill(supervised.pids("web")[0], signal.SIGKILL)
    supervised.until("web died (killed by SIGKILL); starting it again in 0.5 s; log: ")
    supervised.until("web is ready again")
    # A second death soon afterwards doubles the delay.
    os.kill(supervised.pids("web")[1], signal.SIGTERM)
    supervised.until("web died (killed by SIGTERM); starting it again in 1 s")
    supervised.until("web is ready again")
    assert len(supervised.pids("web")) == 3
    assert len(supervised.pids("store")) == 1
    assert supervised.state().processes[1].restarts == 2


@pytest.mark.ci
def test_child_that_dies_during_startup_is_restarted(supervised: Supervised) -> None:
    supervised.start("store=once", "web=good")
    supervised.until("ready")
    if len(supervised.pids("store")) == 1:  # the start was faster than its death
        supervised.until("store is ready again")
    assert [(process.name, process.status) for process in supervised.state().processes] == [("store", "ready"), ("web", "ready")]
    assert len(supervised.pids("store")) == 2


@pytest.mark.full
@pytest.mark.usefixtures("short_backoff")
def test_child_that_never_starts_fails_the_start_with_its_log_tail(supervised: Supervised) -> None:
    supervised.start("store=good", "web=dies")
    assert supervised.end() == 1
    message = "\n".join(supervised.output)
    assert "error: web does not start (exit status 1); the end of " in message
    assert "    no reason to live" in supervised.output
    assert len(supervised.pids("web")) == 3
    assert supervised.left_behind() == []
    assert list((supervised.layout.data / "run").iterdir()) == []


@pytest.mark.full
def test_child_that_rejects_a_setting_is_not_restarted(supervised: Supervised) -> None:
    supervised.start("store=good", "web=refuses")
    assert supervised.end() == 1
    assert "error: web does not start (exit status 2); the end of " in "\n".join(supervised.output)
    assert len(supervised.pids("web")) == 1


@pytest.mark.full
@pytest.mark.usefixtures("short_backoff")
def test_process_that_fails_after_startup_keeps_being_restarted(supervised: Supervised) -> None:
    """The rest of the board keeps running, and the cause, such as a full disk, may go away."""
    supervised.start("store=good", "web=good")
    supervised.until("ready")
    pids_file = supervised.layout.data / "web.pids"
    first = supervised.pids("web")[0]
    # The child writes its pid to this file at its start, so a directory in its place makes every start fail.
    pids_file.rename(pids_file.with_suffix(".old"))
    pids_file.mkdir()
    os.kill(first, signal.SIGKILL)
    supervised.until("web keeps dying at start; retrying; the end of ")
    assert supervised.state().phase == "ready"
    pids_file.rmdir()
    supervised.until("web is ready again")


@pytest.mark.full
def test_child_that_ignores_sigterm_is_killed_and_reported(supervised: Supervised) -> None:
    supervised.start("store=good", "web=stubborn", "worker=stubborn")
    supervised.until("ready")
    began = time.monotonic()
    supervised.send(signal.SIGTERM)
    assert supervised.end() == 0
    assert [line.split()[0] for line in supervised.output if "was killed" in line] == ["web", "worker"]
    # The children's grace periods run concurrently. The shutdown should take 10 s; the rest is a margin for a slow machine.
    assert time.monotonic() - began < 20
    assert supervised.left_behind() == []


@pytest.mark.full
def test_suspended_child_exits_at_shutdown_without_being_killed(supervised: Supervised) -> None:
    supervised.start("store=good", "web=good")
    supervised.until("ready")
    os.kill(supervised.pids("web")[0], signal.SIGSTOP)
    supervised.send(signal.SIGTERM)
    assert supervised.end() == 0
    assert not [line for line in supervised.output if "was killed" in line]


@pytest.mark.full
@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux's PR_SET_PDEATHSIG")
def test_children_die_with_a_killed_supervisor_and_the_next_one_starts(supervised: Supervised) -> None:
    supervised.start("store=good", "web=stubborn")
    supervised.until("ready")
    supervised.send(signal.SIGKILL)
    assert supervised.end() == -signal.SIGKILL
    wait_until(lambda: supervised.left_behind() == [], "no child left")
    assert running_state(supervised.layout) is None
    supervised.start("store=good", "web=good")
    supervised.until("ready")


@pytest.mark.full
def test_second_supervisor_fails_with_the_pid_of_the_first(supervised: Supervised) -> None:
    supervised.start("store=good")
    supervised.until("ready")
    assert supervised.process is not None
    second = Supervised(supervised.layout.data)
    second.start("store=good")
    assert second.end() == 1
    assert f"error: a board already runs on {supervised.layout.data} (process {supervised.process.pid})" in second.output[-1]
    assert supervised.state().phase == "ready"
    assert len(supervised.pids("store")) == 1


@pytest.mark.ci
def test_sigterm_during_startup_stops_the_supervisor(supervised: Supervised) -> None:
    supervised.start("store=dies", "web=good")
    supervised.until("store died")
    supervised.send(signal.SIGTERM)
    assert supervised.end() == 0
    assert supervised.output[-1] == "stopping"
    assert supervised.pids("web") == []


@pytest.mark.full
def test_a_stopped_child_stays_down_until_it_is_restarted(supervised: Supervised) -> None:
    layout = supervised.layout
    supervised.start("store=good", "worker=stubborn")
    supervised.until("ready")
    for action in (Action.STOP, Action.RELOAD):
        request(layout, action, ["worker"])
        assert wait_for(layout, "worker", "stopped", "ready").pid is None
    with pytest.raises(CliError, match="started without other"):
        request(layout, Action.RESTART, ["store", "other"])
    request(layout, Action.RESTART, ["worker"])
    assert wait_for(layout, "worker", "ready").restarts == 0
    assert (len(supervised.pids("store")), len(supervised.pids("worker"))) == (1, 2)
