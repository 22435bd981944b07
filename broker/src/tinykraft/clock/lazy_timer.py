"""A timer for timeouts that are set and cancelled far more often than they expire, such as the wait of each fetch.

Creating and cancelling a timer of the event loop costs more than a small request's decoding. So the loop's timer stays when the
timeout is cancelled or postponed. If it then fires too early, it is set again for the current deadline.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock, Timer


class LazyTimer:
    """Holds at most one timeout. `close` it when its owner ends, so that the loop lets go of it."""

    __slots__ = ("_callback", "_clock", "_deadline_ms", "_timer", "_timer_ms")

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._callback: Callable[[], None] | None = None
        self._deadline_ms = 0
        # The loop's timer, and when it fires. That is never after the deadline.
        self._timer: Timer | None = None
        self._timer_ms = 0

    def set(self, deadline_ms: int, callback: Callable[[], None]) -> None:
        """Run `callback` when the monotonic time has reached `deadline_ms`. This replaces any earlier timeout."""
        self._deadline_ms, self._callback = deadline_ms, callback
        if self._timer is not None:
            if self._timer_ms <= deadline_ms:
                return
            self._timer.cancel()
        self._timer, self._timer_ms = self._clock.call_at(deadline_ms, self._fire), deadline_ms

    def cancel(self) -> None:
        self._callback = None

    def close(self) -> None:
        self._callback = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _fire(self) -> None:
        callback, self._callback, self._timer = self._callback, None, None
        if callback is None:
            return
        if self._deadline_ms > self._timer_ms:
            self.set(self._deadline_ms, callback)
        else:
            callback()
