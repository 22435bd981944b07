"""Stores the schedule and the history of the purge, the periodic job that erases deleted data from all files, Kafka's too.

The schedule is written at each start of the board, and the history by the purge that holds the lock.
"""

import json
import os
import time
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

from board_cli.deployment import containers, lock
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.installation import PROGRAM

VARIABLE = "BOARD_PURGE_SECONDS"
SECONDS_DEFAULT, SECONDS_MAX = 24 * 3600, 366 * 24 * 3600
# No purge runs this soon after a start, because the board is still busy then.
START_SECONDS = 60
# The pause before a retry. It doubles with each failure, because each attempt may publish all data to Kafka again.
RETRY_SECONDS, RETRY_SECONDS_MAX = 600, 6 * 3600
OVERDUE_SECONDS = 3600
T = TypeVar("T")


@dataclass(frozen=True)
class Schedule:
    """`seconds` is 0 when the job is turned off. Times are seconds since the epoch."""

    seconds: int = 0
    first_start: float = 0.0
    last_start: float = 0.0


@dataclass(frozen=True)
class History:
    """The outcome of the latest purges. Times are seconds since the epoch, and 0 means never."""

    # Everything that was deleted before this time is erased.
    erased_until: float = 0.0
    # Whether the next purge must run even if it finds no deletion in Kafka, as after an attempt that has cut the log and failed.
    is_needed: bool = False
    # An attempt counts as failed from its beginning until it has succeeded.
    tried_at: float = 0.0
    failures: int = 0
    problem: str = ""


class Record:
    """The files in the directory `purge` of a board's data."""

    def __init__(self, data: Path) -> None:
        self.directory = data / "purge"
        self.lock_file = self.directory / "lock"

    def schedule(self) -> Schedule:
        return _read(Schedule, self.directory / "schedule.json")

    def history(self) -> History:
        return _read(History, self.directory / "history.json")

    def note_start(self, seconds: int) -> None:
        """Store the interval of the periodic purge, and the time of this start. Raises OSError if the file cannot be written."""
        now = time.time()
        write_json(self.directory / "schedule.json", asdict(Schedule(seconds, self.schedule().first_start or now, now)))

    def note(self, history: History) -> None:
        """Store how the latest purge went. Raises OSError if the file cannot be written."""
        write_json(self.directory / "history.json", asdict(history))

    def is_running(self) -> bool:
        return lock.holder(self.lock_file) is not None

    def due_at(self) -> float | None:
        """Return when the next purge is due, in seconds since the epoch, or None if the job is turned off."""
        schedule, history = self.schedule(), self.history()
        if not schedule.seconds:
            return None
        if history.failures:
            pause = min(RETRY_SECONDS << min(history.failures - 1, 10), RETRY_SECONDS_MAX, schedule.seconds)
            due_at = history.tried_at + pause
        else:
            due_at = (history.erased_until or schedule.first_start) + schedule.seconds
        # A clock that was set back leaves stored times in the future. Those must not postpone the purge: 0.0 means due now.
        due_at = 0.0 if due_at > time.time() + schedule.seconds + OVERDUE_SECONDS else due_at
        if schedule.last_start > time.time():
            return due_at or time.time()
        return max(due_at, schedule.last_start + min(START_SECONDS, schedule.seconds))

    def is_due(self) -> bool:
        due_at = self.due_at()
        return due_at is not None and due_at <= time.time() and not self.is_running()

    def finding(self) -> tuple[str, bool]:
        """Return a line for `status`, and whether it reports a fault. The line is empty if nothing is recorded."""
        is_running, history, due_at = self.is_running(), self.history(), self.due_at()
        if is_running:
            # The running attempt counts as one of the failures.
            earlier = f"; an earlier attempt has failed: {history.problem}" if history.failures > 1 else ""
            return f"purge: running since {_shown(history.tried_at)}{earlier}", bool(earlier)
        if history.failures:
            again = f"the job tries again at {_shown(due_at)}, or run" if due_at is not None else "run"
            return f"purge: failed at {_shown(history.tried_at)}: {history.problem}; {again} {PROGRAM} purge", True
        if due_at is not None and time.time() > due_at + OVERDUE_SECONDS:
            return f"purge: overdue since {_shown(due_at)}; run {PROGRAM} purge", True
        if not self.schedule().first_start and not history.erased_until:
            return "", False
        done = f"what was deleted before {_shown(history.erased_until)} is erased" if history.erased_until else "none yet"
        if release := containers.helm_release():
            return f"purge: {done}; the CronJob {release}-purge starts the next", False
        following = f"the next is due at {_shown(due_at)}" if due_at is not None else f"the job is off ({VARIABLE}=0)"
        return f"purge: {done}; {following}", False


def interval_seconds() -> int:
    """The value of BOARD_PURGE_SECONDS. Raises CliError if it is not a number of seconds."""
    value = os.environ.get(VARIABLE, "").strip() or str(SECONDS_DEFAULT)
    if not (value.isascii() and value.isdigit()) or int(value[:20]) > SECONDS_MAX:
        raise CliError(f"{VARIABLE}={value!r} is not allowed: a whole number of seconds up to {SECONDS_MAX}, or 0 for never")
    return int(value)


def write_json(path: Path, value: Any) -> None:
    """Write the file atomically and durably. Raises OSError if that fails."""
    path.parent.mkdir(exist_ok=True)
    write_atomically(path, json.dumps(value))


def _read(kind: type[T], path: Path) -> T:
    """Read the file, or return the defaults if it is missing or damaged."""
    try:
        return kind(**json.loads(path.read_text("utf-8")))
    except (OSError, ValueError, TypeError):
        return kind()


def _shown(moment: float) -> str:
    return datetime.fromtimestamp(moment).astimezone().isoformat(timespec="seconds")
