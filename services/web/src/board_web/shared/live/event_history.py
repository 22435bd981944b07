"""A bounded history of the events about posts and comments that this process has received, for `GET /v1/changes`.

All clients read this one history from their own positions, so a slow client needs no buffer.

A position is valid in every process of web that has received the events after it. All processes get Valkey's messages in the same
order, and each one begins an epoch with a message when it subscribes. A position counts the events since such a message.
"""

import asyncio
import secrets
import threading
from collections import deque
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, NamedTuple

from board_web.base import peers

EVENTS_MAX = 1000
EPOCHS_MAX = 100
EPOCH = "epoch"  # The kind of the message that begins one.
_REMOVALS = ("article.deleted", "article.hidden")


def new_epoch() -> int:
    return secrets.randbits(63)


class Position(NamedTuple):
    """The point after this many events of an epoch."""

    epoch: int
    events: int


class Entry(NamedTuple):
    position: Position
    change: dict[str, str]


@dataclass(eq=False)
class Listener:
    """An open stream."""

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

    def restart(self, epoch: int | None = None) -> None:
        """Invalidate all positions, because events may have been missed. By default, no other process knows the new epoch."""
        with self._lock:
            self._entries.clear()
            self._event_count = 0
            self._present = Position(new_epoch() if epoch is None else epoch, 0)
            self._epoch_starts = {self._present.epoch: 0}  # The `_event_count` at which each began, oldest first.
        for listener in self.listeners:
            listener.wake_up.set()

    def restart_with_peers(self) -> None:
        """Restart at a message that all processes get, with the same new epoch as they."""
        self.restart(self._present.epoch + 1)

    def begin_epoch(self, epoch: int) -> None:
        """Count the next events in this epoch. The positions of earlier epochs stay valid."""
        with self._lock:
            self._present = Position(epoch, 0)
            self._epoch_starts[epoch] = self._event_count
            if len(self._epoch_starts) > EPOCHS_MAX:
                del self._epoch_starts[next(iter(self._epoch_starts))]

    def record(self, update: dict[str, Any], event: dict[str, str]) -> None:
        """Add the event that caused a live update of read-view. Of a hidden or deleted post, readers learn only its removal."""
        if update["is_deleted"] and event["type"] not in _REMOVALS:
            return
        change = {**event, "article_id": update["id"], "board_id": update["board_id"]}
        with self._lock:
            self._event_count += 1
            self._present = Position(self._present.epoch, self._present.events + 1)
            self._entries.append(Entry(self._present, change))
            if len(self._entries) > EVENTS_MAX:
                self._entries.popleft()
        for listener in self.listeners:
            listener.wake_up.set()

    def since(self, position: Position | None) -> tuple[list[Entry] | None, Position]:
        """Return the entries after a position, oldest first, and the present position.

        The entries are None if the position is not from this history, or so old that some of them were dropped.
        """
        with self._lock:
            if position is None or position.epoch not in self._epoch_starts:
                return None, self._present
            missed = self._event_count - self._epoch_starts[position.epoch] - position.events
            if not 0 <= missed <= len(self._entries):
                return None, self._present
            newest_first = list(islice(reversed(self._entries), missed))
            return newest_first[::-1], self._present


history = EventHistory()
peers.subscribe(EPOCH, history.begin_epoch)
