"""Holds the state of a group with the classic rebalance protocol: its members, its generation, and the rules about both.

It does no I/O. The leader is always a member, each instance id maps to exactly one member id, and the generation grows with every
completed join phase. Source: ``ClassicGroup``, ``ClassicGroupMember``. A static member is one with an instance id
(`group.instance.id`), which outlives restarts. A group's "record" is its value in `__consumer_offsets`.
"""

import copy
import struct
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.group_records import GroupMetadataValue, MemberMetadata, OffsetCommitValue
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequest

from tinykraft.clock.port import Timer
from tinykraft.coordinator.ports import KeyValue
from tinykraft.group.group import GroupType
from tinykraft.group.records import group_record

CONSUMER_PROTOCOL = "consumer"
Reply = Callable[[Any], None]
Protocols = list[tuple[str, bytes]]  # Each assignor that a member supports, with its subscription; the preferred one first.


class GroupState(StrEnum):
    """The states of a classic group, with the names that Kafka's tools print."""

    EMPTY = "Empty"
    PREPARING_REBALANCE = "PreparingRebalance"
    COMPLETING_REBALANCE = "CompletingRebalance"
    STABLE = "Stable"
    DEAD = "Dead"


VALID_PREVIOUS: dict[GroupState, frozenset[GroupState]] = {
    GroupState.EMPTY: frozenset({GroupState.PREPARING_REBALANCE}),
    GroupState.PREPARING_REBALANCE: frozenset({GroupState.STABLE, GroupState.COMPLETING_REBALANCE, GroupState.EMPTY}),
    GroupState.COMPLETING_REBALANCE: frozenset({GroupState.PREPARING_REBALANCE}),
    GroupState.STABLE: frozenset({GroupState.COMPLETING_REBALANCE}),
    GroupState.DEAD: frozenset(GroupState),
}


@dataclass(slots=True, eq=False)
class Member:
    """One member. `join_reply` and `sync_reply` are set while it waits for that response."""

    member_id: str
    instance_id: str | None
    client_id: str
    client_host: str
    rebalance_timeout_ms: int
    session_timeout_ms: int
    protocols: Protocols
    assignment: bytes = b""
    is_new: bool = False  # True until its first join completes.
    join_reply: Reply | None = None
    sync_reply: Reply | None = None
    session_timer: Timer | None = None

    def metadata(self, protocol: str | None) -> bytes:
        return next((metadata for name, metadata in self.protocols if name == protocol), b"")

    @property
    def protocol_names(self) -> list[str]:
        return [name for name, _ in self.protocols]

    @property
    def is_waiting(self) -> bool:
        """Whether the member is waiting for a response, so that its session must not time out."""
        return self.sync_reply is not None or (self.join_reply is not None and not self.is_new)


@dataclass(slots=True, eq=False)
class ClassicGroup:
    """The members and generation of a group with the classic rebalance protocol. `state_since_ms` is wall time."""

    group_id: str
    state: GroupState = GroupState.EMPTY
    previous_state: GroupState = GroupState.EMPTY
    state_since_ms: int = -1
    generation: int = 0
    protocol_type: str | None = None
    protocol_name: str | None = None
    leader_id: str | None = None
    members: dict[str, Member] = field(default_factory=dict)
    static_members: dict[str, str] = field(default_factory=dict)  # Member ids by instance id.
    # Member ids that were issued but not used yet, with the timers that expire them.
    pending_members: dict[str, Timer] = field(default_factory=dict)
    pending_sync: dict[str, None] = field(default_factory=dict)  # Members whose SyncGroup is still outstanding.
    subscribed_topics: frozenset[str] | None = None  # None if the subscriptions are unknown.
    new_member_added: bool = False  # Whether a member joined during the delay before the first rebalance.
    join_timer: Timer | None = None
    sync_timer: Timer | None = None
    # Whether it must rebalance after loading: a conversion from a KIP-848 group signals that by a record without a leader.
    was_loaded_unbalanced: bool = False
    # Its last record, which is what the next coordinator would load. It is kept only if it has static members.
    stored: GroupMetadataValue | None = None

    @property
    def type(self) -> GroupType:
        return GroupType.CLASSIC

    @property
    def is_empty(self) -> bool:
        return self.state is GroupState.EMPTY

    def move_to(self, state: GroupState, now_ms: int) -> None:
        assert self.state in VALID_PREVIOUS[state], f"group {self.group_id} cannot go from {self.state} to {state}"
        self.previous_state, self.state, self.state_since_ms = self.state, state, now_ms

    @property
    def can_rebalance(self) -> bool:
        return self.state in VALID_PREVIOUS[GroupState.PREPARING_REBALANCE]

    def validate_member(self, member_id: str, instance_id: str | None) -> Member:
        """Return the member. Raises KafkaError if it is unknown, or another process has taken its instance id."""
        if instance_id is not None:
            known = self.static_members.get(instance_id)
            if known is None:
                raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
            if known != member_id:
                raise KafkaError(ErrorCode.FENCED_INSTANCE_ID)
        member = self.members.get(member_id)
        if member is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
        return member

    def supports_protocols(self, protocol_type: str, names: Iterable[str]) -> bool:
        """Return whether a member with these protocols may join: it needs one that all other members support."""
        offered = list(names)
        if self.state is GroupState.EMPTY:
            return bool(protocol_type) and bool(offered)
        if protocol_type != self.protocol_type:
            return False
        return any(name in self._common_protocols() for name in offered) if self.members else bool(offered)

    def _common_protocols(self) -> list[str]:
        """Return the protocols that all members support, in the order of the first member."""
        first, *others = self.members.values()
        return [name for name in first.protocol_names if all(name in other.protocol_names for other in others)]

    def select_protocol(self) -> str:
        """Return the common protocol that most members prefer. Ties end as in Kafka."""
        from tinykraft.metadata.quota_order import DEFAULT_MAP_SIZE, in_map_order, string_hash  # noqa: PLC0415 - not at the start

        common = self._common_protocols()
        assert common, f"the members of group {self.group_id} have no protocol in common"
        votes = dict.fromkeys(common, 0)
        for member in self.members.values():
            votes[next(name for name in member.protocol_names if name in votes)] += 1
        return max(in_map_order(common, string_hash, DEFAULT_MAP_SIZE), key=lambda name: votes[name])

    def add(self, member: Member) -> None:
        self.members[member.member_id] = member
        if member.instance_id is not None:
            self.static_members[member.instance_id] = member.member_id
        if self.leader_id is None:
            self.leader_id = member.member_id

    def remove(self, member_id: str, *, is_strict: bool = False) -> Member | None:
        """Remove a member. If it was the leader, the first of the `_successors` becomes the leader."""
        member = self.members.pop(member_id, None)
        self.pending_sync.pop(member_id, None)
        if member is not None and member.instance_id is not None:
            self.static_members.pop(member.instance_id, None)
        if self.leader_id == member_id:
            self.leader_id = next(iter(self._successors(is_strict=is_strict)), None)
        return member

    def _successors(self, *, is_strict: bool) -> Iterable[str]:
        """Return the member ids, oldest first. A strict broker orders them by hash as Kafka does, so that any member may lead."""
        if not is_strict:
            return self.members
        from tinykraft.metadata.quota_order import DEFAULT_MAP_SIZE, in_map_order, string_hash  # noqa: PLC0415 - not at the start

        return in_map_order(self.members, string_hash, DEFAULT_MAP_SIZE)

    def replace_static(self, member: Member, new_member_id: str) -> None:
        """Give a restarted static member its new member id, keeping its position in the group."""
        was_leader = self.leader_id == member.member_id
        self.members = {
            (new_member_id if known == member.member_id else known): existing for known, existing in self.members.items()
        }
        member.member_id = new_member_id
        assert member.instance_id is not None
        self.static_members[member.instance_id] = new_member_id
        if was_leader:
            self.leader_id = new_member_id

    def copy(self) -> "ClassicGroup":
        """Return a copy whose members can be changed without affecting this group."""
        members = {member_id: replace(member) for member_id, member in self.members.items()}
        return replace(self, members=members, static_members=dict(self.static_members))

    @property
    def all_have_joined(self) -> bool:
        return not self.pending_members and all(member.join_reply is not None for member in self.members.values())

    def elect_joined_leader(self, *, is_strict: bool = False) -> bool:
        """Elect a member that has joined as leader; False when none has (all are absent static members)."""
        if self.leader_id is None:
            return False
        if self.members[self.leader_id].join_reply is None:
            successors = self._successors(is_strict=is_strict)
            joined = next((member_id for member_id in successors if self.members[member_id].join_reply is not None), None)
            if joined is None:
                return False
            self.leader_id = joined
        return True

    @property
    def rebalance_timeout_ms(self) -> int:
        return max((member.rebalance_timeout_ms for member in self.members.values()), default=0)

    def next_generation(self, now_ms: int) -> None:
        self.generation = 1 if self.generation == 2**31 - 1 else self.generation + 1
        self.pending_sync.clear()
        if self.members:
            self.choose_protocol()
            self.move_to(GroupState.COMPLETING_REBALANCE, now_ms)
        else:
            self.protocol_name = None
            self.subscribed_topics = self._subscribed()
            self.move_to(GroupState.EMPTY, now_ms)

    def choose_protocol(self) -> None:
        self.protocol_name = self.select_protocol()
        self.subscribed_topics = self._subscribed()

    def _subscribed(self) -> frozenset[str] | None:
        if self.protocol_type != CONSUMER_PROTOCOL:
            return None
        if not self.members:
            return frozenset()
        if self.protocol_name is None:
            return None
        try:
            return frozenset(
                topic for member in self.members.values() for topic in subscription_topics(member.metadata(self.protocol_name))
            )
        except (struct.error, ValueError, UnicodeDecodeError):
            return None

    def is_subscribed_to(self, topic: str) -> bool:
        """Return whether the group subscribes to a topic. Consumers with unknown subscriptions count as subscribed to all."""
        if self.subscribed_topics is None:
            return self.protocol_type == CONSUMER_PROTOCOL
        return topic in self.subscribed_topics

    def check_commit(self, request: OffsetCommitRequest, version: int, *, transactional: bool) -> None:
        generation = request.generation_id_or_member_epoch
        if generation < 0 and self.is_empty:  # An admin tool, or a consumer that assigns its own partitions.
            return
        if generation < 0 and not request.member_id and request.group_instance_id is None:
            # Only an empty group accepts a commit without a member id, except from a producer, which sends none before KIP-447.
            if transactional:
                return
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
        self.validate_member(request.member_id, request.group_instance_id)
        if generation != self.generation:
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION)
        # A transactional commit need not wait for the new assignment.
        if self.state is GroupState.COMPLETING_REBALANCE and not transactional:
            raise KafkaError(ErrorCode.REBALANCE_IN_PROGRESS)

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Allow every client to fetch the offsets."""

    def check_offset_delete(self) -> None:
        if self.state not in (GroupState.EMPTY, GroupState.DEAD) and self.protocol_type != CONSUMER_PROTOCOL:
            raise KafkaError(ErrorCode.NON_EMPTY_GROUP)

    @property
    def may_expire(self) -> bool:
        return self.is_empty and not self.pending_members

    def retention_start_ms(self, topic: str, value: OffsetCommitValue) -> int | None:
        """Return the time from which a committed offset's retention counts, or None while it must not expire."""
        if self.protocol_type is None:
            return value.commit_timestamp
        if self.is_empty:
            return self.state_since_ms if self.state_since_ms >= 0 else value.commit_timestamp
        if self.state is GroupState.STABLE and self.subscribed_topics is not None and not self.is_subscribed_to(topic):
            return value.commit_timestamp
        return None

    def tombstones(self) -> list[KeyValue]:
        return [group_record(self.group_id, None)]

    def remember(self, value: GroupMetadataValue) -> None:
        """Note the record that was written for this group."""
        self.stored = value if any(member.group_instance_id is not None for member in value.members) else None

    def stored_with(self, instance_id: str, member_id: str) -> GroupMetadataValue | None:
        """Return the last record with a new member id for an instance, or None if that record does not have the instance."""
        stored = self.stored
        old = next((member for member in stored.members if member.group_instance_id == instance_id), None) if stored else None
        if stored is None or old is None:
            return None
        value, new = copy.copy(stored), copy.copy(old)
        new.member_id = member_id
        value.members = [new if member is old else member for member in stored.members]
        value.leader = member_id if stored.leader == old.member_id else stored.leader
        return value

    def to_value(self, assignments: Mapping[str, bytes] | None = None) -> GroupMetadataValue:
        """Return the group's record, with the members' current assignments or with the given new ones."""
        return GroupMetadataValue(
            protocol_type=self.protocol_type or "",
            generation=self.generation,
            protocol=self.protocol_name,
            leader=self.leader_id,
            current_state_timestamp=self.state_since_ms,
            members=[
                MemberMetadata(
                    member_id=member.member_id,
                    group_instance_id=member.instance_id,
                    client_id=member.client_id,
                    client_host=member.client_host,
                    rebalance_timeout=member.rebalance_timeout_ms,
                    session_timeout=member.session_timeout_ms,
                    subscription=member.metadata(self.protocol_name),
                    assignment=member.assignment if assignments is None else assignments.get(member.member_id, b""),
                )
                for member in self.members.values()
            ],
        )

    @classmethod
    def from_value(cls, group_id: str, value: GroupMetadataValue) -> "ClassicGroup":
        """Restore a group from its record. It is stable if it has members, and otherwise empty."""
        group = cls(group_id)
        group.generation = value.generation
        group.protocol_type = value.protocol_type or None
        group.protocol_name = value.protocol
        group.state = GroupState.STABLE if value.members else GroupState.EMPTY
        group.state_since_ms = value.current_state_timestamp
        for row in value.members:
            timeout = row.rebalance_timeout if row.rebalance_timeout >= 0 else row.session_timeout
            protocols = [(value.protocol or "", bytes(row.subscription))]
            member = Member(
                row.member_id,
                row.group_instance_id,
                row.client_id,
                row.client_host,
                timeout,
                row.session_timeout,
                protocols,
            )
            member.assignment = bytes(row.assignment)
            group.add(member)
        group.was_loaded_unbalanced = bool(value.members) and value.leader is None
        group.leader_id = value.leader if value.leader in group.members else group.leader_id
        group.subscribed_topics = group._subscribed()
        group.remember(value)
        return group


def subscription_topics(metadata: bytes) -> list[str]:
    """Parse the topics out of a ``ConsumerProtocolSubscription``, which starts with a version and an array of names."""
    (count,) = struct.unpack_from(">i", metadata, 2)  # After the 2-byte version; the names begin at byte 6.
    if count < 0 or count > len(metadata):
        raise ValueError(f"a subscription claims {count} topics")
    topics, position = [], 6
    for _ in range(count):
        (length,) = struct.unpack_from(">h", metadata, position)
        position += 2
        if length < 0 or position + length > len(metadata):
            raise ValueError(f"a topic's name claims {length} bytes")
        topics.append(metadata[position : position + length].decode())
        position += length
    return topics
