"""Runs first in every Python process on the shifted clock, and lets the board's housekeeping notice the time that was skipped.

Hourly sweeps and the like pause on the monotonic clock. That clock cannot jump as a whole: each day would then expire every
session and heartbeat of the cluster. So only the pauses named here end early. What is due, the product decides by itself.
"""

import mmap
import os
import sys
import time
from datetime import datetime
from functools import lru_cache
from importlib.machinery import SourceFileLoader
from types import SimpleNamespace
from zoneinfo import ZoneInfo

POLL_SECONDS = 0.1
# Shorter timers of these modules are not housekeeping.
BROKER_PAUSE_MS = 10_000
BROKER_HOUSEKEEPING = {
    f"tinykraft.{name}"
    for name in ("node.upkeep", "log.log_manager", "group.manager", "transaction.coordinator", "share.coordinator")
}
# The comparisons that Celery's beat starts read every post, so they run once a day and not at every jump.
BEAT_SECONDS = 20 * 3600
# A club needs years to fill web's caches. These are full within weeks, so memory that grows after that is a leak.
CACHE_BYTES, CACHE_ENTRIES = 128 << 10, 128

with open(os.environ["BOARD_YEAR_CLOCK"], "rb") as file:
    _shared = memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)).cast("q")


def skipped():
    return _shared[0] / 1000


def hurried():
    """The monotonic clock with the skipped time."""
    return time.monotonic() + skipped()


def pass_the_clock_on(module):
    module.NAMES |= {"LD_PRELOAD"}


def hurry_monotonic(module):
    module.time = SimpleNamespace(monotonic=hurried)


def hurry_periodic(module):
    run = module.Periodic.run

    class Stop:
        def __init__(self, event):
            self._event, self._woken_at = event, skipped()
            self.is_set = event.is_set

        def wait(self, seconds=None):
            if seconds is None:
                return self._event.wait()
            # A jump during the last run counts too, or a sweep would miss the day.
            deadline = time.monotonic() + self._woken_at + seconds
            while (left := deadline - hurried()) > 0 and not self._event.wait(min(left, POLL_SECONDS)):
                pass
            self._woken_at = skipped()
            return self.is_set()

    module.Periodic.run = lambda self, stop: run(self, Stop(stop))


def hurry_beat(module):
    def sleep(seconds):
        deadline, before = time.monotonic() + seconds, skipped()
        while (left := deadline - time.monotonic()) > 0 and skipped() - before < BEAT_SECONDS:
            time.sleep(min(left, POLL_SECONDS))

    module.time = SimpleNamespace(**vars(time) | {"sleep": sleep})


def hurry_broker(module):
    call_at = module.RealClock.call_at

    class Pause:
        """A timer that looks at the hurried clock a few times a second."""

        def __init__(self, loop, seconds, callback):
            self._loop, self._deadline, self._callback = loop, hurried() + seconds, callback
            self._timer = loop.call_later(2 * POLL_SECONDS, self._look)

        def _look(self):
            if hurried() >= self._deadline:
                self._callback()
            else:
                self._timer = self._loop.call_later(2 * POLL_SECONDS, self._look)

        def cancel(self):
            self._timer.cancel()

    def hurried_call_at(self, deadline_ms, callback):
        pause_ms = deadline_ms - self.monotonic_ms()
        # The caller has read the clock a moment earlier.
        if pause_ms > BROKER_PAUSE_MS * 0.9 and sys._getframe(1).f_globals["__name__"] in BROKER_HOUSEKEEPING:
            return Pause(self._loop, pause_ms / 1000, callback)
        return call_at(self, deadline_ms, callback)

    module.RealClock.call_at = hurried_call_at


def hurry_snapshots(module):
    consider = module.Snapshotting.consider

    def hurried_consider(self):
        before, self.skipped_ms = getattr(self, "skipped_ms", _shared[0]), _shared[0]
        if self._changed_since_ms is not None:
            self._changed_since_ms -= self.skipped_ms - before
        consider(self)

    module.Snapshotting.consider = hurried_consider


def hurry_heartbeat(module):
    """A jump expires the key by which the notification worker says that it runs, and mail waits until it is set again."""
    run_once, take = module.BadgeUpdater.run_once, module.badges.changed_members.take
    module.badges.changed_members.take = lambda seconds: take(min(seconds, POLL_SECONDS))

    def hurried_run_once(self, member_ids):
        before, self.wall_time = getattr(self, "wall_time", 0), time.time()
        if self.wall_time - before > module.HEARTBEAT_SECONDS:
            self._heartbeat_at = float("-inf")
        run_once(self, member_ids)

    module.BadgeUpdater.run_once = hurried_run_once


def back_up_in_visited_nights(module):
    """The supervisor looks whether a backup is due only when the driver stops at 4:17. Catching up each morning would be slow."""
    is_due = module.NightlyBackups._is_due

    def is_visited_and_due(self):
        time_of_day = datetime.now(ZoneInfo(os.environ.get("BOARD_ZONE", "UTC"))).strftime("%H:%M")
        return "04:17" <= time_of_day < "04:25" and is_due(self)

    module.START_SECONDS = module.POLL_SECONDS = 0
    module.NightlyBackups._is_due = is_visited_and_due


def shrink_text_caches(module):
    memoized = module.memoized
    module.memoized = lambda bytes_max: memoized(min(bytes_max, CACHE_BYTES))


def shrink_comment_cache(module):
    module.CACHE_BYTES = CACHE_BYTES
    module._cache = module.LRUCache(CACHE_BYTES, getsizeof=module._cache.getsizeof)


def shrink_time_caches(module):
    for name in ("short_time", "_ago"):
        setattr(module, name, lru_cache(CACHE_ENTRIES)(getattr(module, name).__wrapped__))


def slow_down_fsyncs(seconds):
    """Make it likely that a freeze finds an fsync in flight."""

    def slow(sync):
        return lambda file: time.sleep(seconds) or sync(file)

    os.fsync, os.fdatasync = slow(os.fsync), slow(os.fdatasync)


def plant_digests_in_standard_time(module):
    """A digest is due 24 hours after the last one, also when the night has 23 or 25."""
    from datetime import timezone

    localtime = module.timezone.localtime
    module.timezone = SimpleNamespace(localtime=lambda now: now.astimezone(timezone(localtime(now).utcoffset())))


PATCHES = {
    "board_cli.deployment.inherited": pass_the_clock_on,
    "board_cli.supervisor.purge_timer": hurry_monotonic,
    "board_cli.supervisor.nightly_backups": back_up_in_visited_nights,
    "servicekit.db.pruning": hurry_monotonic,
    "servicekit.worker.periodic": hurry_periodic,
    "celery.beat": hurry_beat,
    "tinykraft.clock.real": hurry_broker,
    "tinykraft.raft.snapshotting": hurry_snapshots,
    "notification.badge_updater": hurry_heartbeat,
    "board_web.base.memoize": shrink_text_caches,
    "board_web.shared.clients.comment_cache": shrink_comment_cache,
    "board_web.forum.pages.templatetags.board": shrink_time_caches,
}
if os.environ.get("BOARD_YEAR_FSYNC_SECONDS"):
    slow_down_fsyncs(float(os.environ["BOARD_YEAR_FSYNC_SECONDS"]))
if os.environ.get("BOARD_YEAR_PLANTED_BUG"):
    PATCHES["board_web.forum.mail.subscriptions"] = plant_digests_in_standard_time


def exec_and_patch(loader, module, exec_module=SourceFileLoader.exec_module):
    exec_module(loader, module)
    if module.__name__ in PATCHES:
        PATCHES[module.__name__](module)


SourceFileLoader.exec_module = exec_and_patch
