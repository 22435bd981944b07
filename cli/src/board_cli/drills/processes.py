"""How a drill (failure experiment) observes and interrupts the board's processes, under `./board up` and under Docker Compose.

A process has the name that `./board status` shows, such as "broker-2" or "popular worker". Every fault ends with its block, and
also if the drill dies: the supervisor undoes what the journal lists, and a container's parent process ends an expired lease.
"""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from board_cli.deployment import containers
from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.layout import Layout
from board_cli.deployment.loopback import probe
from board_cli.deployment.state import ProcessState, running_state
from board_cli.drills.journal import Journal
from board_cli.drills.process_log import ProcessLog
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.processes import container_parent
from board_cli.running.processes.parent_client import Parents
from board_cli.scaling.running import RunningCluster
from board_cli.scaling.spare import ComposeCluster

PROBE_SECONDS = 2.0


class Processes(Protocol):
    """Every method raises CliError if the board or the process's container has stopped."""

    def state(self, name: str) -> ProcessState: ...

    def end(self, name: str, number: signal.Signals) -> None:
        """Send SIGKILL or SIGTERM. The process is started again, unless it is held."""

    def held(self, name: str) -> AbstractContextManager[None]:
        """Keep the process from being restarted during the block."""

    def suspended(self, name: str) -> AbstractContextManager[None]:
        """Stop the process with SIGSTOP during the block."""

    def log(self, name: str) -> ProcessLog:
        """Return a reader of the lines that the process logs from now on."""

    def uses_database(self, name: str, owner: str) -> bool:
        """Return whether the process, which has no database of its own, has that of the service `owner` open."""

    def cluster(self) -> RunningCluster:
        """Return the handle with which `scaling.brokers` adds and removes a broker."""


@contextlib.contextmanager
def of(layout: Layout, journal: Journal) -> Iterator[Processes]:
    """Yield the access to this board's processes. The caller holds the drill lock."""
    if isinstance(layout, DrillLayout):
        with Parents() as parents:
            yield ContainerProcesses(layout, parents)
    else:
        yield SupervisedProcesses(layout, journal)


def running_pid(process: ProcessState) -> int:
    """Raises CliError if the process is not running."""
    if process.pid is None:
        raise CliError(f"{process.name} is not running; see {PROGRAM} status")
    return process.pid


class SupervisedProcesses:
    """The children of the supervisor on this machine, which are signalled directly."""

    def __init__(self, layout: Layout, journal: Journal) -> None:
        self._layout, self._journal = layout, journal

    def state(self, name: str) -> ProcessState:
        state = running_state(self._layout)
        if state is None:
            raise CliError("the board stopped during the drill")
        name = self._layout.process_of(name)
        return next(process for process in state.processes if process.name == name)

    def end(self, name: str, number: signal.Signals) -> None:
        os.kill(running_pid(self.state(name)), number)

    @contextlib.contextmanager
    def held(self, name: str) -> Iterator[None]:
        self._journal.hold(name)
        try:
            yield
        finally:
            self._journal.release(name)

    @contextlib.contextmanager
    def suspended(self, name: str) -> Iterator[None]:
        try:
            self._journal.suspend(running_pid(self.state(name)))
            yield
        finally:
            self._journal.resume()

    def log(self, name: str) -> ProcessLog:
        return ProcessLog(self._layout.paths.log_directory / f"{self._layout.process_of(name).replace(' ', '-')}.log")

    def uses_database(self, name: str, owner: str) -> bool:
        return has_open(running_pid(self.state(name)), self._layout.data / owner)

    def cluster(self) -> RunningCluster:
        return RunningCluster(self._layout)


def has_open(pid: int, directory: Path) -> bool:
    if not Path("/proc/self").exists() and (lsof := shutil.which("lsof")):  # as on macOS
        return bool(subprocess.run([lsof, "-t", "-a", "-p", str(pid), "+d", directory], capture_output=True, check=False).stdout)
    for link in Path(f"/proc/{pid}/fd").glob("*"):
        try:
            if Path(os.readlink(link)).is_relative_to(directory):
                return True
        except OSError:  # closed meanwhile
            continue
    return False


class ContainerProcesses:
    """The processes in other containers, which are reached through their parent processes."""

    def __init__(self, layout: DrillLayout, parents: Parents) -> None:
        self._layout, self._parents = layout, parents

    def state(self, name: str) -> ProcessState:
        """A service with replicas counts as running while any of them is."""
        replies = self._parents.ask(_service(name), container_parent.STATE).values()
        pid = next((reply["pid"] for reply in replies if reply["pid"]), None)
        return ProcessState(name, "held" if pid is None else "ready" if _is_ready(_service(name)) else "starting", pid)

    def end(self, name: str, number: signal.Signals) -> None:
        self._parents.ask(_service(name), container_parent.KILL if number == signal.SIGKILL else container_parent.TERMINATE)

    def held(self, name: str) -> AbstractContextManager[None]:
        return self._parents.lease(_service(name), container_parent.HOLD)

    def suspended(self, name: str) -> AbstractContextManager[None]:
        return self._parents.lease(_service(name), container_parent.SUSPEND)

    def log(self, name: str) -> ProcessLog:
        return ContainerLog(self._parents, _service(name))

    def uses_database(self, name: str, owner: str) -> bool:
        """All databases are in one PostgreSQL server, so any connection to it counts."""
        replies = self._parents.ask(_service(name), container_parent.STATE).values()
        return any(containers.POSTGRES_PORT in reply["remote_ports"] for reply in replies)

    def cluster(self) -> RunningCluster:
        return ComposeCluster(self._layout, self._parents)


class ContainerLog(ProcessLog):
    """What the replicas of a Compose service log after this object is created."""

    def __init__(self, parents: Parents, service: str) -> None:
        self._parents, self._service = parents, service
        self._ends = {address: reply["log_end"] for address, reply in parents.ask(service, container_parent.STATE).items()}

    def new_text(self) -> str:
        replies = [self._parents.ask_replica(self._service, at, container_parent.LOG, end) for at, end in self._ends.items()]
        return "\n".join(reply["text"] for reply in replies)


def _service(name: str) -> str:
    """Return the name of the Compose service that runs a process."""
    return name.replace(" ", "-")


def _is_ready(service: str) -> bool:
    """Probe a broker or a worker as the health check of its container does."""
    try:
        if service.endswith("-worker"):
            return probe(f"http://{service}:{containers.WORKER_PORT}/readyz", PROBE_SECONDS).ok
        with socket.create_connection((service, containers.BROKER_PORT), PROBE_SECONDS):
            return True
    except OSError:  # The exceptions of requests derive from OSError.
        return False
