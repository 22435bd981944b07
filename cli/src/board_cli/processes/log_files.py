"""Reads a process's log file for a person, while it grows."""

import contextlib
import json
import os
import re
from collections import deque
from collections.abc import Iterator
from pathlib import Path

LINE_BYTES_MAX = 1 << 20
# A message may quote what a visitor has sent, and a terminal would obey these characters.
_CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class LogReader:
    """Begins with the last `tail` lines of the file, or with all of them. The file need not exist."""

    def __init__(self, path: Path, tail: int | None = None) -> None:
        self._path = path
        self._position = 0
        with contextlib.suppress(FileNotFoundError):
            if tail == 0:
                self._position = path.stat().st_size
            elif tail is not None:
                lengths = deque(map(len, self._raw_lines()), maxlen=tail)
                self._position -= sum(lengths)

    def new_lines(self) -> Iterator[str]:
        """Yield the complete lines that were added since the last call."""
        with contextlib.suppress(FileNotFoundError):
            for line in self._raw_lines():
                yield from readable(line.decode(errors="replace").rstrip("\r\n")).split("\n")

    def _raw_lines(self) -> Iterator[bytes]:
        with self._path.open("rb") as file:
            if file.seek(0, os.SEEK_END) < self._position:  # A purge has emptied the file.
                self._position = 0
            file.seek(self._position)
            while line := file.readline(LINE_BYTES_MAX):
                if not line.endswith(b"\n") and len(line) < LINE_BYTES_MAX:
                    return
                self._position += len(line)
                yield line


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
