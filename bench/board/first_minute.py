"""`./board bench first-minute`: how long a new user waits, from a fresh clone and empty caches, beside release 1.1.0.

It measures the last commit, without uncommitted changes. The part `up` also gives the row of `seed`. The part `compose` needs a
Docker engine that has the base images. All parts download from the package index, so its speed counts too.
"""

import argparse
import re
import secrets
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from board_cli.terminal import Terminal
from isolation import isolated_environment
from running_board import EmbeddedBoard
from tinykraft.testing.ports import free_ports

from bench.harness.requirements import require_docker
from bench.report import board_table, document
from bench.report.table import MISSED, OURS, Figures, Outcome, Outcomes

TITLE = "The first minute"
EARLIER = "f20dd711"
READY, SEEDED = "./board up until ready", "until ready and seeded"
COMPOSE, TEST = "docker compose up --build --wait", "./board test, with its installation"
GOALS = {READY: 0.45, SEEDED: 0.5, COMPOSE: 0.6, TEST: 0.8}
BOUNDS = {f"{name}, against {EARLIER}": goal for name, goal in GOALS.items()}
BASE_IMAGES = ("python:3.13-slim", "valkey/valkey:9.1", "postgres:17")
TIMEOUT_SECONDS = 1800


class Clone:
    """A new clone of a commit, whose commands have empty caches and none of the user's settings for the board."""

    def __init__(self, directory: Path, commit: str) -> None:
        self.root = directory / "board"
        self.environment = isolated_environment() | {
            "BOARD_VENV": str(self.root / ".venv"),
            "BOARD_DATA": str(self.root / "data"),
            "PIP_CACHE_DIR": str(directory / "pip"),
            "UV_CACHE_DIR": str(directory / "uv"),
        }
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", document.ROOT, self.root], check=True)
        self.run("git", "checkout", "--quiet", commit)

    def run(self, *command: str) -> str:
        done = subprocess.run(
            command, cwd=self.root, env=self.environment, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )
        assert done.returncode == 0, f"{' '.join(command)} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def seconds_of(self, *command: str) -> float:
        began = time.monotonic()
        self.run(*command)
        return time.monotonic() - began


def start_and_seed(clone: Clone) -> Figures:
    board = EmbeddedBoard(clone.root / "data")
    with board.reserved_ports:
        ready = clone.seconds_of("./board", "up", "--detach", "--port-base", str(board.layout.port_base))
        try:
            return {READY: ready, SEEDED: ready + clone.seconds_of("./board", "seed")}
        finally:
            clone.run("./board", "down")


def start_containers(clone: Clone) -> Figures:
    require_docker("image", "inspect", *BASE_IMAGES)
    project = f"board-bench-{secrets.token_hex(4)}"
    _separate_images(clone.root, project)
    clone.environment["COMPOSE_PROJECT_NAME"] = project
    variables = set(re.findall(r"\$\{(\w+_PORT):-", (clone.root / "docker-compose.yml").read_text("utf-8")))
    clone.environment.update(zip(variables, map(str, free_ports(len(variables))), strict=True))
    try:
        return {COMPOSE: clone.seconds_of("docker", "compose", "up", "--build", "--wait")}
    finally:
        clone.run("docker", "compose", "down", "--volumes", "--timeout", "0")
        if images := clone.run("docker", "images", "--format", "{{.Repository}}:{{.Tag}}", f"{project}/*").split():
            clone.run("docker", "rmi", *images)


def _separate_images(root: Path, project: str) -> None:
    """Give the clone's images names of their own, and a first step that no earlier build has left in the engine's cache."""
    for file in (root / "docker-compose.yml", *root.glob("deploy/compose/*.yml")):
        renamed = re.sub(r"board\$\{BOARD_NUMBER:-\}/|board/(?=[\w-]+:\$)", f"{project}/", file.read_text("utf-8"))
        file.write_text(renamed, "utf-8")
    recipe = (root / "Dockerfile").read_text("utf-8")
    first_stage = " AS runtime\n"
    assert first_stage in recipe
    (root / "Dockerfile").write_text(recipe.replace(first_stage, f"{first_stage}ENV BENCHMARK={project}\n"), "utf-8")


def run_quick_tier(clone: Clone) -> Figures:
    return {TEST: clone.seconds_of("./board", "test")}


PARTS = {"up": start_and_seed, "compose": start_containers, "test": run_quick_tier}


def measure_commit(part: str, commit: str) -> Figures:
    Terminal().say(f"measuring {part} at {commit}")
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        return PARTS[part](Clone(Path(directory), commit))


def compare(part: str) -> Figures:
    now, earlier = measure_commit(part, "HEAD"), measure_commit(part, EARLIER)
    figures = {}
    for name, seconds in now.items():
        figures[f"{name}, against {EARLIER}"] = seconds / earlier[name]
        figures[f"{name}, s"] = seconds
        figures[f"{name}, at {EARLIER}, s"] = earlier[name]
    return figures


def measure(parts: Sequence[str], rounds: int = 1) -> Iterator[tuple[str, Outcomes]]:
    for part in parts:
        yield part, {OURS: Outcome([compare(part) for _ in range(rounds)])}


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./board bench first-minute", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS), help="the parts to measure")
    parser.add_argument("--rounds", type=int, choices=range(1, 10), default=1, metavar="N", help="from 1 (the default) to 9")
    options = parser.parse_args(argv)
    has_missed = False
    for part, outcomes in measure(options.only, options.rounds):  # Each part is printed at once, because a later one may fail.
        rows = board_table.rows_of_parts({part: outcomes}, BOUNDS)
        board_table.report(TITLE, rows, write=False)
        has_missed |= any(row[-1] == MISSED for row in rows)
    return int(has_missed)
