"""Schedules the retries of an event whose handler has failed, and decides when it goes to the dead letter topic instead.

The record waits in memory while its partition is paused. That keeps the order of its key, and lets other partitions continue.
Tries are counted in memory too, so a restarted worker counts from zero (ADR 0074).
"""

import math
import time
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from confluent_kafka import Message

from servicekit.consuming.positions import Partition

LATER_MIN_SECONDS = 0.1  # A shorter delay of `RetryLater` would be a busy loop.
# Without a delay of its own, `RetryLater` waits one second at first, and twice as long each time up to this.
LATER_BACKOFF_MAX_SECONDS = 60.0


class RetryLater(Exception):
    """Raise this in a handler that cannot handle its event yet. Its writes are rolled back, and it is called again later.

    `delay` is a number of seconds or a timedelta; another type, or passing it as the first argument, raises ValueError. Without
    it, the delay starts at one second and doubles up to a minute. Later events of the partition wait meanwhile. An event that has
    been postponed for `RetryPolicy.later_seconds` in all (INBOX_RETRY_LATER_SECONDS in the inbox) becomes a dead letter.
    """

    def __init__(self, reason: object = "", *, delay: float | timedelta | None = None) -> None:
        if isinstance(reason, int | float | timedelta):
            raise ValueError(f"the first argument is the reason; write RetryLater(delay={reason!r})")
        super().__init__(reason)
        self.delay = None if delay is None else _seconds(delay)


def _seconds(delay: object) -> float:
    if isinstance(delay, timedelta):
        return delay.total_seconds()
    if not isinstance(delay, int | float) or math.isnan(delay):
        raise ValueError(f"the delay of RetryLater must be a number of seconds or a timedelta, found {delay!r}")
    return delay


@dataclass(frozen=True)
class RetryPolicy:
    """How a `GroupConsumer` retries an event before it becomes a dead letter.

    `delays` has the seconds to wait before each retry of a failed event. `later_seconds` limits how long `RetryLater` may
    postpone one event in all. The default suits a projection that depends on nothing but its store, because an outage of the
    store is waited out and uses up no retries. Without `waits`, which is for tests, each delay counts but takes no time.
    """

    delays: Sequence[float] = (0.1, 0.2)
    later_seconds: float = 3600.0
    waits: bool = True


@dataclass
class _Tries:
    """The tries of one event. `event` has its offset, and a text that tells it from an event of a recreated topic."""

    event: tuple[int | None, str]
    failures: int = 0
    postponements: int = 0
    postponed_seconds: float = 0.0


@dataclass(frozen=True)
class Waiting:
    """A record that is tried again at `due`, a time of `time.monotonic`."""

    message: Message
    due: float
    description: str


class Retries:
    """The failed events of one consumer, at most one in each partition. `waiting` has those whose partitions are paused."""

    def __init__(self, policy: RetryPolicy) -> None:
        self._policy = policy
        # The counts survive rebalances and reconnects. If those reset them, an event might never run out of tries.
        self._tries: dict[Partition, _Tries] = {}
        self.waiting: dict[Partition, Waiting] = {}

    def schedule(self, partition: Partition, message: Message, event_id: str, error: Exception) -> float | None:
        """Count a failure. Returns the seconds that the record now waits, or None if it has no try left."""
        event = (message.offset(), event_id)
        if partition not in self._tries or self._tries[partition].event != event:
            self._tries[partition] = _Tries(event)
        tries = self._tries[partition]
        delay = self._postpone(tries, error) if isinstance(error, RetryLater) else self._fail(tries)
        if delay is not None:
            # The error's message stays out, because /readyz shows this text and the message may quote personal data.
            where = f"{partition[0]}-{partition[1]} at offset {message.offset()}"
            description = f"{where} waits for try {self.count(partition) + 1} after {type(error).__name__}"
            due = time.monotonic() + (delay if self._policy.waits else 0)
            self.waiting[partition] = Waiting(message, due, description)
        return delay

    def _fail(self, tries: _Tries) -> float | None:
        tries.failures += 1
        return self._policy.delays[tries.failures - 1] if tries.failures <= len(self._policy.delays) else None

    def _postpone(self, tries: _Tries, request: RetryLater) -> float | None:
        backoff = min(2 ** min(tries.postponements, 32), LATER_BACKOFF_MAX_SECONDS)  # 32 keeps the power small.
        tries.postponements += 1
        seconds_left = self._policy.later_seconds - tries.postponed_seconds
        if seconds_left <= 0:
            return None
        delay = max(LATER_MIN_SECONDS, backoff if request.delay is None else request.delay)
        tries.postponed_seconds += delay
        return float(min(delay, seconds_left))

    def count(self, partition: Partition) -> int:
        """Return how often the event that failed last in this partition was tried."""
        return self._tries[partition].failures + self._tries[partition].postponements

    def due(self) -> list[Partition]:
        return [partition for partition, waiting in self.waiting.items() if waiting.due <= time.monotonic()]

    def seconds_until_due(self) -> float:
        """Return the time until the next retry, which is infinite if no record waits."""
        return max(0.0, min((waiting.due for waiting in self.waiting.values()), default=math.inf) - time.monotonic())

    def describe(self) -> str | None:
        """Describe the waiting records for /readyz. Any thread may call this."""
        return "; ".join(waiting.description for waiting in self.waiting.copy().values()) or None
