"""The real implementation of the clock, on an asyncio loop."""

import asyncio
import time
from collections.abc import Callable


class _Timer:
    """A timer of the loop that is set again if it fires early: on macOS uvloop's clock runs during sleep, and ours does not."""

    def __init__(self, loop: asyncio.AbstractEventLoop, deadline_ms: int, callback: Callable[[], None]) -> None:
        self._loop, self._deadline_ms, self._callback = loop, deadline_ms, callback
        # uvloop rounds delays down to whole milliseconds, so a fractional one would fire early and be set again.
        self._handle = loop.call_later(max(0, deadline_ms - time.monotonic_ns() // 1_000_000) / 1000, self._fire)

    def cancel(self) -> None:
        self._handle.cancel()

    def _fire(self) -> None:
        if (left_ms := self._deadline_ms - time.monotonic_ns() // 1_000_000) > 0:
            self._handle = self._loop.call_later(left_ms / 1000, self._fire)
        else:
            self._handle.cancel()  # This breaks the reference cycle with the handle.
            self._callback()


class RealClock:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop

    def monotonic_ms(self) -> int:
        return time.monotonic_ns() // 1_000_000

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def call_at(self, deadline_ms: int, callback: Callable[[], None]) -> _Timer:
        return _Timer(self._loop, deadline_ms, callback)

    def call_soon(self, callback: Callable[[], None]) -> None:
        self._loop.call_soon(callback)
