"""Tests that the former package name `demo` still works, as older systemd units and Compose files need.

The package is now called `board_cli`. The tests expect an ordinary error message, which shows that the real program was reached.
SUITES lists the test suites, and `words` are the names by which `./board test` selects one.
"""

import subprocess
import sys

import pytest
from board_cli.clients import records
from board_cli.compose import generator
from board_cli.processes import child, parenthood
from board_cli.upkeep import republishing
from board_cli.upkeep.purging import reading
from suites import SUITES

pytestmark = pytest.mark.ci


def run(directory, *arguments, **environment):
    """Run `python -m ARGUMENTS` in the directory, and return its exit status, standard output and standard error."""
    # `git pull` leaves the former directory behind, with only bytecode in it. It must not hide the package.
    (directory / "demo/src/demo/__pycache__").mkdir(parents=True, exist_ok=True)
    command = [sys.executable, "-m", *arguments]
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=120, check=False)
    return done.returncode, done.stdout, done.stderr


def test_the_former_module_runs_a_command(tmp_path):
    former, current = (run(tmp_path, name, "groups", "--data", "data") for name in ("demo", "board_cli"))
    assert former == current
    assert former[0] == 1 and former[2].startswith("board: no board is running on")


def test_the_containers_of_an_older_compose_file_reach_their_program(tmp_path):
    status, _, errors = run(tmp_path, "demo.securing.containers", "start", BOARD_SECURE="perhaps")
    assert status == 1 and errors.startswith("board: BOARD_SECURE='perhaps' is not allowed")


def test_suite_can_be_selected_by_its_former_name():
    assert [suite.path for suite in SUITES if "demo" in suite.words] == ["cli/tests"]


def test_retired_and_formerly_reexported_names_keep_their_values():
    assert (republishing.ACCEPT_SECONDS, republishing.SILENCE_SECONDS) == (5, 3600)
    assert generator.ROLES_FILE.is_file()
    assert (child.die_with_parent, child.PR_SET_PDEATHSIG) == (parenthood.die_with_parent, parenthood.PR_SET_PDEATHSIG)
    for name in ("POLL_SECONDS", "QUEUE_KILOBYTES", "TIMEOUT_SECONDS"):
        assert getattr(reading, name) == getattr(records, name)
