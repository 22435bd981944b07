"""A background thread that calls step functions when they are due, and retries a failing one with backoff while others go on."""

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
BACKOFF_S = (0.02, 1.0)  # The first and the longest pause before a failed step is retried.
QUIET_S = 3.0  # Transient errors are logged only after this time, because a change of leader is not worth a warning.
LOG_EVERY_S = 60.0
OUTAGE_S = 1.0  # Transient errors that have lasted this long count as an outage.
Step = Callable[[], float]  # A step returns the seconds until it is due again. It may be called earlier.


@dataclass
class _Failure:
    since: float
    log_at: float
    pause_s: float = BACKOFF_S[0]
    retry_at: float = 0


class Loop:
    """A background thread that runs `steps`. It calls `finish` just before it ends."""

    def __init__(self, name: str, cluster: Cluster, *steps: Step, finish: Callable[[], None] = lambda: None) -> None:
        self._name, self._cluster, self._steps, self._finish = name, cluster, steps, finish
        self._failures: dict[Step, _Failure] = {}
        self._woken = threads.new_event()
        self._next_at = NEVER
        self.stopping = False
        self._thread = threads.new_thread(name, self._run, self.stop)

    def start(self) -> None:
        self._thread.start()

    def wake(self, within_s: float = 0) -> None:
        """Run the steps now, unless they are due within `within_s` seconds anyway."""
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
            self._next_at = min([self._run_step(step) for step in self._steps])
            if (pause_s := self._next_at - time.monotonic()) > 0:
                self._woken.wait(None if pause_s == NEVER else pause_s)
        self._finish()
        if threads.socket_owner():
            self._cluster.close()  # under gevent sockets belong to one thread, so close this thread's pooled connections

    def _run_step(self, step: Step) -> float:
        """Run a step unless it is backing off, and return the time when it is due again."""
        failure = self._failures.get(step)
        if failure is not None and time.monotonic() < failure.retry_at:
            return failure.retry_at
        try:
            pause_s = step()
        except Exception as error:  # noqa: BLE001 - a thread that ended would leave a worker that looks alive and does nothing
            return self._failed(step, error)
        self._failures.pop(step, None)
        return time.monotonic() + pause_s

    def _failed(self, step: Step, error: Exception) -> float:
        now, is_transient = time.monotonic(), isinstance(error, Unavailable)
        self._cluster.forget()  # The cached leaders and coordinators may be the cause.
        failure = self._failures.setdefault(step, _Failure(now, now + QUIET_S if is_transient else now))
        if is_transient and now >= failure.since + OUTAGE_S:
            self._cluster.outage_at = now
        if now >= failure.log_at and not self.stopping:
            failure.log_at = now + LOG_EVERY_S
            level = logging.WARNING if is_transient else logging.ERROR
            log.log(level, "%s keeps trying: %s", self._name, error, exc_info=not isinstance(error, TransportError))
        failure.retry_at = now + failure.pause_s
        failure.pause_s = min(2 * failure.pause_s, BACKOFF_S[1])
        return failure.retry_at
