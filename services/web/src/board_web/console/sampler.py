"""Polls the cluster for all viewers of all web processes: a component of the worker (`docs/adr/0031`).

Twice a second while somebody wants to see it, and once when nothing has changed for a while. While nobody looks it only says
which brokers are up, for the line on top of every page: every second while a page is open, else every few.
"""

import asyncio
import logging
import math
import threading
import time
from contextlib import suppress

import uvloop
from django.conf import settings
from django.db import Error
from redis import Redis, RedisError
from servicekit.outbox import lease
from tinykraft_cluster.snapshots import NoResponse, Watch
from tinykraft_cluster.values import Cluster

from board_web.console import snapshot_store
from board_web.console.brokers import security
from board_web.console.history import has_changed, next_snapshot
from board_web.console.snapshots import Snapshot, decode, encode

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 0.5
# After this time without a change. A broker that ends its connection is noticed at once in any case.
QUIET_SECONDS, QUIET_INTERVAL_SECONDS = 5.0, 1.0
# After a broker has ended its connection, until all partitions have a leader, but not for ever.
HURRY_SECONDS, HURRY_SECONDS_MAX = 0.1, 3.0
IDLE_SECONDS = 1.0
# While no page is open; the first one that opens begins with what was said last.
UNSEEN_SECONDS = 5.0


class Sampler:
    """Without the cluster or Valkey pages show what was seen last, and everything else continues: the worker has no problem
    then."""

    name = "cluster sampler"

    def __init__(self, *, leader_only: bool = False) -> None:
        self._leader_only = leader_only
        self._valkey: Redis = snapshot_store.connect(settings.VALKEY_URL)
        self._last: Snapshot | None = None
        self._stored_ms = 0
        self._changed_at = 0.0
        self._asked_at = -math.inf
        self._unsettled_since = 0.0

    def run(self, stop: threading.Event) -> None:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(self._run(stop))

    def problem(self) -> str | None:
        return None

    async def _run(self, stop: threading.Event) -> None:
        is_wanted = False
        async with Watch(settings.KAFKA_BOOTSTRAP_SERVERS, security=security()) as watch:
            while not stop.is_set():
                if await self._is_standby():
                    # After a takeover, the history continues from the leader's last snapshot.
                    self._last = None
                    await asyncio.sleep(IDLE_SECONDS)
                    continue
                try:
                    is_wanted = await (self._sample(watch) if is_wanted else self._idle(watch))
                except RedisError as error:
                    log.debug("looks cannot be kept: %s", error)
                    await asyncio.sleep(IDLE_SECONDS)

    async def _is_standby(self) -> bool:
        """Return whether another replica samples. Without the database every replica does, so that the console goes on."""
        if not self._leader_only or lease.is_held_here():
            return False
        try:
            return await asyncio.to_thread(lease.is_held_elsewhere)
        except Error:
            return False

    async def _idle(self, watch: Watch) -> bool:
        """Whether somebody wants a snapshot. The next one is stored, whatever it shows: somebody waits for it."""
        self._stored_ms = 0
        if time.monotonic() - self._asked_at < UNSEEN_SECONDS and not snapshot_store.has_viewers(self._valkey):
            return snapshot_store.sleep(self._valkey, IDLE_SECONDS, None)
        brokers, self._asked_at = {}, time.monotonic()
        with suppress(NoResponse):
            brokers = {str(node_id): not broker.fenced for node_id, broker in (await watch.overview()).brokers.items()}
        return snapshot_store.sleep(self._valkey, IDLE_SECONDS, brokers)

    async def _sample(self, watch: Watch) -> bool:
        """Whether somebody wants another one."""
        began, cluster, hangs = time.monotonic(), None, False
        try:
            cluster = await watch.snapshot()
        except NoResponse as error:
            hangs = error.hangs
        if self._last is None:
            self._last = self._earlier()
        snapshot = next_snapshot(self._last, int(time.time() * 1000), cluster, hangs=hangs)
        is_new = self._last is None or has_changed(self._last, snapshot)
        self._changed_at = began if is_new else self._changed_at
        is_stored = is_new or snapshot.at_ms - self._stored_ms >= snapshot_store.HELD_MS // 2
        self._last = snapshot
        brokers = {str(node_id): broker.alive for node_id, broker in snapshot.cluster.brokers.items()}
        is_wanted = snapshot_store.store(self._valkey, encode(snapshot) if is_stored else None, brokers)
        self._stored_ms = snapshot.at_ms if is_stored else self._stored_ms
        await self._pause(watch, began, snapshot.cluster)
        return is_wanted

    def _earlier(self) -> Snapshot | None:
        """What happened before this process began."""
        found = snapshot_store.last(self._valkey)
        with suppress(ValueError):
            return None if found is None else decode(found.data)
        return None

    async def _pause(self, watch: Watch, began: float, cluster: Cluster) -> None:
        """Until the next snapshot is due. It is sooner when a broker is lost, or partitions have just lost their leader."""
        await asyncio.sleep(began + HURRY_SECONDS - time.monotonic())
        alive = cluster.alive
        if all(one.leader in alive for one in cluster.partitions.values()):
            self._unsettled_since = 0.0
        elif not self._unsettled_since:
            self._unsettled_since = began
        if not self._unsettled_since or began - self._unsettled_since > HURRY_SECONDS_MAX:
            interval = INTERVAL_SECONDS if began - self._changed_at < QUIET_SECONDS else QUIET_INTERVAL_SECONDS
            with suppress(TimeoutError):
                async with asyncio.timeout(max(0.0, began + interval - time.monotonic())):
                    await watch.disturbed.wait()


def make_sampler() -> Sampler:
    return Sampler(leader_only=True)
