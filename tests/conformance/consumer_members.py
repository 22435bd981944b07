"""Scripted group members that send raw requests: `Modern` uses the consumer protocol (KIP-848), `Classic` the old one."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from uuid import UUID, uuid4

import pytest
from tinykraft_wire.client.consumer_protocol import decode_assignment, encode_assignment, encode_subscription
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest
from waiting import wait_until

from .conftest import Target
from .raw import Raw
from .test_groups_raw import Member, is_loaded

PARTITIONS = 4
ALL = set(range(PARTITIONS))


def error(response: Any) -> str:
    return ErrorCode(response.error_code).name


class Modern(Member):
    """A member with the consumer protocol. `assigned` is its latest assignment, which it owns only after `confirm`."""

    def __init__(self, target: Target, group: str, topic: str, instance: str | None = None) -> None:
        super().__init__(target, group, instance=instance)
        self.topic, self.member_id, self.generation = topic, str(uuid4()), 0
        self.by_topic: dict[UUID, list[int]] = {}

    @property
    def assigned(self) -> set[int]:
        return {index for indexes in self.by_topic.values() for index in indexes}

    def beat(self, version: int = 1, **fields: Any) -> Any:
        values = {"group_id": self.group, "member_id": self.member_id, "member_epoch": self.generation}
        response = self.raw.ask(ConsumerGroupHeartbeatRequest(**values | {"instance_id": self.instance} | fields), version)
        if response.error_code == ErrorCode.NONE:
            self.member_id, self.generation = response.member_id, response.member_epoch
            if response.assignment is not None:
                self.by_topic = {topic.topic_id: topic.partitions for topic in response.assignment.topic_partitions}
        return response

    def join(self, **fields: Any) -> Any:
        values = {"member_epoch": 0, "rebalance_timeout_ms": 60_000, "subscribed_topic_names": [self.topic]}
        return self.beat(**values | {"topic_partitions": []} | fields)

    def confirm(self, **fields: Any) -> Any:
        owned = [TopicPartitions(topic_id=topic_id, partitions=indexes) for topic_id, indexes in self.by_topic.items()]
        return self.beat(topic_partitions=owned, **fields)


class Classic(Member):
    """A member with the classic protocol. It reports the partitions that it `owns` when it joins; an eager member owns none."""

    def __init__(self, target: Target, group: str, topic: str, instance: str | None = None) -> None:
        super().__init__(target, group, instance=instance)
        self.topic = topic
        self.owns: set[int] = set()

    def request(self, **options: Any) -> JoinGroupRequest:
        metadata = encode_subscription([self.topic], [(self.topic, index) for index in self.owns])
        values = {"protocols": [JoinGroupRequestProtocol(name="range", metadata=metadata)], "session_timeout_ms": 120_000}
        return super().request(**values | {"rebalance_timeout_ms": 120_000} | options)

    def lead(self) -> None:
        """Join a classic group as its only member, and assign all partitions to this member."""
        assert self.join().leader == self.member_id, "it does not lead"
        assert error(self.sync({self: encode_assignment((self.topic, index) for index in ALL)})) == "NONE", "it has not synced"

    def rejoin(self, owns: set[int] | None = None) -> set[int]:
        """Join and sync in a group of type `consumer`, and return the assignment."""
        self.owns = owns or set()
        joined = self.join()
        assert (error(joined), joined.leader, joined.members) == ("NONE", "", []), joined
        return self.assignment()

    def assignment(self) -> set[int]:
        synced = self.sync()
        assert error(synced) == "NONE", synced
        return {index for _, index in decode_assignment(synced.assignment)}


class Group:
    """A fresh group and a fresh topic."""

    def __init__(self, target: Target, topic: str, raw: Raw) -> None:
        self.target, self.topic, self.raw = target, topic, raw
        self.id = target.fresh("consumer-group")
        self.made: list[Member] = []

    def modern(self, instance: str | None = None) -> Modern:
        self.made.append(member := Modern(self.target, self.id, self.topic, instance))
        return member

    def classic(self, instance: str | None = None) -> Classic:
        self.made.append(member := Classic(self.target, self.id, self.topic, instance))
        return member

    def describe(self) -> Any:
        return self.raw.ask(ConsumerGroupDescribeRequest(group_ids=[self.id]), 1).groups[0]

    def listed(self) -> tuple[str, str]:
        """Return the group's type and state, as ListGroups reports them."""
        (found,) = [group for group in self.raw.ask(ListGroupsRequest()).groups if group.group_id == self.id]
        return found.group_type, found.group_state


@contextmanager
def ready_group(target: Target, topic: str) -> Iterator[Group]:
    with Raw(target) as raw:
        group = Group(target, topic, raw)
        wait_until(lambda: is_loaded(raw, group.id), "the coordinator to load")
        # Apache Kafka tells its coordinators of a new topic a little later than its clients.
        probe = group.modern()
        probe.group += "-probe"
        wait_until(lambda: probe.join().error_code == ErrorCode.NONE and probe.assigned == ALL, "the topic to be known")
        probe.beat(member_epoch=-1)
        try:
            yield group
        finally:
            # Other tests describe all groups, and some of these have assignments that no tool can read.
            members = [MemberIdentity(member_id=member.member_id) for member in group.made if member.member_id]
            raw.ask(LeaveGroupRequest(group_id=group.id, members=members))
            for member in group.made:
                member.raw.__exit__(None, None, None)


@pytest.fixture(name="group")
def fresh_group(target: Target, make_topic: Callable[..., str]) -> Iterator[Group]:
    with ready_group(target, make_topic(PARTITIONS)) as group:
        yield group
