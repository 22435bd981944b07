"""Serves the metrics of one node over HTTP, and measures meanwhile how late its event loop is.

Only a node that is asked for them has this timer: simulated ones run as without.
"""

from tinykraft.clock.port import Timer
from tinykraft.metrics import Summary
from tinykraft.node.broker import Broker
from tinykraft.node.metrics_page import page_of
from tinykraft.server.metrics_listener import MetricsListener
from tinykraft.storage.port import Lane

SAMPLE_MS = 200
# In a lull a late loop keeps nobody waiting.
QUIET_SAMPLE_MS = 1000
# Quantiles are about the last period and the one under way.
PERIOD_MS = 60_000


class Monitor:
    """Serves a node's metrics over HTTP from `start` on, and measures the delay of its event loop.

    It binds `address` at once, and raises OSError if that fails.
    """

    def __init__(self, broker: Broker, address: tuple[str, int]) -> None:
        self._broker = broker
        self._clock = broker.world.clock
        self._loop_delay = Summary()
        self._started_ms = self._clock.wall_ms()
        self._turned_ms = 0
        self._timer: Timer | None = None
        self.listener = MetricsListener(broker.world.network, self._clock, *address, self._text)

    def start(self) -> None:
        """The broker has all its parts."""
        self._turned_ms = self._clock.monotonic_ms()
        self._schedule()
        self.listener.accept()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self.listener.close()

    def _text(self) -> str:
        return page_of(self._broker, self._loop_delay, self._started_ms).text()

    def _schedule(self) -> None:
        is_quiet = self._broker.config.is_broker and self._broker.services.replicas.lull.is_quiet
        due_ms = self._clock.monotonic_ms() + (QUIET_SAMPLE_MS if is_quiet else SAMPLE_MS)
        self._timer = self._clock.call_at(due_ms, lambda: self._sample(due_ms))

    def _sample(self, due_ms: int) -> None:
        now = self._clock.monotonic_ms()
        self._loop_delay.observe(max(0, now - due_ms))
        if now - self._turned_ms >= PERIOD_MS:
            self._turned_ms = now
            self._rotate()
        self._schedule()

    def _rotate(self) -> None:
        """Begin a new period for everything that has quantiles."""
        self._loop_delay.rotate()
        for lane in Lane:
            self._broker.world.storage.fsync_times(lane).rotate()
        for of in self._broker.acceptor.requests.values():
            of.queued_ms.rotate()
            of.total_ms.rotate()
