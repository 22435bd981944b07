"""A board with a second replica of web, on SQLite or on PostgreSQL."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg
import requests
from board_cli.services import SERVICES
from peers.postgresql import postgresql
from running_board import ANSWER_TIMEOUT_SECONDS, COMMAND_TIMEOUT_SECONDS, EmbeddedBoard
from tinykraft.testing.ports import free_ports
from waiting import wait_until

START_SECONDS = 300
POSTGRESQL_CONNECTIONS = 200
# `up` always gives the services SQLite, so the commands run with other URLs in its place.
WITH_POSTGRESQL = """
import sys
from board_cli.__main__ import main
from board_cli.deployment.layout import Layout

server, usual = sys.argv.pop(1), Layout.service_env
Layout.service_env = lambda layout, service: usual(layout, service) | (
    {"DATABASE_URL": f"{server}/{service.package}"} if service.database else {}
)
sys.exit(main())
"""


class BoardOnPostgreSQL(EmbeddedBoard):
    server_url = ""

    def command(self, command: str, *arguments: str) -> list[str]:
        return [sys.executable, "-c", WITH_POSTGRESQL, self.server_url, *super().command(command, *arguments)[1:]]


@contextmanager
def _running(command: list[str], environment: dict[str, str], log: Path) -> Iterator["subprocess.Popen[bytes]"]:
    with log.open("w") as output, subprocess.Popen(command, env=environment, stdout=output, stderr=output) as process:
        try:
            yield process
        finally:
            process.terminate()
            process.wait(COMMAND_TIMEOUT_SECONDS)


@contextmanager
def board_on_postgresql(directory: Path) -> Iterator[EmbeddedBoard]:
    """Start a board whose services each have a database on one PostgreSQL server. Raises PostgresMissing."""
    board, log = BoardOnPostgreSQL(directory / "data", brokers=1), directory / "up.log"
    with ExitStack() as stack:
        stack.enter_context(board.reserved_ports)
        url = stack.enter_context(postgresql("board", POSTGRESQL_CONNECTIONS))
        with psycopg.connect(url, autocommit=True) as connection:
            for service in SERVICES.values():
                if service.database:
                    connection.execute(f'CREATE DATABASE "{service.package}"')
        board.server_url = url.rpartition("/")[0]
        # A detached supervisor would be a new program, which has the usual URLs.
        command = board.command("up", "--port-base", str(board.layout.port_base), "--brokers", "1")
        board.log_files.add("supervisor", log)
        supervisor = stack.enter_context(_running(command, board.environment, log))
        wait_until(lambda: "\nready\n" in log.read_text() or supervisor.poll() is not None, "the board", START_SECONDS)
        assert supervisor.poll() is None, log.read_text()
        yield board
        on_sqlite = [service.name for service in SERVICES.values() if board.layout.paths.database_file(service).exists()]
        assert not on_sqlite, f"a process of {on_sqlite} has used SQLite"


@contextmanager
def further_web(board: EmbeddedBoard, directory: Path, **variables: str) -> Iterator[str]:
    """Run another replica of web beside the board's own, and yield its URL once it is ready."""
    (port,) = free_ports(1)
    url, log = f"http://127.0.0.1:{port}", directory / f"web-{port}.log"
    # `run` gives a program the running board's settings, and not those of its own environment.
    assignments = [f"{name}={value}" for name, value in variables.items()]
    serving = ("python", "manage.py", "web", "--host", "127.0.0.1", "--port", str(port))
    board.log_files.add("web", log)
    with _running(board.command("run", "web", "env", *assignments, *serving), board.environment, log) as server:

        def is_ready() -> bool:
            assert server.poll() is None, log.read_text()
            try:
                return requests.get(f"{url}/readyz", timeout=ANSWER_TIMEOUT_SECONDS).ok
            except requests.ConnectionError:
                return False

        wait_until(is_ready, "a further replica of web")
        yield url
