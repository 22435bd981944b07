"""Runs a broker as a child process, which a test can stop, kill, restart on the same directory, or run out of disk space."""

import json
import os
import subprocess
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from types import TracebackType

from tinykraft.config.unknown import show_ignored
from tinykraft.testing import children
from tinykraft.testing.access import Access
from tinykraft.testing.directories import TemporaryDirectory
from tinykraft.testing.disk import throw_switch
from tinykraft.testing.faults.control import Faults
from tinykraft.testing.faults.table import FaultTable
from tinykraft.testing.ports import free_ports
from tinykraft.testing.security import Credentials, Security
from tinykraft.testing.settings import HOST, SETTINGS_VARIABLE, test_settings

# Environment variables that configure a broker. They are not passed on, since every broker would get the same values.
MEANT_FOR_OTHERS = ("KAFKA_", "CLUSTER_ID", "TINYKRAFT_METRICS")
START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 30.0
LOG_LINES_SHOWN = 40


class NotRunningError(AssertionError):
    """The broker was not started, or was stopped or killed. It extends AssertionError for callers that catch that."""


class BrokerProcess(Access):
    """One broker in a child process. Entering the context starts it; leaving stops it. It also ends if its parent is killed.

    ```python
    with BrokerProcess() as broker:
        print(broker.bootstrap_servers)
    ```

    `overrides` are broker settings. `directory` is kept afterwards, so a later broker finds its data; without it, a temporary one
    is used and removed. `port` 0 picks a free port. `cluster_id` is used if the directory has to be formatted. All brokers of a
    cluster must share one `faults_directory`. `security` secures all listeners.
    """

    def __init__(
        self,
        overrides: Mapping[str, str] | None = None,
        directory: Path | str | None = None,
        *,
        port: int = 0,
        cluster_id: str | None = None,
        faults_directory: Path | None = None,
        security: Security | Credentials | None = None,
    ) -> None:
        if faults_directory is None:  # Only a cluster passes this directory, and it warns once for all its nodes.
            show_ignored(overrides or ())  # Warns about settings that tinykraft ignores.
        self._temporary: TemporaryDirectory | None = None
        if directory is None:
            self._temporary = TemporaryDirectory(prefix="broker-")
            directory = self._temporary.name
        self.directory = Path(directory)
        super().__init__(security, self.directory)
        self.data = self.directory / "data"
        self.log_path = self.directory / "broker.log"
        self._disk_switch = self.directory / "disk-is-full"  # A one-byte flag file that the broker checks before writes.
        self._faults_directory = faults_directory or self.directory / "faults"
        self._overrides = overrides
        self._cluster_id = cluster_id
        self._process: subprocess.Popen[str] | None = None
        self._paused: subprocess.Popen[str] | None = None
        self._pausing = threading.Lock()
        self._host = HOST
        self.port = port or free_ports(1)[0]

    def __enter__(self) -> "BrokerProcess":
        return self.start()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.stop()
        if self._temporary is not None:
            self._temporary.cleanup()

    @property
    def bootstrap_servers(self) -> str:
        """The broker's address, as a value for `bootstrap.servers`."""
        return f"{self._host}:{self.port}"

    @property
    def settings(self) -> dict[str, str]:
        """The broker's settings, as in a server.properties. Apache Kafka can start with them on the same directory."""
        settings = test_settings(self.data, self.port, self._overrides)
        return settings if self.credentials is None else self.credentials.secure(settings)

    @property
    def running(self) -> bool:
        """Whether the process was started and has not ended."""
        return (process := self._process) is not None and process.poll() is None

    @property
    def paused(self) -> bool:
        """Whether the process is frozen by `pause`. It still counts as `running`."""
        return (process := self._paused) is not None and process.poll() is None

    @property
    def pid(self) -> int:
        """The process id. Raises NotRunningError if the broker was not started, or was stopped or killed."""
        return self._started_process().pid

    def _started_process(self) -> subprocess.Popen[str]:
        if (process := self._process) is None:
            raise NotRunningError("the broker is not running")
        return process

    def start(self) -> "BrokerProcess":
        """Start the broker and wait until it serves clients. A restart uses the same port and directory.

        Raises RuntimeError, with the end of the broker's log, if it does not start within a minute.
        """
        if not self._disk_switch.exists():
            self.free_disk()
        if self.credentials is not None:
            self.credentials.format(self.settings, self._cluster_id)
        command = ["-m", "tinykraft.testing.start", str(self._disk_switch), str(os.getpid()), str(self._faults_directory)]
        environment = {name: value for name, value in os.environ.items() if not name.startswith(MEANT_FOR_OTHERS)}
        environment[SETTINGS_VARIABLE] = json.dumps([f"{name}={value}" for name, value in self.settings.items()])
        if self._cluster_id is not None:
            environment["CLUSTER_ID"] = self._cluster_id
        with self.log_path.open("a", encoding="utf-8") as output:
            self._process = process = children.start_python(command, environment, stdout=subprocess.PIPE, stderr=output)
        host, self.port = self._ready_address(process)
        if "advertised.listeners" not in (self._overrides or {}):  # A test may advertise a name that only its containers know.
            self._host = host
        try:
            self._grant_first_rights()  # Creates the ACLs that `security` asks for, at the first start only.
        except BaseException:
            self.kill()
            raise
        return self

    def _ready_address(self, process: subprocess.Popen[str]) -> tuple[str, int]:
        """Wait for the line that says the broker is ready, and return the host and the port in it."""
        assert process.stdout is not None
        timer = threading.Timer(START_TIMEOUT_S, process.kill)
        timer.start()
        line = process.stdout.readline()
        timer.cancel()
        if not line.startswith("ready "):
            process.kill()
            process.wait()
            children.close_pipes(process)
            raise RuntimeError(f"the broker did not start; the end of its log:\n{self.log_tail()}")
        first_address = line.split()[1].split(",")[0]  # The line begins "ready HOST:PORT[,HOST:PORT...]".
        host, _, port = first_address.rpartition(":")
        return host, int(port)

    def log_tail(self) -> str:
        """Return the last lines of the broker's log output."""
        return "\n".join(self.log_path.read_text(encoding="utf-8").splitlines()[-LOG_LINES_SHOWN:])

    def stop(self) -> None:
        """Stop the broker with SIGTERM and wait. If it takes more than 30 seconds, kill it and raise RuntimeError."""
        self._end(children.ask_to_stop)

    def kill(self) -> None:
        """Kill the broker with SIGKILL, so that it closes nothing, and wait until it is gone."""
        self._end(subprocess.Popen.kill)

    def pause(self) -> None:
        """Freeze the broker with SIGSTOP. It does nothing until `resume`, but its connections stay open."""
        # Hold the shared file lock of fault injection until the broker has stopped, or it could freeze while holding that lock.
        with self._pausing, FaultTable(self._faults_directory).rules():
            process, was_paused = self._started_process(), self.paused
            self._paused = process
            children.pause(process, was_paused=was_paused)

    def resume(self) -> None:
        """Continue a paused broker with SIGCONT. This is harmless if it is running or has ended."""
        with self._pausing:
            if (process := self._process) is not None:
                children.resume(process)
            self._paused = None

    def faults(self) -> Faults:
        """Return a context manager in which the test can make the broker fail, delay or drop client requests."""
        return Faults(self._faults_directory)

    def fill_disk(self) -> None:
        """Simulate a full disk: the broker's writes fail with ENOSPC, even after a restart, until `free_disk`."""
        throw_switch(self._disk_switch, full=True)

    def free_disk(self) -> None:
        """Undo `fill_disk`. This is harmless if the disk was not full."""
        throw_switch(self._disk_switch, full=False)

    def mend(self) -> None:
        """Undo what a test has broken: free the disk, resume the broker, and start it if it has ended."""
        self.resume()
        self.free_disk()
        if not self.running:
            self.start()

    def _end(self, end: Callable[[subprocess.Popen[str]], None]) -> None:
        if (process := self._process) is None:
            return
        end(process)
        self.resume()  # A paused process cannot handle SIGTERM.
        try:
            process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise RuntimeError(
                f"the broker did not stop within {STOP_TIMEOUT_S} s; the end of its log:\n{self.log_tail()}"
            ) from None
        finally:
            # The process is forgotten only now, so that another thread can kill a broker that is slow to stop.
            if self._process is process:
                self._process = None
            children.close_pipes(process)
