"""Serves a service with several processes, which accept connections from the same sockets. This needs Linux (ADR 0180).

The first process forks the others, and serves too. They live and die together, so that a supervisor needs to know only the first:
the kernel kills the children when it dies, and it stops when a child ends. The fork comes before the application is loaded, so
each process has its own database connections, id lease and list of revoked tokens, as a replica has.
"""

import ctypes
import gc
import multiprocessing
import os
import signal
import socket
import sys
import threading
from contextlib import suppress
from multiprocessing.connection import Connection, wait

from django.conf import settings
from django.db import connections

from servicekit.config import debug_mode
from servicekit.runtime import heap
from servicekit.serving import server
from servicekit.telemetry import children as child_metrics
from servicekit.telemetry.process import observed, observed_child
from servicekit.worker.processes import STOP_TIMEOUT_SECONDS

PR_SET_PDEATHSIG = 1
START_TIMEOUT_SECONDS = 120.0
LOADED, SERVE = "loaded", "serve"  # What a child tells the parent at the start, and the parent's reply.


class ChildFailed(Exception):
    """One of the server's processes has not started, or has ended abnormally."""


class _Child:
    """The parent's handle of a forked process."""

    def __init__(self, sockets: list[socket.socket]) -> None:
        self._control, its_control = multiprocessing.Pipe()
        self._metrics, its_metrics = multiprocessing.Pipe()
        arguments = (os.getpid(), sockets, its_control, its_metrics)
        self.process = multiprocessing.get_context("fork").Process(target=_run_child, args=arguments)
        with its_control, its_metrics:
            self.process.start()

    def start_serving(self) -> None:
        """No request is answered before the parent is ready too, so that /readyz speaks for it. Raises ChildFailed."""
        with suppress(EOFError, ConnectionError):
            if self._control.poll(START_TIMEOUT_SECONDS) and self._control.recv() == LOADED:
                child_metrics.known.append(child_metrics.ChildMetrics(self._metrics))
                self._control.send(SERVE)
                return
        raise ChildFailed(f"the server's process {self.process.pid} has not started")


def serve_forked(host: str, port: int, process_count: int) -> None:
    """Serve with metrics and tracing until SIGTERM or SIGINT. Raises CannotListen or ChildFailed."""
    debug_mode.check_server(host)
    connections.close_all()
    gc.freeze()  # A collection would write to the pages that the processes share.
    with server.bound_sockets(host, port) as sockets:
        children: list[_Child] = []
        try:
            children.extend(_Child(sockets) for _ in range(process_count - 1))
            _run_parent(sockets, children)
        finally:
            for child in children:
                child.process.kill()
                child.process.join()
    for child in children:
        if child.process.exitcode != 0:
            raise ChildFailed(f"the server's process {child.process.pid} has ended with the status {child.process.exitcode}")


def _run_parent(sockets: list[socket.socket], children: list[_Child]) -> None:
    def stop_when_a_child_ends() -> None:
        wait([child.process.sentinel for child in children])
        if not stopping.is_set():
            os.kill(os.getpid(), signal.SIGTERM)

    def start_children() -> None:
        for child in children:
            child.start_serving()
        threading.Thread(target=stop_when_a_child_ends, name="children", daemon=True).start()

    def stop_children() -> None:
        stopping.set()
        for child in children:
            child.process.terminate()

    stopping = threading.Event()
    with observed("server"):
        server.serve(server.load_application(), sockets, on_start=start_children, on_stop=stop_children)
    for child in children:
        child.process.join(getattr(settings, "DRAIN_SECONDS", 0) + STOP_TIMEOUT_SECONDS + 1)


def _run_child(parent_pid: int, sockets: list[socket.socket], control: Connection, metrics: Connection) -> None:
    def wait_for_parent() -> None:
        control.send(LOADED)
        control.recv()

    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent_pid:  # The parent has died before that call, so no signal will come.
        sys.exit(1)
    heap.trim_periodically()  # Threads do not survive a fork.
    with observed_child("server", metrics):
        server.serve(server.load_application(), sockets, on_start=wait_for_parent)
    os._exit(0)  # An ordinary exit waits for all thread pools, and so for a request that hangs in one.
