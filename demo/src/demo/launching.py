"""The two ways to start a process: as a program of its own, or as a copy of the fork server, which takes less memory and time.

Invariants: either way it is a child of this process, has a session of its own, and on Linux dies with this process. A fork
server that fails costs only the saving: the process starts as a program, and the next one gets a new server,
unless this one never worked.
"""

import json
import os
import select
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import asdict
from typing import IO

from demo import parenthood
from demo.fork_server import Order
from demo.layout import Layout, ProcessSpec
from demo.preloaded import MODULES

POLL_SECONDS = 0.02
# For the first copy, which waits for the imports, and for each later one.
FIRST_COPY_SECONDS, COPY_SECONDS = 60.0, 5.0


class Forked:
    """A copy of the fork server, with the part of `subprocess.Popen` that the supervisor uses."""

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
        began = time.monotonic()
        while (code := self.poll()) is None:
            if timeout is not None and time.monotonic() - began > timeout:
                raise subprocess.TimeoutExpired(f"process {self.pid}", timeout)
            time.sleep(POLL_SECONDS)
        return code

    def kill(self) -> None:
        if self.poll() is None:
            os.kill(self.pid, signal.SIGKILL)


Process = subprocess.Popen[bytes] | Forked


def launch(spec: ProcessSpec, output: IO[bytes], forks: "ForkServer | None" = None) -> Process:
    """Start it, as a copy if it may be one. OSError when the program cannot be run."""
    copy = forks.fork(spec, output) if forks is not None and spec.forked else None
    return copy or subprocess.Popen(
        spec.command,
        cwd=spec.cwd,
        env=spec.env,
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=subprocess.STDOUT,
        start_new_session=True,
        pass_fds=spec.descriptors,
        preexec_fn=parenthood.die_with_parent(),  # noqa: PLW1509 - the supervisor has one thread
    )


class ForkServer:
    """The supervisor's side of `demo.fork_server`. `check` raises an exception when a wait must end."""

    def __init__(
        self, layout: Layout, check: Callable[[], None], say: Callable[[str], None], modules: tuple[str, ...] = MODULES
    ) -> None:
        self._layout, self._check, self._say, self._modules = layout, check, say, modules
        self._log_path = layout.log_directory / "fork-server.log"
        self._process: Process | None = None
        self._orders: socket.socket | None = None
        self._is_possible = parenthood.can_adopt()
        # Whether the one that runs has made a copy.
        self._has_worked = False

    @property
    def pid(self) -> int | None:
        """None unless it runs."""
        return self._process.pid if self._process is not None and self._process.poll() is None else None

    def start(self) -> None:
        """Start it, unless it runs or this system cannot have one; it imports while the caller goes on. OSError."""
        if self.pid is not None or not self._is_possible:
            return
        self.close()
        self._orders, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs, self._log_path.open("ab") as log:
            command = (sys.executable, "-P", "-m", "demo.fork_server", str(theirs.fileno()), *self._modules)
            env, descriptors = self._layout.python_env(), (theirs.fileno(),)
            self._process = launch(
                ProcessSpec("fork server", command, self._layout.data, env, 0, 0, descriptors=descriptors), log
            )
        self._has_worked = False

    def fork(self, spec: ProcessSpec, output: IO[bytes]) -> Forked | None:
        """A copy that runs the script of `spec`; None when there can be none."""
        try:
            self.start()
            if self._orders is None:
                return None
            with parenthood.adopting():
                pid = self._order(self._orders, Order(list(spec.command), str(spec.cwd), spec.env), output)
        except OSError as error:
            self.close()
            self._is_possible = self._has_worked
            self._say(f"{spec.name} starts without the fork server, and takes more memory: {error}; log: {self._log_path}")
            return None
        self._has_worked = True
        return Forked(pid)

    def _order(self, orders: socket.socket, order: Order, output: IO[bytes]) -> int:
        """The process id of the copy. OSError."""
        reading, writing = os.pipe()
        with open(reading, "rb", buffering=0) as reply:
            with open(writing, "wb"):
                socket.send_fds(orders, [json.dumps(asdict(order)).encode()], [output.fileno(), writing])
            seconds = COPY_SECONDS if self._has_worked else FIRST_COPY_SECONDS
            deadline = time.monotonic() + seconds
            while not select.select([reply], [], [], POLL_SECONDS)[0]:
                self._check()
                if time.monotonic() > deadline:
                    raise TimeoutError(f"no answer within {seconds:g} s")
            if not (pid := reply.read()):
                raise ChildProcessError("it made no copy")
        return int(pid)

    def close(self) -> None:
        """End it. It has nothing to finish, and its copies go on."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
        if self._orders is not None:
            self._orders.close()
        self._process = self._orders = None
