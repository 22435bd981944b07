"""A fork server: it imports libraries once, and forks the board's processes, which then share that memory (copy-on-write).

`board_cli.processes.forks` runs it as `python -P -m board_cli.processes.fork_server [--settings MODULE] [MODULE…]`, and sends
requests on its standard input, which is a socket. With `--settings` it also loads that Django project's apps.

It has one thread and no other connection, so a forked process is like a new Python that has imported the same modules. That
process becomes a child of the supervisor, with its own session, and outlives this server. This works only on Linux.
"""

import contextlib
import ctypes
import gc
import importlib
import json
import os
import runpy
import socket
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from board_cli.processes.parenthood import die_with_parent

PROGRAM = ("-P", "-m", "board_cli.processes.fork_server")
# The REST framework imports these if they are installed, for PostgreSQL's own model fields and a test client.
# No service uses either, and with psycopg they take about 10 MB.
UNUSED_EXTRAS = ("django.contrib.postgres", "requests")
REQUEST_BYTES_MAX = 128 * 1024
ADOPTION_POLL_SECONDS = 0.001
# Indexes of fields in /proc/PID/stat, counted after the program's name: the address range of the command line.
ARGUMENTS_START, ARGUMENTS_END = 45, 46


@dataclass(frozen=True)
class ForkRequest:
    """A request to fork, sent as JSON together with the file descriptors for input, output and the reply.

    `command` is Python, then a script or PROGRAM, then the arguments.
    """

    command: list[str]
    cwd: str
    env: dict[str, str]


def preload(arguments: list[str]) -> None:
    """Import the modules that are installed, and freeze their objects so that the garbage collector dirties no shared page."""
    gc.disable()  # A collection would leave holes in the pages, which each forked process would fill and so copy.
    if arguments[:1] == ["--settings"]:
        os.environ["DJANGO_SETTINGS_MODULE"], arguments = arguments[1], arguments[2:]
        importlib.import_module("django").setup()
        importlib.import_module("django.db").connections.close_all()
    # redis-py imports OpenTelemetry if it is installed, which only a board that sends traces needs.
    unused = UNUSED_EXTRAS if any(name.startswith("opentelemetry") for name in arguments) else (*UNUSED_EXTRAS, "opentelemetry")
    # A module that is None in sys.modules fails to import. Afterwards a process that needs one can import it as usual.
    hidden: dict[str, Any] = {name: None for name in unused if name not in sys.modules}
    sys.modules.update(hidden)
    for name in filter(str.strip, arguments):
        with contextlib.suppress(ImportError):
            importlib.import_module(name)
    for name in hidden:
        del sys.modules[name]
    if threading.active_count() > 1:
        sys.stderr.write("an import has started a thread, which a copy would lack\n")
        os._exit(1)
    gc.freeze()
    gc.enable()


def serve(requests: socket.socket) -> ForkRequest | None:
    """Fork for each request. Return the request in the forked process, and None in the server when the socket closes."""
    supervisor = os.getppid()
    while True:
        text, descriptors, _, _ = socket.recv_fds(requests, REQUEST_BYTES_MAX, 3)  # Three descriptors: stdin, output and reply.
        if not text:
            return None
        request, (stdin, output, reply) = ForkRequest(**json.loads(text)), descriptors
        if _fork_orphan():  # True only in the new process.
            os.setsid()
            die_with_parent(supervisor)()
            _become(request, stdin, output)
            # Fails if the supervisor has given up waiting, and has started the process in another way.
            os.write(reply, str(os.getpid()).encode())
            os.close(reply)
            return request
        for descriptor in descriptors:
            os.close(descriptor)


def _fork_orphan() -> bool:
    """Fork twice, and exit the intermediate process. Return True in the grandchild, once the supervisor has adopted it."""
    if middle := os.fork():
        os.waitpid(middle, 0)
        return False
    middle = os.getpid()
    if os.fork():
        os._exit(0)
    while os.getppid() == middle:
        time.sleep(ADOPTION_POLL_SECONDS)
    return True


def _become(request: ForkRequest, stdin: int, output: int) -> None:
    """Set up the streams, directory and environment as exec would. `random` reseeds itself after a fork."""
    os.dup2(stdin, sys.stdin.fileno())
    os.close(stdin)
    os.dup2(output, sys.stdout.fileno())
    os.dup2(output, sys.stderr.fileno())
    os.close(output)
    os.chdir(request.cwd)
    os.environ.clear()
    os.environ.update(request.env)
    importlib.invalidate_caches()
    _show_as(request.command)


def _show_as(command: list[str]) -> None:
    """Overwrite the command line that `ps` and `pgrep -f` show, as far as there is room."""
    with contextlib.suppress(OSError, IndexError):
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        start, end = int(fields[ARGUMENTS_START]), int(fields[ARGUMENTS_END])
        if size := end - start:
            ctypes.memmove(start, b"\0".join(map(os.fsencode, command))[: size - 1].ljust(size, b"\0"), size)


def main() -> None:
    command = [sys.executable, *PROGRAM, *sys.argv[1:]]
    while tuple(command[1 : 1 + len(PROGRAM)]) == PROGRAM:  # A forked process may be a fork server itself.
        preload(command[1 + len(PROGRAM) :])
        with socket.socket(fileno=os.dup(sys.stdin.fileno())) as requests:
            request = serve(requests)
        if request is None:
            return
        command = request.command
    sys.argv = command[1:]
    sys.path.insert(0, str(Path(sys.argv[0]).resolve().parent))
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
