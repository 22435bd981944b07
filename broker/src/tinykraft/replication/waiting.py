"""A partition's queue of requests, each of which waits until the high watermark (or a similar offset) reaches its target offset.

Each entry is completed exactly once. Entries succeed in the order of their arrival. `purgatory` looks for expired ones every
SWEEP_MS, so a timeout can be that much late. The queue needs no limit of its own for requests, because a connection has at most
queued.max.requests in progress. This corresponds to Kafka's ``DelayedProduce``.
"""

from collections import deque
from collections.abc import Callable

from tinykraft_wire.protocol.errors import ErrorCode

SWEEP_MS = 100
OnResponse = Callable[[ErrorCode], None]


class ProduceWaiters:
    """The requests of one partition that wait for the same kind of offset. Each has a callback that takes an error code."""

    __slots__ = ("_entries",)

    def __init__(self) -> None:
        # (offset to reach, deadline, callback), in the order of arrival. The offsets ascend, except that an idempotent producer's
        # retry has the offset of its original batch. Such an entry also waits for those in front of it.
        self._entries: deque[tuple[int, int, OnResponse]] = deque()

    def __len__(self) -> int:
        return len(self._entries)

    def add(self, end_offset: int, deadline_ms: int, answer: OnResponse) -> None:
        self._entries.append((end_offset, deadline_ms, answer))

    def advance(self, high_watermark: int, code: ErrorCode) -> None:
        """Complete with `code` the leading entries whose offset is at or below `high_watermark`.

        A queue that waits for another kind of offset, such as the fsynced one, is given that offset instead.
        """
        # A callback may call `fail` or `expire`, which replace the deque, so it is not kept in a local variable.
        while self._entries and self._entries[0][0] <= high_watermark:
            self._entries.popleft()[2](code)  # Call the entry's callback.

    def fail(self, code: ErrorCode) -> None:
        entries, self._entries = self._entries, deque()
        for _, _, respond in entries:
            respond(code)

    def expire(self, now_ms: int) -> None:
        """Fail the entries whose deadline has passed with REQUEST_TIMED_OUT. Their records may still be committed later."""
        overdue = [entry for entry in self._entries if entry[1] <= now_ms]
        if not overdue:
            return
        self._entries = deque(entry for entry in self._entries if entry[1] > now_ms)
        for _, _, respond in overdue:
            respond(ErrorCode.REQUEST_TIMED_OUT)
