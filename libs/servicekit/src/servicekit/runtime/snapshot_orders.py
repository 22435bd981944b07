"""The first half of `manage.py dump_rows`: the orders `hold` and `release`, by which all services take a snapshot at once.

That command describes the protocol. This module does not import Django (see `sqlite_snapshot`).
"""

import select
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager

# Writers are blocked no longer than this, whatever happens to the other services or to the backup command.
HOLD_SECONDS_MAX = 1.0
# Blocks the writers during its block, and takes a snapshot that outlasts the block. It raises Busy if it cannot.
Holding = Callable[[], AbstractContextManager[None]]


class Busy(Exception):
    """Another writer has kept the database locked."""


def follow(holding: Holding, *, is_migrated: bool) -> str:
    """Greet the backup, take snapshots as long as it asks for them, and return its first other order."""
    answer("ready" if is_migrated else "empty")
    while (order := next_order()) == "hold":
        is_in_time = _hold(holding)
        next_order()  # This is `release`. `_hold` has already let the writers go.
        answer("released" if is_in_time else "late")
    return order


def _hold(holding: Holding) -> bool:
    """Block the writers and take a snapshot. Return whether the next order arrived within HOLD_SECONDS_MAX."""
    try:
        with holding():
            answer("held")
            readable, _, _ = select.select([sys.stdin], [], [], HOLD_SECONDS_MAX)
            return bool(readable)
    except Busy:
        answer("busy")
        return False


def next_order() -> str:
    return sys.stdin.readline().strip()


def answer(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()
