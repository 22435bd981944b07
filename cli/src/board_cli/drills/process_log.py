"""The log of one of the board's processes, from a moment on."""

import json
import re
from pathlib import Path

from board_cli.drills.tail import Place

# What `servicekit.consuming.runner` writes when its consumer gets partitions.
ASSIGNED = "assigned "
PARTITION = re.compile(r"([\w.-]+)-(\d+) from (\d+)")


class ProcessLog:
    """Begins where the log ends when this object is made."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._begins = path.stat().st_size

    def new_text(self) -> str:
        with self._path.open("rb") as log:
            log.seek(self._begins)
            return log.read().decode(errors="replace")

    def first_offsets(self) -> dict[Place, int]:
        """Where the consumer in this process began to read each partition."""
        found: dict[Place, int] = {}
        for line in self.new_text().splitlines():
            message = _message(line)
            if message.startswith(ASSIGNED):
                for topic, partition, offset in PARTITION.findall(message):
                    found.setdefault((topic, int(partition)), int(offset))
        return found


def _message(line: str) -> str:
    """Of a line of JSON; empty for others, such as a trace."""
    try:
        return str(json.loads(line)["message"])
    except (ValueError, KeyError, TypeError):
        return ""
