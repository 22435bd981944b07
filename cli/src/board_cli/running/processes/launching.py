"""Starts a process either as a new program, or from a fork server, which takes less memory and time.

Either way it is a child of this process, has its own session, and on Linux dies with this process.
"""

import math
import os
import signal
import subprocess
from collections.abc import Callable
from typing import IO

from board_cli.deployment.process_spec import ProcessSpec
from board_cli.running.processes.parenthood import die_with_parent
from board_cli.waiting import attempts

POLL_SECONDS = 0.02


class Forked:
    """A process that a fork server has started, with the part of the `subprocess.Popen` interface that the supervisor uses."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.returncode: int | None = None

    def poll(self) -> int | None:
        if self.returncode is None:
            ended, status = os.waitpid(self.pid, os.WNOHANG)
            if ended:
                self.returncode = os.waitstatus_to_exitcode(status)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        seconds = math.inf if timeout is None else timeout
        for _ in attempts(seconds, POLL_SECONDS):
            if (code := self.poll()) is not None:
                return code
        raise subprocess.TimeoutExpired(f"process {self.pid}", seconds)

    def kill(self) -> None:
        if self.poll() is None:
            os.kill(self.pid, signal.SIGKILL)


Process = subprocess.Popen[bytes] | Forked
Fork = Callable[
    [ProcessSpec, IO[bytes], int | None], Forked | None
]  # The signature of `board_cli.running.processes.forks.Forks.fork`.


def launch(spec: ProcessSpec, output: IO[bytes], fork: Fork | None = None, stdin: int | None = None) -> Process:
    """Start the process with `fork`, or as a new program if that returns None. Raises OSError if the program cannot be run."""
    forked = fork(spec, output, stdin) if fork is not None else None
    return forked or subprocess.Popen(
        spec.command,
        cwd=spec.cwd,
        env=spec.env,
        stdin=subprocess.DEVNULL if stdin is None else stdin,
        stdout=output,
        stderr=subprocess.STDOUT,
        start_new_session=True,
        pass_fds=spec.descriptors,
        preexec_fn=die_with_parent(),  # noqa: PLW1509 - the supervisor has one thread
    )
