"""Lets the polling components of an idle worker sleep until any process of the service announces work (ADR 0127).

A writer calls `wake_after_commit`, and a component calls `sleep` before its next poll. One wake-up serves all: they poll
at their usual intervals for the next AWAKE_SECONDS. Nothing sleeps unless the worker runs the component of `make_listener`, and
that has a subscription in Valkey. A wake-up that is lost all the same delays the work by at most SLEEP_SECONDS.
"""

import math
import threading
import time

from django.db import transaction

from servicekit.config.project import service_name
from servicekit.outbox.waking import WakeupListener, publish_wakeup
from servicekit.runtime.valkey_names import WORK_CHANNEL

AWAKE_SECONDS, SLEEP_SECONDS = 10.0, 12.0
# A process publishes at most one wake-up in this time. Work that follows closely finds the worker still awake.
REPEAT_SECONDS = 1.0
# After this long without a message, the listener checks whether Valkey has failed over.
SILENCE_SECONDS = 15.0


def channel() -> str:
    """Return the Pub/Sub channel of this service's wake-ups. Any message on it is one."""
    return WORK_CHANNEL.format(service=service_name())


class Idling:
    """The wake-ups that this process sends and receives. In a worker, it is also the component that listens for them."""

    name = "wake-ups"

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._listener: WakeupListener | None = None  # Set while the component runs.
        self._woken_at = self._published_at = -math.inf

    def wake(self) -> None:
        """Wake the service's workers. An error of Valkey is logged, and not raised."""
        now = time.monotonic()
        if now - self._published_at >= REPEAT_SECONDS and publish_wakeup(channel()):
            self._published_at = now

    def sleep(self, polled_at: float, seconds: float | None = None) -> None:
        """Wait for a wake-up, up to `seconds` or SLEEP_SECONDS. The last poll began at the monotonic time `polled_at`."""

        def must_poll() -> bool:
            return self._listener is None or not self._listener.is_reliable or polled_at < self._woken_at + AWAKE_SECONDS

        with self._changed:
            self._changed.wait_for(must_poll, SLEEP_SECONDS if seconds is None else seconds)

    def problem(self) -> str | None:
        """Return None: without Valkey, the other components poll."""
        return None

    def run(self, stop: threading.Event) -> None:
        """Receive wake-ups until `stop` is set, and then end every sleep."""
        self._listener, self._woken_at = WakeupListener(channel()), time.monotonic()
        # A read from Valkey cannot watch `stop`, so it gets a thread that is abandoned at shutdown.
        threading.Thread(target=self._listen, args=(self._listener, stop), name="wake-ups from Valkey", daemon=True).start()
        stop.wait()
        with self._changed:
            self._listener = None
            self._changed.notify_all()

    def _listen(self, listener: WakeupListener, stop: threading.Event) -> None:
        while not stop.is_set():
            # Wake-ups may have been lost together with the subscription, so its loss counts as one.
            if listener.wait(SILENCE_SECONDS) or not listener.is_reliable:
                with self._changed:
                    self._woken_at = time.monotonic()
                    self._changed.notify_all()
        listener.close()


_idling = Idling()


def wake_after_commit(using: str | None = None, **_: object) -> None:
    """Wake the service's workers once the transaction in the database `using` has committed. It can receive `post_save`."""
    transaction.on_commit(_idling.wake, using=using, robust=True)


def sleep(polled_at: float, seconds: float | None = None) -> None:
    """Wait until there may be work that a poll at the monotonic time `polled_at` has missed, but at most `seconds`."""
    _idling.sleep(polled_at, seconds)


def make_listener() -> Idling:
    """Create the component that receives wake-ups. List this function in `worker_components` of one app."""
    return _idling
