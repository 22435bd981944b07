"""Leader election for relays, which send the outbox table to Kafka: a lease in the database lets only one send at a time.

The holder renews the lease while it runs, and releases it when it stops. A holder that stalls may still send after its lease has
expired, which causes duplicates but no loss.
"""

import logging
import time
import uuid

from django.db import Error

from servicekit.db import plain_sql
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases
from servicekit.outbox.models import RelayLease

log = logging.getLogger(__name__)
NAME = "relay"
# How long a lease lasts after its last renewal. If its holder is killed or stalls, another relay can take over after that time.
LEASE_MS = 8_000
RENEW_AFTER_MS = 2_000
# A lease that ends later than this from now was renewed before the clock was set back, and counts as expired. The margin is for
# the clocks of other machines.
AHEAD_MAX_MS = LEASE_MS + 60_000
_renewed_ms: dict[uuid.UUID, int] = {}  # When this process last renewed its lease, so that not every batch needs a query.


def hold(holder: uuid.UUID, using: str | None = None) -> bool:
    """Acquire or renew the lease if possible, and return whether `holder` has it now."""
    now = time.time_ns() // 1_000_000
    # A lease that was just renewed is still held. A negative age means that the clock was set back, so the database decides.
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
    """Take the lease if it is the holder's own, has expired, or does not exist yet.

    One UPDATE both checks and writes, because SQLite fails a transaction that reads first if another one writes in between.
    """
    # This is plain SQL because an idle relay does little else, so the ORM would take most of its CPU time.
    sql = """UPDATE relay_lease SET holder = %s, expires_ms = %s
        WHERE name = %s AND (holder = %s OR expires_ms NOT BETWEEN %s AND %s)"""
    if plain_sql.execute(sql, holder.hex, now + LEASE_MS, NAME, holder.hex, now, now + AHEAD_MAX_MS, using=alias):
        return True
    # No row was updated: either another relay holds the lease, or the row has yet to be created.
    leases = RelayLease.objects.using(alias)
    if leases.filter(name=NAME).exists():
        return False
    # Another relay may create the row first, and PostgreSQL would log a failed INSERT as an error.
    leases.bulk_create([RelayLease(name=NAME, holder=holder, expires_ms=now + LEASE_MS)], ignore_conflicts=True)
    return leases.filter(name=NAME, holder=holder).exists()


def is_held() -> bool:
    """Return whether a relay in any process holds the lease."""
    now = time.time_ns() // 1_000_000
    return RelayLease.objects.filter(name=NAME, expires_ms__range=(now, now + AHEAD_MAX_MS)).exists()


def is_held_here() -> bool:
    """Return whether a relay of this process holds the lease. This needs no query."""
    now = time.time_ns() // 1_000_000
    return any(0 <= now - renewed < LEASE_MS for renewed in list(_renewed_ms.values()))


def is_held_elsewhere() -> bool:
    return not is_held_here() and is_held()


def release(holder: uuid.UUID, using: str | None = None) -> None:
    """Give the lease up, so that another relay need not wait for it to expire."""
    _renewed_ms.pop(holder, None)
    try:
        RelayLease.objects.db_manager(using).filter(name=NAME, holder=holder).update(expires_ms=0)
    except Error as error:
        log.warning("failed to release the relay's lease, it will expire: %s", error)
