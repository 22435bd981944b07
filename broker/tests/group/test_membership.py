"""Tests of JoinGroup in classic groups: member ids, limits, and that a rejected join leaves no state.

Exchanges between several members are scenario files in `testdata`, which `test_manager.py` runs.

From version 4 of the request, a first join without an instance id gets MEMBER_ID_REQUIRED and a pending member id to join with
(KIP-394). The tests use version 3 to join in one step.
"""

from collections.abc import Callable
from typing import Any

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.config import BrokerConfig
from tinykraft.group import membership as module
from tinykraft.group.membership import Client
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity

from ..coordinator.memory_log import MemoryLog
from .offsets_log import loaded_coordinator
from .stage import SETTINGS, subscription


class GroupHarness:
    """A group coordinator on an in-memory log and a simulated clock. `shard` holds its groups."""

    def __init__(self, **settings: str) -> None:
        config = BrokerConfig(SETTINGS | {name.replace("_", "."): value for name, value in settings.items()})
        self.clock = SimulatedClock()
        coordinator = loaded_coordinator(MemoryLog(), self.clock, config)
        self.shard, self.membership = coordinator.shard, coordinator.membership

    def join(self, version: int = 9, **options: Any) -> Any:
        """Send JoinGroup. Return the immediate response, or None if the member was accepted and waits for the rebalance."""
        values: dict[str, Any] = {
            "group_id": "g",
            "session_timeout_ms": 10_000,
            "rebalance_timeout_ms": 60_000,
            "protocol_type": "consumer",
            "protocols": [JoinGroupRequestProtocol(name="range", metadata=subscription(["t"]))],
        }
        responses: list[Any] = []
        request = JoinGroupRequest(**{**values, **options})
        self.membership.join(request, version, Client("the-client", "/127.0.0.1"), responses.append)
        return responses[0] if responses else None


def test_member_id_begins_with_the_client_id_or_instance_id() -> None:
    fixture = GroupHarness()
    first, second = fixture.join().member_id, fixture.join().member_id
    assert first.startswith("the-client-")
    assert first != second
    assert fixture.join(group_instance_id="i1") is None
    (member,) = fixture.shard.groups["g"].members.values()
    assert member.member_id.startswith("i1-")
    assert (member.client_id, member.client_host) == ("the-client", "/127.0.0.1")


def test_a_leave_without_any_id_does_not_remove_the_member_whose_instance_id_is_empty() -> None:
    fixture, responses = GroupHarness(), []
    fixture.join(group_instance_id="")
    members = [MemberIdentity(group_instance_id=None), MemberIdentity(group_instance_id="")]
    fixture.membership.leave(LeaveGroupRequest(group_id="g", members=members), 4, responses.append)
    assert [member.error_code for member in responses[0].members] == [ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.NONE]


def test_number_of_pending_member_ids_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PENDING_MEMBERS_MAX", 3)
    fixture = GroupHarness()
    codes = [ErrorCode(fixture.join().error_code).name for _ in range(4)]
    assert codes == ["MEMBER_ID_REQUIRED"] * 3 + ["GROUP_MAX_SIZE_REACHED"]
    # Pending ids expire after a session timeout.
    fixture.clock.run_until(10_000)
    assert fixture.join().error_code == ErrorCode.MEMBER_ID_REQUIRED


@pytest.mark.parametrize(
    ("session_ms", "code"),
    [
        (5999, "INVALID_SESSION_TIMEOUT"),
        (6000, "NONE"),
        (1_800_000, "NONE"),
        (1_800_001, "INVALID_SESSION_TIMEOUT"),
        (-1, "INVALID_SESSION_TIMEOUT"),
    ],
)
def test_session_timeout_must_be_within_bounds(session_ms: int, code: str) -> None:
    fixture = GroupHarness(group_initial_rebalance_delay_ms="0")
    response = fixture.join(version=3, session_timeout_ms=session_ms)
    assert (response is None) == (code == "NONE")
    if response is not None:
        assert ErrorCode(response.error_code).name == code
        assert fixture.shard.groups == {}


def test_join_of_an_unknown_member_creates_no_group() -> None:
    fixture = GroupHarness()
    assert fixture.join(member_id="stranger").error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert fixture.shard.groups == {}


@pytest.mark.parametrize("size", [1, 2])
def test_group_size_is_checked_before_the_protocol(size: int) -> None:
    fixture = GroupHarness(group_initial_rebalance_delay_ms="0", group_max_size=str(size))
    for _ in range(size):
        assert fixture.join(version=3) is None
    fixture.clock.run_until(0)
    refused = fixture.join(version=3, protocol_type="connect")
    assert (ErrorCode(refused.error_code).name, refused.member_id) == ("GROUP_MAX_SIZE_REACHED", "")
    assert len(fixture.shard.groups["g"].members) == size


def test_pending_member_id_is_dropped_when_the_group_is_full() -> None:
    fixture = GroupHarness(group_initial_rebalance_delay_ms="0", group_max_size="1")
    out = fixture.join().member_id
    assert fixture.join(version=3) is None
    refused = fixture.join(member_id=out)
    assert refused.error_code == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert fixture.shard.groups["g"].pending_members == {}


def test_a_sync_timer_of_an_earlier_generation_removes_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    fixture = GroupHarness(group_initial_rebalance_delay_ms="0")
    timers: list[Callable[[], None]] = []
    monkeypatch.setattr(fixture.membership.rebalance.timers, "set_sync", lambda group, delay, expired: timers.append(expired))
    assert fixture.join(version=3) is None
    fixture.clock.run_until(0)
    group = fixture.shard.groups["g"]
    (member_id,) = group.members
    changed = [JoinGroupRequestProtocol(name="range", metadata=subscription(["t", "u"]))]
    assert fixture.join(member_id=member_id, protocols=changed).generation_id == 2
    first, second = timers
    first()
    assert list(group.members) == [member_id], "it has its own time to sync in generation 2"
    second()
    assert not group.members
