"""A fork server: it imports libraries once, and forks the board's processes, which then share that memory (copy-on-write).

`forks` runs it as `python -P -m board_cli.running.processes.fork_server [--settings MODULE] [MODULE…]`, and sends
requests on its standard input, which is a socket. With `--settings` it also loads that Django project's apps.

It has one thread and no other connection, so a forked process is like a new Python that has imported the same modules. That
process becomes a child of the supervisor (`./board up`), with its own session, and outlives this server. This needs Linux.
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

from board_cli.running.processes.parenthood import die_with_parent

PROGRAM = ("-P", "-m", "board_cli.running.processes.fork_server")
# `preload` hides these modules. Django and the REST framework import them if they can, for PostgreSQL's model fields, test
# clients and the browsable API. No service uses those, and with psycopg they take about 14 MB.
UNUSED_EXTRAS = ("django.contrib.postgres", "requests", "jinja2", "markdown", "pygments")
REQUEST_BYTES_MAX = 128 * 1024
ADOPTION_POLL_SECONDS = 0.001
# Indexes of fields in /proc/PID/stat, counted after the program's name: the address range of the command line.
ARGUMENTS_START, ARGUMENTS_END = 45, 46


@dataclass(frozen=True)
class ForkRequest:
    """A request to fork, sent as JSON together with the file descriptors for input, output, errors and the reply.

    `command` is Python, then a script or PROGRAM, then the arguments.
    """

    command: list[str]
    cwd: str
    env: dict[str, str]


def preload(arguments: list[str]) -> None:
    """Import the modules that are installed, and freeze their objects so that the garbage collector dirties no shared page.

    An argument `MODULE:FUNCTION` also calls that function.
    """
    gc.disable()  # A collection would leave holes in the pages, which each forked process would fill and so copy.
    if arguments[:1] == ["--settings"]:
        os.environ["DJANGO_SETTINGS_MODULE"], arguments = arguments[1], arguments[2:]
        importlib.import_module("django").setup()
        importlib.import_module("django.db").connections.close_all()
    # redis-py imports OpenTelemetry if it can. Hide that too, unless the arguments name it because the board sends traces.
    is_traced = any(name.startswith("opentelemetry") for name in arguments)
    unused_modules = UNUSED_EXTRAS if is_traced else (*UNUSED_EXTRAS, "opentelemetry")
    # A module that is None in sys.modules fails to import. Afterwards a process that needs one can import it as usual.
    hidden_modules: dict[str, Any] = {name: None for name in unused_modules if name not in sys.modules}
    sys.modules.update(hidden_modules)
    for name in filter(str.strip, arguments):  # Skips the blank argument that reserves room for `_show_as`.
        module_name, _, function = name.partition(":")
        with contextlib.suppress(ImportError):
            module = importlib.import_module(module_name)
            if function:
                getattr(module, function)()
    for name in hidden_modules:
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
        text, descriptors, _, _ = socket.recv_fds(requests, REQUEST_BYTES_MAX, 4)  # stdin, stdout, stderr and the reply.
        if not text:
            return None
        request = ForkRequest(**json.loads(text))
        stdin, output, errors, reply = descriptors
        if _fork_orphan():  # True only in the new process.
            os.setsid()
            die_with_parent(supervisor)()  # Builds a `preexec_fn`, and runs it at once.
            _become(request, stdin, output, errors)
            # If the supervisor has timed out and started the process otherwise, this write fails, which ends the duplicate.
            os.write(reply, str(os.getpid()).encode())
            os.close(reply)
            return request
        for descriptor in descriptors:
            os.close(descriptor)


def _fork_orphan() -> bool:
    """Fork twice, and exit the intermediate process. Return True in the grandchild, once the supervisor has adopted it."""
    if middle_pid := os.fork():
        os.waitpid(middle_pid, 0)
        return False
    middle_pid = os.getpid()
    if os.fork():
        os._exit(0)
    while os.getppid() == middle_pid:
        time.sleep(ADOPTION_POLL_SECONDS)
    return True


def _become(request: ForkRequest, stdin: int, output: int, errors: int) -> None:
    """Set up the streams, directory and environment as exec would. `random` reseeds itself after a fork."""
    for descriptor, stream in ((stdin, sys.stdin), (output, sys.stdout), (errors, sys.stderr)):
        os.dup2(descriptor, stream.fileno())
        os.close(descriptor)
    os.chdir(request.cwd)
    os.environ.clear()
    os.environ.update(request.env)
    _show_as(request.command)


def _show_as(command: list[str]) -> None:
    """Overwrite the command line that `ps` and `pgrep -f` show, as far as there is room."""
    with contextlib.suppress(OSError, IndexError):
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        start, end = int(fields[ARGUMENTS_START]), int(fields[ARGUMENTS_END])
        if size := end - start:  # The arguments are separated by NUL bytes, and cut or padded to fill the old memory exactly.
            ctypes.memmove(start, b"\0".join(map(os.fsencode, command))[: size - 1].ljust(size, b"\0"), size)


def main() -> None:
    """Serve requests. Only a forked process gets past `serve` with a request, and then runs that command's script."""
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
