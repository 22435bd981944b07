"""Tests the database leases on the worker numbers of snowflake ids. A number has one holder at a time.

`leases.take(holder, now_ms)` leases the lowest free number and returns it.
"""

import uuid

import pytest
from at_once import at_once
from django.db import DatabaseError, connection
from service_suite import Database
from servicekit.ids import leases
from servicekit.ids.models import WorkerLease

NOW_MS = 1_800_000_000_000
pytestmark = pytest.mark.usefixtures("database")


def test_holders_get_different_numbers_from_the_lowest() -> None:
    assert [leases.take(uuid.uuid4(), NOW_MS) for _ in range(3)] == [0, 1, 2]


def test_a_number_is_free_again_only_after_its_lease() -> None:
    first, second = uuid.uuid4(), uuid.uuid4()
    assert leases.take(first, NOW_MS) == 0
    assert leases.take(second, NOW_MS + leases.LEASE_MS) == 1
    assert leases.take(uuid.uuid4(), NOW_MS + leases.LEASE_MS + 1) == 0
    assert not leases.renew(0, first, NOW_MS + leases.LEASE_MS + 2)


def test_lease_can_be_renewed_before_it_expires() -> None:
    holder = uuid.uuid4()
    assert leases.take(holder, NOW_MS) == 0
    assert leases.renew(0, holder, NOW_MS + leases.LEASE_MS)
    assert leases.take(uuid.uuid4(), NOW_MS + leases.LEASE_MS * 2) == 1


def test_expired_lease_is_not_renewed_even_if_nobody_took_it() -> None:
    holder = uuid.uuid4()
    assert leases.take(holder, NOW_MS) == 0
    assert not leases.renew(0, holder, NOW_MS + leases.LEASE_MS + 1)


def test_another_holder_cannot_renew_a_lease() -> None:
    assert leases.take(uuid.uuid4(), NOW_MS) == 0
    assert not leases.renew(0, uuid.uuid4(), NOW_MS)


def test_take_returns_none_when_all_numbers_are_leased() -> None:
    WorkerLease.objects.bulk_create(
        WorkerLease(number=number, holder=uuid.uuid4(), expires_ms=NOW_MS) for number in range(leases.NUMBERS)
    )
    assert leases.take(uuid.uuid4(), NOW_MS) is None
    assert leases.take(uuid.uuid4(), NOW_MS + 1) == 0


@pytest.mark.parametrize("expired", [0, 3, 12])
@pytest.mark.full
def test_concurrent_holders_never_get_the_same_number(expired: int, database: Database) -> None:
    WorkerLease.objects.bulk_create(
        WorkerLease(number=number, holder=uuid.uuid4(), expires_ms=NOW_MS - 1) for number in range(expired)
    )
    taken: list[int | None] = []
    at_once([lambda: taken.append(leases.take(uuid.uuid4(), NOW_MS))] * 8)
    assert len(taken) == 8
    assert None not in taken
    assert len(set(taken)) == 8


def test_a_lost_race_for_a_number_fails_no_statement(monkeypatch: pytest.MonkeyPatch) -> None:
    """PostgreSQL logs each failed statement as an error."""
    winner, failures = uuid.uuid4(), []
    assert leases.take(winner, NOW_MS) == 0
    monkeypatch.setattr(WorkerLease.objects, "values_list", lambda *_, **__: [])  # As if the winner had not committed yet.

    def note_failure(execute, *arguments):
        try:
            return execute(*arguments)
        except DatabaseError as error:
            failures.append(error)
            raise

    with connection.execute_wrapper(note_failure):
        assert leases.take(uuid.uuid4(), NOW_MS) == 1
    assert (failures, WorkerLease.objects.get(number=0).holder) == ([], winner)
