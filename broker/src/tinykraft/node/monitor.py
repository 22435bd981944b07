"""Serves a node's metrics over HTTP, and measures the delay of its event loop.

Only a node with a metrics address has this timer, so it does not affect simulated nodes.
"""

from collections.abc import Collection

from tinykraft.clock.port import Timer, next_tick_ms
from tinykraft.metrics import Summary
from tinykraft.node.broker import Broker
from tinykraft.node.metrics_page import page_of
from tinykraft.server.metrics_listener import MetricsListener
from tinykraft.storage.port import Lane

SAMPLE_MS = 200
# While the broker is idle, a late loop delays nobody, so it is sampled less often.
QUIET_SAMPLE_MS = 1000
# How often the histograms start a new period (`Summary.rotate`). Their quantiles cover the previous period and the current one.
PERIOD_MS = 60_000


class Monitor:
    """Binds `address` at once, or raises OSError, and serves metrics from `start` on."""

    def __init__(self, broker: Broker, address: tuple[str, int], hosts: Collection[str] = ()) -> None:
        self._broker = broker
        self._clock = broker.world.clock
        self._loop_delay = Summary()
        self._started_ms = self._clock.wall_ms()
        self._rotated_ms = 0
        self._timer: Timer | None = None
        self.listener = MetricsListener(broker.world.network, self._clock, *address, self._text, hosts=hosts)

    def start(self) -> None:
        """Start to serve and to sample. Call this after the broker has created all its parts."""
        self._rotated_ms = self._clock.monotonic_ms()
        self._schedule()
        self.listener.accept()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self.listener.close()

    def _text(self) -> str:
        return page_of(self._broker, self._loop_delay, self._started_ms).text()

    def _schedule(self) -> None:
        is_quiet = self._broker.config.is_broker and self._broker.services.replicas.idle.is_idle
        due_ms = next_tick_ms(self._clock, QUIET_SAMPLE_MS) if is_quiet else self._clock.monotonic_ms() + SAMPLE_MS
        self._timer = self._clock.call_at(due_ms, lambda: self._sample(due_ms))

    def _sample(self, due_ms: int) -> None:
        now = self._clock.monotonic_ms()
        self._loop_delay.observe(max(0, now - due_ms))  # The loop's delay is how late this timer fires.
        if now - self._rotated_ms >= PERIOD_MS:
            self._rotated_ms = now
            self._rotate()
        self._schedule()

    def _rotate(self) -> None:
        self._loop_delay.rotate()
        for lane in Lane:  # A lane is a queue of fsyncs: for partitions, or for the quorum.
            self._broker.world.storage.fsync_times(lane).rotate()
        for metrics in self._broker.acceptor.requests.values():
            metrics.queued_ms.rotate()
            metrics.total_ms.rotate()
