"""A base class for the components of a worker that do the same work at a fixed interval."""

import logging
import threading
import time
from abc import ABC, abstractmethod

from django.db import Error, connections

from servicekit.runtime.outages import is_permanent

# A component that pauses at least this long closes its database connections first, so that they do not sit idle.
LONG_PAUSE_SECONDS = 60.0
STANDBY_SECONDS = 3.0  # How often a component that stands by checks whether it has to take over.


class Periodic(ABC):
    """Calls `run_once` until the worker stops, and pauses for `interval_seconds` between two calls.

    The first call comes after `initial_delay_seconds`. After a database error or an exception of a class in `errors`, the work is
    tried again after the usual pause. A temporary error is passed to `on_error`. A permanent one is logged with its traceback,
    and the worker is not ready until the work succeeds. Any other exception ends the worker.
    """

    name: str
    _permanent_error: str | None = None

    def __init__(
        self, interval_seconds: float, *, initial_delay_seconds: float = 0.0, errors: tuple[type[Exception], ...] = ()
    ) -> None:
        self._interval_seconds, self._initial_delay_seconds = interval_seconds, initial_delay_seconds
        self._errors: tuple[type[Exception], ...] = (Error, *errors)

    @abstractmethod
    def run_once(self, stop: threading.Event) -> bool | None:
        """Do the work, and return True if more is waiting, to be called again without a pause. Long work should check `stop`."""

    def on_error(self, error: Exception) -> None:
        """Report a temporary error. By default this logs a warning, with the logger of the subclass's module."""
        logger = logging.getLogger(type(self).__module__)
        logger.warning("%s failed, and runs again in %g s: %s", self.name, self._interval_seconds, error)

    def problem(self) -> str | None:
        """Return why the worker is not ready. By default, temporary errors of periodic work leave it ready."""
        return self._permanent_error

    def is_standby(self) -> bool:
        """Return whether another replica does this work at present. By default, every replica does it."""
        return False

    def wait_for_work(self, polled_at: float) -> None:  # noqa: B027 - overriding it is optional
        """Extend the pause after a call that began at this monotonic time, and has left no work. By default this does nothing."""

    def run(self, stop: threading.Event) -> None:
        pause_seconds, polled_at = self._initial_delay_seconds, None
        while not stop.wait(pause_seconds):
            if pause_seconds and polled_at is not None:
                self.wait_for_work(polled_at)
                if stop.is_set():
                    return
            polled_at = time.monotonic()
            try:
                if self.is_standby():
                    pause_seconds, self._permanent_error = STANDBY_SECONDS, None
                    continue
                pause_seconds = 0.0 if self.run_once(stop) else self._interval_seconds
                self._permanent_error = None
            except self._errors as error:
                if is_permanent(error):
                    logging.getLogger(type(self).__module__).exception("%s failed, and waiting will not help", self.name)
                    self._permanent_error = str(error)
                else:
                    self.on_error(error)
                # A connection may be broken. Django opens a new one at the next query.
                connections.close_all()
                pause_seconds, polled_at = self._interval_seconds, None
            if pause_seconds >= LONG_PAUSE_SECONDS:
                connections.close_all()
