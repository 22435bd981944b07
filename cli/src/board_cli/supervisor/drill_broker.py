"""Removes a broker that a drill (failure experiment) has added, if the drill has ended without removing it."""

import contextlib
import os
import signal
import sys
import time
from collections.abc import Callable

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import Membership
from board_cli.deployment.process_spec import STOP_TIMEOUT_SECONDS, ProcessSpec
from board_cli.running.processes.child import Child

RETRY_SECONDS = 60.0


class DrillBrokerRemover:
    """Runs `brokers remove` as a child of the supervisor, because moving replicas takes too long for its loop."""

    def __init__(self, layout: Layout, say: Callable[[str], None]) -> None:
        self._layout, self._say = layout, say
        self._child: Child | None = None
        self._retry_at = 0.0

    def tick(self, membership: Membership) -> None:
        """Start the removal if it is needed and the drill's lock is free. The supervisor calls this from its main loop."""
        layout = self._layout
        if self._child is not None and self._child.end_of() is None:
            return
        if not membership.is_of_drill:  # The flag means that a drill has added the broker `membership.removing`.
            self._retry_at = 0.0
        elif time.monotonic() >= self._retry_at and lock.holder(layout.paths.drill_lock_file) is None:
            self._retry_at = time.monotonic() + RETRY_SECONDS
            self._say(f"a drill has left broker {membership.removing} behind; removing it")
            command = (sys.executable, "-P", "-m", "board_cli", "brokers", "remove", str(membership.removing))
            spec = ProcessSpec("drill", (*command, "--data", str(layout.data)), layout.data, dict(os.environ), stage=0, port=0)
            child = Child(spec, layout.paths.log_directory / "drill.log")
            with contextlib.suppress(OSError):  # It is retried, and `board status` shows the unfinished removal.
                child.start()
                self._child = child

    def close(self) -> None:
        if self._child is not None:
            self._child.signal(signal.SIGTERM)
            self._child.ends_within(STOP_TIMEOUT_SECONDS)
