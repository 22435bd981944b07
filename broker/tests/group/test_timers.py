"""Tests of the session, join and sync timers of classic groups, on a simulated clock.

A classic group uses the JoinGroup and SyncGroup protocol. A member's `join_reply` is set while it waits for its JoinGroup
response; `print` serves as a dummy callback for it.
"""

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.group.classic_group import ClassicGroup, Member
from tinykraft.group.timers import NEW_MEMBER_JOIN_TIMEOUT_MS, GroupTimers


@pytest.fixture
def clock() -> SimulatedClock:
    return SimulatedClock()


@pytest.fixture
def expired() -> list[str]:
    """Collects the ids of the members whose sessions have expired."""
    return []


@pytest.fixture
def timers(clock: SimulatedClock, expired: list[str]) -> GroupTimers:
    return GroupTimers(clock, lambda _, member: expired.append(member.member_id))


def joined(group: ClassicGroup, name: str, session_ms: int = 6000) -> Member:
    """Add a member with a rebalance timeout of one second and this session timeout, and return it."""
    member = Member(name, None, "client", "/127.0.0.1", 1000, session_ms, [("range", b"")])
    group.add(member)
    return member


def test_session_expires_without_heartbeats(clock: SimulatedClock, expired: list[str], timers: GroupTimers) -> None:
    group = ClassicGroup("g")
    member = joined(group, "a")
    timers.restart_session(group, member)
    clock.run_until(5000)
    timers.restart_session(group, member)
    clock.run_until(10_999)
    assert expired == []
    clock.run_until(11_000)
    assert expired == ["a"]
    clock.run_until(10**9)
    assert expired == ["a"]


def test_session_does_not_expire_while_the_member_waits_for_a_response(
    clock: SimulatedClock, expired: list[str], timers: GroupTimers
) -> None:
    group = ClassicGroup("g")
    member = joined(group, "a")
    member.join_reply = print
    timers.restart_session(group, member)
    clock.run_until(60_000)
    assert expired == []
    member.join_reply = None
    timers.restart_session(group, member)
    clock.run_until(66_000)
    assert expired == ["a"]


def test_new_member_times_out_after_five_minutes_even_while_waiting(
    clock: SimulatedClock, expired: list[str], timers: GroupTimers
) -> None:
    group = ClassicGroup("g")
    member = joined(group, "a")
    member.is_new, member.join_reply = True, print
    timers.restart_session(group, member)
    clock.run_until(NEW_MEMBER_JOIN_TIMEOUT_MS - 1)
    assert expired == []
    clock.run_until(NEW_MEMBER_JOIN_TIMEOUT_MS)
    assert expired == ["a"]


def test_removed_member_or_stopped_session_does_not_expire(
    clock: SimulatedClock, expired: list[str], timers: GroupTimers
) -> None:
    group = ClassicGroup("g")
    timers.restart_session(group, joined(group, "a"))
    timers.restart_session(group, joined(group, "b"))
    group.remove("a")
    joined(group, "a")  # A new member with the same id must not inherit the old timer.
    timers.stop_session(group.members["b"])
    clock.run_until(60_000)
    assert expired == []


def test_setting_a_join_or_sync_timer_replaces_the_previous_one(clock: SimulatedClock, timers: GroupTimers) -> None:
    group = ClassicGroup("g")
    fired: list[str] = []
    timers.set_join(group, 1000, lambda: fired.append("first join"))
    timers.set_join(group, 2000, lambda: fired.append("join"))
    timers.set_sync(group, 1000, lambda: fired.append("first sync"))
    timers.set_sync(group, 3000, lambda: fired.append("sync"))
    clock.run_until(2999)
    assert fired == ["join"]
    timers.cancel_sync(group)
    clock.run_until(5000)
    assert fired == ["join"]
    assert group.sync_timer is None


def test_stop_all_cancels_every_timer_of_a_group(clock: SimulatedClock, expired: list[str], timers: GroupTimers) -> None:
    group = ClassicGroup("g")
    fired: list[str] = []
    timers.restart_session(group, joined(group, "a"))
    timers.set_join(group, 10, lambda: fired.append("join"))
    timers.set_sync(group, 10, lambda: fired.append("sync"))
    group.pending_members["p"] = timers.after(10, lambda: fired.append("pending"))
    timers.stop_all(group)
    clock.run_until(60_000)
    assert (fired, expired, group.pending_members) == ([], [], {})
    assert clock.next_ms() is None  # No timer is pending.


def test_a_stopped_session_can_be_stopped_again_and_restarted(
    clock: SimulatedClock, expired: list[str], timers: GroupTimers
) -> None:
    group = ClassicGroup("g")
    member = joined(group, "a")
    timers.restart_session(group, member)
    for _ in range(2):
        timers.stop_session(member)
    clock.run_until(10_000)
    assert expired == []
    timers.restart_session(group, member)
    clock.run_until(16_000)
    assert expired == ["a"]
