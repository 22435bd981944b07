"""Acquires and renews the lease on a worker number in the service's database. The number makes a process's snowflake ids unique.

Invariant: a number has one holder at a time, and a new holder begins only after the old one's lease is over by the clock.
"""

import uuid

from django.db import connection, transaction

from servicekit.ids.models import WorkerLease

NUMBERS = 1024
LEASE_MS = 60_000


def take(holder: uuid.UUID, now_ms: int) -> int | None:
    """Lease a free worker number to `holder` and return it, or return None if all are taken."""
    with transaction.atomic():
        leases = WorkerLease.objects.select_for_update(skip_locked=connection.features.has_select_for_update_skip_locked)
        free = leases.filter(expires_ms__lt=now_ms).order_by("number").first()
        if free is not None:
            free.holder, free.expires_ms = holder, now_ms + LEASE_MS
            free.save()
            return free.number
    taken = set(WorkerLease.objects.values_list("number", flat=True))
    for number in range(NUMBERS):
        if number not in taken and _create(number, holder, now_ms):
            return number
    return None


def _create(number: int, holder: uuid.UUID, now_ms: int) -> bool:
    """Create the lease, or return False if another process was quicker. PostgreSQL would log a failed INSERT as an error."""
    lease = WorkerLease(number=number, holder=holder, expires_ms=now_ms + LEASE_MS)
    with transaction.atomic():
        WorkerLease.objects.bulk_create([lease], ignore_conflicts=True)
        return WorkerLease.objects.filter(number=number, holder=holder).exists()


def renew(number: int, holder: uuid.UUID, now_ms: int) -> bool:
    """Extend a lease. Return False if it has expired or belongs to another holder."""
    changed = WorkerLease.objects.filter(number=number, holder=holder, expires_ms__gte=now_ms).update(
        expires_ms=now_ms + LEASE_MS
    )
    return changed == 1
