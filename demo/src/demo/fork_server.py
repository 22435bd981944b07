"""The process that imports the services' libraries once, and of which every service's process is a copy (ADR 0060).

`python -m demo.fork_server DESCRIPTOR MODULE…`, started by `demo.launching`. Copies share the memory that none of them changes.

Invariants: it has one thread, no connection but that to the supervisor, no Django settings and no code of the board, so a copy
is like a new Python that has imported these modules. A copy is a child of the supervisor, with a session of its own: the end of
this process means nothing to it. Linux only.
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
import time
from dataclasses import dataclass
from pathlib import Path

from demo.parenthood import die_with_parent

ORDER_BYTES_MAX = 128 * 1024
ADOPTION_POLL_SECONDS = 0.001
# Fields of /proc/PID/stat, counted from behind the name of the program: the memory that has the command line.
ARGUMENTS_START, ARGUMENTS_END = 45, 46


@dataclass(frozen=True)
class Order:
    """What to run: `command` is Python, a script, and its arguments. Sent as JSON, with the descriptors of output and reply."""

    command: list[str]
    cwd: str
    env: dict[str, str]


def preload(modules: list[str]) -> None:
    """Import those that are installed, and keep the garbage collector from writing to what they have made."""
    gc.disable()  # a collection would leave holes in the pages, and each copy would fill them
    for name in modules:
        with contextlib.suppress(ImportError):
            importlib.import_module(name)
    gc.freeze()
    gc.enable()


def serve(orders: socket.socket) -> Order | None:
    """Make a copy for each order. Returns in each copy, with its order; here with None, when the supervisor has hung up."""
    supervisor = os.getppid()
    while True:
        text, descriptors, _, _ = socket.recv_fds(orders, ORDER_BYTES_MAX, 2)
        if not text:
            return None
        order, (output, reply) = Order(**json.loads(text)), descriptors
        if _fork_orphan():
            os.setsid()
            die_with_parent(supervisor)()
            _become(order, output)
            # Fails if the supervisor has given up waiting, and has started the process in another way.
            os.write(reply, str(os.getpid()).encode())
            os.close(reply)
            return order
        os.close(output)
        os.close(reply)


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


def _become(order: Order, output: int) -> None:
    """Take on what exec and the start of Python would have given this process. `random` seeds itself after a fork."""
    os.dup2(output, sys.stdout.fileno())
    os.dup2(output, sys.stderr.fileno())
    os.close(output)
    os.chdir(order.cwd)
    os.environ.clear()
    os.environ.update(order.env)
    sys.argv = order.command[1:]
    sys.path.insert(0, str(Path(sys.argv[0]).resolve().parent))
    importlib.invalidate_caches()
    _show_as(order.command)


def _show_as(command: list[str]) -> None:
    """Overwrite the command line that `ps` and `pgrep -f` show; the names of the modules have made it long enough."""
    with contextlib.suppress(OSError, IndexError):
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        start, end = int(fields[ARGUMENTS_START]), int(fields[ARGUMENTS_END])
        if size := end - start:
            ctypes.memmove(start, b"\0".join(map(os.fsencode, command))[: size - 1].ljust(size, b"\0"), size)


def main() -> None:
    descriptor, *modules = sys.argv[1:]
    preload(modules)
    with socket.socket(fileno=int(descriptor)) as orders:
        order = serve(orders)
    if order is not None:
        runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
