"""One process of the board: starting it, checking that it is ready and not frozen, sending signals, and noticing its end.

It has its own session, so Ctrl-C reaches only the supervisor. On Linux it dies with the supervisor, even after `kill -9`.
"""

import contextlib
import http.client
import json
import os
import signal
import socket
import subprocess
import time
from pathlib import Path
from urllib.parse import urlsplit

from board_cli.deployment.ports import HOST
from board_cli.deployment.process_spec import STOP_TIMEOUT_SECONDS, ProcessSpec
from board_cli.deployment.state import ProcessState
from board_cli.running.processes.launching import Fork, Process, launch
from board_cli.running.processes.liveness import LivenessProbe
from board_cli.running.processes.restart_schedule import RestartSchedule

READY_PROBE_TIMEOUT_SECONDS = 2.0
STACK_DUMP_SECONDS = 1.0
LOG_TAIL_LINES = 8
LOG_TAIL_BYTES = 16 * 1024
REFUSED_STATUS = 2  # The exit status of a service with an invalid environment variable; the next start would end the same way.


class Child:
    """One process of the board through all its restarts."""

    def __init__(self, spec: ProcessSpec, log_path: Path, fork: Fork | None = None) -> None:
        self.spec = spec
        self.log_path = log_path
        self.state = ProcessState(spec.name)
        self.restart = RestartSchedule()
        self.process: Process | None = None
        self.started_at = 0.0
        self.problem = ""  # What its /readyz reported as missing at the last `is_ready`, if anything.
        self._fork = fork  # Starts the process from a fork server; with None it is started as a new program.
        self._log_begins = 0  # Where the lines of the last start begin in the log, which earlier starts share.
        self._liveness: LivenessProbe | None = None
        self._kill_at: float | None = None  # After `ask_to_end`: when it is killed, by time.monotonic().

    def start(self) -> None:
        """Start the process. Raises OSError if the program or the log file cannot be opened."""
        self.spec.cwd.mkdir(parents=True, exist_ok=True)
        with self.log_path.open("ab") as log:
            self._log_begins = log.tell()
            self.process = launch(self.spec, log, self._fork)
        self.started_at = time.monotonic()
        self.restart.due_at = None
        self.problem = ""
        self.state.status, self.state.pid = "starting", self.process.pid
        if self._liveness is not None:
            self._liveness.close()
        may_have_debugger = self.spec.env.get("BOARD_DEBUG") == "on"  # An IDE's debugger stops all threads at a breakpoint.
        self._liveness = LivenessProbe(self.spec.liveness_port) if self.spec.liveness_port and not may_have_debugger else None

    def is_ready(self) -> bool:
        """Return whether the process, and each part that runs in it, is ready. It updates `problem`."""
        for spec in (self.spec, *self.spec.parts):
            is_ready, self.problem = _readiness(spec)
            if not is_ready:
                return False
        return True

    def mark_ready(self) -> None:
        self.state.status, self.restart.failed_starts = "ready", 0

    def mark_crashed(self) -> None:
        """Schedule its restart with back-off."""
        self.restart.after_crash(time.monotonic() - self.started_at, was_ready=self.state.status == "ready")
        self.state.status, self.state.pid = "restarting", None
        self.state.restarts += 1

    def is_frozen(self) -> bool:
        """Return whether it is a worker that should be running, but has stopped responding. Call this regularly."""
        should_run = self.state.status in ("starting", "ready")
        return should_run and self._liveness is not None and self._liveness.is_frozen()

    def kill_with_stack_dump(self) -> None:
        """Have the process write the stacks of its threads to its log, and kill it."""
        self.signal(signal.SIGUSR2)  # `servicekit.runtime.command_line` handles this even while another thread holds the GIL.
        self.signal(signal.SIGCONT)
        self.ends_within(STACK_DUMP_SECONDS)

    def end_of(self) -> str | None:
        """Describe how the process exited. Return None while it runs, or if it was never started."""
        code = self.process.poll() if self.process is not None else None
        if code is None:
            return None
        return f"killed by {signal.Signals(-code).name}" if code < 0 else f"exit status {code}"

    @property
    def refused(self) -> bool:
        """Return whether it ended because of an invalid setting."""
        return self.process is not None and self.process.poll() == REFUSED_STATUS

    def signal(self, number: int) -> None:
        if self.process is not None and self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS answers EPERM for a group that has exited.
                os.killpg(self.process.pid, number)

    def ask_to_end(self) -> None:
        """Begin a graceful shutdown without waiting for it, and forget earlier crashes. The process need not be running."""
        self.state.status, self.restart.failed_starts = "stopping", 0
        if not self.is_asked_to_end:  # A second signal would cut the shutdown short.
            self._kill_at = time.monotonic() + STOP_TIMEOUT_SECONDS
            self.signal(signal.SIGTERM)
            self.signal(signal.SIGCONT)

    @property
    def is_asked_to_end(self) -> bool:
        return self._kill_at is not None

    def kill_if_shutdown_is_late(self) -> None:
        if self._kill_at is not None and time.monotonic() >= self._kill_at:
            self.signal(signal.SIGKILL)

    def restart_after_shutdown(self) -> None:
        self._kill_at = None
        self.restart.at_once()

    def ends_within(self, seconds: float) -> bool:
        """Wait for the process to exit. On timeout, kill it and return False."""
        if self.process is None:
            return True
        try:
            self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.signal(signal.SIGKILL)
            self.process.wait()
            return False
        return True

    def log_tail(self, count: int = LOG_TAIL_LINES) -> str:
        """Return the last log lines since its last start, indented."""
        try:
            with self.log_path.open("rb") as log:
                size = log.seek(0, os.SEEK_END)
                # A rotation or the purge of deleted content may have truncated the log since the start.
                log.seek(max(self._log_begins if self._log_begins <= size else 0, size - LOG_TAIL_BYTES))
                lines = log.read().decode(errors="replace").splitlines()
        except OSError:
            return ""
        return "\n".join(f"    {line}" for line in lines[-count:])


def _readiness(spec: ProcessSpec) -> tuple[bool, str]:
    """Return whether its readiness URL responds with success, and its problems. Without a URL, an open port is enough."""
    try:
        if spec.ready_url is None:
            with socket.create_connection((HOST, spec.port), timeout=READY_PROBE_TIMEOUT_SECONDS):
                return True, ""
        # `board_cli.deployment.loopback` is not used, because requests would take a quarter of the supervisor's memory.
        url = urlsplit(spec.ready_url)
        with contextlib.closing(http.client.HTTPConnection(url.netloc, timeout=READY_PROBE_TIMEOUT_SECONDS)) as connection:
            connection.request("GET", url.path)
            with connection.getresponse() as response:
                return response.status < http.client.BAD_REQUEST, _problems_in(response.read())
    except (OSError, http.client.HTTPException):
        return False, ""


def _problems_in(body: bytes) -> str:
    try:
        return "; ".join(json.loads(body)["problems"].values())
    except (ValueError, LookupError, TypeError, AttributeError):
        return ""
