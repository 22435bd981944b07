"""When a connection runs no request although it could: the others have their turn, or its client waits for a quota (KIP-219).

Leaves out: how long a client must wait (`client_quotas`), and waiting for earlier responses (`connection`).
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock, Timer

# After so many requests, or so much time for them, a connection lets the others have their turn: one read may bring thousands.
REQUESTS_PER_TURN, BUSY_MS_PER_TURN = 250, 20


class Pace:
    """Pauses a connection so that others can run, or while its client is throttled.

    `go_on` is called at the end of each pause.
    """

    def __init__(self, clock: Clock, go_on: Callable[[], None]) -> None:
        self._clock = clock
        self._go_on = go_on
        # Since the others last had their turn.
        self._requests_run = self._busy_ms = 0
        self.gives_way = False
        self.muted: Timer | None = None

    def count(self, began_ms: int) -> None:
        """A request has run since then."""
        self._requests_run += 1
        self._busy_ms += self._clock.monotonic_ms() - began_ms
        if not self.gives_way and (self._requests_run >= REQUESTS_PER_TURN or self._busy_ms >= BUSY_MS_PER_TURN):
            self.gives_way = True
            self._clock.call_soon(self._next_turn)

    def _next_turn(self) -> None:
        self._requests_run = self._busy_ms = 0
        self.gives_way = False
        self._go_on()

    def mute(self, milliseconds: int) -> None:
        if self.muted is None:
            self.muted = self._clock.call_at(self._clock.monotonic_ms() + milliseconds, self._unmute)

    def _unmute(self) -> None:
        self.muted = None
        self._go_on()

    def close(self) -> None:
        """Drop the callback too, so that no reference cycle is left for the garbage collector."""
        self._go_on = lambda: None
        if self.muted is not None:
            self.muted.cancel()
