"""Buffers a Celery worker's events and replies: a background thread sends them in order, and keeps them during an outage."""

import time
from collections import deque
from collections.abc import Callable

from kombu.exceptions import OperationalError

from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import Unavailable
from tinykraft_celery.link import REQUEST_TIMEOUT_S
from tinykraft_celery.loop import LOG_EVERY_S, NEVER, Loop, log

MESSAGES_MAX = 2000
# How long a caller waits for room, or for the last messages to leave, unless the brokers are known to be unreachable.
WAIT_S = 5.0
POLL_S = 0.01
# During an outage some background thread fails at least this often: after a request's timeout and a backoff.
OUTAGE_WINDOW_S = REQUEST_TIMEOUT_S + 2


def is_unreachable(cluster: Cluster) -> bool:
    """Return whether the background threads of this process have recently failed to reach the brokers."""
    return cluster.outage_at > 0 and time.monotonic() < cluster.outage_at + OUTAGE_WINDOW_S


class SendBuffer:
    """A queue of functions that each send one message. One that raises OperationalError or Unavailable is called again."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._messages: deque[Callable[[], None]] = deque(maxlen=MESSAGES_MAX)
        # The one that is being sent stays here until it is confirmed, so that a full buffer cannot drop it.
        self._current: Callable[[], None] | None = None
        self._warn_at = 0.0
        self._loop = Loop("tinykraft-celery (events and replies)", cluster, self._send_next)
        self._loop.start()

    def add(self, message: Callable[[], None]) -> None:
        """Queue a message. If the buffer is full, wait up to WAIT_S (not during an outage), and then drop the oldest one."""
        if not self._wait_until(lambda: len(self._messages) < MESSAGES_MAX) and time.monotonic() >= self._warn_at:
            self._warn_at = time.monotonic() + LOG_EVERY_S
            log.warning("%d events and replies wait for the brokers; the oldest are dropped", MESSAGES_MAX)
        self._messages.append(message)
        self._loop.wake()

    def close(self) -> None:
        if not self._wait_until(lambda: not self._messages and self._current is None):
            log.warning("Dropped %d events and replies that the brokers have not confirmed", len(self._messages) + 1)
        self._loop.stop()

    def _wait_until(self, condition: Callable[[], bool]) -> bool:
        started = time.monotonic()
        while not condition():
            if is_unreachable(self._cluster) or time.monotonic() > started + WAIT_S:
                return False
            time.sleep(POLL_S)
        return True

    def _send_next(self) -> float:
        """Send one message. Return the seconds until `Loop`, the background thread, calls again; it retries after Unavailable."""
        if self._current is None:
            if not self._messages:
                return NEVER
            self._current = self._messages[0]  # Set before the pop, so that `close` never sees both empty.
            self._current = self._messages.popleft()
        try:
            self._current()
        except (OperationalError, Unavailable) as error:
            raise Unavailable(str(error)) from error
        except Exception as error:  # noqa: BLE001 - it would fail again, and hold up all later messages
            if not self._loop.stopping:
                log.error("Dropped an event or a reply: %r", error)
        self._current = None
        return 0
