"""Prints the progress of a long management command as JSON lines, for a parent process that shows a progress bar."""

import json
import time

from django.core.management.base import OutputWrapper

INTERVAL_SECONDS = 0.2


class ProgressLines:
    """A progress callback that prints at most one line in INTERVAL_SECONDS, and nothing unless `is_wanted` is set."""

    def __init__(self, output: OutputWrapper, *, is_wanted: bool) -> None:
        self._output, self._is_wanted = output, is_wanted
        self._printed_at = 0.0

    def __call__(self, done: int, total: int) -> None:
        if self._is_wanted and time.monotonic() - self._printed_at >= INTERVAL_SECONDS:
            self._printed_at = time.monotonic()
            self._output.write(json.dumps({"done": done, "total": total}))
            self._output.flush()
