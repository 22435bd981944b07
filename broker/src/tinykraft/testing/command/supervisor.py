"""Makes sure that no process and no file outlives `tinykraft test-cluster`, however it ends (docs/adr/0104).

There are three processes. The "command", which the user starts, only watches stdin and signals. It forks a supervisor, which
forks the worker that runs the cluster. When its socket to the command or to the worker closes, the supervisor kills the worker's
process group and removes the cluster's temporary directory. That needs no cooperation from the worker, which may be busy.
"""

import os
import select
import shutil
import signal
import socket
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from tinykraft.storage.system_calls import native_path

PROGRAM = "tinykraft test-cluster"
SIGNALS = tuple(number for number in signal.Signals if number.name in ("SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"))
EMPTY_INPUT = "its standard input is empty; give it a pipe that stays open, or use --ignore-stdin"
STDIN, STDERR = 0, 2
READ_BYTES = 65536
POLL_S = 0.1
REMOVAL_TRIES = 50
PR_SET_CHILD_SUBREAPER = 36  # An option of Linux's prctl(2).
# Starts threads and processes that use the given directory, and returns whether that has succeeded.
Start = Callable[[Path], bool]


def say(text: str) -> None:
    """Write a line to standard error, unless its reader has gone."""
    with suppress(OSError):
        os.write(STDERR, f"{PROGRAM}: {text}\n".encode(errors="replace"))


def remove_directory(directory: Path) -> None:
    # Retry, because a dying node may still create a file on systems where `_adopt_orphans` does not work.
    for _ in range(REMOVAL_TRIES):
        shutil.rmtree(native_path(str(directory)), ignore_errors=True)
        if not directory.exists():
            return
        time.sleep(POLL_S)
    shutil.rmtree(native_path(str(directory)))


assert sys.platform != "win32" or not TYPE_CHECKING  # Tells mypy that the rest is not for Windows, which uses `windows`.


def supervise(start: Start, *, watch_stdin: bool) -> int:
    """Call `start` in the worker, wait for the end, and return the exit status. This forks, so no thread may be running."""
    # Open /dev/null in place of any closed standard stream, so that no socket gets descriptor 0, 1 or 2.
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= STDERR:
        os.set_inheritable(descriptor, True)
    os.close(descriptor)
    # Ignore SIGTTIN, so that a shell's background job gets an error when it reads its terminal, instead of being stopped.
    signal.signal(signal.SIGTTIN, signal.SIG_IGN)
    # If stdin is already at EOF, the cluster still starts and then ends at once, so that the exit status tells whether it works.
    only_start = watch_stdin and bool(select.select([STDIN], [], [], 0)[0]) and _stdin_has_ended()
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)  # Until the handlers below are set; the supervisor inherits the block.
    pid, supervisor_socket = _fork(lambda command: _run_supervisor(command, start, only_start))
    reasons = []

    def end(reason: str) -> None:
        reasons.append(reason)
        with suppress(OSError):
            supervisor_socket.shutdown(socket.SHUT_WR)  # The EOF tells the supervisor to clean up.

    for number in SIGNALS:
        signal.signal(number, lambda number, _: end(f"it got {signal.Signals(number).name}"))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
    inputs = [STDIN] if watch_stdin and not only_start else []
    with supervisor_socket:
        while not reasons:
            # A signal that arrives just before this call does not interrupt it, so its handler runs after the timeout.
            readable, _, _ = select.select([*inputs, supervisor_socket.fileno()], [], [], POLL_S)
            if supervisor_socket.fileno() in readable:  # The supervisor has ended.
                break
            if readable and _stdin_has_ended():
                end("its standard input was closed")
        if os.waitpid(pid, 0)[1]:  # The supervisor's exit status is not 0.
            return 1
    # `reasons` is still empty if stdin was at EOF from the start. Otherwise the earlier reason is printed instead of this one.
    reasons.append(EMPTY_INPUT)
    say(f"ended, because {reasons[0]}")
    return 0


def _stdin_has_ended() -> bool:
    try:
        return not os.read(STDIN, READ_BYTES)
    except BlockingIOError:
        return False
    except OSError:  # A background job fails to read its terminal. That is not EOF, so pause and go on watching.
        time.sleep(POLL_S)
        return not os.isatty(STDIN)


def _fork(run: Callable[[socket.socket], bool]) -> tuple[int, socket.socket]:
    """Call `run` in a child that leads a new session. Each side gets a socket that becomes readable when the other has ended."""
    parent_end, child_end = socket.socketpair()
    if pid := os.fork():
        child_end.close()
        return pid, parent_end
    has_succeeded = False
    try:
        parent_end.close()
        os.setsid()
        has_succeeded = run(child_end)
    except Exception:  # noqa: BLE001 - a child must not return into its parent's code
        say(traceback.format_exc())
    finally:
        os._exit(0 if has_succeeded else 1)


def _run_supervisor(command: socket.socket, start: Start, only_start: bool) -> bool:
    """Run the worker, clean up, and return success. Signals stay blocked, so that none can interrupt the cleanup."""
    directory = Path(tempfile.mkdtemp(prefix="tinykraft-test-cluster-")).absolute()

    def run_worker(supervisor: socket.socket) -> bool:
        command.close()
        os.dup2(os.open(os.devnull, os.O_RDONLY), STDIN)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
        has_started = start(directory)
        if has_started and not only_start:
            supervisor.recv(1)  # Returns only if the supervisor itself was killed, so the worker must kill its own group.
            os.killpg(0, signal.SIGKILL)
        return has_started

    try:
        pid, worker = _fork(run_worker)
        _adopt_orphans()
        with worker:
            is_stop_requested = command in select.select([command, worker], [], [])[0]
            status = _kill_group(pid)
    finally:
        remove_directory(directory)
    if status < 0 and not is_stop_requested:  # A negative status is the signal that killed the worker.
        say(f"the process that ran the cluster was killed by signal {-status}")
    return status == 0 or (status < 0 and is_stop_requested)


def _adopt_orphans() -> None:
    """Become the parent of the nodes when the worker dies, to wait for them. A container's init process may reap no zombies."""
    if sys.platform == "linux":
        with suppress(ImportError):
            import ctypes  # noqa: PLC0415 - only this process needs it, and Python can be built without it

            ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def _kill_group(leader: int) -> int:
    """Kill a child and its process group, which it may not have created yet. Return its exit code."""
    for target in (leader, -leader):  # A negative id addresses the process group.
        # macOS raises PermissionError for a group of zombies.
        with suppress(ProcessLookupError, PermissionError):
            os.kill(target, signal.SIGKILL)
    status = os.waitstatus_to_exitcode(os.waitpid(leader, 0)[1])
    with suppress(ChildProcessError):
        while True:  # Reap the adopted nodes, until no child is left.
            os.wait()
    return status
