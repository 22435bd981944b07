"""Generates snowflake ids from the time, a worker number that the process leases in the database, and a sequence number.

Invariants: the ids of one process increase; no id is generated after the lease has expired, or while the clock is before the
last id. A clock that was set back stops the generator with `ClockWentBack` until it has caught up.
"""

import threading
import time
import uuid
from collections.abc import Callable

from django.db import DatabaseError

from servicekit.ids import EPOCH, SEQUENCE_BITS, WORKER_BITS, leases
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import is_database_outage

EPOCH_MS = int(EPOCH.timestamp() * 1000)
SEQUENCE_MAX = (1 << SEQUENCE_BITS) - 1
RENEW_AFTER_MS = leases.LEASE_MS // 3


class IdsUnavailable(Unavailable):
    """No id can be generated right now."""


class LeaseLost(IdsUnavailable):
    """The worker number could not be leased, or not renewed in time."""


class ClockWentBack(IdsUnavailable):
    """The clock is before the time of the last id."""


def wall_ms() -> int:
    return time.time_ns() // 1_000_000


class Generator:
    """Generates snowflake ids. `take` leases a free worker number, `renew` extends a lease, `clock` gives Unix milliseconds."""

    def __init__(
        self,
        clock: Callable[[], int] = wall_ms,
        take: Callable[[uuid.UUID, int], int | None] = leases.take,
        renew: Callable[[int, uuid.UUID, int], bool] = leases.renew,
    ) -> None:
        self._clock, self._take, self._renew = clock, take, renew
        self._lock = threading.Lock()
        self._holder = uuid.uuid4()
        self._number: int | None = None
        self._expires_ms = 0
        self._last_ms = 0
        self._sequence = 0

    def next_id(self) -> int:
        """Return a new id. Raises ClockWentBack if the clock was set back, and LeaseLost without a worker number."""
        with self._lock:
            now = self._clock()
            self._check_clock(now)
            self._ensure_lease(now)
            if now == self._last_ms:
                self._sequence += 1
                if self._sequence > SEQUENCE_MAX:
                    now = self._next_millisecond()
            if now > self._last_ms:
                self._last_ms, self._sequence = now, 0
            assert self._number is not None
            return (now - EPOCH_MS) << (WORKER_BITS + SEQUENCE_BITS) | self._number << SEQUENCE_BITS | self._sequence

    def _next_millisecond(self) -> int:
        while (now := self._clock()) == self._last_ms:
            time.sleep(0.0002)
        self._check_clock(now)
        return now

    def _check_clock(self, now: int) -> None:
        if now < self._last_ms:
            raise ClockWentBack(f"the clock went back by {self._last_ms - now} ms; no ids until it has caught up")

    def _ensure_lease(self, now: int) -> None:
        """Renew the lease once it is RENEW_AFTER_MS old, or lease another worker number if it was lost."""
        if self._number is not None and now < self._expires_ms - leases.LEASE_MS + RENEW_AFTER_MS:
            return
        try:
            if self._number is not None and self._renew(self._number, self._holder, now):
                self._expires_ms = now + leases.LEASE_MS
                return
            holder = uuid.uuid4()  # Forked processes inherit the former one, and must not renew each other's leases.
            self._number = self._take(holder, now)
            self._holder = holder
        except DatabaseError as error:
            if not is_database_outage(error):
                raise
            if self._number is not None and now < self._expires_ms:
                return  # The lease still holds; the next id tries again.
            raise LeaseLost(f"the worker number cannot be leased: {error}") from error
        if self._number is None:
            raise LeaseLost(f"all {leases.NUMBERS} worker numbers are leased")
        self._expires_ms = now + leases.LEASE_MS


_generator = Generator()


def next_id() -> int:
    """Return a new id. Call it outside a transaction, because acquiring the lease needs a transaction of its own."""
    return _generator.next_id()
