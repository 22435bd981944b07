"""Serves JoinGroup, SyncGroup, Heartbeat and LeaveGroup for classic groups, as Kafka's ``GroupMetadataManager`` does.

Each method takes a request and calls `reply`, either at once or when the rebalance phase ends. `rebalance` changes the group's
state. The `Shard` holds the groups of one partition of `__consumer_offsets`, and its `journal` writes their records. A pending
member has been given an id (MEMBER_ID_REQUIRED) but has not joined with it yet. A static member has a `group.instance.id`, which
survives a restart (KIP-345). An upgrade makes a classic group a consumer group (KIP-848); a downgrade reverses that.
"""

from collections import Counter
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.config import BrokerConfig
from tinykraft.group.classic_group import ClassicGroup, GroupState, Member, Protocols, Reply
from tinykraft.group.group import GroupType
from tinykraft.group.rebalance import Rebalance, current_generation, join_error
from tinykraft.group.records import group_record
from tinykraft.group.shard import Shard

# The request versions from which a client gets an id before joining, a leader may skip assigning, and leaves are batched.
MEMBER_ID_REQUIRED_SINCE, SKIP_ASSIGNMENT_SINCE, LEAVE_MEMBERS_SINCE = 4, 9, 3
PENDING_MEMBERS_MAX = 10_000  # The most member ids that a group has issued but not seen used.


class Client(NamedTuple):
    """The joining client, as DescribeGroups shows it."""

    client_id: str
    client_host: str


class Membership:
    def __init__(self, shard: Shard, clock: Clock, randomness: Randomness, config: BrokerConfig) -> None:
        self._shard = shard
        self._randomness = randomness
        self._session_bounds_ms: tuple[int, int] = (
            config.value("group.min.session.timeout.ms"),
            config.value("group.max.session.timeout.ms"),
        )
        self._max_size: int = config.value("group.max.size")
        self.rebalance = Rebalance(shard, clock, config)
        self._timers = self.rebalance.timers

    def join(self, request: JoinGroupRequest, version: int, client: Client, reply: Reply) -> None:
        if not self.allows_session(request.session_timeout_ms):
            reply(join_error(ErrorCode.INVALID_SESSION_TIMEOUT, request.member_id))
            return
        if (code := self._replace_empty_consumer_group(request)) is not ErrorCode.NONE:
            reply(join_error(code))
            return
        group = self._shard.group(request.group_id, create=request.member_id == "")
        if group is None:
            reply(join_error(ErrorCode.UNKNOWN_MEMBER_ID, request.member_id))
            return
        if not self._has_room(group, request.member_id):
            self._refuse_for_size(group, request.member_id)
            reply(join_error(ErrorCode.GROUP_MAX_SIZE_REACHED))
            return
        try:
            if not group.supports_protocols(request.protocol_type, [name for name, _ in _protocols(request)]):
                raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
            if request.member_id == "":
                self._join_new(group, request, version, client, reply)
            else:
                self._join_known(group, request, client, reply)
        except KafkaError as error:
            reply(join_error(error.code, request.member_id))

    def allows_session(self, timeout_ms: int) -> bool:
        low, high = self._session_bounds_ms
        return low <= timeout_ms <= high

    def _replace_empty_consumer_group(self, request: JoinGroupRequest) -> ErrorCode:
        """Replace an empty consumer group by a classic one with the same id and offsets. Return an error if the id is in use."""
        group = self._shard.groups.get(request.group_id)
        if group is None or group.type is GroupType.CLASSIC:
            return ErrorCode.NONE
        if group.type is not GroupType.CONSUMER or not group.is_empty:
            return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        if request.member_id != "":
            return ErrorCode.NONE
        # The join may never complete, and Apache Kafka shows no offsets of a group whose last record is a tombstone.
        empty = group_record(group.group_id, ClassicGroup(group.group_id).to_value())
        return self._shard.journal.write([*group.tombstones(), empty])

    def _has_room(self, group: ClassicGroup, member_id: str) -> bool:
        if group.state in (GroupState.EMPTY, GroupState.DEAD):
            return True
        if group.state is GroupState.PREPARING_REBALANCE:
            # Only members that have rejoined count, and they keep their place. A member with a `join_reply` has rejoined.
            known = group.members.get(member_id)
            waiting = sum(member.join_reply is not None for member in group.members.values())
            return (known is not None and known.join_reply is not None) or waiting < self._max_size
        return member_id in group.members or len(group.members) < self._max_size

    def _refuse_for_size(self, group: ClassicGroup, member_id: str) -> None:
        """Remove the member, or its pending id, whose join was refused because the group is full."""
        known = group.members.get(member_id)
        if known is not None:
            self.rebalance.remove(group, known, "the group exceeds group.max.size")
        else:
            self._expire_pending(group, member_id)

    def take_over(self, group: ClassicGroup, *, unbalanced: bool) -> None:
        """Start the sessions of a group that was loaded or downgraded, and a rebalance if it needs one."""
        for member in group.members.values():
            self.heard(group, member)
        if unbalanced:
            self.rebalance.prepare_or_complete(group, "it was a consumer group")
        self.shrink(group)

    def give_up(self, group: ClassicGroup) -> None:
        """Stop managing a group that was upgraded. Members with waiting requests are told to rejoin."""
        for member in group.members.values():
            self.rebalance.respond_to_join(group, member, join_error(ErrorCode.REBALANCE_IN_PROGRESS, member.member_id))
            self.rebalance.respond_to_sync(group, member, ErrorCode.REBALANCE_IN_PROGRESS)
        self._timers.stop_all(group)

    def shrink(self, group: ClassicGroup) -> None:
        """Rebalance if the group exceeds group.max.size, which may have been lowered. The last members to rejoin are removed."""
        if len(group.members) > self._max_size:
            self.rebalance.prepare_or_complete(group, f"it exceeds group.max.size={self._max_size}")

    def _join_new(self, group: ClassicGroup, request: JoinGroupRequest, version: int, client: Client, reply: Reply) -> None:
        instance_id = request.group_instance_id
        member_id = f"{client.client_id if instance_id is None else instance_id}-{self._randomness.uuid4()}"
        if instance_id is not None:
            known = group.static_members.get(instance_id)
            if known is not None:
                self._rejoin_static(group, group.members[known], member_id, request, version=version, reply=reply)
                return
            reply = self._store_member_id(group, instance_id, member_id, reply)
        elif version >= MEMBER_ID_REQUIRED_SINCE:
            if len(group.pending_members) >= PENDING_MEMBERS_MAX:
                raise KafkaError(ErrorCode.GROUP_MAX_SIZE_REACHED)
            timeout = request.session_timeout_ms
            group.pending_members[member_id] = self._timers.after(timeout, lambda: self._expire_pending(group, member_id))
            reply(join_error(ErrorCode.MEMBER_ID_REQUIRED, member_id))
            return
        self._add(group, member_id, request, client, reply)

    def _expire_pending(self, group: ClassicGroup, member_id: str) -> None:
        pending = group.pending_members.pop(member_id, None)
        if pending is not None:
            pending.cancel()
            self.rebalance.complete_join_without(group)

    def _add(self, group: ClassicGroup, member_id: str, request: JoinGroupRequest, client: Client, reply: Reply) -> None:
        pending = group.pending_members.pop(member_id, None)
        if pending is not None:
            pending.cancel()
        if not group.members:
            group.protocol_type = request.protocol_type
        member = joining_member(member_id, request, client)
        member.is_new, member.join_reply = True, reply
        if group.state is GroupState.PREPARING_REBALANCE and group.previous_state is GroupState.EMPTY:
            group.new_member_added = True
        group.add(member)
        self._timers.restart_session(group, member)
        self.rebalance.prepare_or_complete(group, f"member {member_id} joined")

    def _join_known(self, group: ClassicGroup, request: JoinGroupRequest, client: Client, reply: Reply) -> None:
        if request.member_id in group.pending_members:
            if request.group_instance_id is not None:
                raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
            self._add(group, request.member_id, request, client, reply)
            return
        member = group.validate_member(request.member_id, request.group_instance_id)
        same = member.protocols == _protocols(request)
        leads = group.leader_id == member.member_id
        if group.state is GroupState.PREPARING_REBALANCE:
            self._update(group, member, request, reply, "rejoined")
        elif group.state is GroupState.COMPLETING_REBALANCE:
            if same:
                # The member's JoinGroup response was lost: send it again.
                reply(current_generation(group, member, leads=leads))
            else:
                self._update(group, member, request, reply, "changed its metadata")
        elif group.state is GroupState.STABLE:
            if leads or not same:
                self._update(group, member, request, reply, "is the leader and rejoined" if leads else "changed its metadata")
            else:
                reply(current_generation(group, member, leads=False))
        else:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)

    def _update(self, group: ClassicGroup, member: Member, request: JoinGroupRequest, reply: Reply, reason: str) -> None:
        # A repeated join replaces the earlier one, whose response the member no longer expects.
        self.rebalance.respond_to_join(group, member, join_error(ErrorCode.REBALANCE_IN_PROGRESS, member.member_id))
        member.protocols = _protocols(request)
        member.rebalance_timeout_ms = _rebalance_timeout(request)
        member.session_timeout_ms = request.session_timeout_ms
        member.join_reply = reply
        self.rebalance.prepare_or_complete(group, f"member {member.member_id} {reason}")

    def _rejoin_static(
        self, group: ClassicGroup, member: Member, new_id: str, request: JoinGroupRequest, *, version: int, reply: Reply
    ) -> None:
        """Handle the restart of a static member. A stable group whose protocol stays the same keeps its generation."""
        assert member.instance_id is not None
        planned = group.copy()  # Try the change on a copy: the real group changes only if the record is accepted.
        _hand_over_to_new_id(planned, planned.members[member.member_id], new_id, request)
        if group.state is not GroupState.STABLE or planned.select_protocol() != group.protocol_name:
            reply = self._store_member_id(group, member.instance_id, new_id, reply)
            self._replace_static(group, member, new_id, request)
            member.join_reply = reply
            self.rebalance.prepare_or_complete(group, f"static member {member.instance_id} rejoined with a new member id")
            return
        old_leader = group.leader_id or ""

        def written(code: ErrorCode) -> None:
            if code is not ErrorCode.NONE:
                reply(join_error(code))
            elif member.member_id != new_id:
                # A newer process of the instance has joined meanwhile. The requester must not learn the newer member id.
                reply(join_error(ErrorCode.FENCED_INSTANCE_ID, new_id))
            else:
                reply(_same_generation_response(group, member, old_leader, version))

        def apply() -> None:
            group.remember(value)
            self._replace_static(group, member, new_id, request)

        value = planned.to_value()
        self._shard.journal.write([group_record(group.group_id, value)], written, apply=apply)

    def _store_member_id(self, group: ClassicGroup, instance_id: str, member_id: str, reply: Reply) -> Reply:
        """Write the new member id of an instance that joins a rebalance, and return a `reply` that waits for the commit.

        The group's next record is written only with the assignment. A coordinator that took over before then would know the
        instance by an earlier id, and fence the only process that has it. Raises KafkaError if the write is refused.
        """
        value, journal = group.stored_with(instance_id, member_id), self._shard.journal
        if value is not None and (code := journal.write([group_record(group.group_id, value)])) is not ErrorCode.NONE:
            raise KafkaError(code)
        # Wait even without a write: the record that removed the instance may be uncommitted, and a failover could undo it.
        return lambda response: journal.when_committed(
            lambda code: reply(response if code is ErrorCode.NONE else join_error(code))
        )

    def _replace_static(self, group: ClassicGroup, member: Member, new_id: str, request: JoinGroupRequest) -> None:
        """Give a static member its new id, and fail the waiting requests of its old process with FENCED_INSTANCE_ID."""
        old_id = member.member_id
        _hand_over_to_new_id(group, member, new_id, request)
        self.rebalance.respond_to_join(group, member, join_error(ErrorCode.FENCED_INSTANCE_ID, old_id))
        self.rebalance.respond_to_sync(group, member, ErrorCode.FENCED_INSTANCE_ID)
        group.pending_sync.pop(old_id, None)
        self._timers.restart_session(group, member)

    def sync(self, request: SyncGroupRequest, reply: Reply) -> None:
        try:
            group, member = self._member(request.group_id, request.member_id, request.group_instance_id, request.generation_id)
            if request.protocol_type not in (None, group.protocol_type) or request.protocol_name not in (
                None,
                group.protocol_name,
            ):
                raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        except KafkaError as error:
            reply(SyncGroupResponse(error_code=error.code))
            return
        if group.state is GroupState.PREPARING_REBALANCE:
            reply(SyncGroupResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS))
        elif group.state is GroupState.COMPLETING_REBALANCE:
            if member.sync_reply is not None:
                self.rebalance.respond_to_sync(group, member, ErrorCode.REBALANCE_IN_PROGRESS)
            member.sync_reply = reply
            group.pending_sync.pop(member.member_id, None)
            if group.leader_id == member.member_id:
                self.rebalance.assign(group, {assigned.member_id: bytes(assigned.assignment) for assigned in request.assignments})
        elif group.state is GroupState.STABLE:
            member.sync_reply = reply
            self.rebalance.respond_to_sync(group, member, ErrorCode.NONE)
        else:
            reply(SyncGroupResponse(error_code=ErrorCode.UNKNOWN_MEMBER_ID))

    def _member(self, group_id: str, member_id: str, instance_id: str | None, generation: int) -> tuple[ClassicGroup, Member]:
        group = self._shard.group(group_id)
        if group is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
        member = group.validate_member(member_id, instance_id)
        if generation != group.generation:
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION)
        return group, member

    def heartbeat(self, request: HeartbeatRequest, reply: Reply) -> None:
        try:
            group, member = self._member(request.group_id, request.member_id, request.group_instance_id, request.generation_id)
        except KafkaError as error:
            reply(HeartbeatResponse(error_code=error.code))
            return
        if group.state in (GroupState.EMPTY, GroupState.DEAD):
            reply(HeartbeatResponse(error_code=ErrorCode.UNKNOWN_MEMBER_ID))
            return
        self.heard(group, member)
        preparing = group.state is GroupState.PREPARING_REBALANCE
        reply(HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS if preparing else ErrorCode.NONE))

    def heard(self, group: ClassicGroup, member: Member) -> None:
        """Restart a member's session timer."""
        self._timers.restart_session(group, member)

    def leave(self, request: LeaveGroupRequest, version: int, reply: Reply) -> None:
        wanted = request.members if version >= LEAVE_MEMBERS_SINCE else [MemberIdentity(member_id=request.member_id)]
        group = self._shard.group(request.group_id)
        responses, removed = [], 0
        for identity in wanted:
            code = ErrorCode.UNKNOWN_MEMBER_ID if group is None else self._leave_one(group, identity)
            removed += code is ErrorCode.NONE
            responses.append(
                MemberResponse(member_id=identity.member_id, group_instance_id=identity.group_instance_id, error_code=code)
            )
        if version >= LEAVE_MEMBERS_SINCE:
            reply(LeaveGroupResponse(members=responses))
        else:
            reply(LeaveGroupResponse(error_code=responses[0].error_code))
        if group is not None and removed:
            self._after_leaving(group)

    def _leave_one(self, group: ClassicGroup, identity: MemberIdentity) -> ErrorCode:
        member_id = identity.member_id
        if member_id == "":
            known = None if identity.group_instance_id is None else group.static_members.get(identity.group_instance_id)
            if known is None:
                return ErrorCode.UNKNOWN_MEMBER_ID
            self.rebalance.drop(group, group.members[known])
            return ErrorCode.NONE
        pending = group.pending_members.pop(member_id, None)
        if pending is not None:
            pending.cancel()
            return ErrorCode.NONE
        try:
            self.rebalance.drop(group, group.validate_member(member_id, identity.group_instance_id))
        except KafkaError as error:
            return error.code
        return ErrorCode.NONE

    def _after_leaving(self, group: ClassicGroup) -> None:
        if group.state in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            self.rebalance.prepare_or_complete(group, "members left")
        else:
            self.rebalance.complete_join_if_all_joined(group)


def joining_member(member_id: str, request: JoinGroupRequest, client: Client) -> Member:
    timeouts = _rebalance_timeout(request), request.session_timeout_ms
    return Member(member_id, request.group_instance_id, client.client_id, client.client_host, *timeouts, _protocols(request))


def _hand_over_to_new_id(group: ClassicGroup, member: Member, new_id: str, request: JoinGroupRequest) -> None:
    """Give a restarted static member its new id, and the protocols and timeouts of its new JoinGroup request."""
    group.replace_static(member, new_id)
    member.is_new = False
    member.protocols = _protocols(request)
    member.rebalance_timeout_ms = _rebalance_timeout(request)
    member.session_timeout_ms = request.session_timeout_ms


def _protocols(request: JoinGroupRequest) -> Protocols:
    """Return the protocols that can be chosen. Kafka never chooses one that a member lists twice."""
    counts = Counter(protocol.name for protocol in request.protocols)
    return [(protocol.name, bytes(protocol.metadata)) for protocol in request.protocols if counts[protocol.name] == 1]


def _rebalance_timeout(request: JoinGroupRequest) -> int:
    """Return the rebalance timeout. Version 0 has none, and uses the session timeout."""
    return request.rebalance_timeout_ms if request.rebalance_timeout_ms >= 0 else request.session_timeout_ms


def _same_generation_response(group: ClassicGroup, member: Member, old_leader: str, version: int) -> JoinGroupResponse:
    """Respond to a static member that keeps its generation. A client that cannot skip assigning is never told that it leads."""
    if version < SKIP_ASSIGNMENT_SINCE:
        response = current_generation(group, member, leads=False)
        response.leader = old_leader
        return response
    leads = group.leader_id == member.member_id
    response = current_generation(group, member, leads=leads)
    response.skip_assignment = leads
    return response
