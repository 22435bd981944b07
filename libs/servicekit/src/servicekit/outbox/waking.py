"""Wakes the relay (the loop that sends the outbox to Kafka) after a commit, by Valkey pub/sub. Polling covers lost wake-ups."""

import logging
import math
import re
import threading
import time

from redis import Redis, RedisError
from redis.client import PubSub

from servicekit.config.project import service_name, valkey_url
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.runtime.valkey import check_subscription, client_for
from servicekit.runtime.valkey_errors import is_outage, log_unless_outage
from servicekit.runtime.valkey_names import RELAY_CHANNEL

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 0.2
# How long the circuit breaker stays open after a failure, so that requests do not keep waiting for an unavailable Valkey.
QUIET_SECONDS = 2.0


def valkey_client(url: str, timeout: float) -> Redis:
    """Return a client with this timeout in seconds. A short one keeps a slow Valkey from delaying requests."""
    # The URL may begin with valkey:// or valkeys://, which redis-py does not know.
    url = re.sub("^valkey", "redis", url)
    return client_for(url, timeout)


def relay_channel() -> str:
    return RELAY_CHANNEL.format(service=service_name())


class _Waker:
    def __init__(self) -> None:
        self._client: Redis | None = None
        self._breaker = CircuitBreaker(1, QUIET_SECONDS, half_open=False)
        self._lock = threading.Lock()

    def wake(self, channel: str | None = None) -> bool:
        url = valkey_url()
        if not url or self._breaker.is_open():
            return False
        try:
            with self._lock:
                self._client = self._client or valkey_client(url, TIMEOUT_SECONDS)
            self._client.publish(channel or relay_channel(), b"")
        except RedisError as error:
            if is_outage(error):
                self._breaker.record_failure()
                log.warning("failed to wake the relay, it polls instead: %s", error)
            else:
                log.exception("Valkey has refused a wake-up")
            return False
        return True


_waker = _Waker()


def wake_relay() -> None:
    """Tell the relay that there are new rows. An error of Valkey is logged, and not raised."""
    _waker.wake()


def publish_wakeup(channel: str) -> bool:
    """Wake the listeners of this channel, and return whether Valkey has taken the message. An error is logged, and not raised."""
    return _waker.wake(channel)


class WakeupListener:
    """A subscription to the wake-ups of a channel, by default those that `wake_relay` publishes."""

    def __init__(self, channel: str | None = None) -> None:
        self._channel = channel
        self._subscription: PubSub | None = None
        self._subscribed_at = math.inf

    @property
    def is_reliable(self) -> bool:
        """Whether the relay can count on wake-ups: the subscription has outlasted any open circuit breaker of the writers."""
        return time.monotonic() - self._subscribed_at > 2 * QUIET_SECONDS

    def wait(self, seconds: float) -> bool:
        """Wait up to `seconds` for a wake-up, and return whether one has come. Without Valkey this only sleeps."""
        url = valkey_url()
        if not url:
            time.sleep(seconds)
            return False
        started = time.monotonic()
        try:
            if self._subscription is None:
                self._subscription = valkey_client(url, TIMEOUT_SECONDS).pubsub(ignore_subscribe_messages=True)  # type: ignore[no-untyped-call]
                self._subscription.subscribe(self._channel or relay_channel())
                self._subscribed_at = started
            while (left := seconds - (time.monotonic() - started)) > 0:
                if self._subscription.get_message(timeout=left) is not None:
                    self._drain()
                    return True
            check_subscription(self._subscription)
        except RedisError as error:
            log_unless_outage(log, "Valkey has refused the subscription to wake-ups", error)
            was_reliable = self.is_reliable
            self.close()
            # The caller chose a long wait if the subscription was reliable. Then return at once, so that it polls more often.
            if not was_reliable:
                time.sleep(max(0.0, seconds - (time.monotonic() - started)))
        return False

    def _drain(self) -> None:
        """Drop pending wake-ups: one read of the outbox covers all of them."""
        while self._subscription is not None and self._subscription.get_message(timeout=0) is not None:
            pass

    def close(self) -> None:
        if self._subscription is not None:
            self._subscription.close()
            self._subscription, self._subscribed_at = None, math.inf
