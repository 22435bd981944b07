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


class ProduceWaiters(deque[tuple[int, int, OnResponse]]):
    """The requests of one partition that wait for the same kind of offset. Each has a callback that takes an error code.

    An entry is (offset to reach, deadline, callback), in the order of arrival. The offsets ascend, except that an idempotent
    producer's retry has the offset of its original batch. Such an entry also waits for those in front of it.
    """

    __slots__ = ()

    def add(self, end_offset: int, deadline_ms: int, answer: OnResponse) -> None:
        self.append((end_offset, deadline_ms, answer))

    def advance(self, high_watermark: int, code: ErrorCode) -> None:
        """Complete with `code` the leading entries whose offset is at or below `high_watermark`.

        A queue that waits for another kind of offset, such as the fsynced one, is given that offset instead.
        """
        while self and self[0][0] <= high_watermark:
            self.popleft()[2](code)  # Call the entry's callback.

    def fail(self, code: ErrorCode) -> None:
        # A callback may use this queue, so the entries are removed first.
        entries = list(self)
        self.clear()
        for _, _, respond in entries:
            respond(code)

    def expire(self, now_ms: int) -> None:
        """Fail the entries whose deadline has passed with REQUEST_TIMED_OUT. Their records may still be committed later."""
        overdue = [entry for entry in self if entry[1] <= now_ms]
        if not overdue:
            return
        kept = [entry for entry in self if entry[1] > now_ms]
        self.clear()
        self.extend(kept)
        for _, _, respond in overdue:
            respond(ErrorCode.REQUEST_TIMED_OUT)
