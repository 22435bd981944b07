"""A whole board for black-box tests: either one that the test starts with `./board up`, or one that is already running.

Tests know a board only by its addresses, so the same tests run against tinykraft, Apache Kafka and containers. A running board is
named by BOARD_E2E_ARTICLE_URL and the like (one for each service), BOARD_E2E_BOOTSTRAP_SERVERS and BOARD_E2E_STAFF_TOKEN.
BOARD_E2E_STOP_ORIGINS and BOARD_E2E_START_ORIGINS are then shell commands that stop and start the web processes of the article
and comment services (the origins), and return when that is done.
"""

import json
import os
import random
import secrets
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import log_guard
import migrated_databases
import requests
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.running.processes.log_files import LogReader
from board_cli.services import ROOT, SERVICES
from expected_outages import START_AND_STOP, expect_change_of_brokers, expect_drill, expect_lost_data, expect_outage
from tinykraft.testing.ports import claim_all
from waiting import wait_until

ORIGINS = ("article", "comment")
# Who writes when nobody else is named.
AUTHOR = 1
# The people of tests and benchmarks sign up as members do, and then post faster than anybody can type.
NO_LIMITS = {"BOARD_POSTING_LIMITS": "off"}
# A club's nightly backup begins five minutes after the start. It would take CPU time, and hold the purge's lock.
OPEN_FORUM = {"BOARD_READING": "everybody", "BOARD_SIGN_UP": "open"}  # For a public board that guests read and testers join.
NO_BACKUPS = {"BOARD_BACKUPS": "off"}
ANSWER_TIMEOUT_SECONDS = 30.0
# Only tests that ask for more time than others reach it: three JVMs start slowly.
COMMAND_TIMEOUT_SECONDS = 900.0
# A token is valid for an hour.
TOKEN_REUSE_SECONDS = 600.0
# All ports of a board lie below those of outgoing connections (`tinykraft.testing.ports`). The range begins below the single
# ports that test clusters reserve, because a few thousand of those leave no block free that is large enough for a board.
PORT_BASES = range(10_100, 31_300, 30)


@dataclass
class RunningBoard:
    """The addresses of a board, and the people who use it: numbers that stand for accounts, made on first use."""

    urls: dict[str, str]
    bootstrap_servers: str
    # Number -> id and token.
    people: dict[int, tuple[str, str]] = field(default_factory=dict)

    def call(
        self,
        service: str,
        method: str,
        path: str,
        body: Any = None,
        *,
        by: int | None = None,
        headers: dict[str, str] | None = None,
        **query: Any,
    ) -> requests.Response:
        """Send a request as the person `by`, and return the response whatever its status. Writes default to AUTHOR."""
        by = AUTHOR if by is None and method != "GET" else by
        token = {"Authorization": f"Bearer {self.person(by)[1]}"} if by is not None else {}
        return self.ask(service, method, path, body, headers={**token, **(headers or {})}, **query)

    def ask(
        self, service: str, method: str, path: str, body: Any = None, *, headers: dict[str, str] | None = None, **query: Any
    ) -> requests.Response:
        """Send a request without adding a token."""
        url = f"{self.urls[service]}/v1/{path}"
        return requests.request(method, url, json=body, params=query, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)

    def page(self, path: str) -> str:
        """Return the HTML of a page."""
        answer = requests.get(f"{self.urls['web']}{path}", timeout=ANSWER_TIMEOUT_SECONDS)
        assert answer.ok, f"{path}: {answer.status_code}"
        return answer.text

    def made(self, service: str, method: str, path: str, body: Any = None, **more: Any) -> dict[str, Any]:
        """Like `call`, but assert success and return the JSON body."""
        answer = self.call(service, method, path, body, **more)
        assert answer.ok, f"{method} {path}: {answer.status_code} {answer.text}"
        return dict(answer.json()) if answer.content else {}

    def person(self, number: int) -> tuple[str, str]:
        """Id and token of somebody, who signs up when they are new."""
        if number not in self.people:
            account = {"name": f"tester-{secrets.token_hex(5)}", "password": secrets.token_urlsafe(12)}
            answer = self.ask("web", "POST", "accounts", account)
            assert answer.ok, f"sign-up: {answer.status_code} {answer.text}"
            self.people[number] = (answer.json()["id"], answer.json()["token"])
        return self.people[number]

    def staff_token(self) -> str:
        """Return the token of a member of staff."""
        return os.environ["BOARD_E2E_STAFF_TOKEN"]

    def new_board(self) -> str:
        """The id of a board without articles."""
        slug = f"test-{secrets.token_hex(5)}"
        headers = {"Authorization": f"Bearer {self.staff_token()}"}
        answer = self.ask("article", "POST", "boards", {"slug": slug, "name_ko": "시험", "name_en": "Test"}, headers=headers)
        assert answer.ok, f"a new board: {answer.status_code} {answer.text}"
        return str(answer.json()["id"])

    def post(self, title: str = "제목 title", board_id: str = "1", **more: Any) -> dict[str, Any]:
        """A new article."""
        return self.made("article", "POST", "articles", {"board_id": board_id, "title": title, "content": "본문 content"}, **more)

    def comment(self, article_id: str, parent_id: str | None = None) -> dict[str, Any]:
        return self.made("comment", "POST", "comments", {"article_id": article_id, "content": "댓글", "parent_id": parent_id})

    def like(self, article_id: str, user: int, method: str = "PUT") -> dict[str, Any]:
        return self.made("article", method, f"articles/{article_id}/likes/me", by=user)

    @contextmanager
    def origins_stopped(self) -> Iterator[None]:
        """Stop the web processes of the article and comment services during the block."""
        commands = [os.environ.get(f"BOARD_E2E_{what}_ORIGINS") for what in ("STOP", "START")]
        if not all(commands):
            # Without commands to stop them, only X-Source shows where a response comes from.
            yield
            return
        subprocess.run(str(commands[0]), shell=True, check=True, timeout=COMMAND_TIMEOUT_SECONDS)
        try:
            yield
        finally:
            subprocess.run(str(commands[1]), shell=True, check=True, timeout=COMMAND_TIMEOUT_SECONDS)


def given_board() -> RunningBoard | None:
    """Return the running board that the environment names, if any."""
    names = {service.name: f"BOARD_E2E_{service.variable}_URL" for service in SERVICES.values()}
    bootstrap_servers = os.environ.get("BOARD_E2E_BOOTSTRAP_SERVERS")
    if bootstrap_servers is None:
        return None
    return RunningBoard({service: os.environ[name].rstrip("/") for service, name in names.items()}, bootstrap_servers)


class LogFiles:
    """Reads what is added to the logs in a directory from now on, and to further files, also across their rotations."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._readers = {path: (path.stem, LogReader(path, tail=0)) for path in directory.glob("*.log")}

    def add(self, process: str, path: Path) -> None:
        """Also read the file to which a test sends the output of a process."""
        self._readers[path] = (process, LogReader(path))

    def new_lines(self) -> dict[str, list[str]]:
        for path in set(self._directory.glob("*.log")) - self._readers.keys():
            self.add(path.stem, path)
        lines: dict[str, list[str]] = {}
        for process, reader in self._readers.values():
            lines.setdefault(process, []).extend(reader.new_lines())
        return lines


class EmbeddedBoard(RunningBoard):
    """A board that the test itself starts and stops with `./board`, on its own data directory. `log_guard` judges its logs."""

    def __init__(
        self, data: Path, *, external_broker: str = "", brokers: int = BROKERS, environment: dict[str, str] | None = None
    ) -> None:
        self.layout, self.reserved_ports = _free_layout(data, external_broker, brokers)
        super().__init__(self.layout.urls(), self.layout.bootstrap_servers)
        # The processes of this interpreter's environment, whichever it is.
        self.environment = {**os.environ, "BOARD_VENV": sys.prefix, **NO_LIMITS, **NO_BACKUPS, **(environment or {})}
        if external_broker:
            self.environment["BOARD_BOOTSTRAP_SERVERS"] = external_broker
        self._staff_token, self._reuse_token_until = "", 0.0
        self.log_files = LogFiles(self.layout.paths.log_directory)
        log_guard.watch(self, self.log_files.new_lines, self.layout.paths.log_directory)

    def run(self, command: str, *arguments: str) -> "subprocess.CompletedProcess[str]":
        """Run `./board COMMAND --data … ARGUMENTS` and return the finished process, whatever its exit status."""
        if command == "up":  # the accounts or the keys may be others now
            self._reuse_token_until = 0.0
        elif command == "drill":
            expect_drill()
        elif command == "brokers":
            expect_change_of_brokers()
        elif command == "restore":  # A backup has no log, which the workers notice before `up` has republished it.
            expect_lost_data()
        elif command in ("stop", "restart"):
            for name in arguments:
                expect_outage(name)
        log_guard.read_directory(self.layout.paths.log_directory)  # `up`, `purge` and `reset` empty logs.
        done = subprocess.run(
            self.command(command, *arguments),
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_SECONDS,
            check=False,
        )
        if command in ("up", "down"):
            log_guard.read_directory(self.layout.paths.log_directory, *START_AND_STOP)
        return done

    def command(self, command: str, *arguments: str) -> list[str]:
        return [str(ROOT / "board"), command, "--data", str(self.layout.data), *arguments]

    def must(self, command: str, *arguments: str) -> str:
        """Like `run`, but assert success and return the output."""
        done = self.run(command, *arguments)
        assert done.returncode == 0, f"./board {command} ended with {done.returncode}:\n{done.stdout}{done.stderr}{self.logs()}"
        return done.stdout

    def up(self, *options: str) -> None:
        self.must("up", "--detach", "--port-base", str(self.layout.port_base), "--brokers", str(self.layout.brokers), *options)

    def down(self) -> None:
        self.must("down")

    def staff_token(self) -> str:
        """It is reused for a while, because the command starts two Python programs."""
        if time.monotonic() >= self._reuse_token_until:
            self._staff_token = self.must("token", "tester-staff", "--staff").strip()
            self._reuse_token_until = time.monotonic() + TOKEN_REUSE_SECONDS
        return self._staff_token

    def supervisor_pid(self) -> int:
        return int(json.loads(self.layout.paths.state_file.read_text())["pid"])

    def processes(self) -> dict[str, dict[str, Any]]:
        """Name -> what the supervisor says of it: status, pid, restarts."""
        state = json.loads(self.layout.paths.state_file.read_text())
        return {process["name"]: process for process in state["processes"]}

    def pid(self, name: str) -> int:
        wait_until(lambda: self.processes()[name]["pid"], f"a process {name}")
        return int(self.processes()[name]["pid"])

    def kill(self, name: str) -> None:
        expect_outage(name)
        os.kill(self.pid(name), signal.SIGKILL)

    def broker_names(self) -> list[str]:
        return [self.layout.broker_name(broker_id) for broker_id in self.layout.broker_ids]

    def wait_ready(self) -> None:
        """Until all that were restarted are ready again."""
        wait_until(lambda: all(process["status"] == "ready" for process in self.processes().values()), "all processes ready")

    @contextmanager
    def stopped(self, *names: str) -> Iterator[None]:
        """Pause these processes (SIGSTOP) during the block. They keep their ports and answer nothing."""
        for name in names:
            expect_outage(name)
        pids = [self.pid(name) for name in names]
        for pid in pids:
            os.killpg(pid, signal.SIGSTOP)  # A server may have several processes.
        try:
            yield
        finally:
            for pid in pids:
                os.killpg(pid, signal.SIGCONT)

    @contextmanager
    def origins_stopped(self) -> Iterator[None]:
        with self.stopped(*ORIGINS):
            yield

    def logs(self, lines: int = 15) -> str:
        """The ends of all logs, for a test that failed."""
        ends = []
        for path in sorted(self.layout.paths.log_directory.glob("*.log")):
            text = "\n".join(path.read_text(errors="replace").splitlines()[-lines:])
            ends.append(f"\n== {path.name}\n{text}")
        return "".join(ends)


@contextmanager
def embedded_board(
    data: Path,
    *,
    external_broker: str = "",
    brokers: int = BROKERS,
    environment: dict[str, str] | None = None,
    fresh: bool = False,
) -> Iterator[EmbeddedBoard]:
    """Start a board, and stop it when the block ends. A `fresh` one applies all migrations itself, as a user's does."""
    board = EmbeddedBoard(data, external_broker=external_broker, brokers=brokers, environment=environment)
    try:
        if not fresh:
            migrated_databases.copy_into(board.layout, board.environment)
        board.up()
        yield board
    finally:
        board.down()
        board.reserved_ports.close()


def _free_layout(data: Path, external_broker: str, brokers: int) -> tuple[Layout, ExitStack]:
    """Reserve a layout whose ports are all free. It is chosen at random, so that concurrent test runs rarely collide."""
    for port_base in random.SystemRandom().sample(PORT_BASES, len(PORT_BASES)):
        layout = Layout(data, port_base, external_broker, brokers)
        with suppress(OSError):
            return layout, claim_all([*layout.ports(), *layout.port_numbers.service_metrics_ports().values()])
    raise AssertionError("no free ports for a board")
