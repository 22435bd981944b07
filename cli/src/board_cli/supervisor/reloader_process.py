"""Keeps the file watcher of `./board up --reload` (`board_cli.supervisor.reloader`) running beside the supervisor."""

import os
import sys
import time
from pathlib import Path

from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.running.processes.launching import Process, launch

RETRY_SECONDS = 10.0


class ReloaderProcess:
    """Create it before the services start, so that a file that is saved meanwhile counts too."""

    def __init__(self, layout: Layout) -> None:
        command = (sys.executable, "-P", "-m", "board_cli.supervisor.reloader", str(layout.data), str(time.time_ns()))
        self._spec = ProcessSpec("reloader", command, Path.cwd(), dict(os.environ), stage=0, port=0)
        self._process: Process | None = None
        self._start_at = 0.0

    def tick(self) -> None:
        """Start the watcher, unless it runs or has just failed."""
        is_running = self._process is not None and self._process.poll() is None
        if not is_running and time.monotonic() >= self._start_at:
            self._start_at = time.monotonic() + RETRY_SECONDS
            self._process = launch(self._spec, sys.stdout.buffer)

    def close(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()
