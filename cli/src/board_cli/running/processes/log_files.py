"""Reads a process's log file for a person, while it grows."""

import contextlib
import io
import json
import re
from collections import deque
from collections.abc import Iterator
from pathlib import Path

from board_cli.running.processes.log_rotation import LogCursor

LINE_BYTES_MAX = 1 << 20
# A message may quote what a visitor has sent, and a terminal would obey these characters.
_CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class LogReader:
    """Begins with the last `tail` lines of the log and its rotated file, or with all of them. The files need not exist."""

    def __init__(self, path: Path, tail: int | None = None) -> None:
        self._cursor = LogCursor(path)
        self._unread = io.BytesIO()  # What the cursor has passed, and `new_lines` has not yet yielded.
        if tail == 0:
            self._cursor.skip_to_end()
        elif tail is not None:
            last_lines = deque(self._raw_lines(), maxlen=tail)
            self._unread = io.BytesIO(b"".join(last_lines) + self._unread.read())

    def new_lines(self) -> Iterator[str]:
        """Yield the complete lines that were added since the last call."""
        for line in self._raw_lines():
            yield from readable(line.decode(errors="replace").rstrip("\r\n")).split("\n")

    def _raw_lines(self) -> Iterator[bytes]:
        while True:
            line = self._unread.readline(LINE_BYTES_MAX)
            if line.endswith(b"\n") or len(line) == LINE_BYTES_MAX:
                yield line
                continue
            chunk = self._cursor.read()
            self._unread = io.BytesIO(line + chunk)
            if not chunk:
                return


def readable(line: str) -> str:
    """Return a service's JSON line as text, with any traceback below it. Other lines stay as they are."""
    with contextlib.suppress(ValueError, TypeError, KeyError):
        fields = json.loads(line)
        line = f"{fields['time']} {fields['level']} {fields['logger']}: {fields['message']}".replace("\n", "\n    ")
        if fields.get("correlation_id"):
            line += f" [{fields['correlation_id']}]"
        if fields.get("exception"):
            line += f"\n{fields['exception']}"
    return _CONTROL_CHARACTER.sub(lambda found: f"\\x{ord(found[0]):02x}", line)
