"""The real implementation of the clock, on an asyncio loop."""

import asyncio
import time
from collections.abc import Callable


class RealClock:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop

    def monotonic_ms(self) -> int:
        return time.monotonic_ns() // 1_000_000

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def call_at(self, deadline_ms: int, callback: Callable[[], None]) -> asyncio.TimerHandle:
        # uvloop rounds delays down to whole milliseconds, so a fractional one would fire early and be set again.
        return self._loop.call_later(max(0, deadline_ms - self.monotonic_ms()) / 1000, callback)

    def call_soon(self, callback: Callable[[], None]) -> None:
        self._loop.call_soon(callback)
