"""The progress of a long command, for the program that has started it and shows a bar."""

import json
import time

from django.core.management.base import OutputWrapper

INTERVAL_SECONDS = 0.2


class ProgressLines:
    """Call it as often as you like; it prints a line of JSON now and then, if `is_wanted`."""

    def __init__(self, output: OutputWrapper, *, is_wanted: bool) -> None:
        self._output, self._is_wanted = output, is_wanted
        self._told_at = 0.0

    def __call__(self, done: int, total: int) -> None:
        if self._is_wanted and time.monotonic() - self._told_at >= INTERVAL_SECONDS:
            self._told_at = time.monotonic()
            self._output.write(json.dumps({"done": done, "total": total}))
            self._output.flush()
