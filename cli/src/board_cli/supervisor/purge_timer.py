"""Starts `board purge --job`, which erases deleted content, when it is due and no drill (failure experiment) is running."""

import contextlib
import os
import signal
import sys
import time

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import STOP_TIMEOUT_SECONDS, ProcessSpec
from board_cli.deployment.purge_record import RETRY_SECONDS, Record
from board_cli.running.clients.notes import show_purge_on_health_page
from board_cli.running.processes.child import Child

POLL_SECONDS = 1.0


class Timer:
    """Runs the purge as a child of the supervisor, which calls `tick` from its main loop. `Record` stores the schedule."""

    def __init__(self, layout: Layout, seconds: int) -> None:
        """Store the schedule, with a purge every `seconds`. Raises OSError if it cannot be written."""
        self._layout, self._record = layout, Record(layout.data)
        self._record.store_schedule(seconds)
        show_purge_on_health_page(layout.data)
        command = (sys.executable, "-P", "-m", "board_cli", "purge", "--job", "--data", str(layout.data))
        self._child = Child(
            ProcessSpec("purge", command, layout.data, dict(os.environ), 0, 0), layout.paths.log_directory / "purge.log"
        )
        # This pause keeps a job that cannot even record its failure from being restarted at once.
        self._pause_seconds = min(RETRY_SECONDS, seconds)
        self._next_poll_at = 0.0

    def tick(self) -> None:
        is_running = self._child.process is not None and self._child.end_of() is None
        if is_running or time.monotonic() < self._next_poll_at:
            return
        self._next_poll_at = time.monotonic() + POLL_SECONDS
        with contextlib.suppress(OSError):  # `board status` reports a purge that is overdue.
            if self._record.is_due() and lock.holder(self._layout.paths.drill_lock_file) is None:
                self._next_poll_at = time.monotonic() + self._pause_seconds
                self._child.start()

    def close(self) -> None:
        self._child.signal(signal.SIGTERM)
        self._child.ends_within(STOP_TIMEOUT_SECONDS)
