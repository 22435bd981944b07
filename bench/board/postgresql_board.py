"""Runs the message board on PostgreSQL for benchmarks, and reads the CPU time of all its processes.

`./board up` itself always uses SQLite. Here each command runs with a `Layout` that names other databases.
"""

import os
import resource
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psycopg
from board_cli.services import SERVICES
from peers.postgresql import postgresql
from running_board import EmbeddedBoard

from bench.harness.usage import cpu_seconds, process_tree

DATABASES = [service.name for service in SERVICES.values() if service.database]
# Runs a command of `./board`. The first argument is the URL of the server.
COMMAND = """
import sys
from board_cli.__main__ import main
from board_cli.deployment.layout import Layout
server, service_env = sys.argv.pop(1), Layout.service_env
def with_postgresql(layout, service):
    return service_env(layout, service) | ({"DATABASE_URL": f"{server}/{service.name}"} if service.database else {})
Layout.service_env = with_postgresql
sys.exit(main())
"""


class PostgresqlBoard(EmbeddedBoard):
    """A board whose services use the local PostgreSQL server at the URL `server`, which names no database."""

    def __init__(self, data: Path, server: str) -> None:
        # Postpone the periodic consistency check between services, whose CPU time would distort the measurement.
        super().__init__(data, environment={"BOARD_COMPARE_SECONDS": "86400"})
        self.server = server
        with self.connect("postgres") as connection:
            (directory,) = connection.execute("SHOW data_directory").fetchone()
        self._postmaster = int(Path(directory, "postmaster.pid").read_text().split()[0])

    def command(self, command: str, *arguments: str) -> list[str]:
        return [sys.executable, "-P", "-c", COMMAND, self.server, command, "--data", str(self.layout.data), *arguments]

    def connect(self, database: str) -> psycopg.Connection:
        return psycopg.connect(f"{self.server}/{database}", autocommit=True)

    def cpu(self) -> Counter[str]:
        """Return the CPU seconds used so far, by process. `commands` are the children of this process that have ended."""
        used = Counter({"postgresql": _with_children(self._postmaster), "supervisor": cpu_seconds([self.supervisor_pid()])})
        for name, process in self.processes().items():
            assert process["pid"], f"{name} is not running:{self.logs()}"
            used["brokers" if name in self.broker_names() else name] += _with_children(process["pid"])
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        used["commands"] = usage.ru_utime + usage.ru_stime
        return used


def _with_children(pid: int) -> float:
    """Return the CPU seconds of a process and its children, also of those that have ended, as PostgreSQL's connections do."""
    for _ in range(100):
        # If a child or a thread ends meanwhile, the sum is taken again.
        with suppress(OSError):
            ended = _of_ended_children(pid)
            running = cpu_seconds(process_tree(pid))
            if ended == _of_ended_children(pid):
                return ended + running
    raise AssertionError(f"the CPU time of process {pid} cannot be read")


def _of_ended_children(pid: int) -> float:
    """Return cutime and cstime of proc_pid_stat(5), in seconds."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def postgresql_board() -> Iterator[PostgresqlBoard]:
    """Start an empty board and a PostgreSQL server for it. Both are removed at the end."""
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, postgresql("board", connections=100) as url:
        board = PostgresqlBoard(Path(directory, "data"), url.rpartition("/")[0])
        with board.connect("postgres") as connection:
            for name in DATABASES:
                connection.execute(f'CREATE DATABASE "{name}"')
        command = board.command("up", "--port-base", str(board.layout.port_base))
        with subprocess.Popen(command, env=board.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as up:
            try:
                assert "ready\n" in up.stdout, f"the board did not start:{board.logs()}"
                yield board
            finally:
                up.terminate()
                up.communicate()
