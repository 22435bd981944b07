"""Reads the new lines in the log file of one of the board's processes, for drills that check what it has done."""

import json
import re
from pathlib import Path

from board_cli.drills.tail import Place
from board_cli.running.processes.log_rotation import LogCursor

# `servicekit.consuming.assignment` logs ASSIGNED, then "TOPIC-PARTITION from OFFSET" for each partition that its consumer gets.
ASSIGNED = "assigned "
PARTITION = re.compile(r"([\w.-]+)-(\d+) from (\d+)")
PLAIN_LINE = re.compile(r"\d\S+ [A-Z]+ [\w.]+: (?P<message>.*)")  # In debug mode: time, level, logger and message.


class ProcessLog:
    """The part of a log file that is written after this object is created."""

    def __init__(self, path: Path) -> None:
        self._cursor = LogCursor(path)
        self._cursor.skip_to_end()
        self._content = b""

    def new_text(self) -> str:
        while chunk := self._cursor.read():
            self._content += chunk
        return self._content.decode(errors="replace")

    def first_offsets(self) -> dict[Place, int]:
        """Return the offset at which the process's consumer began to read each partition."""
        offsets: dict[Place, int] = {}
        for line in self.new_text().splitlines():
            message = _message(line)
            if message.startswith(ASSIGNED):
                for topic, partition, offset in PARTITION.findall(message):
                    offsets.setdefault((topic, int(partition)), int(offset))
        return offsets


def _message(line: str) -> str:
    """Return the message of a log line, or an empty string for other lines, such as those of a traceback."""
    if plain := PLAIN_LINE.fullmatch(line):
        return plain["message"]
    try:
        return str(json.loads(line)["message"])
    except (ValueError, KeyError, TypeError):
        return ""
