"""One relay per outbox: a lease in the outbox's database, renewed while the relay runs and released when it stops."""

import logging
import time
import uuid

from django.db import Error, IntegrityError, connections, transaction

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases
from servicekit.outbox.models import RelayLease

log = logging.getLogger(__name__)
NAME = "relay"
# After a relay was killed, no event is sent for this long. A relay that stalls for longer than its lease is replaced.
LEASE_MS = 8_000
RENEW_AFTER_MS = 2_000
# This process's own lease, cached so that not every batch needs a query.
_renewed_ms: dict[uuid.UUID, int] = {}


def hold(holder: uuid.UUID, using: str | None = None) -> bool:
    """Whether `holder` is the relay now, after taking or renewing the lease when it may."""
    now = time.time_ns() // 1_000_000
    if 0 <= now - _renewed_ms.get(holder, 0) < RENEW_AFTER_MS:
        return True
    alias = using or databases.main()
    with write_lock(alias):
        is_held = _take(holder, now, alias)
    if not is_held:
        _renewed_ms.pop(holder, None)
        return False
    _renewed_ms[holder] = now
    return True


def _take(holder: uuid.UUID, now: int, alias: str) -> bool:
    """In one statement: SQLite refuses a transaction that reads first, and writes when another has written meanwhile."""
    # Plain SQL: an idle relay does little else, and the ORM would take most of its CPU time.
    with connections[alias].cursor() as cursor:
        cursor.execute(
            "UPDATE relay_lease SET holder = %s, expires_ms = %s WHERE name = %s AND (holder = %s OR expires_ms < %s)",
            [holder.hex, now + LEASE_MS, NAME, holder.hex, now],
        )
        if cursor.rowcount:
            return True
    if RelayLease.objects.using(alias).filter(name=NAME).exists():
        return False
    try:
        with transaction.atomic(alias):
            RelayLease.objects.using(alias).create(name=NAME, holder=holder, expires_ms=now + LEASE_MS)
    except IntegrityError:
        return False
    return True


def is_held() -> bool:
    """Whether a relay runs, in whichever process."""
    return RelayLease.objects.filter(name=NAME, expires_ms__gte=time.time_ns() // 1_000_000).exists()


def release(holder: uuid.UUID, using: str | None = None) -> None:
    """Let another relay begin at once."""
    _renewed_ms.pop(holder, None)
    try:
        RelayLease.objects.db_manager(using).filter(name=NAME, holder=holder).update(expires_ms=0)
    except Error as error:
        log.warning("failed to release the relay's lease, it will expire: %s", error)
