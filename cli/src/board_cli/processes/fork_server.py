"""A process that imports what several others need, and of which they are copies: they share the memory that none changes.

`python -P -m board_cli.processes.fork_server [--settings MODULE] [MODULE…]`, started by `board_cli.processes.forks`; orders
arrive on its standard input, a socket. With `--settings` it loads that Django project's apps.

Invariants: it has one thread, and no connection but that to the supervisor, so a copy is like a new Python that has imported the
same. A copy is a child of the supervisor, with a session of its own: the end of this process means nothing to it. Linux only.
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
ORDER_BYTES_MAX = 128 * 1024
ADOPTION_POLL_SECONDS = 0.001
# Fields of /proc/PID/stat, counted from behind the name of the program: the memory that has the command line.
ARGUMENTS_START, ARGUMENTS_END = 45, 46


@dataclass(frozen=True)
class Order:
    """`command` is Python, a script or PROGRAM, and arguments. Sent as JSON, with the descriptors of input, output and reply."""

    command: list[str]
    cwd: str
    env: dict[str, str]


def preload(arguments: list[str]) -> None:
    """Import those modules that are installed, and keep the garbage collector from writing to what they have made."""
    gc.disable()  # a collection would leave holes in the pages, and each copy would fill them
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


def serve(orders: socket.socket) -> Order | None:
    """Make a copy for each order. Returns in each copy, with its order; here with None, when the supervisor has hung up."""
    supervisor = os.getppid()
    while True:
        text, descriptors, _, _ = socket.recv_fds(orders, ORDER_BYTES_MAX, 3)
        if not text:
            return None
        order, (stdin, output, reply) = Order(**json.loads(text)), descriptors
        if _fork_orphan():
            os.setsid()
            die_with_parent(supervisor)()
            _become(order, stdin, output)
            # Fails if the supervisor has given up waiting, and has started the process in another way.
            os.write(reply, str(os.getpid()).encode())
            os.close(reply)
            return order
        for descriptor in descriptors:
            os.close(descriptor)


def _fork_orphan() -> bool:
    """Fork twice, and end the process in the middle. True in the orphan, once it has a new parent."""
    if middle := os.fork():
        os.waitpid(middle, 0)
        return False
    middle = os.getpid()
    if os.fork():
        os._exit(0)
    while os.getppid() == middle:
        time.sleep(ADOPTION_POLL_SECONDS)
    return True


def _become(order: Order, stdin: int, output: int) -> None:
    """Take on what exec and the start of Python would have given this process. `random` seeds itself after a fork."""
    os.dup2(stdin, sys.stdin.fileno())
    os.close(stdin)
    os.dup2(output, sys.stdout.fileno())
    os.dup2(output, sys.stderr.fileno())
    os.close(output)
    os.chdir(order.cwd)
    os.environ.clear()
    os.environ.update(order.env)
    importlib.invalidate_caches()
    _show_as(order.command)


def _show_as(command: list[str]) -> None:
    """Overwrite the command line that `ps` and `pgrep -f` show, as far as there is room."""
    with contextlib.suppress(OSError, IndexError):
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        start, end = int(fields[ARGUMENTS_START]), int(fields[ARGUMENTS_END])
        if size := end - start:
            ctypes.memmove(start, b"\0".join(map(os.fsencode, command))[: size - 1].ljust(size, b"\0"), size)


def main() -> None:
    command = [sys.executable, *PROGRAM, *sys.argv[1:]]
    while tuple(command[1 : 1 + len(PROGRAM)]) == PROGRAM:  # a copy may be a fork server itself
        preload(command[1 + len(PROGRAM) :])
        with socket.socket(fileno=os.dup(sys.stdin.fileno())) as orders:
            order = serve(orders)
        if order is None:
            return
        command = order.command
    sys.argv = command[1:]
    sys.path.insert(0, str(Path(sys.argv[0]).resolve().parent))
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
