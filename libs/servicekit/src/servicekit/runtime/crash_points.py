"""Crash points: named places in the code where a test can have the process killed with SIGKILL.

`reach(name)` does nothing unless the variable BOARD_CRASH_AT names that point. Then it creates the file BOARD_CRASH_MARK, so that
the test can see that the point was hit, and kills the process. With a leading @, BOARD_CRASH_AT is the path of a file that names
the point, so that a test can change the point while the process runs.
"""

import os
import signal
from pathlib import Path

CRASH_AT, CRASH_MARK = "BOARD_CRASH_AT", "BOARD_CRASH_MARK"

# Each point's name, and the state that a crash there leaves. The relay is the thread that sends outbox rows to Kafka.
POINTS = {
    "outbox.before-send": "the relay has read unsent rows and sent none",
    "outbox.after-send-before-mark": "the broker has the events, the rows say unsent",
    "consumer.before-effect": "a record was read, its effect is not there",
    "consumer.after-effect-before-commit": "the effect is there, the offset is not committed",
    "consumer.after-dead-letter-before-commit": "the record is a dead letter, the offset is not committed",
    "projection.after-origin-before-write": "the owning service has responded, the projection has not taken it over",
    "service.before-commit": "rows and their event are written, the transaction is open",
    "service.after-commit": "the transaction is committed, the caller has no response",
}


def reach(name: str) -> None:
    """Kill the process if this crash point is armed. `name` must be in POINTS."""
    armed = os.environ.get(CRASH_AT)
    if armed is not None and name == (_read(armed[1:]) if armed.startswith("@") else armed):
        _die(name)
    assert name in POINTS, f"the crash point {name} is not in the registry"


def _read(path: str) -> str | None:
    try:
        return Path(path).read_text(encoding="utf-8")
    except FileNotFoundError:
        return None


def _die(name: str) -> None:
    mark = os.environ.get(CRASH_MARK)
    if mark:
        try:
            # One crash per test: the restarted process survives.
            with Path(mark).open("x", encoding="utf-8") as file:
                file.write(name)
        except FileExistsError:
            return
    os.kill(os.getpid(), getattr(signal, "SIGKILL", signal.SIGTERM))  # On Windows, SIGTERM kills at once.
