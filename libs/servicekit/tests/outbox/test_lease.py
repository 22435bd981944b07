"""Tests the database lease that lets only one outbox relay send at a time, on a fake clock.

A relay sends a service's stored events to Kafka. `lease.hold(holder)` acquires or renews the lease, and returns whether the
holder has it. `is_held` asks the database whether anybody has it. `is_held_here` asks about this process, from the renewal times
cached in `_renewed_ms`.
"""

import uuid
from unittest.mock import Mock

import pytest
from at_once import at_once
from django.db import OperationalError, connection
from django.db.models import QuerySet
from servicekit.outbox import lease
from servicekit.outbox.models import RelayLease

pytestmark = pytest.mark.usefixtures("database")


class Clock:
    """Wall time for the lease, in milliseconds."""

    ms = 1_800_000_000_000

    def time_ns(self) -> int:
        return self.ms * 1_000_000


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    made = Clock()
    monkeypatch.setattr(lease, "time", made)
    return made


def test_only_one_relay_holds_the_lease() -> None:
    first, second = uuid.uuid4(), uuid.uuid4()
    assert lease.hold(first)
    assert not lease.hold(second)
    assert lease.hold(first)


def test_relay_that_was_refused_does_not_hold_the_lease_when_it_asks_again(monkeypatch):
    monkeypatch.setattr(lease, "_renewed_ms", {})
    holder, standby = uuid.uuid4(), uuid.uuid4()
    assert lease.hold(holder)
    assert [lease.hold(standby) for _ in range(3)] == [False] * 3
    lease.release(holder)
    assert not lease.is_held_here()


def test_released_lease_is_free_at_once() -> None:
    first, second = uuid.uuid4(), uuid.uuid4()
    assert lease.hold(first)
    lease.release(first)
    assert lease.hold(second)
    assert not lease.hold(first)


def test_lease_of_a_dead_holder_expires(clock: Clock) -> None:
    assert lease.hold(uuid.uuid4())
    second = uuid.uuid4()
    clock.ms += lease.LEASE_MS
    assert not lease.hold(second)
    clock.ms += 1
    assert lease.hold(second)


def test_holder_keeps_the_lease_by_renewing_it(clock: Clock) -> None:
    first, second = uuid.uuid4(), uuid.uuid4()
    for _ in range(20):
        assert lease.hold(first)
        assert not lease.hold(second)
        clock.ms += lease.RENEW_AFTER_MS


def test_holder_queries_the_database_only_when_renewal_is_due(clock: Clock) -> None:
    first = uuid.uuid4()
    assert lease.hold(first)
    before = RelayLease.objects.get().expires_ms
    clock.ms += lease.RENEW_AFTER_MS - 1
    assert lease.hold(first)
    assert RelayLease.objects.get().expires_ms == before
    clock.ms += 1
    assert lease.hold(first)
    assert RelayLease.objects.get().expires_ms == clock.ms + lease.LEASE_MS


def test_holder_that_stalled_too_long_learns_that_it_lost_the_lease(clock: Clock) -> None:
    first, second = uuid.uuid4(), uuid.uuid4()
    assert lease.hold(first)
    clock.ms += lease.LEASE_MS + 1
    assert lease.hold(second)
    assert not lease.hold(first)


def test_release_by_another_relay_has_no_effect() -> None:
    first = uuid.uuid4()
    assert lease.hold(first)
    lease.release(uuid.uuid4())
    assert not lease.hold(uuid.uuid4())


def test_only_one_of_several_concurrent_relays_gets_the_lease() -> None:
    got: list[bool] = []
    at_once([lambda: got.append(lease.hold(uuid.uuid4()))] * 6)
    assert sorted(got) == [False] * 5 + [True]


def test_a_lease_lasts_eight_seconds_and_is_renewed_after_two(clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease, "_renewed_ms", {})
    holder, began = uuid.uuid4(), clock.ms
    # In the last step the clock goes back, which also causes a renewal. The lease then runs from 1000 to 9000 ms.
    for passed_ms, expires_ms in ((0, 8000), (1999, 8000), (2000, 10_000), (1000, 9000)):
        clock.ms = began + passed_ms
        assert (lease.hold(holder), RelayLease.objects.get().expires_ms) == (True, began + expires_ms)
    held = []
    for passed_ms in (999, 1000, 8999, 9000, 9001):
        clock.ms = began + passed_ms
        held.append((lease.is_held_here(), lease.is_held()))
    assert held == [(False, True), (True, True), (True, True), (False, True), (False, False)]


def test_release_clears_the_cached_lease(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease, "_renewed_ms", {})
    first, second = uuid.uuid4(), uuid.uuid4()
    lease.hold(first)
    lease.release(first)
    assert (lease.is_held_here(), lease.hold(second), lease.hold(first)) == (False, True, False)


@pytest.mark.parametrize(("back_ms", "is_free"), [(30_000, False), (3_600_000, True)])
def test_a_dead_holders_lease_does_not_outlast_a_clock_that_is_set_back(clock: Clock, back_ms: int, is_free: bool) -> None:
    """A lease that ends implausibly far in the future counts as free. A small step back of the clock does not free it."""
    assert lease.hold(uuid.uuid4())
    clock.ms -= back_ms
    assert lease.is_held() != is_free
    assert lease.hold(uuid.uuid4()) == is_free


def test_relay_that_loses_the_race_for_the_first_lease_does_not_hold_it(monkeypatch: pytest.MonkeyPatch) -> None:
    winner = uuid.uuid4()
    assert lease.hold(winner)
    monkeypatch.setattr(QuerySet, "exists", lambda rows: False)  # The loser has looked before the winner's commit.
    assert not lease.hold(uuid.uuid4())
    assert RelayLease.objects.get().holder == winner


def test_lease_that_cannot_be_released_expires(clock: Clock) -> None:
    first, second = uuid.uuid4(), uuid.uuid4()
    assert lease.hold(first)
    with connection.execute_wrapper(Mock(side_effect=OperationalError("the database is down"))):
        lease.release(first)
    assert not lease.hold(second)
    clock.ms += lease.LEASE_MS + 1
    assert lease.hold(second)
