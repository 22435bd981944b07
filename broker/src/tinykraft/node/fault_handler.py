"""Handles uncaught exceptions: they stop the node, unless they concern one connection only.

Periodic work reschedules itself, so a callback that raises would silently end it: logs would never be flushed again, or a leader
never be fetched from. Stopping is safe: a supervisor restarts the node, and acknowledged records are in its files. An exception
in a request handler only closes the client's connection (`server.connections`). Source: ``ProcessTerminatingFaultHandler``.
"""

import logging
import traceback
from collections.abc import Callable
from pathlib import PurePath
from typing import Any

log = logging.getLogger("tinykraft.node")
# The keys of asyncio's error context that indicate a failed socket operation.
SOCKETS = {"transport", "socket"}
PACKAGE = PurePath(__file__).parent.parent


class FaultHandler:
    """The exception handler of an event loop. `on_fatal` is called once, with the reason why the node must stop."""

    def __init__(self, on_fatal: Callable[[str], None]) -> None:
        self._on_fatal = on_fatal
        self._ended = False

    def __call__(self, loop: object, context: dict[str, Any]) -> None:
        error = context.get("exception")
        serves_one_client = getattr(context.get("protocol"), "SERVES_ONE_CLIENT", False)
        if error is None:
            log.error("error in the event loop: %s", context["message"])
        elif serves_one_client or (isinstance(error, OSError) and context.keys() & SOCKETS):
            # The loop has closed the connection, or accepts again in a moment; others are not affected.
            log.error("connection failed: %s", context["message"], exc_info=error)
        else:
            reason = f"unexpected {type(error).__name__} in {_place(error)}: {' '.join(str(error).split())}"
            log.critical("%s", reason, exc_info=error)
            if not self._ended:
                self._ended = True
                self._on_fatal(f"{reason}; this is a bug: start the broker again, and report the traceback in its log")


def _place(error: BaseException) -> str:
    """Return the location of the innermost frame of this package in the exception's traceback."""
    frames = traceback.extract_tb(error.__traceback__)
    own = [frame for frame in frames if PurePath(frame.filename).is_relative_to(PACKAGE)]
    if not own:
        return f"{frames[-1].filename}:{frames[-1].lineno}" if frames else "an unknown place"
    return f"{PurePath(own[-1].filename).relative_to(PACKAGE)}:{own[-1].lineno} ({own[-1].name})"
