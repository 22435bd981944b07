"""A write-ahead journal of the processes that a drill (failure experiment) has suspended or keeps stopped.

A drill undoes its own changes. If it dies, the supervisor or the next drill undoes them from this file (`drill_lock`). Without
changes there is no file. A journal in a copied data directory names another board's processes, and is ignored.
"""

import contextlib
import json
import os
import signal
from pathlib import Path

from board_cli.errors import CliError
from board_cli.files import write_atomically

STATE, START_TIME = 0, 19  # Indexes of fields in /proc/PID/stat, counted after the program's name.


class Journal:
    """The changes of the drill that runs in this process. Every method raises CliError when the file cannot be written."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._suspended: dict[int, str] = {}  # Process id -> start time of each process that is stopped by SIGSTOP.
        self._held: list[str] = []  # The names of processes that the supervisor must not restart.

    def suspend(self, pid: int) -> None:
        """Stop a process with SIGSTOP. Raises ProcessLookupError if it has ended."""
        self._suspended[pid] = start_time(pid)
        self._save()
        os.kill(pid, signal.SIGSTOP)

    def resume(self) -> None:
        """Send SIGCONT to all suspended processes, even if the file cannot be written."""
        for pid, started in self._suspended.items():
            _resume(pid, started)
        self._suspended.clear()
        self._save()

    def hold(self, name: str) -> None:
        """Keep the supervisor from restarting this process, until `release`."""
        self._held.append(name)
        self._save()

    def release(self, name: str) -> None:
        self._held.remove(name)
        self._save()

    def _save(self) -> None:
        if not self._suspended and not self._held:
            self._path.unlink(missing_ok=True)
            return
        try:
            changes = {"suspended": self._suspended, "held": self._held, "place": _place(self._path)}
            write_atomically(self._path, json.dumps(changes))
        except OSError as error:
            raise CliError(f"{self._path} cannot be written: {error.strerror}") from error


def held(path: Path) -> frozenset[str]:
    """The names of the processes that a drill holds stopped."""
    _suspended, names = _read(path)
    return frozenset(names)


def restore(path: Path) -> None:
    """Undo what a dead drill has left. Only the holder of the drills' lock may do this."""
    start_times, _held = _read(path)  # Deleting the file is enough to let the held processes restart.
    for pid, started in start_times.items():
        _resume(int(pid), started)
    path.unlink(missing_ok=True)


def start_time(pid: int) -> str:
    """Return the start time of a process in ticks since boot, or an empty string if it has ended or /proc is missing."""
    return _stat(pid, START_TIME)


def is_suspended(pid: int) -> bool:
    """Return whether a signal has stopped the process; False where /proc is missing."""
    return _stat(pid, STATE) == "T"


def _stat(pid: int, field: int) -> str:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[field]
    except OSError:
        return ""


def _resume(pid: int, started: str) -> None:
    """Send SIGCONT, unless a different start time shows that another process has reused the pid."""
    if start_time(pid) == started:
        with contextlib.suppress(ProcessLookupError, PermissionError):  # Without /proc, the pid may be another user's by now.
            os.kill(pid, signal.SIGCONT)


def _place(path: Path) -> list[int]:
    """Identify the journal's directory by device and inode, which survive a rename but differ in a copy."""
    status = path.parent.stat()
    return [status.st_dev, status.st_ino]


def _read(path: Path) -> tuple[dict[str, str], list[str]]:
    """Return the suspended and the held processes. A damaged file is ignored: it takes a power cut, which ended them too."""
    try:
        changes = json.loads(path.read_text())
        if "place" in changes and changes["place"] != _place(path):
            return {}, []
        return dict(changes["suspended"]), list(changes["held"])
    except (FileNotFoundError, ValueError):
        return {}, []
