"""Runs every drill (failure experiment) under Compose, interrupts some, and checks that they are off where they must be.

test_compose.py has the checks that are short enough for the full tier.
"""

import subprocess

import pytest
from board_cli.drills import boards
from board_cli.running.processes.container_parent import PORT
from expected_outages import expect_drill
from waiting import wait_until

from .conftest import BROKERS, Project
from .drilling import assert_as_claimed, latest_run, lessons_with_a_button, new_member

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
WITH_PARENT = (*BROKERS, "broker-4", "popular", "popular-worker", "read-view-worker", "search-worker", "notification-worker")
SET_MODE = "from board_web.base.site.current import current; current.change(mode={!r})"


@pytest.mark.parametrize("name", boards.under_compose(has_own_brokers=True))
def test_drill_observes_the_expected_guarantee(project: Project, name: str) -> None:
    expect_drill()
    project.board("drill", name)
    assert_as_claimed(latest_run(project), name)


def kill_drill(project: Project, name: str, moment: str) -> None:
    """Start a drill, and kill its container at the step that has the words `moment`."""
    expect_drill()
    container = f"{project.name}-killed-drill"
    command = project.command("run", "--rm", "--no-TTY", "--name", container, "board", "drill", name)
    with subprocess.Popen(command, env=project.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as drill:
        assert any(" s  " in line and moment in line for line in drill.stdout)
        subprocess.run(["docker", "kill", container], check=True, capture_output=True)


@pytest.mark.parametrize(("name", "moment"), [("leader-dies", "takes over"), ("acks", "pausing"), ("new-broker", "moving")])
def test_a_killed_drill_leaves_nothing_broken(project: Project, name: str, moment: str) -> None:
    kill_drill(project, name, moment)
    # The next drill waits for a healthy cluster, and refuses while the added broker is being removed.
    wait_until(
        lambda: project.attempt("run", "--rm", "--no-TTY", "board", "drill", "one-address").returncode == 0, "a drill", 300
    )
    assert latest_run(project)["outcome"]["facts"]["addresses_learned"] == len(BROKERS)
    assert project.inside("broker-4", "ls", "/var/lib/kafka/data") == ""


def test_the_added_broker_is_removed_even_if_drills_are_off_by_then(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    project.run("stop", "drills")
    kill_drill(project, "new-broker", "moving")
    assert "the removal of broker 4 has not finished" in project.attempt("run", "--rm", "--no-TTY", "board", "status").stdout
    try:
        with monkeypatch.context() as patch:
            patch.setenv("BOARD_MODE", "club")
            project.run("up", "--wait")
        wait_until(lambda: project.attempt("run", "--rm", "--no-TTY", "board", "status").returncode == 0, "the removal", 300)
        assert project.inside("broker-4", "ls", "/var/lib/kafka/data") == ""
        assert_refused(project)
    finally:
        project.run("up", "--wait")


def assert_refused(project: Project) -> None:
    refused = project.attempt("run", "--rm", "--no-TTY", "board", "drill", "leader-dies")
    assert refused.returncode == 1 and "drills are off" in refused.stderr


def test_drills_are_off_when_staff_make_the_board_a_clubs(project: Project) -> None:
    project.inside("web", "python3", "manage.py", "shell", "--command", SET_MODE.format("club"))
    try:
        wait_until(lambda: project.addresses().made("web", "GET", "site")["is_club"], "the club mode")
        assert_refused(project)
    finally:
        project.inside("web", "python3", "manage.py", "shell", "--command", SET_MODE.format(""))
        wait_until(lambda: not project.addresses().made("web", "GET", "site")["is_club"], "the former mode")


def listens(project: Project, name: str) -> bool:
    return f"00000000:{PORT:04X} " in project.inside(name, "cat", "/proc/net/tcp")


def test_no_parent_process_runs_behind_a_proxy(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    member = new_member(project, "other-learner")
    try:
        with monkeypatch.context() as patch:
            patch.setenv("BOARD_PROXY", "192.0.2.1")
            project.run("up", "--wait")
        assert_refused(project)  # Its shell lacks the variable.
        for name in WITH_PARENT:
            assert not listens(project, name), name
    finally:
        project.run("up", "--wait")
    assert all(listens(project, name) for name in WITH_PARENT)
    wait_until(lambda: "leader-dies" in lessons_with_a_button(member), "the button", 120)
