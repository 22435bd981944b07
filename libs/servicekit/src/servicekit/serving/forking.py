"""Serves a service with several processes, over which the kernel spreads the connections. This needs Linux (ADR 0180).

The first process forks the others, and serves too. They live and die together, so that a supervisor needs to know only the first:
the kernel kills the children when it dies, and it stops when a child ends. The fork comes before the application is started, so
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
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from multiprocessing.connection import Connection, wait
from typing import Any, NamedTuple

from django.conf import settings
from django.db import connections

from servicekit.runtime import heap
from servicekit.serving.draining import DrainingServer
from servicekit.serving.server import log_address
from servicekit.telemetry import children as child_metrics
from servicekit.telemetry.process import observed, observed_child
from servicekit.worker.processes import STOP_TIMEOUT_SECONDS, bound

PR_SET_PDEATHSIG = 1
START_TIMEOUT_SECONDS = 120.0
LOADED, SERVE = "loaded", "serve"  # What a child tells the parent at the start, and the parent's reply.
LoadServer = Callable[[], DrainingServer]


class ChildFailed(Exception):
    """One of the server's processes has not started, or has ended abnormally."""


class _Address(NamedTuple):
    """Where to listen, and after how long to disconnect a client that acknowledges nothing."""

    family: socket.AddressFamily
    name: tuple[Any, ...]
    user_timeout_ms: int


class _Child:
    """The parent's handle of a forked process. `run` gets the child's ends of two pipes, as `control` and `metrics`."""

    def __init__(self, run: Callable[..., None]) -> None:
        self._control, its_control = multiprocessing.Pipe()
        self._metrics, its_metrics = multiprocessing.Pipe()
        pipes = {"control": its_control, "metrics": its_metrics}
        self.process = multiprocessing.get_context("fork").Process(target=run, kwargs=pipes)
        with its_control, its_metrics:
            self.process.start()

    def wait_until_loaded(self) -> None:
        """Raises ChildFailed."""
        with suppress(EOFError, ConnectionError):
            if self._control.poll(START_TIMEOUT_SECONDS) and self._control.recv() == LOADED:
                child_metrics.known.append(child_metrics.ChildMetrics(self._metrics))
                return
        raise ChildFailed(f"the server's process {self.process.pid} has not started")

    def start_serving(self) -> None:
        with suppress(ConnectionError):  # The parent soon notices that the child has ended.
            self._control.send(SERVE)


def serve_forked(
    load_server: LoadServer, bound_sockets: list[socket.socket], process_count: int, close: Callable[[], None] = lambda: None
) -> None:
    """Serve at the addresses of these sockets, with metrics and tracing, until SIGTERM or SIGINT.

    Each process calls `load_server`. A child runs no `atexit` function, and calls `close` in their place.
    Raises CannotListen or ChildFailed.
    """
    connections.close_all()
    gc.freeze()  # A collection would write to the pages that the processes share.
    addresses = [_release(bound_socket) for bound_socket in bound_sockets]
    children: list[_Child] = []
    try:
        for _ in range(process_count - 1):
            with _listening(addresses) as sockets:
                children.append(_Child(partial(_run_child, os.getpid(), load_server, sockets, close)))
        with _listening(addresses) as sockets:
            _run_parent(load_server, sockets, children)
    finally:
        for child in children:
            child.process.kill()
            child.process.join()
    for child in children:
        if child.process.exitcode != 0:
            raise ChildFailed(f"the server's process {child.process.pid} has ended with the status {child.process.exitcode}")


def _release(bound_socket: socket.socket) -> _Address:
    """Close the socket. Binding it has shown that the port is free, which binding with SO_REUSEPORT would not."""
    with bound_socket:
        user_timeout_ms = bound_socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
        return _Address(bound_socket.family, bound_socket.getsockname(), user_timeout_ms)


@contextmanager
def _listening(addresses: list[_Address]) -> Iterator[list[socket.socket]]:
    """Yield the sockets of one process. From a shared socket, the first process to wake would accept a whole burst.

    They listen at once, because only then does another server find the port in use.
    """
    with ExitStack() as stack:
        sockets = []
        for address in addresses:
            with bound(*address.name[:2]):
                listener = stack.enter_context(socket.create_server(address.name, family=address.family, reuse_port=True))
            listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, address.user_timeout_ms)
            sockets.append(listener)
        yield sockets


def _run_parent(load_server: LoadServer, sockets: list[socket.socket], children: list[_Child]) -> None:
    def stop_when_a_child_ends() -> None:
        wait([child.process.sentinel for child in children])
        if not stopping.is_set():
            os.kill(os.getpid(), signal.SIGTERM)

    def stop_children() -> None:
        stopping.set()
        for child in children:
            child.process.terminate()

    stopping = threading.Event()
    with observed("server"):
        server = load_server()
        # No request is answered before all processes have started, so that /readyz speaks for all.
        for child in children:
            child.wait_until_loaded()
        server.on_stop = stop_children
        server.handle_stop_signals()
        for child in children:
            child.start_serving()
        threading.Thread(target=stop_when_a_child_ends, name="children", daemon=True).start()
        log_address(sockets)
        server.run(sockets)
    for child in children:
        child.process.join(getattr(settings, "DRAIN_SECONDS", 0) + STOP_TIMEOUT_SECONDS + 1)


def _run_child(
    parent_pid: int,
    load_server: LoadServer,
    sockets: list[socket.socket],
    close: Callable[[], None],
    *,
    control: Connection,
    metrics: Connection,
) -> None:
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent_pid:  # The parent has died before that call, so no signal will come.
        sys.exit(1)
    heap.trim_periodically()  # Threads do not survive a fork.
    with observed_child("server", metrics):
        server = load_server()
        server.handle_stop_signals()
        control.send(LOADED)
        control.recv()
        server.run(sockets)
        close()
    os._exit(0)  # An ordinary exit waits for all thread pools, and so for a request that hangs in one.
