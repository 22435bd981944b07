"""Lets one process at a time repair the log from this database, and limits how often workers try that by themselves.

Both are rows that expire, in the table of the relay's lease. So they hold for all replicas, and survive a process that is killed.
"""

import time
import uuid
from contextlib import suppress

from django.db import Error
from django.db.models import QuerySet

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.models import RelayLease

NAME = "repair"
ATTEMPT_PREFIX = "repair attempt "
LEASE_MS = 30_000  # After a repair was killed, the next one begins this much later.
RENEW_SECONDS = 2.0
# A cause that keeps coming back, or a repair that always fails, must not fill the log with copies of the database.
ATTEMPTS_MAX = 10
ATTEMPT_MS = 24 * 3600 * 1000  # How long an attempt counts.


class LeaseLost(Exception):
    """Another process has taken the repair over."""


class RepairLease:
    """The lease of one repair. Call `acquire` or `seize`, then `renew_if_due` often, and `close` at the end."""

    def __init__(self) -> None:
        self._holder = uuid.uuid4()
        self._renewed_at = time.monotonic()

    def acquire(self) -> bool:
        """Take the lease for a worker, and count the attempt. Return False if it is held, or no attempt is left."""
        if not is_available():
            return False
        with write_lock():
            RelayLease.objects.filter(name=NAME).exclude(pk__in=_unexpired(LEASE_MS)).delete()
            lease, _ = RelayLease.objects.get_or_create(name=NAME, defaults=self._fields(LEASE_MS))
            if lease.holder != self._holder:
                return False
            RelayLease.objects.filter(name__startswith=ATTEMPT_PREFIX).exclude(pk__in=_unexpired(ATTEMPT_MS)).delete()
            RelayLease.objects.create(name=ATTEMPT_PREFIX + self._holder.hex, **self._fields(ATTEMPT_MS))
        return True

    def seize(self) -> None:
        """Take the lease for a person's command, which does not wait. A repair that is running ends at its next renewal."""
        with write_lock():
            RelayLease.objects.bulk_create(
                [RelayLease(name=NAME, **self._fields(LEASE_MS))],
                update_conflicts=True,
                unique_fields=["name"],
                update_fields=["holder", "expires_ms"],
            )

    def renew(self) -> None:
        """Extend the lease, or raise LeaseLost. In a transaction, nobody can take it over before the commit."""
        with write_lock():
            if not RelayLease.objects.filter(name=NAME, holder=self._holder).update(**self._fields(LEASE_MS)):
                raise LeaseLost("another republish has taken over")
        self._renewed_at = time.monotonic()

    def renew_if_due(self) -> None:
        if time.monotonic() - self._renewed_at >= RENEW_SECONDS:
            self.renew()

    def close(self) -> None:
        """Release the lease, if this is its holder."""
        with suppress(Error), write_lock():  # If the database is down, the lease expires.
            RelayLease.objects.filter(name=NAME, holder=self._holder).delete()

    def _fields(self, duration_ms: int) -> dict[str, object]:
        return {"holder": self._holder, "expires_ms": _now_ms() + duration_ms}


def is_available() -> bool:
    """Return whether a worker may begin a repair now."""
    return has_attempts_left() and not _unexpired(LEASE_MS).filter(name=NAME).exists()


def has_attempts_left() -> bool:
    return _unexpired(ATTEMPT_MS).filter(name__startswith=ATTEMPT_PREFIX).count() < ATTEMPTS_MAX


def _unexpired(duration_ms: int) -> QuerySet[RelayLease]:
    """A row that ends more than twice its duration from now was written before the clock was set back, and has expired."""
    now = _now_ms()
    return RelayLease.objects.filter(expires_ms__range=(now, now + 2 * duration_ms))


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
