"""The event log of a simulation run: a readable line for each event, a digest of all lines, and the command that replays it."""

import hashlib
import re
from collections import deque

LINES_SHOWN = 60
# Operating systems number errors differently, but a run must have the same digest everywhere.
ERROR_NUMBER = re.compile(r"\[Errno \d+\] ")


def replay_command(kind: str, seed: int | str) -> str:
    """The command that replays a run and prints every line."""
    return f"./board simulate --kind {kind} --seed {seed}"


def page_link(kind: str, seed: int | str) -> str:
    """Return the link that shows a run in the browser playground. `./board page` creates the file."""
    return f"dist/cluster.html#kind={kind}&seed={seed}"


class Trace:
    """Hashes every line into a digest. It keeps the last lines for error messages, or all of them after `keep_all`."""

    def __init__(self) -> None:
        self._hash = hashlib.sha256()
        self.lines: deque[str] = deque(maxlen=LINES_SHOWN)
        self.count = 0

    def keep_all(self) -> None:
        self.lines = deque(self.lines)

    def add(self, now_ms: int, who: str, what: str) -> None:
        if "[Errno" in what:
            what = ERROR_NUMBER.sub("", what)
        line = f"{now_ms / 1000:9.3f} {who}: {what}"
        self._hash.update(line.encode() + b"\n")
        self.lines.append(line)
        self.count += 1

    @property
    def tail(self) -> str:
        return "\n".join(list(self.lines)[-LINES_SHOWN:])

    @property
    def digest(self) -> str:
        return self._hash.hexdigest()
