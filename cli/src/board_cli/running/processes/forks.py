"""Manages the fork servers of the supervisor (`./board up`), which save memory by forking after the imports (ADR 0060).

A fork server imports modules once, and its forks share that memory. The main server has the libraries, and runs as long as the
board. During startup there is also a server for the brokers and, forked from the main server, one for each service; a spec's
`shares` lists what such a server preloads. These startup servers then end: their processes keep sharing memory, and a restarted
process rereads its code and settings. If a server fails, the process is forked from the main server or started as a new program.
"""

import contextlib
import json
import os
import select
import socket
import sys
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from typing import IO

from board_cli.deployment.environments import python_variables
from board_cli.deployment.layout import Layout
from board_cli.deployment.preloaded import MODULES
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.running.processes import fork_server, parenthood, sources
from board_cli.running.processes.launching import Forked, Process, launch
from board_cli.services import IN_CHECKOUT, ROOT
from board_cli.waiting import wait_until

POLL_SECONDS = 0.02
# The timeouts for the first fork, which waits for the imports, and for each later one.
FIRST_FORK_SECONDS, FORK_SECONDS = 60.0, 5.0
LOG = "fork-server.log"
# These are preloaded only for a board that sends traces.
TRACING_MODULES = ("opentelemetry.sdk.trace.export", "opentelemetry.exporter.otlp.proto.http.trace_exporter")


class ForkServer:
    """The supervisor's handle on one `board_cli.running.processes.fork_server` process. `check` may raise to cancel a wait."""

    def __init__(self, check: Callable[[], None], start: Callable[[int], Process]) -> None:
        """Start the server without waiting for its imports. `start` gets the descriptor for its stdin. Raises OSError."""
        self._check = check
        self._socket, server_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        try:
            with server_end:
                self.process = start(server_end.fileno())
        except BaseException:
            self._socket.close()
            raise
        self.has_worked = False  # Whether it has forked a process yet.

    def fork(self, spec: ProcessSpec, output: IO[bytes], stdin: int | None = None, errors: IO[bytes] | None = None) -> Forked:
        """Fork a process that runs the script of `spec`. Raises OSError if the server has died, or does not respond in time."""
        command = spec.command if spec.command[0] == sys.executable else (sys.executable, *spec.command)
        request = json.dumps(asdict(fork_server.ForkRequest(list(command), str(spec.cwd), spec.env))).encode()
        read_end, write_end = os.pipe()
        # The forked process writes its pid into the pipe. `adopting` makes the supervisor its parent (a Linux subreaper).
        with open(read_end, "rb", buffering=0) as reply, parenthood.adopting():
            with open(write_end, "wb"), open(os.devnull, "rb") as null:  # Closing our write end lets the read see EOF.
                streams = [null.fileno() if stdin is None else stdin, output.fileno(), (errors or output).fileno()]
                socket.send_fds(self._socket, [request], [*streams, write_end])
            self._wait(reply)
            if not (pid := reply.read()):
                raise ChildProcessError("it made no copy")
        self.has_worked = True
        return Forked(int(pid))

    def _wait(self, reply: IO[bytes]) -> None:
        seconds = FORK_SECONDS if self.has_worked else FIRST_FORK_SECONDS
        # The pause of `wait_until` is 0: `select` sleeps instead, so that the reply ends the wait at once.
        if not wait_until(lambda: select.select([reply], [], [], POLL_SECONDS)[0], seconds, 0, self._check):
            raise TimeoutError(f"no answer within {seconds:g} s")

    def close(self) -> None:
        """Kill the server. The processes that it has forked keep running."""
        self.process.kill()
        self.process.wait()
        self._socket.close()


class Forks:
    """Manages a board's fork servers, and forks each process from the best one. The main server imports `modules`."""

    def __init__(
        self, layout: Layout, check: Callable[[], None], say: Callable[[str], None], modules: tuple[str, ...] = MODULES
    ) -> None:
        self._layout, self._check, self._say, self._modules = layout, check, say, modules
        self._can_fork = parenthood.can_adopt()
        self._refreshed_ns = time.time_ns()
        self._main_server: ForkServer | None = None
        self._startup_servers: dict[tuple[str, ...], ForkServer] = {}  # Keyed by their arguments, which are a spec's `shares`.

    @property
    def pid(self) -> int | None:
        """The process id of the main server, or None if it is not running."""
        server = self._main_server
        return server.process.pid if server is not None and server.process.poll() is None else None

    def begin(self) -> None:
        """Start the main server, where the platform allows one. Raises OSError if it cannot be started."""
        if self._can_fork:
            self._ensure_main_server()

    def refresh(self) -> None:
        """Replace the main server if a library of the checkout has changed, because its forks would run the old code."""
        now_ns = time.time_ns()
        if IN_CHECKOUT and sources.changed_since(ROOT.glob("libs/*/src"), self._refreshed_ns):
            self._refreshed_ns = now_ns
            self._end_main_server()
            self._can_fork = parenthood.can_adopt()  # The change may have mended what made the last server fail.
            with contextlib.suppress(OSError):  # `fork` tries again, and reports it.
                self.begin()

    def prepare(self, specs: Sequence[ProcessSpec]) -> None:
        """Start a fork server for each value of `shares` that several specs have. Raises OSError if one cannot be started."""
        if not self._can_fork:
            return
        counts = Counter(spec.shares for spec in specs)
        templates = {spec.shares: spec for spec in specs if spec.shares and counts[spec.shares] > 1}
        for shares, spec in templates.items():  # The server itself gets no `shares`, so it is not forked from a startup server.
            self._startup_servers[shares] = self._start(replace(spec, shares=()), *shares)

    def fork(self, spec: ProcessSpec, output: IO[bytes], stdin: int | None = None) -> Forked | None:
        """Fork a process that runs the script of `spec`. Return None if no server can do that."""
        if spec.shares in self._startup_servers:
            try:
                return self._startup_servers[spec.shares].fork(spec, output, stdin)
            except OSError:  # Fall back silently: the cause may be an invalid setting, which the process will report itself.
                self._startup_servers.pop(spec.shares).close()
        if not (spec.forked and self._can_fork):
            return None
        try:
            return self._ensure_main_server().fork(spec, output, stdin)
        except OSError as error:
            # A server that never worked is not tried again, because it would only slow down every start.
            self._can_fork = self._main_server is not None and self._main_server.has_worked
            self._end_main_server()
            log = self._layout.paths.log_directory / LOG
            self._say(f"{spec.name} starts without the fork server, and takes more memory: {error}; log: {log}")
            return None

    def close_startup_servers(self) -> None:
        while self._startup_servers:
            self._startup_servers.popitem()[1].close()

    def close(self) -> None:
        self.close_startup_servers()
        self._end_main_server()

    def _ensure_main_server(self) -> ForkServer:
        if self._main_server is None or self.pid is None:
            self._end_main_server()
            template = ProcessSpec("fork server", (), self._layout.data, python_variables(), stage=0, port=0)
            is_traced = template.env.get("OTEL_EXPORTER_OTLP_ENDPOINT") or template.env.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
            self._main_server = self._start(template, *self._modules, *(TRACING_MODULES if is_traced else ()))
        return self._main_server

    def _end_main_server(self) -> None:
        if self._main_server is not None:
            self._main_server.close()
            self._main_server = None

    def _start(self, template: ProcessSpec, *arguments: str) -> ForkServer:
        """Start a server with the directory and environment of `template`, forked from the main server if `template.forked`."""
        # A forked process overwrites the command line that `ps` shows in place, so a blank argument reserves room for it.
        room = " " * len(os.fsencode(" ".join(template.command)))
        spec = replace(template, command=(sys.executable, *fork_server.PROGRAM, *arguments, room))
        with (self._layout.paths.log_directory / LOG).open("ab") as log:
            return ForkServer(self._check, lambda stdin: launch(spec, log, self.fork, stdin))
