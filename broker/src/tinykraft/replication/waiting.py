"""Produce requests that wait for the high watermark: one entry per partition in the order of offsets, and one sweep for all.

Invariants: an entry is answered exactly once; the entries of a partition are answered in the order of their offsets; none
waits longer than its time-out and a sweep. Bound: a connection has at most queued.max.requests of them.
Source: ``DelayedProduce``, ``DelayedOperationPurgatory``.
"""

from collections import deque
from collections.abc import Callable

from tinykraft_wire.protocol.errors import ErrorCode

SWEEP_MS = 100
OnResponse = Callable[[ErrorCode], None]


class ProduceWaiters:
    """Those of one partition."""

    __slots__ = ("_entries",)

    def __init__(self) -> None:
        # (offset behind the batch, deadline, answer); offsets grow.
        self._entries: deque[tuple[int, int, OnResponse]] = deque()

    def __len__(self) -> int:
        return len(self._entries)

    def add(self, end_offset: int, deadline_ms: int, answer: OnResponse) -> None:
        self._entries.append((end_offset, deadline_ms, answer))

    def advance(self, high_watermark: int, code: ErrorCode) -> None:
        """Answer everybody below the high watermark with `code`."""
        # An answer may lead to `fail` or `expire`, which replace the entries.
        while self._entries and self._entries[0][0] <= high_watermark:
            self._entries.popleft()[2](code)

    def fail(self, code: ErrorCode) -> None:
        """Fail all entries: this node is no longer the leader, or the partition was removed."""
        entries, self._entries = self._entries, deque()
        for _, _, response in entries:
            response(code)

    def expire(self, now_ms: int) -> None:
        """Answer entries that have timed out: their records may still be committed."""
        overdue = [entry for entry in self._entries if entry[1] <= now_ms]
        if not overdue:
            return
        self._entries = deque(entry for entry in self._entries if entry[1] > now_ms)
        for _, _, response in overdue:
            response(ErrorCode.REQUEST_TIMED_OUT)
