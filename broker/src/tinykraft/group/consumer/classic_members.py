"""Serves JoinGroup, SyncGroup, Heartbeat and LeaveGroup for classic-protocol clients in a consumer group (KIP-848).

Such a member rebalances alone, and is never the group's leader. Its generation is its member epoch. Each JoinGroup confirms what
it owns and moves it one step towards its target assignment, and a heartbeat makes it rejoin when there is another step. Source:
``GroupMetadataManager``.
"""

from collections.abc import Callable

from tinykraft_wire.client.consumer_protocol import decode_subscription
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.messages.consumer_protocol import ConsumerProtocolSubscription
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.group.classic_group import CONSUMER_PROTOCOL, Reply
from tinykraft.group.consumer.conversion import by_topic_id, classic_assignment, with_classic
from tinykraft.group.consumer.group import ConsumerGroup
from tinykraft.group.consumer.member import ConsumerMember
from tinykraft.group.consumer.membership import ConsumerMembership
from tinykraft.group.membership import LEAVE_MEMBERS_SINCE, MEMBER_ID_REQUIRED_SINCE, Client, Membership, joining_member
from tinykraft.group.modern.group import NO_ASSIGNMENT, MemberState
from tinykraft.group.rebalance import join_error


class ClassicMembers:
    """Handles the requests of `Membership` (for classic groups) in non-empty consumer groups. Rejections raise KafkaError."""

    def __init__(self, consumers: ConsumerMembership, classic: Membership) -> None:
        self._consumers = consumers  # Manages KIP-848 groups. A member that misses one of its `deadlines` is removed.
        self._classic = classic
        self._joins = consumers.deadlines("it did not join again within its rebalance timeout")
        self._syncs = consumers.deadlines("it did not sync within its rebalance timeout")

    def _reply_when_committed(self, reply: Reply, response: Response, refusal: Callable[[ErrorCode], Response]) -> None:
        self._consumers.shard.journal.when_committed(lambda code: reply(response if code is ErrorCode.NONE else refusal(code)))

    def join(self, request: JoinGroupRequest, version: int, client: Client, reply: Reply) -> None:
        consumers = self._consumers
        group = consumers.find(request.group_id)
        if not self._classic.allows_session(request.session_timeout_ms):
            raise KafkaError(ErrorCode.INVALID_SESSION_TIMEOUT)
        if consumers.migration_policy == "disabled":
            raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        member_id = request.member_id or uuid_to_base64(consumers.node.randomness.uuid4())
        consumers.check_room(group, member_id, request.group_instance_id)
        subscription = _subscription(group, request)
        if not request.member_id and request.group_instance_id is None and version >= MEMBER_ID_REQUIRED_SINCE:
            reply(join_error(ErrorCode.MEMBER_ID_REQUIRED, member_id))
            return
        before = self._joining(group, request, member_id)
        described = with_classic(before, joining_member(member_id, request, client), subscription)
        owned = by_topic_id(subscription.owned_partitions, consumers.node.image())
        self._joins.cancel(group.group_id, member_id)
        self._syncs.cancel(group.group_id, member_id)
        member = consumers.advance(group, before, before if described == before else described, owned)  # Reconcile it.
        self._syncs.set(group.group_id, member_id, member.rebalance_timeout_ms)
        # If this join replaced the last KIP-848 member, the group becomes a classic one, which will serve the SyncGroup.
        classic = consumers.downgrade(group, [])
        protocol_name = _protocol_name(member) if classic is None else classic.protocol_name
        response = JoinGroupResponse(
            generation_id=member.epoch, protocol_type=CONSUMER_PROTOCOL, protocol_name=protocol_name, member_id=member_id
        )
        self._reply_when_committed(reply, response, lambda code: join_error(code, request.member_id))

    def _joining(self, group: ConsumerGroup, request: JoinGroupRequest, member_id: str) -> ConsumerMember:
        """Return the member as it is before this request takes effect."""
        if request.member_id and request.group_instance_id is not None:
            return self._consumers.known_member(group, member_id, request.group_instance_id)
        if (static := group.static_member(request.group_instance_id)) is not None:
            return self._consumers.replace_static(group, static, member_id)
        return group.members.get(member_id) or ConsumerMember(member_id)

    def sync(self, request: SyncGroupRequest, reply: Reply) -> None:
        group, member = self._member(request)
        if request.protocol_type not in (None, CONSUMER_PROTOCOL) or request.protocol_name not in (None, _protocol_name(member)):
            raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        # A member that must revoke partitions has to learn which, even if the target has changed since it joined.
        if member.epoch < group.assignment_epoch and member.state is not MemberState.UNREVOKED_PARTITIONS:
            raise self._demand_rejoin(group, member)
        self._syncs.cancel(group.group_id, member.member_id)
        self._consumers.heard(group, member)
        assignment = classic_assignment(member, self._consumers.node.image())
        response = SyncGroupResponse(protocol_type=CONSUMER_PROTOCOL, protocol_name=_protocol_name(member), assignment=assignment)
        self._reply_when_committed(reply, response, lambda code: SyncGroupResponse(error_code=code))

    def heartbeat(self, request: HeartbeatRequest, reply: Reply) -> None:
        group, member = self._member(request)
        self._consumers.heard(group, member)
        # KIP-848 heartbeats normally update the target, but the group may have only classic members.
        self._consumers.catch_up(group)  # Recompute the target assignment if it is out of date.
        if _has_next_step(group, member):
            raise self._demand_rejoin(group, member)
        reply(HeartbeatResponse())

    def _member(self, request: SyncGroupRequest | HeartbeatRequest) -> tuple[ConsumerGroup, ConsumerMember]:
        group = self._consumers.find(request.group_id)
        member = self._consumers.known_member(group, request.member_id, request.group_instance_id)
        if not member.is_classic:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
        if request.generation_id != member.epoch:
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION)
        return group, member

    def _demand_rejoin(self, group: ConsumerGroup, member: ConsumerMember) -> KafkaError:
        """Start the member's deadline for rejoining, and return the error that makes it send JoinGroup."""
        if not self._joins.is_set(group.group_id, member.member_id):
            self._joins.set(group.group_id, member.member_id, member.rebalance_timeout_ms)
        return KafkaError(ErrorCode.REBALANCE_IN_PROGRESS)

    def leave(self, request: LeaveGroupRequest, version: int, reply: Reply) -> None:
        """Remove members. Administrators use this request for members of either protocol."""
        group = self._consumers.find(request.group_id)
        wanted = request.members if version >= LEAVE_MEMBERS_SINCE else [MemberIdentity(member_id=request.member_id)]
        leaving: dict[str, ConsumerMember] = {}
        responses = [
            MemberResponse(member_id=identity.member_id, group_instance_id=identity.group_instance_id) for identity in wanted
        ]
        for result in responses:
            member_id = result.member_id
            if not member_id and result.group_instance_id is not None:
                member_id = group.static_members.get(result.group_instance_id, "")
            try:
                leaving[member_id] = self._consumers.known_member(group, member_id, result.group_instance_id)
            except KafkaError as error:
                result.error_code = error.code
        if leaving:
            self._consumers.remove_members(group, list(leaving.values()), "it left")
        if version >= LEAVE_MEMBERS_SINCE:
            response = LeaveGroupResponse(members=responses)
        else:
            response = LeaveGroupResponse(error_code=responses[0].error_code)
        self._reply_when_committed(reply, response, lambda code: LeaveGroupResponse(error_code=code))


def _subscription(group: ConsumerGroup, request: JoinGroupRequest) -> ConsumerProtocolSubscription:
    """Decode the subscription. Raises KafkaError unless it shares an assignor with all classic members, as a downgrade needs."""
    common = {protocol.name for protocol in request.protocols}
    for member in group.members.values():
        if member.classic_metadata is not None:
            common.intersection_update(protocol.name for protocol in member.classic_metadata.supported_protocols)
    if request.protocol_type != CONSUMER_PROTOCOL or not common:
        raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    try:
        return decode_subscription(request.protocols[0].metadata)
    except MalformedMessage:
        raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL) from None


def _protocol_name(member: ConsumerMember) -> str:
    assert member.classic_metadata is not None
    return member.classic_metadata.supported_protocols[0].name


def _has_next_step(group: ConsumerGroup, member: ConsumerMember) -> bool:
    """Return whether the member must rejoin. A join may pause it, so if it awaits partitions, it rejoins once all are free."""
    if member.epoch < group.assignment_epoch or member.state is not MemberState.UNRELEASED_PARTITIONS:
        return not member.is_reconciled_to(group.assignment_epoch)
    target = group.targets.get(member.member_id, NO_ASSIGNMENT)
    return all(group.owner_of(key, index) in (None, member.member_id) for key, indexes in target.items() for index in indexes)
