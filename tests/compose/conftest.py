"""Fixtures that run the board under Docker Compose, as a separate project on free ports that is removed afterwards."""

import json
import os
import re
import shlex
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import log_guard
import pytest
from board_cli.running.processes.log_files import readable
from board_cli.services import ROOT, SERVICES
from expected_outages import START_AND_STOP
from ordering import run_last_in_file
from running_board import NO_LIMITS, RunningBoard
from tinykraft.testing.ports import free_ports

BROKER_PORTS = ("BROKER_PORT", "BROKER_2_PORT", "BROKER_3_PORT")
METRICS_PORTS = ("BROKER_METRICS_PORT", "BROKER_2_METRICS_PORT", "BROKER_3_METRICS_PORT")
PORTS = (*BROKER_PORTS, *METRICS_PORTS, *(f"{service.variable}_PORT" for service in SERVICES.values()))
MIGRATIONS = tuple(f"{service.name}-migrate" for service in SERVICES.values() if service.database)
ONCE = {"clone-check", "board-scripts", "acls", "topics", "databases", *MIGRATIONS, "web-keys", "republish"}
BROKERS = ("broker-1", "broker-2", "broker-3")
JOBS = tuple(f"{service.name}-jobs" for service in SERVICES.values() if service.jobs)
WORKERS = tuple(f"{name}-worker" for name in SERVICES)
RUNNING = {*BROKERS, "broker-4", "postgres", "valkey", "secrets", "purge", "drills", *SERVICES, *WORKERS, *JOBS}
# A first build downloads every dependency.
COMMAND_TIMEOUT_SECONDS = 1500


class ContainerLogs:
    """Reads what the containers of a project have logged since the last call."""

    def __init__(self, project_name: str) -> None:
        self._command = ["docker", "compose", "--project-name", project_name, "logs", "--no-color", "--timestamps"]
        self._seen: set[tuple[str, str]] = set()

    def new_lines(self) -> dict[str, list[str]]:
        """Return the lines by the name of their service, which all its replicas share."""
        done = subprocess.run(self._command, capture_output=True, text=True, errors="replace", timeout=300, check=True)
        lines: dict[str, list[str]] = {}
        output = (done.stdout + done.stderr).replace("\x1b[2K", "")  # Compose erases the line even without a terminal.
        for service, timed_line in re.findall(r"^(\S+)-\d+ +\| (.*)", output, re.MULTILINE):
            if (service, timed_line) not in self._seen:
                self._seen.add((service, timed_line))
                lines.setdefault(service, []).extend(readable(timed_line.partition(" ")[2]).split("\n"))
        return lines


@dataclass
class Project:
    """`docker compose` on our file under a name and ports that nobody else uses. `log_guard` judges its containers' logs."""

    name: str = field(default_factory=lambda: f"board-test-{os.getpid()}")
    ports: dict[str, int] = field(default_factory=lambda: dict(zip(PORTS, free_ports(len(PORTS)), strict=True)))
    # The checkout that has the file.
    root: Path = ROOT
    is_earlier_release: bool = False  # Its logs are then not judged.
    _log_watch: log_guard.Watch | None = field(default=None, init=False)

    def command(self, *arguments: str) -> list[str]:
        if arguments[0] in ("exec", "logs", "ps"):  # These need no file, so Compose is spared reading it.
            return ["docker", "compose", "--project-name", self.name, *arguments]
        return ["docker", "compose", "--project-name", self.name, "--file", str(self.root / "docker-compose.yml"), *arguments]

    @property
    def environment(self) -> dict[str, str]:
        environment = {**os.environ, **NO_LIMITS, **{name: str(port) for name, port in self.ports.items()}}
        if self.root == ROOT:
            environment["COMPOSE_ENV_FILES"] = os.devnull  # The checkout's .env has the settings of the user's own board.
        return environment

    def run(self, *arguments: str) -> str:
        """Run a Compose command and return its output. On failure, raise AssertionError with the end of the containers' logs."""
        done = self.attempt(*arguments)
        logs = "" if done.returncode == 0 else self._call(self.command("logs", "--tail", "30", "--no-color")).stdout
        assert done.returncode == 0, f"docker compose {shlex.join(arguments)}:\n{done.stdout}{done.stderr}\n{logs}"
        return done.stdout

    def attempt(self, *arguments: str) -> "subprocess.CompletedProcess[str]":
        """Like `run`, but return the finished process whatever its exit status."""
        if arguments[0] not in ("up", "down") or self.is_earlier_release:
            return self._call(self.command(*arguments))
        self._log_watch = self._log_watch or log_guard.watch(self, ContainerLogs(self.name).new_lines)
        self._log_watch.read()  # Both commands remove containers, with their logs.
        if arguments[0] == "down":
            self._call(self.command("stop", "--timeout", "15"))
            self._log_watch.read(*START_AND_STOP)
        done = self._call(self.command(*arguments))
        self._log_watch.read(*START_AND_STOP)
        return done

    def board(self, *arguments: str) -> str:
        """Run a `board` command and return its output."""
        return self.run("run", "--rm", "--no-TTY", "board", *arguments)

    def inside(self, container: str, *command: str) -> str:
        """Run a command in a running container and return its output."""
        return self.run("exec", "--no-TTY", container, *command).strip()

    def paste(self, lines: Iterable[str]) -> "subprocess.CompletedProcess[str]":
        """Give lines to bash in the project's directory. They come on standard input, where a command could swallow them."""
        environment = self.environment | {"COMPOSE_PROJECT_NAME": self.name}
        return subprocess.run(
            ["bash"],
            input="\n".join(lines) + "\n",
            cwd=self.root,
            env=environment,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_SECONDS,
            check=False,
        )

    def addresses(self) -> RunningBoard:
        urls = {name: f"http://127.0.0.1:{self.ports[f'{service.variable}_PORT']}" for name, service in SERVICES.items()}
        return RunningBoard(urls, ",".join(f"127.0.0.1:{self.ports[name]}" for name in BROKER_PORTS))

    def _call(self, command: list[str]) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            command, env=self.environment, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False
        )

    def states(self) -> dict[str, str]:
        """Service -> `running healthy`, `exited 0` and the like."""
        lines = self.run("ps", "--all", "--format", "json").splitlines()
        found = [json.loads(line) for line in lines]
        return {
            container["Service"]: f"{container['State']} {container['Health'] or container['ExitCode']}" for container in found
        }

    def kept(self) -> list[str]:
        """Containers, volumes and networks of this project that exist."""
        label = f"label=com.docker.compose.project={self.name}"
        kinds = (["ps", "--all"], ["volume", "ls"], ["network", "ls"])
        outputs = [self._call(["docker", *kind, "--quiet", "--filter", label]) for kind in kinds]
        assert all(output.returncode == 0 for output in outputs)
        return [line for output in outputs for line in output.stdout.split()]


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    run_last_in_file(items, "test_board_switched_to_secure_mode_stays_secured")
    run_last_in_file(items, "test_getting_started_works_with_compose")


@pytest.fixture(scope="session")
def engine() -> Iterator[None]:
    """A Docker engine that answers, with Compose v2; skips with the reason when there is none."""
    for command in (["docker", "info", "--format", "{{.ServerVersion}}"], ["docker", "compose", "version", "--short"]):
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        except FileNotFoundError:
            pytest.skip("no Docker engine: there is no program docker")
        if done.returncode != 0:
            pytest.skip(f"no Docker engine: `{' '.join(command[:2])}` says {done.stderr.strip()[:200]}")
    yield
    remove_images(f"board-*-{os.getpid()}")
    remove_images(f"board-*-{os.getpid()}-*")


def remove_images(project_pattern: str) -> None:
    """Remove the tags that these projects have built. The layers stay in the build cache."""
    listing = ["docker", "image", "ls", "--format", "{{.Repository}}:{{.Tag}}", f"board/*:{project_pattern}"]
    if images := subprocess.check_output(listing, text=True, timeout=60).split():
        subprocess.run(["docker", "image", "rm", *images], capture_output=True, timeout=300, check=True)


def volumes() -> set[str]:
    """Return all volumes of the Docker engine, because anonymous volumes belong to no project."""
    done = subprocess.run(["docker", "volume", "ls", "--quiet"], capture_output=True, text=True, timeout=60, check=True)
    return set(done.stdout.split())


@pytest.fixture(scope="module")
def project(engine: None) -> Iterator[Project]:
    """Yield a project whose images are built and whose containers are running."""
    project = Project()
    before = volumes()
    try:
        project.run("up", "--build", "--wait", "--quiet-pull")
        yield project
    finally:
        project.run("down", "--volumes", "--timeout", "15")
        assert project.kept() == []
        assert volumes() - before == set()
