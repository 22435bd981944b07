"""The load generator's ledger: a file of the writes that it has sent, against which `board verify` checks that none is lost.

A write gets a SENT line before it is sent, and then an entry (after a 2xx, or without a response) or a REFUSED line. So even a
killed load lists every write of unknown outcome. Each article has one writer, which records an outcome before it sends the next
write, so an article's lines are in the order of its writes.
"""

import errno
import json
import os
import threading
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

SENT, REFUSED = "sent", "refused"  # A line is {SENT: entry} before a write, then {REFUSED: entry} or the bare entry after it.


@dataclass(frozen=True)
class Entry:
    """One write. `certain` is False without a response: it may or may not have taken effect."""

    operation: str  # create | update | delete | like | unlike | comment | uncomment
    article_id: str
    certain: bool = True
    version: int = 0  # The article's version after the write.
    user_id: str = ""  # Who liked or unliked.
    comment_id: str = ""
    writer_id: str = ""  # Who wrote the article or comment. Older ledgers do not say it.


class Ledger:
    """An append-only file of entries, shared by the load's threads."""

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self.path = path
        self._file = path.open("ab", buffering=0)
        self._lock = threading.Lock()
        self._error: OSError | None = None
        self.count = 0

    def sent(self, entry: Entry) -> None:
        """Record a write that is about to be sent; `add` or `refused` completes it. Raises OSError if that fails."""
        self._append({SENT: asdict(entry)})

    def refused(self, entry: Entry) -> None:
        """Record that a write was refused and has no effect. Raises OSError if the line cannot be written."""
        self._append({REFUSED: asdict(entry)})

    def add(self, entry: Entry) -> None:
        """Record a write. Raises OSError if that fails; later calls then fail too, so that no line hides the gap."""
        self._append(asdict(entry))
        with self._lock:
            self.count += 1

    def _append(self, content: dict[str, Any]) -> None:
        line = json.dumps(content, separators=(",", ":")).encode() + b"\n"
        with self._lock:
            if self._error is not None:
                raise self._error
            try:
                written = self._file.write(line)
                if written != len(line):
                    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(self.path))
            except OSError as error:
                self._error = error
                raise

    def close(self) -> None:
        """Close the file; raises the first error of `add` again, if there was one."""
        self._file.close()
        if self._error is not None:
            raise self._error


def set_aside(directory: Path) -> int:
    """Rename the ledger files so that they are no longer read, and return their number."""
    return len([path.rename(path.with_suffix(".void")) for path in sorted(directory.glob("*.jsonl"))])


def read_ledgers(directory: Path) -> Iterator[Entry]:
    """All entries of all loads on this data directory, in order; unfinished writes come last, as uncertain."""
    for path in sorted(directory.glob("*.jsonl")):
        open_writes: dict[str, Entry] = {}  # Article id -> the write that was sent and has no outcome yet.
        for line in path.read_text().splitlines():
            try:
                content = json.loads(line)
                kind = next((kind for kind in (SENT, REFUSED) if kind in content), None)  # None for a bare entry.
                entry = Entry(**(content if kind is None else content[kind]))
            except (json.JSONDecodeError, TypeError):
                continue  # the last line of a load that was killed in the middle of it
            if kind == SENT:
                open_writes[entry.article_id] = entry
                continue
            open_writes.pop(entry.article_id, None)
            if kind is None:
                yield entry
        for entry in open_writes.values():
            yield replace(entry, certain=False)
