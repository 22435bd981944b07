"""A component of the background worker that polls the Kafka cluster and stores snapshots for the console's pages (ADR 0031).

While somebody views the console, it takes two snapshots a second, or one if nothing has changed for a while. Otherwise it
publishes which brokers are up, for the status line of every page: each second while any page is open, and else every few seconds.
Each snapshot is also recorded in the history of offsets. On a learner's board, one is taken for that every five seconds even
without viewers (ADR 0176). On other boards, that happens only while a program reads the groups' metrics or JSON.
"""

import asyncio
import logging
import math
import threading
import time
from contextlib import suppress
from dataclasses import replace

import uvloop
from django.conf import settings
from django.db import Error
from prometheus_client import Metric
from redis import Redis, RedisError
from servicekit.outbox import idling, lease
from servicekit.runtime.valkey_errors import log_unless_outage
from tinykraft_cluster.monitor.metrics import group_metrics
from tinykraft_cluster.snapshots import NoResponse, Watch
from tinykraft_cluster.values import Cluster

from board_web.base.site import mode
from board_web.kafka.console import snapshot_store
from board_web.kafka.console.brokers import security
from board_web.kafka.console.group_status import poll_of
from board_web.kafka.console.history import GAP_MS, has_changed, next_snapshot
from board_web.kafka.console.offsets.recorder import Recorder
from board_web.kafka.console.snapshots import LAG_SECONDS, Snapshot, decode, encode

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 0.5
# After this long without a change, polling slows down. A broker that closes its connection is still noticed at once.
QUIET_SECONDS, QUIET_INTERVAL_SECONDS = 5.0, 1.0
# While a partition has no live leader, poll every HURRY_SECONDS, but for at most HURRY_SECONDS_MAX.
HURRY_SECONDS, HURRY_SECONDS_MAX = 0.1, 3.0
IDLE_SECONDS = 1.0  # The polling interval while pages are open, but none of the console.
UNSEEN_SECONDS = 5.0  # The polling interval while no page is open, which keeps the status line fresh for the first visitor.


class Sampler:
    """The polling loop. Its health check, `problem`, never fails: in an outage, pages show the last known state."""

    name = "cluster sampler"

    def __init__(self, *, leader_only: bool = False, valkey: Redis | None = None) -> None:
        self._leader_only = leader_only
        self._valkey: Redis = valkey or snapshot_store.connect(settings.VALKEY_URL)
        self._recorder = Recorder(self._valkey)
        self._last: Snapshot | None = None
        self._stored_ms = 0  # The wall-clock time of the last stored snapshot. The times below are monotonic.
        self._changed_at = 0.0  # When the cluster last changed.
        self._asked_at = -math.inf  # When `_idle` last polled the brokers.
        self._leaderless_since = 0.0  # 0 while every partition has a live leader.
        self._records_unseen = False  # Whether the history is recorded while no page of the console is open.

    def run(self, stop: threading.Event) -> None:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(self._run(stop))

    def problem(self) -> str | None:
        return None

    def metrics(self) -> list[Metric]:
        """Return the groups' metrics from the last snapshot, and keep the snapshots coming. Raises RedisError.

        There are none from a standby replica, or before the first snapshot after a pause.
        """
        snapshot_store.mark_monitored(self._valkey)
        snapshot = self._last
        if snapshot is None or time.time() * 1000 - snapshot.at_ms > GAP_MS:
            return []
        return group_metrics(poll_of(snapshot))

    async def _run(self, stop: threading.Event) -> None:
        is_wanted = False
        async with Watch(settings.KAFKA_BOOTSTRAP_SERVERS, security=security()) as watch:  # The client that polls the brokers.
            while not stop.is_set():
                if await self._is_standby():
                    self._last = None  # If this replica takes over, it then loads the former leader's last snapshot.
                    await asyncio.sleep(IDLE_SECONDS)
                    continue
                try:
                    is_wanted = await (self._sample(watch) if is_wanted else self._idle(watch))
                except RedisError as error:
                    log_unless_outage(log, "Valkey has refused a command of the sampler", error)
                    log.debug("snapshots cannot be stored: %s", error)
                    await asyncio.sleep(IDLE_SECONDS)

    async def _is_standby(self) -> bool:
        """Return whether another replica of the worker samples. If the database is down, every replica does."""
        if not self._leader_only or lease.is_held_here():  # The replica that holds the lease in the database is the leader.
            return False
        try:
            return await asyncio.to_thread(lease.is_held_elsewhere)
        except Error:
            return False

    async def _idle(self, watch: Watch) -> bool:
        """Publish which brokers are up if that is due, and wait. Return whether a console page wants a snapshot."""
        self._stored_ms = 0  # Makes `_sample` store its next snapshot even if nothing has changed.
        self._records_unseen = not mode.kafka_is_for_staff() or snapshot_store.is_monitored(self._valkey)
        now = time.monotonic()
        pause_seconds = min(self._asked_at + UNSEEN_SECONDS - now, self._seconds_until_recording())
        idling.sleep(now, pause_seconds)  # Any open page keeps the worker awake.
        if self._seconds_until_recording() <= 0:
            self._last = await self._take_snapshot(watch)
            self._asked_at = time.monotonic()
            return snapshot_store.sleep(self._valkey, IDLE_SECONDS, _brokers_up(self._last))
        if time.monotonic() - self._asked_at < UNSEEN_SECONDS and not snapshot_store.has_viewers(self._valkey):
            return snapshot_store.sleep(self._valkey, IDLE_SECONDS, brokers=None)  # Ends early if a console page wakes it.
        self._asked_at = time.monotonic()
        brokers = {}
        with suppress(NoResponse):
            brokers = {str(node_id): not broker.fenced for node_id, broker in (await watch.overview()).brokers.items()}
        return snapshot_store.sleep(self._valkey, IDLE_SECONDS, brokers)

    def _seconds_until_recording(self) -> float:
        """Return the time until the history needs a snapshot although nobody looks, which may be never."""
        if not self._records_unseen:
            return math.inf
        interval, elapsed_seconds = divmod(time.time(), LAG_SECONDS)
        is_recorded = self._last is not None and self._last.at_ms // 1000 // LAG_SECONDS == interval
        return LAG_SECONDS - elapsed_seconds if is_recorded else 0.0

    async def _take_snapshot(self, watch: Watch) -> Snapshot:
        """Poll the cluster, record its offsets, and return the snapshot that follows the last one."""
        cluster, hangs, reason = None, False, ""  # `hangs`: the requests timed out, as opposed to being refused.
        try:
            cluster = _without_groups_off(await watch.snapshot())
        except NoResponse as error:
            hangs, reason = error.hangs, error.reason
        if self._last is None:
            self._last = self._last_stored()
        now_ms = int(time.time() * 1000)
        try:
            if cluster is None:
                self._recorder.record_outage(now_ms)
            else:
                self._recorder.record(now_ms, cluster)
        except RedisError as error:  # A full Valkey leaves a gap in the history, but must not stop the status line.
            log_unless_outage(log, "Valkey has refused a sample of the offsets", error)
        return next_snapshot(self._last, now_ms, cluster, hangs=hangs, reason=reason)

    async def _sample(self, watch: Watch) -> bool:
        """Take and store one snapshot. Return whether a page wants another."""
        started_at = time.monotonic()
        snapshot = await self._take_snapshot(watch)
        is_new = self._last is None or has_changed(self._last, snapshot)
        self._changed_at = started_at if is_new else self._changed_at
        # Pages trust a stored snapshot for HELD_MS, so an unchanged one is stored again after half of that time.
        must_store = is_new or snapshot.at_ms - self._stored_ms >= snapshot_store.HELD_MS // 2
        self._last = snapshot
        is_wanted = snapshot_store.store(self._valkey, encode(snapshot) if must_store else None, _brokers_up(snapshot))
        self._stored_ms = snapshot.at_ms if must_store else self._stored_ms
        await self._pause(watch, started_at, snapshot.cluster)
        return is_wanted

    def _last_stored(self) -> Snapshot | None:
        """Load the last snapshot of an earlier process, to continue its history."""
        entry = snapshot_store.last(self._valkey)
        with suppress(ValueError):
            return None if entry is None else decode(entry.data)
        return None

    async def _pause(self, watch: Watch, started_at: float, cluster: Cluster) -> None:
        """Wait until the next snapshot is due. That is sooner if a broker disconnects or partitions have lost their leader."""
        await asyncio.sleep(started_at + HURRY_SECONDS - time.monotonic())  # The shortest pause.
        live_brokers = cluster.alive
        if all(partition.leader in live_brokers for partition in cluster.partitions.values()):
            self._leaderless_since = 0.0
        elif not self._leaderless_since:
            self._leaderless_since = started_at
        if not self._leaderless_since or started_at - self._leaderless_since > HURRY_SECONDS_MAX:
            interval = INTERVAL_SECONDS if started_at - self._changed_at < QUIET_SECONDS else QUIET_INTERVAL_SECONDS
            with suppress(TimeoutError):
                async with asyncio.timeout(max(0.0, started_at + interval - time.monotonic())):
                    await watch.disturbed.wait()  # Set when a broker closes its connection.


def _without_groups_off(cluster: Cluster) -> Cluster:
    """Leave out the groups of the services that are off. They lag on purpose, and would be judged as stopped."""
    return replace(cluster, groups={name: group for name, group in cluster.groups.items() if name not in settings.SERVICES_OFF})


def _brokers_up(snapshot: Snapshot) -> dict[str, bool]:
    return {str(node_id): broker.alive for node_id, broker in snapshot.cluster.brokers.items()}


def make_sampler() -> Sampler:
    return Sampler(leader_only=True)
