"""A background thread that repeats a few steps, and sleeps when none has anything to do.

A step that fails is logged and tried again later; the thread's other steps go on meanwhile.
"""

import logging
import math
import time
from collections.abc import Callable
from dataclasses import dataclass

from tinykraft_celery import threads
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import TransportError, Unavailable

log = logging.getLogger("tinykraft_celery")
NEVER = math.inf
BACKOFF_S = (0.02, 1.0)
# A change of leader is not worth a warning.
QUIET_S = 3.0
LOG_EVERY_S = 60.0
# Trouble that has lasted this long is an outage.
OUTAGE_S = 1.0
# Returns the seconds after which it wants to run again at the latest. It may be called earlier.
Step = Callable[[], float]


@dataclass
class _Trouble:
    since: float
    log_at: float
    pause_s: float = BACKOFF_S[0]
    retry_at: float = 0


class Loop:
    """`finish` runs in the thread, as its last act."""

    def __init__(self, name: str, cluster: Cluster, *steps: Step, finish: Callable[[], None] = lambda: None) -> None:
        self._name, self._cluster, self._steps, self._finish = name, cluster, steps, finish
        self._troubles: dict[Step, _Trouble] = {}
        self._woken = threads.new_event()
        self._next_at = NEVER
        self.stopping = False
        self._thread = threads.new_thread(name, self._run, self.stop)

    def start(self) -> None:
        self._thread.start()

    def wake(self, within_s: float = 0) -> None:
        """Have the steps run, unless they will within that time anyway."""
        if not self._woken.is_set() and self._next_at > time.monotonic() + within_s:
            self._woken.set()

    def stop(self) -> None:
        self.stopping = True
        self._woken.set()

    def join(self, seconds: float) -> None:
        if self._thread.is_alive():
            self._thread.join(max(0, seconds))

    def _run(self) -> None:
        while True:
            self._next_at = NEVER
            self._woken.clear()
            if self.stopping:
                break
            self._next_at = min([self._take(step) for step in self._steps])
            if (pause_s := self._next_at - time.monotonic()) > 0:
                self._woken.wait(None if pause_s == NEVER else pause_s)
        self._finish()
        if threads.socket_owner():
            self._cluster.close()  # no other thread can use the idle connections of this one

    def _take(self, step: Step) -> float:
        """When the step is due again."""
        trouble = self._troubles.get(step)
        if trouble is not None and time.monotonic() < trouble.retry_at:
            return trouble.retry_at
        try:
            pause_s = step()
        except Exception as error:  # noqa: BLE001 - a thread that ended would leave a worker that looks alive and does nothing
            return self._failed(step, error)
        self._troubles.pop(step, None)
        return time.monotonic() + pause_s

    def _failed(self, step: Step, error: Exception) -> float:
        now, passing = time.monotonic(), isinstance(error, Unavailable)
        self._cluster.forget()
        trouble = self._troubles.setdefault(step, _Trouble(now, now + QUIET_S if passing else now))
        if passing and now >= trouble.since + OUTAGE_S:
            self._cluster.outage_at = now
        if now >= trouble.log_at and not self.stopping:
            trouble.log_at = now + LOG_EVERY_S
            level = logging.WARNING if passing else logging.ERROR
            log.log(level, "%s keeps trying: %s", self._name, error, exc_info=not isinstance(error, TransportError))
        trouble.retry_at = now + trouble.pause_s
        trouble.pause_s = min(2 * trouble.pause_s, BACKOFF_S[1])
        return trouble.retry_at
