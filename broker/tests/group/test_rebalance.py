"""Randomized test of classic rebalances, with the group's invariants checked after every event.

Members of one group join, sync, send heartbeats, leave, return under their instance ids and go silent, while appends sometimes
fail and the broker crashes. The seed is part of the test's id.

`MemoryLog` stands in for `__consumer_offsets`, and survives crashes; `refuse` fails its next append. `NodeClock.crash()` drops
all timers of the broker. An incarnation is one run of the broker, and a share is the assignment that one member gets.
"""

import random
from collections import Counter
from typing import Any

import pytest
from repeats import soak_after
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import NodeClock, SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.group.classic_group import ClassicGroup, GroupState
from tinykraft.group.manager import GroupManager
from tinykraft.group.membership import Client
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment

from ..coordinator.memory_log import MemoryLog
from .stage import SETTINGS, subscription

STEPS = 400
CLIENTS = 6
LONG_MS = 60 * 60_000
MEMBER_ID_LOST = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID)


class Walk:
    """One random sequence of events in one group, determined by a seed."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.clock = SimulatedClock()
        self.log = MemoryLog()
        # The member id and the generation that each client was last told.
        self.ids: dict[int, str] = {}
        self.generations: dict[int, int] = {}
        # By request number: how often it was sent, and how often answered.
        self.asked: Counter[int] = Counter()
        self.answered: Counter[int] = Counter()
        self.requests = 0
        self.highest = 0  # The highest generation since the last crash.
        # The client that got each (generation, share).
        self.owners: dict[tuple[int, str], int] = {}
        self.incarnations = 0
        self.start()

    def start(self) -> None:
        self.incarnations += 1
        self.node = NodeClock(self.clock)
        config = BrokerConfig(SETTINGS | {"group.max.size": "5"})
        self.manager = GroupManager(self.node, Slices(self.node), Randomness(self.incarnations), config, self.log)
        self.manager.start()
        self.manager.runtime.on_elected(0, 0)

    @property
    def group(self) -> ClassicGroup | None:
        return self.manager.runtime.machines[0].shard.groups.get("g")

    def reply(self, then: Any = lambda response: None) -> Any:
        """Return a response callback that calls `then`. It must be called exactly once, unless the broker crashes first."""
        number, incarnation = self.requests, self.incarnations
        self.requests += 1
        self.asked[number] += 1

        def respond(response: Any) -> None:
            assert self.incarnations == incarnation, "an answer of a dead broker"
            self.answered[number] += 1
            assert self.answered[number] == 1, "answered twice"
            then(response)

        return respond

    # What clients do. Those with even numbers are static members, which have an instance id.

    def instance(self, client: int) -> str | None:
        return f"i{client}" if client % 2 == 0 else None

    def join(self, client: int) -> None:
        names = self.rng.choice([["a"], ["a", "b"], ["b", "a"]])
        request = JoinGroupRequest(
            group_id="g",
            session_timeout_ms=self.rng.choice([6000, 30_000]),
            rebalance_timeout_ms=self.rng.choice([5000, 20_000]),
            member_id="" if self.rng.random() < 0.1 else self.ids.get(client, ""),
            group_instance_id=self.instance(client),
            protocol_type="consumer",
            protocols=[JoinGroupRequestProtocol(name=name, metadata=subscription(["t"])) for name in names],
        )

        def joined(response: Any) -> None:
            code = ErrorCode(response.error_code)
            if code in (ErrorCode.MEMBER_ID_REQUIRED, ErrorCode.NONE):
                self.ids[client] = response.member_id
            if code is ErrorCode.NONE:
                self.generations[client] = response.generation_id
                if response.members:
                    assert response.leader == response.member_id
                    assert response.member_id in {member.member_id for member in response.members}
            if code in MEMBER_ID_LOST:
                self.ids.pop(client, None)

        version = self.rng.choice([3, 9]) if self.instance(client) is None else 9
        self.manager.join_group(request, version, Client("c", "/h"), self.reply(joined))

    def sync(self, client: int) -> None:
        group = self.group
        members = list(group.members) if group is not None else []
        generation = self.generations.get(client, 0)
        request = SyncGroupRequest(
            group_id="g",
            generation_id=generation,
            member_id=self.ids.get(client, ""),
            group_instance_id=self.instance(client),
            assignments=[SyncGroupRequestAssignment(member_id=member_id, assignment=member_id.encode()) for member_id in members],
        )

        def synced(response: Any) -> None:
            if response.error_code == ErrorCode.NONE and response.assignment:
                share = bytes(response.assignment).decode()
                assert self.owners.setdefault((generation, share), client) == client, "two have the same share"

        self.manager.sync_group(request, self.reply(synced))

    def heartbeat(self, client: int) -> None:
        request = HeartbeatRequest(
            group_id="g", generation_id=self.generations.get(client, 0), member_id=self.ids.get(client, "")
        )
        self.manager.heartbeat(request, self.reply())

    def leave(self, client: int) -> None:
        by_instance = self.instance(client) is not None and self.rng.random() < 0.5
        identity = MemberIdentity(
            member_id="" if by_instance else self.ids.get(client, "stranger"), group_instance_id=self.instance(client)
        )
        self.manager.leave_group(LeaveGroupRequest(group_id="g", members=[identity]), 5, self.reply())

    # What happens.

    def step(self) -> None:
        client = self.rng.randrange(CLIENTS)
        chance = self.rng.random()
        if chance < 0.30:
            self.join(client)
        elif chance < 0.60:
            self.sync(client)
        elif chance < 0.80:
            self.heartbeat(client)
        elif chance < 0.85:
            self.leave(client)
        elif chance < 0.98:
            self.clock.run_until(self.clock.now_ms + self.rng.choice([10, 100, 1000, 3000]))
        elif chance < 0.99:
            self.log.refuse = self.rng.choice([ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.KAFKA_STORAGE_ERROR])
        else:
            self.crash()
        self.check()

    def crash(self) -> None:
        self.node.crash()
        self.asked = Counter(self.answered)  # Requests that were pending are never answered.
        self.highest = 0
        # A generation that was not written yet is given out again.
        self.owners.clear()
        self.start()

    def check(self) -> None:
        """Assert the group's invariants."""
        group = self.group
        if group is None:
            return
        members = group.members
        assert (group.leader_id in members) == bool(members)
        assert all(member.member_id == name for name, member in members.items())
        assert group.static_members == {
            member.instance_id: name for name, member in members.items() if member.instance_id is not None
        }
        assert set(group.pending_sync) <= set(members)
        assert not set(group.pending_members) & set(members)
        assert group.generation >= self.highest
        self.highest = group.generation
        if group.state is GroupState.EMPTY:
            assert not members
        elif group.state is not GroupState.PREPARING_REBALANCE:
            assert members
            assert group.protocol_name in ("a", "b")
        if group.state is GroupState.PREPARING_REBALANCE:
            assert group.join_timer is not None, "nothing would ever end this rebalance"
        else:
            assert not any(member.join_reply for member in members.values())
        if group.state is not GroupState.COMPLETING_REBALANCE:
            assert not any(member.sync_reply for member in members.values())
        waiting = [member for member in members.values() if member.session_timer is None and not member.is_waiting]
        assert not waiting, "somebody would never be timed out"

    def end(self) -> None:
        """After all clients go silent, check that every request was answered and that no member or timer is left."""
        self.clock.run_until(self.clock.now_ms + LONG_MS)
        assert self.asked == self.answered
        group = self.group
        assert group is None or (group.state is GroupState.EMPTY and not group.pending_members)
        self.manager.close()
        assert self.clock.next_ms() is None


@pytest.mark.ci
@pytest.mark.parametrize("seed", soak_after(20, range(60)))
def test_group_invariants_hold_under_random_events(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(STEPS):
        walk.step()
    walk.end()
