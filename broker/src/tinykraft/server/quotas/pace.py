"""Pauses a connection to let other connections run, or while its client is throttled for exceeding a quota (KIP-219)."""

from collections.abc import Callable

from tinykraft.clock.port import Clock, Timer

# A connection yields to the event loop after this many requests or this much time, since one read may bring thousands.
REQUESTS_PER_TURN, BUSY_MS_PER_TURN = 250, 20
# It also yields after a read of at least this size. uvloop reads again, up to 32 times, whenever a read fills the buffer, so each
# producer's share of a busy broker would follow the size to which the kernel has grown its socket buffer. This is half the
# scratch buffer, because with TLS a full read brings fewer bytes of requests.
LARGE_READ_BYTES = 512 * 1024


class Pace:
    """Tracks whether one connection is paused. `go_on` is called at the end of each pause."""

    def __init__(self, clock: Clock, go_on: Callable[[], None]) -> None:
        self._clock = clock
        self._resume = go_on
        # The work done since the connection last yielded.
        self._requests_run = self._busy_ms = 0
        self.is_yielding = False
        self.muted: Timer | None = None  # while the client is throttled: the timer that ends the pause

    def count(self, began_ms: int) -> None:
        """Count a request that began at `began_ms` and has just run, and start yielding if a limit is reached."""
        self._requests_run += 1
        self._busy_ms += self._clock.monotonic_ms() - began_ms
        if self._requests_run >= REQUESTS_PER_TURN or self._busy_ms >= BUSY_MS_PER_TURN:
            self.end_turn()

    def end_turn(self) -> None:
        """Start yielding until the next turn of the event loop."""
        if not self.is_yielding:
            self.is_yielding = True
            self._clock.call_soon(self._next_turn)

    def _next_turn(self) -> None:
        self._requests_run = self._busy_ms = 0
        self.is_yielding = False
        self._resume()

    def mute(self, milliseconds: int) -> None:
        if self.muted is None:
            self.muted = self._clock.call_at(self._clock.monotonic_ms() + milliseconds, self._unmute)

    def _unmute(self) -> None:
        self.muted = None
        self._resume()

    def close(self) -> None:
        """Cancel the timer and drop the callback, so that no reference cycle is left for the garbage collector."""
        self._resume = lambda: None
        if self.muted is not None:
            self.muted.cancel()
