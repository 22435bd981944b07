"""Tests of the store of web's cache: the rule by which entries end, and its bounds. The clock is the test's."""

import random
import sys
from collections import Counter
from types import SimpleNamespace

import pytest
from board_web.gateway.caching import store as module
from board_web.gateway.caching.store import ENTRY_BYTES, LEASED_TTL_SECONDS, SETTLE_SECONDS, TTL_SECONDS, Entry, Lease, Store
from servicekit.runtime.change_feed import EVERYTHING

ROOM = 32  # The store has room for this many empty entries.


class Clock:
    now = 0.0

    def __call__(self):
        self.now += 1e-6
        return self.now


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=clock))
    return clock


@pytest.fixture
def store(clock):
    store = Store(ROOM * ENTRY_BYTES)
    store.restart()
    clock.now += SETTLE_SECONDS
    return store


def entry(requested_at, *groups, client="mina", size=0, lease=None):
    return Entry("value", size, groups, requested_at, client, lease)


def test_a_change_removes_the_entries_of_its_groups_from_memory(store, clock):
    for key, groups in {"post": ("a", "a"), "list": ("a", "b"), "other": ("b",)}.items():
        store.put(key, entry(clock(), *groups))
    store.invalidate(["a"])
    assert [key for key in ("post", "list", "other") if store.get(key)] == ["other"]
    assert (len(store), store.size) == (1, ENTRY_BYTES)


def test_a_response_that_was_requested_before_a_change_is_not_stored(store, clock):
    before = clock()
    store.invalidate(["a"])
    store.put("early", entry(before, "a"))
    store.put("unrelated", entry(before, "b"))
    store.put("late", entry(clock(), "a"))
    assert [key for key in ("early", "unrelated", "late") if store.get(key)] == ["unrelated", "late"]


def test_a_slow_response_is_not_stored_although_its_change_is_forgotten_and_its_lease_holds(store, clock):
    before = clock()
    store.invalidate(["a"])
    clock.now += TTL_SECONDS
    store.invalidate(["b"])
    store.put("slow", entry(before, "a", lease=Lease(renewed_at=clock())))
    assert store.get("slow") is None


def test_an_entry_lives_for_a_second_unless_its_lease_is_renewed(store, clock):
    lease = Lease(renewed_at=clock())
    store.put("short", entry(clock()))
    store.put("long", entry(clock(), lease=lease))
    clock.now += TTL_SECONDS
    assert store.get("short") is None and store.get("long") is None
    store.drop_expired()
    lease.renewed_at = clock()
    assert store.get("long") is not None and len(store) == 1
    clock.now += LEASED_TTL_SECONDS
    lease.renewed_at = clock()
    assert store.get("long") is None
    store.drop_expired()
    assert (len(store), store.size) == (0, 0)


def test_entries_that_were_stored_together_end_at_different_times(store, clock):
    lease = Lease()
    for key in range(ROOM):
        store.put(key, entry(clock(), lease=lease))
    left = set()
    for _ in range(int(LEASED_TTL_SECONDS)):
        clock.now += 1
        store.drop_expired()
        left.add(len(store))
    assert len(left) > 5 and min(left) == 0


def test_many_members_personal_entries_leave_room_for_the_shared_ones(store, clock):
    shared = [f"post {number}" for number in range(ROOM // 3)]
    for key in shared:
        store.put(key, entry(clock(), client="guests"))
    for member in range(2 * ROOM):
        store.put(member, Entry("value", 0, (), clock(), member, is_personal=True))
    assert [key for key in shared if store.get(key)] == shared
    assert len(store) == ROOM


def test_after_everything_has_changed_nothing_is_stored_until_the_services_have_settled(store, clock):
    store.put("old", entry(clock()))
    store.invalidate([EVERYTHING])
    too_early = clock()
    clock.now += SETTLE_SECONDS
    store.put("too early", entry(too_early + SETTLE_SECONDS / 2))
    assert len(store) == 0
    store.put("new", entry(clock()))
    assert len(store) == 1


def test_only_a_restart_ends_a_suspension(store, clock):
    store.suspend()
    store.invalidate([EVERYTHING])
    clock.now += 10 * SETTLE_SECONDS
    store.put("post", entry(clock()))
    assert not store.is_active and len(store) == 0


def test_a_flood_of_keys_displaces_neither_other_clients_nor_entries_in_demand(store, clock):
    for number in range(ROOM // 4):
        store.put(("others", number), entry(clock(), client=number))
        store.put(("in demand", number), entry(clock(), client="flood"))
        store.get(("in demand", number))
    for number in range(10 * ROOM):
        store.put(("odd", number), entry(clock(), f"group {number}", client="flood"))
    assert store.size <= store.bytes_max
    assert all(store.has((kind, number)) for kind in ("others", "in demand") for number in range(ROOM // 4))
    store.put("newcomer", entry(clock(), client="jun"))
    assert store.has("newcomer")


def test_a_flood_that_hits_its_own_entries_displaces_no_other_client(store, clock):
    store.put("post", entry(clock()))
    for number in range(10 * ROOM):
        store.put(number, entry(clock(), client="flood"))
        store.get(number)
    assert store.has("post")


def lines_to_store_in_a_full_cache(clock, clients):
    """Count the lines of Python that run for one response, in a store that is filled evenly by this many clients."""
    store = Store(1000 * ENTRY_BYTES)
    store.restart()
    clock.now += SETTLE_SECONDS
    for number in range(1000):
        store.put(number, entry(clock(), client=number % clients))
    lines, previous = [], sys.gettrace()

    def trace(frame, event, argument):
        lines.append(event == "line")
        return trace

    sys.settrace(trace)
    try:
        store.put("new", entry(clock()))
    finally:
        sys.settrace(previous)
    assert store.has("new") and len(store) == 1000
    return sum(lines)


def test_eviction_costs_no_more_with_many_clients(clock):
    assert lines_to_store_in_a_full_cache(clock, 1000) <= lines_to_store_in_a_full_cache(clock, 10)


def test_the_largest_client_loses_an_entry_whatever_was_stored_and_dropped_before(store, clock):
    chance, stored, evictions = random.Random(1), {}, 0
    for key in range(1000):
        if key % 200 == 0:
            store.restart()
            clock.now += SETTLE_SECONDS
        if key % 20 == 0:
            store.invalidate([str(chance.randrange(9))])
        stored = {old_key: old for old_key, old in stored.items() if store.has(old_key)}
        usage = Counter()
        for old in stored.values():
            usage[old.client] += ENTRY_BYTES + old.size
        new = entry(clock(), str(key % 9), client=chance.randrange(6), size=chance.randrange(ENTRY_BYTES))
        store.put(key, new)
        if losers := [old.client for old_key, old in stored.items() if not store.has(old_key)]:
            evictions += 1
            assert max(usage[client] for client in losers) > max(usage.values()) - ENTRY_BYTES
        stored[key] = new
    assert evictions > 100
    store.invalidate([str(group) for group in range(9)])
    assert store._accounts_by_class == store._usage_by_account == {}


def test_a_large_value_is_not_stored_and_ends_the_former_one(store, clock):
    store.put("post", entry(clock()))
    store.put("post", entry(clock(), size=store.bytes_max // 8))
    assert len(store) == 0


def test_a_slow_response_does_not_replace_a_newer_one(store, clock):
    before = clock()
    store.invalidate(["a"])
    store.put("post", newer := entry(clock(), "a"))
    store.put("post", entry(before, "a"))
    assert store.get("post") is newer


def test_the_memory_of_recent_changes_is_bounded_without_letting_an_outdated_response_in(store, clock, monkeypatch):
    monkeypatch.setattr(module, "RECENT_GROUPS_MAX", 3)
    before = clock()
    for number in range(10):
        store.invalidate([str(number)])
        assert len(store._changed_at) <= 4
    store.put("post", entry(before, "0"))
    assert len(store) == 0
