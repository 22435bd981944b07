"""Stores the schedule and the history of the purge, the periodic job that erases deleted data from all files, Kafka's too.

The schedule is written at each start of the board, and the history by the purge that holds the lock.
"""

import json
import os
import time
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

from board_cli.deployment import lock
from board_cli.deployment.current import deployment
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.installation import PROGRAM

VARIABLE = "BOARD_PURGE_SECONDS"
SECONDS_DEFAULT, SECONDS_MAX = 24 * 3600, 366 * 24 * 3600
START_SECONDS = 60  # No purge runs this soon after a start, because the board is still busy then.
# The pause before a retry. It doubles with each failure, because each attempt may publish all data to Kafka again.
RETRY_SECONDS, RETRY_SECONDS_MAX = 600, 6 * 3600
OVERDUE_SECONDS = 3600  # `status` reports a fault if a purge is later than this.
_DOUBLINGS_MAX = 10
T = TypeVar("T")


@dataclass(frozen=True)
class Schedule:
    """The interval between purges (0: turned off), and the board's first and last start in seconds since the epoch."""

    seconds: int = 0
    first_start: float = 0.0
    last_start: float = 0.0


@dataclass(frozen=True)
class History:
    """The outcome of the latest purges. Times are seconds since the epoch, and 0 means never."""

    erased_until: float = 0.0  # Everything that was deleted before this time is erased.
    # Whether the next purge must run even if Kafka shows no deletion, whose event a failed attempt may have removed already.
    is_needed: bool = False
    tried_at: float = 0.0
    failures: int = 0  # An attempt counts as failed from its beginning until it has succeeded.
    problem: str = ""


class Record:
    """An attempt calls `begin_attempt`, maybe `begin_erasing`, and then `succeed` or `fail`. Each write may raise OSError."""

    def __init__(self, data: Path) -> None:
        self.directory = data / "purge"
        self.lock_file = self.directory / "lock"

    def schedule(self) -> Schedule:
        return _read(Schedule, self.directory / "schedule.json")

    def history(self) -> History:
        return _read(History, self.directory / "history.json")

    def store_schedule(self, seconds: int) -> None:
        """Store the interval of the periodic purge, and the time of this start of the board."""
        now = time.time()
        write_json(self.directory / "schedule.json", asdict(Schedule(seconds, self.schedule().first_start or now, now)))

    def store_history(self, history: History) -> None:
        write_json(self.directory / "history.json", asdict(history))

    def begin_attempt(self) -> None:
        """Count a failure in advance, in case the process dies. An earlier cause stays in `status` until a success."""
        history = self.history()
        problem = history.problem or "it was interrupted"
        self.store_history(replace(history, tried_at=time.time(), failures=history.failures + 1, problem=problem))

    def begin_erasing(self) -> None:
        self.store_history(replace(self.history(), is_needed=True))

    def succeed(self, *, has_left_some: bool) -> None:
        self.store_history(History(erased_until=self.history().tried_at, is_needed=has_left_some))

    def fail(self, problem: str) -> None:
        """The pause before a retry counts from now, or a long attempt would be retried at once."""
        self.store_history(replace(self.history(), tried_at=time.time(), problem=problem))

    def is_running(self) -> bool:
        return lock.holder(self.lock_file) is not None

    def due_at(self) -> float | None:
        """Return when the next purge is due, in seconds since the epoch, or None if the job is turned off."""
        schedule, history = self.schedule(), self.history()
        if not schedule.seconds:
            return None
        if history.failures:
            pause = min(RETRY_SECONDS << min(history.failures - 1, _DOUBLINGS_MAX), RETRY_SECONDS_MAX, schedule.seconds)
            due_at = history.tried_at + pause
        else:
            due_at = (history.erased_until or schedule.first_start) + schedule.seconds
        # After the clock was set back, stored times lie in the future. The next two checks keep them from postponing the purge.
        if due_at > time.time() + schedule.seconds + OVERDUE_SECONDS:
            due_at = 0.0  # As early as possible.
        if schedule.last_start > time.time():  # The pause after the start cannot be measured, so it is skipped.
            return due_at or time.time()
        return max(due_at, schedule.last_start + min(START_SECONDS, schedule.seconds))

    def is_due(self) -> bool:
        due_at = self.due_at()
        return due_at is not None and due_at <= time.time() and not self.is_running()

    def finding(self) -> tuple[str, bool]:
        """Return a line for `status`, and whether it reports a fault. The line is empty if nothing is recorded."""
        is_running, history, due_at = self.is_running(), self.history(), self.due_at()
        if is_running and history.failures:  # Otherwise a backup has the lock.
            # The running attempt counts as one of the failures.
            earlier_failure = f"; an earlier attempt has failed: {history.problem}" if history.failures > 1 else ""
            return f"purge: running since {_local_time(history.tried_at)}{earlier_failure}", bool(earlier_failure)
        if history.failures:
            advice = f"the job tries again at {_local_time(due_at)}, or run" if due_at is not None else "run"
            return f"purge: failed at {_local_time(history.tried_at)}: {history.problem}; {advice} {PROGRAM} purge", True
        if due_at is not None and time.time() > due_at + OVERDUE_SECONDS:
            return f"purge: overdue since {_local_time(due_at)}; run {PROGRAM} purge", True
        if not self.schedule().first_start and not history.erased_until:
            return "", False
        result = f"what was deleted before {_local_time(history.erased_until)} is erased" if history.erased_until else "none yet"
        if scheduler := deployment().purge_scheduler:
            return f"purge: {result}; {scheduler} starts the next", False
        outlook = f"the next is due at {_local_time(due_at)}" if due_at is not None else f"the job is off ({VARIABLE}=0)"
        return f"purge: {result}; {outlook}", False


def interval_seconds() -> int:
    """The value of BOARD_PURGE_SECONDS. Raises CliError if it is not a number of seconds."""
    value = os.environ.get(VARIABLE, "").strip() or str(SECONDS_DEFAULT)
    if not (value.isascii() and value.isdigit()) or int(value[:20]) > SECONDS_MAX:  # int() refuses a very long string.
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


def _local_time(moment: float) -> str:
    return datetime.fromtimestamp(moment).astimezone().isoformat(timespec="seconds")
