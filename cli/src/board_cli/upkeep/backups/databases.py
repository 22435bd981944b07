"""Dumps and loads the services' databases, through subprocesses that run `manage.py dump_rows` and `load_rows`.

`dump_rows` first prints `ready`, or `empty` if the database was never migrated. It then obeys one command per line: `hold` blocks
writers and takes a snapshot (`held` or `busy`), `release` unblocks them (`released`, or `late` if the hold had timed out), and
`dump` prints the snapshot's rows. The subprocesses die with this process.

All readers of a backup must run at once to take snapshots of one moment. To keep that small, they are forks of one process, and
each loads its service's code only when its rows are wanted. On SQLite, that includes Django.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import IO

from board_cli.deployment.current import deployment
from board_cli.deployment.environments import python_variables
from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.errors import CliError, cause_in
from board_cli.running.processes import fork_server
from board_cli.running.processes.forks import ForkServer
from board_cli.running.processes.launching import Forked, launch
from board_cli.running.processes.parenthood import can_adopt, die_with_parent
from board_cli.services import Service
from board_cli.upkeep.backups.archive import CHUNK_BYTES
from board_cli.waiting import attempts

SNAPSHOT_TIMEOUT_SECONDS = 120.0
PAUSE_SECONDS = 1.0  # The pause between two attempts lets the blocked writers continue.
# What the readers of a backup share, on PostgreSQL and on SQLite. The rules of `board_cli.deployment.preloaded` apply.
READER_MODULES = ("django.db.backends.sqlite3.base", "servicekit.service.management.commands.dump_rows")
SQLITE_READER_MODULES = ("servicekit.runtime.command_line", "servicekit.runtime.sqlite_snapshot")


class _PipedFork(Forked):
    """A forked process with pipes, like those of `subprocess.Popen`."""

    def __init__(self, pid: int, stdin: IO[bytes], stdout: IO[bytes]) -> None:
        super().__init__(pid)
        self.stdin, self.stdout = stdin, stdout


class Database:
    """A running `manage.py dump_rows`, `load_rows` or `uploads`. Its methods raise CliError with its message if it fails."""

    def __init__(self, service: Service, process: "subprocess.Popen[bytes] | _PipedFork", errors: IO[bytes]) -> None:
        assert process.stdin is not None and process.stdout is not None
        self.name = service.name
        self.subject = f"the database of {service.name}"  # How error messages name it.
        self.is_of_consumer = bool(service.group)  # Whether the service fills it from Kafka events.
        self._process, self._errors = process, errors
        self._input, self._output = process.stdin, process.stdout

    def send(self, data: bytes) -> None:
        try:
            self._input.write(data)
            self._input.flush()
        except BrokenPipeError:
            raise self._failure() from None

    def line(self) -> bytes:
        line = self._output.readline()
        if not line.endswith(b"\n"):
            raise self._failure()
        return line

    def chunks(self, size: int) -> Iterator[bytes]:
        """Yield the next `size` bytes of the output."""
        while size:
            if not (chunk := self._output.read(min(size, CHUNK_BYTES))):
                raise self._failure()
            size -= len(chunk)
            yield chunk

    def dump(self, report: Callable[[int, int], None]) -> Iterator[bytes]:
        """Yield the rows of the snapshot, and call `report` with the number of lines done and the total."""
        self.send(b"dump\n")
        header = self.line()
        done, total = 0, json.loads(header)["rows"]
        yield header
        while chunk := self._output.read(CHUNK_BYTES):
            done += chunk.count(b"\n")
            report(done, total)
            yield chunk
        self.finish()

    def finish(self) -> None:
        """Close the input, and wait for the process to exit."""
        with suppress(BrokenPipeError):
            self._input.close()
        if self._process.wait() != 0:
            raise self._failure()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def _failure(self) -> CliError:
        status = self._process.wait()
        self._errors.seek(0)
        output = self._errors.read().decode(errors="replace").strip()
        why = cause_in(output) if output else f"its process ended with status {status}"
        why = why.removeprefix("django.core.exceptions.ImproperlyConfigured: ")
        remedies = [remedy for phrase, remedy in deployment().database_remedies.items() if phrase in why]
        return CliError("; ".join([f"{self.subject}: {why}", *remedies]))


@contextmanager
def started(layout: Layout, service: Service, *arguments: str, env: dict[str, str] | None = None) -> Iterator[Database]:
    """Run the service's manage.py during the block."""
    with tempfile.TemporaryFile() as errors:
        process = subprocess.Popen(
            layout.manage(*arguments),
            cwd=service.directory,
            env=layout.service_env(service) | (env or {}),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            start_new_session=True,  # Ctrl-Z must not suspend it while it blocks the database's writers.
            preexec_fn=die_with_parent(),  # noqa: PLW1509 - it takes no lock
        )
        try:
            yield Database(service, process, errors)
        finally:
            process.kill()
            with suppress(BrokenPipeError), process:  # closes its pipes, and waits for it
                pass


@contextmanager
def readers(layout: Layout, services: Iterable[Service]) -> Iterator[list[Database]]:
    """Run each service's `manage.py dump_rows` during the block. They are forked where the platform allows it."""
    shared_modules = SQLITE_READER_MODULES if deployment().has_database_files else READER_MODULES
    command = (sys.executable, *fork_server.PROGRAM, *shared_modules)
    spec = ProcessSpec("fork server", command, Path("/"), python_variables(), stage=0, port=0)
    with ExitStack() as stack:
        if can_adopt():
            # If the server fails, its output is not needed: the reader then starts as a new program, and reports the cause.
            with (
                open(os.devnull, "wb") as null,
                closing(ForkServer(lambda: None, lambda stdin: launch(spec, null, stdin=stdin))) as server,
            ):
                databases = [stack.enter_context(_forked_reader(layout, service, server)) for service in services]
        else:
            databases = [stack.enter_context(started(layout, service, "dump_rows")) for service in services]
        yield databases


@contextmanager
def _forked_reader(layout: Layout, service: Service, server: ForkServer) -> Iterator[Database]:
    spec = ProcessSpec(service.name, layout.manage("dump_rows"), service.directory, layout.service_env(service), stage=0, port=0)
    with ExitStack() as stack:
        (its_input, orders), (responses, its_output) = _pipe(stack), _pipe(stack)
        errors = stack.enter_context(tempfile.TemporaryFile())
        try:
            with its_input, its_output:
                process = _PipedFork(server.fork(spec, its_output, its_input.fileno(), errors).pid, orders, responses)
        except OSError:
            database = stack.enter_context(started(layout, service, "dump_rows"))
        else:
            database = Database(service, process, errors)
            stack.callback(database.kill)
        yield database


def _pipe(stack: ExitStack) -> tuple[IO[bytes], IO[bytes]]:
    """Return the ends for reading and for writing. The latter has no buffer, so closing it cannot raise BrokenPipeError."""
    read_end, write_end = os.pipe()
    return stack.enter_context(open(read_end, "rb")), stack.enter_context(open(write_end, "wb", buffering=0))


def take_snapshots(databases: list[Database]) -> list[Database]:
    """Make the databases take snapshots of the same moment, and return those that did.

    The databases of consumers that have never started are left out. Raises CliError if one stays locked until the timeout.
    """
    greetings = _responses(databases)  # Without a command, this reads each first line: `ready` or `empty`.
    databases = [database for database in databases if not (database.is_of_consumer and greetings[database.name] == b"empty\n")]
    for _ in attempts(SNAPSHOT_TIMEOUT_SECONDS, PAUSE_SECONDS):
        hold_responses = _responses(databases, b"hold\n")
        if set(_responses(databases, b"release\n").values()) == {b"released\n"}:  # All were blocked at the same time.
            return databases
    busy_names = ", ".join(name for name, response in hold_responses.items() if response != b"held\n") or "the services"
    raise CliError(
        f"for {SNAPSHOT_TIMEOUT_SECONDS:.0f} s, long transactions have kept the database of {busy_names} locked; "
        "try again when the import, migration or other program has ended"
    )


def _responses(databases: list[Database], command: bytes = b"") -> dict[str, bytes]:
    """Send the command to all databases, and only then read their responses."""
    for database in databases:
        database.send(command)
    return {database.name: database.line() for database in databases}
