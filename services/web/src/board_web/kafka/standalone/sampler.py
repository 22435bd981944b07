"""Runs the console's sampler for pages in the same process. It polls without viewers too, because a status needs history."""

import asyncio
import logging
import time
from collections.abc import Callable

from django.conf import settings
from tinykraft_cluster.command_options import TIMEOUT_SECONDS
from tinykraft_cluster.snapshots import Watch

from board_web.kafka.console import memory_store, snapshots
from board_web.kafka.console.brokers import security
from board_web.kafka.console.sampler import Sampler
from board_web.kafka.console.snapshot_store import Stored

log = logging.getLogger(__name__)
# A large cluster is polled less often, so that polling and updating the open pages take about this share of a core.
CPU_SHARE = 0.15
INTERVAL_SECONDS_MIN, INTERVAL_SECONDS_MAX = 1.0, 4.0


class LocalSampler(Sampler):
    def __init__(self) -> None:
        super().__init__(valkey=snapshots.valkey())
        self.has_sampled = asyncio.Event()

    async def follow(self, on_snapshot: Callable[[], None]) -> None:
        """Store one snapshot after another, until cancelled."""
        async with Watch(settings.KAFKA_BOOTSTRAP_SERVERS, TIMEOUT_SECONDS, security=security()) as watch:
            while True:
                started_at, cpu_before = time.monotonic(), time.process_time()
                try:
                    self._last = await self._take_snapshot(watch)
                    memory_store.snapshots.add(Stored(self._last.at_ms, snapshots.encode(self._last)))
                except Exception:  # No supervisor would restart the sampler.
                    log.exception("the cluster could not be sampled")
                self.has_sampled.set()
                on_snapshot()
                await asyncio.sleep(INTERVAL_SECONDS_MIN)  # The open pages are rendered meanwhile.
                interval_by_cpu = min((time.process_time() - cpu_before) / CPU_SHARE, INTERVAL_SECONDS_MAX)
                interval = max(interval_by_cpu, watch.pause_seconds())  # The latter limits the traffic from the brokers.
                await asyncio.sleep(started_at + interval - time.monotonic())

    def _last_stored(self) -> None:
        """No snapshot outlives the process."""
