"""A bounded history of the events about posts and comments that this process has received, for `GET /v1/changes`.

All clients read this one history from their own positions, so a slow client needs no buffer. A position is a time and not a
count, because the gaps in a count would reveal how much happens on private boards.
"""

import asyncio
import secrets
import threading
import time
from collections import deque
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any, NamedTuple

EVENTS_MAX = 1000
_REMOVALS = ("article.deleted", "article.hidden")


class Position(NamedTuple):
    """A point in one history. Each process, and each of its subscriptions to Valkey, has another random `epoch`."""

    epoch: str
    microseconds: int


class Entry(NamedTuple):
    position: Position
    change: dict[str, str]


@dataclass(eq=False)
class Listener:
    """An open stream. `client` is its member's id, or a guest's address."""

    client: str
    wake_up: asyncio.Event = field(default_factory=asyncio.Event)
    is_ended: bool = False

    def end(self) -> None:
        self.is_ended = True
        self.wake_up.set()


class EventHistory:
    """Any thread may call `since`. Everything else belongs to the event loop."""

    def __init__(self) -> None:
        self.listeners: set[Listener] = set()
        self._lock = threading.Lock()
        self._entries: deque[Entry] = deque()
        self.restart()

    def restart(self) -> None:
        """Invalidate all positions, because events may have been missed."""
        with self._lock:
            self._entries.clear()
            self._started_ns = time.monotonic_ns()
            self._latest = self._complete_since = Position(secrets.token_hex(8), 0)
        for listener in self.listeners:
            listener.wake_up.set()

    def record(self, update: dict[str, Any], event: dict[str, str]) -> None:
        """Add the event that caused a live update of read-view. Of a hidden or deleted post, readers learn only its removal."""
        if update["is_deleted"] and event["type"] not in _REMOVALS:
            return
        change = {**event, "article_id": update["id"], "board_id": update["board_id"]}
        with self._lock:
            self._entries.append(Entry(self._advance(), change))
            if len(self._entries) > EVENTS_MAX:
                self._complete_since = self._entries.popleft().position
        for listener in self.listeners:
            listener.wake_up.set()

    def since(self, position: Position | None) -> tuple[list[Entry] | None, Position]:
        """Return the entries after a position, oldest first, and the present position.

        The entries are None if the position is not from this history, or so old that some of them were dropped.
        """
        with self._lock:
            present = self._advance()
            if position is None or position.epoch != present.epoch or not self._complete_since <= position < present:
                return None, present
            newest_first = list(takewhile(lambda entry: entry.position > position, reversed(self._entries)))
        return newest_first[::-1], present

    def _advance(self) -> Position:
        """Return a position after all earlier ones, even if the clock has not moved."""
        elapsed = (time.monotonic_ns() - self._started_ns) // 1000
        self._latest = Position(self._latest.epoch, max(elapsed, self._latest.microseconds + 1))
        return self._latest


history = EventHistory()
