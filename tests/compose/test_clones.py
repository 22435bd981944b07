"""Tests that clones on one machine keep their boards apart, and that none starts an empty board in place of its own.

They use the real Compose files, but start only `clone-check`, on which every other container waits.
"""

import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
from board_cli.services import ROOT
from waiting import wait_until

from .conftest import COMMAND_TIMEOUT_SECONDS, remove_images, volumes

ACCEPT = "docker compose run --rm clone-check accept"


@dataclass
class Clone:
    root: Path

    def shell(self, command: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            ["sh", "-c", command],
            cwd=self.root,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_SECONDS,
            check=False,
        )

    def run(self, command: str) -> str:
        done = self.shell(command)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    @property
    def project(self) -> str:
        return self.run("docker compose config --images clone-check").strip().partition(":")[2]

    def refusal(self) -> str:
        """Run the check, and return its message, or "" if the board may start."""
        done = self.shell("docker compose build --quiet clone-check && docker compose run --rm clone-check")
        return done.stderr if done.returncode else ""

    def put_into_env(self, refusal: str) -> None:
        (line,) = re.findall(r"COMPOSE_PROJECT_NAME=\S+", refusal)
        (self.root / ".env").write_text(line)


@dataclass
class Machine:
    directory: Path
    cleanup: ExitStack

    def clone(self, name: str) -> Clone:
        root = self.directory / name
        shutil.copytree(ROOT / "deploy", root / "deploy", ignore=_notes, dirs_exist_ok=True)
        for file in ("docker-compose.yml", "Dockerfile", "cli/src/board_cli/running/processes/container_parent.py"):
            (root / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / file, root / file)
        return self.tidied(Clone(root))

    def tidied(self, clone: Clone) -> Clone:
        """Have the project that the clone has now removed after the test."""
        project = clone.project
        assert str(self.directory.name).lower() in project, "the project is not this test's own"
        self.cleanup.callback(remove_images, project)
        self.cleanup.callback(Clone(self.directory.parent).run, f"docker compose --project-name {project} down --volumes")
        return clone


def _notes(directory: str, names: list[str]) -> list[str]:
    return [name for name in names if name.startswith("board")] if Path(directory).name == "projects" else []


@pytest.fixture
def machine(engine: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        yield Machine(tmp_path_factory.mktemp("clones"), cleanup)


def test_a_clone_of_the_same_name_starts_and_deletes_only_its_own_board(machine: Machine) -> None:
    real, trial = machine.clone("real/board"), machine.clone("My Trial_-/board")
    assert real.refusal() == ""
    with_real = volumes()
    assert trial.refusal() == ""
    assert f"{trial.project}_clone" in volumes() - with_real
    trial.run("docker compose down --volumes")
    assert f"{trial.project}_clone" not in volumes()
    assert f"{real.project}_clone" in volumes()
    assert real.refusal() == ""


def test_a_clone_whose_path_gives_the_same_name_is_refused(machine: Machine) -> None:
    real, trial = machine.clone("동아리/board"), machine.clone("연습/board")
    assert real.refusal() == ""
    assert "동아리/board, and this is" in trial.refusal()
    assert real.refusal() == ""


def test_a_moved_clone_is_led_to_its_board(machine: Machine) -> None:
    clone = machine.clone("before")
    project = clone.project
    assert clone.refusal() == ""
    moved = machine.tidied(Clone(clone.root.rename(machine.directory / "after")))
    refusal = moved.refusal()
    assert ACCEPT in refusal
    moved.put_into_env(refusal)
    moved.run(ACCEPT)
    assert (moved.project, moved.refusal()) == (project, "")


def test_a_start_from_a_subdirectory_is_led_to_the_clones_board(machine: Machine) -> None:
    clone = machine.clone("board")
    assert clone.refusal() == ""
    below = machine.tidied(Clone(clone.root / "deploy"))
    clone.put_into_env(below.refusal())
    assert (below.project, below.refusal()) == (clone.project, "")


def test_no_board_is_named_after_a_directory_from_which_other_clones_may_be_called_too(machine: Machine) -> None:
    machine.clone("board")
    (machine.directory / ".env").write_text("COMPOSE_FILE=board/docker-compose.yml")
    above = machine.tidied(Clone(machine.directory))
    assert "which is not the clone" in above.refusal()


def test_an_upgraded_clone_is_led_to_the_board_of_the_earlier_release(machine: Machine) -> None:
    earlier = machine.directory / "board/deploy"
    earlier.mkdir(parents=True)
    # The time when a directory was made cannot be set.
    made = os.stat(earlier).st_mtime
    wait_until(lambda: time.time() > made + 12, "the clone to be older than a checkout takes", 60)
    clone = machine.clone("board")
    assert "COMPOSE_PROJECT_NAME=board\n" in clone.refusal()
    clone.run(ACCEPT)
    assert clone.refusal() == ""
