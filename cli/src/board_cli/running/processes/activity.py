"""Waits for a process that reports no progress, such as a database migration, for as long as it uses the processor."""

import time
from collections.abc import Callable
from os import sysconf
from pathlib import Path

from board_cli.running.processes.launching import Process
from board_cli.waiting import WORK_SECONDS_MAX, StallTimeout

POLL_SECONDS = 0.05
USER_TIME, SYSTEM_TIME = 11, 12  # Indexes of fields in /proc/PID/stat, counted after the program's name.


def wait_for_exit(
    process: Process, stall_seconds: float, check: Callable[[], object] = lambda: None, seconds_max: float = WORK_SECONDS_MAX
) -> bool:
    """Return whether the process has exited. Give up when it has been idle for `stall_seconds`, or after `seconds_max`.

    `check` is called repeatedly, and may raise to cancel. The caller kills a process that has not exited.
    """
    timeout = StallTimeout(stall_seconds, seconds_max)
    for _ in timeout.attempts(POLL_SECONDS, check):
        if process.poll() is not None:
            return True
        timeout.note(-_processor_seconds(process.pid))
    return False


def _processor_seconds(pid: int) -> int:
    """Return whole seconds, so that the timers of an idle process do not count. Without /proc, every process counts as busy."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return int(time.monotonic())
    return (int(fields[USER_TIME]) + int(fields[SYSTEM_TIME])) // sysconf("SC_CLK_TCK")
