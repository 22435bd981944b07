"""The supervisor's fork servers, and of which of them a process is a copy (ADR 0060).

One has the libraries, and lasts as long as the board. While the board starts, each service also has one with its Django apps,
a copy of the first, and the brokers have one. Those end when all runs: their copies go on sharing memory, and a process that is
started again reads its code and settings anew.

Invariant: a fork server that fails costs only the saving. The process starts in the next best way.
"""

import json
import os
import select
import socket
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from typing import IO

from board_cli.deployment.layout import Layout, ProcessSpec
from board_cli.deployment.preloaded import MODULES
from board_cli.processes import fork_server, parenthood
from board_cli.processes.launching import Forked, Process, launch
from board_cli.waiting import wait_until

POLL_SECONDS = 0.02
# For the first copy, which waits for the imports, and for each later one.
FIRST_COPY_SECONDS, COPY_SECONDS = 60.0, 5.0
LOG = "fork-server.log"
# These are preloaded only for a board that sends traces.
TRACING_MODULES = ("opentelemetry.sdk.trace.export", "opentelemetry.exporter.otlp.proto.http.trace_exporter")


class ForkServer:
    """The supervisor's side of one `board_cli.processes.fork_server`. `check` raises an exception when a wait must end."""

    def __init__(self, check: Callable[[], None], start: Callable[[int], Process]) -> None:
        """Start the server, which imports its modules while the caller goes on.

        `start` gets the descriptor for its standard input. Raises OSError if it cannot be started.
        """
        self._check = check
        self._orders, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        try:
            with theirs:
                self.process = start(theirs.fileno())
        except BaseException:
            self._orders.close()
            raise
        self.has_worked = False

    def fork(self, spec: ProcessSpec, output: IO[bytes], stdin: int | None = None) -> Forked:
        """Fork a process that runs the script of `spec`. Raises OSError if the server has died, or does not respond in time."""
        command = spec.command if spec.command[0] == sys.executable else (sys.executable, *spec.command)
        order = json.dumps(asdict(fork_server.Order(list(command), str(spec.cwd), spec.env))).encode()
        reading, writing = os.pipe()
        with open(reading, "rb", buffering=0) as reply, parenthood.adopting():
            with open(writing, "wb"), open(os.devnull, "rb") as nothing:
                socket.send_fds(self._orders, [order], [nothing.fileno() if stdin is None else stdin, output.fileno(), writing])
            self._wait(reply)
            if not (pid := reply.read()):
                raise ChildProcessError("it made no copy")
        self.has_worked = True
        return Forked(int(pid))

    def _wait(self, reply: IO[bytes]) -> None:
        seconds = COPY_SECONDS if self.has_worked else FIRST_COPY_SECONDS
        # `select` does the sleeping, so that the reply ends the wait at once.
        if not wait_until(lambda: select.select([reply], [], [], POLL_SECONDS)[0], seconds, 0, self._check):
            raise TimeoutError(f"no answer within {seconds:g} s")

    def close(self) -> None:
        """End it. It has nothing to finish, and its copies go on."""
        self.process.kill()
        self.process.wait()
        self._orders.close()


class Forks:
    """Starts and ends the fork servers of one board, and forks each process from the server that suits it best.

    `modules` are the libraries that the long-lived fork server imports.
    """

    def __init__(
        self, layout: Layout, check: Callable[[], None], say: Callable[[str], None], modules: tuple[str, ...] = MODULES
    ) -> None:
        self._layout, self._check, self._say, self._modules = layout, check, say, modules
        self._is_possible = parenthood.can_adopt()
        self._lasting: ForkServer | None = None
        # By what they have loaded.
        self._passing: dict[tuple[str, ...], ForkServer] = {}

    @property
    def pid(self) -> int | None:
        """Of the one that lasts; None unless it runs."""
        return self._lasting.process.pid if self._lasting is not None and self._lasting.process.poll() is None else None

    def begin(self) -> None:
        """Start the long-lived fork server, where the platform allows one. Raises OSError if it cannot be started."""
        if self._is_possible:
            self._revive()

    def prepare(self, specs: Sequence[ProcessSpec]) -> None:
        """Start a fork server for each value of `shares` that several specs have. Raises OSError if one cannot be started."""
        if not self._is_possible:
            return
        counts = Counter(spec.shares for spec in specs)
        for shares, spec in {spec.shares: spec for spec in specs if spec.shares and counts[spec.shares] > 1}.items():
            self._passing[shares] = self._start(replace(spec, shares=()), *shares)

    def fork(self, spec: ProcessSpec, output: IO[bytes], stdin: int | None = None) -> Forked | None:
        """A copy that runs the script of `spec`; None when there can be none."""
        if spec.shares in self._passing:
            try:
                return self._passing[spec.shares].fork(spec, output, stdin)
            except OSError:  # an invalid setting, for instance, which the process will name itself
                self._passing.pop(spec.shares).close()
        if not (spec.forked and self._is_possible):
            return None
        try:
            return self._revive().fork(spec, output, stdin)
        except OSError as error:
            # One that never worked would only make every start slower.
            self._is_possible = self._lasting is not None and self._lasting.has_worked
            self._end_lasting()
            log = self._layout.log_directory / LOG
            self._say(f"{spec.name} starts without the fork server, and takes more memory: {error}; log: {log}")
            return None

    def settle(self) -> None:
        """The board has started."""
        while self._passing:
            self._passing.popitem()[1].close()

    def close(self) -> None:
        self.settle()
        self._end_lasting()

    def _revive(self) -> ForkServer:
        if self._lasting is None or self.pid is None:
            self._end_lasting()
            like = ProcessSpec("fork server", (), self._layout.data, self._layout.python_env(), 0, 0)
            is_traced = like.env.get("OTEL_EXPORTER_OTLP_ENDPOINT") or like.env.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
            self._lasting = self._start(like, *self._modules, *(TRACING_MODULES if is_traced else ()))
        return self._lasting

    def _end_lasting(self) -> None:
        if self._lasting is not None:
            self._lasting.close()
            self._lasting = None

    def _start(self, like: ProcessSpec, *arguments: str) -> ForkServer:
        """With the directory and the variables of `like`, and as a copy if that may be one."""
        # A copy's command line has to fit into that of its server.
        room = " " * len(os.fsencode(" ".join(like.command)))
        spec = replace(like, command=(sys.executable, *fork_server.PROGRAM, *arguments, room))
        with (self._layout.log_directory / LOG).open("ab") as log:
            return ForkServer(self._check, lambda stdin: launch(spec, log, self.fork, stdin))
