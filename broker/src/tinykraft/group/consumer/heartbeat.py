"""Serves ConsumerGroupHeartbeat (KIP-848), with which a member joins, gets its partitions, confirms revocations and leaves.

A request carries only the fields that have changed, and a response has the assignment only if that has changed. The error
messages are Kafka's. Source: ``GroupMetadataManager.consumerGroupHeartbeat``, ``GroupCoordinatorService``. The member epoch also
signals intent: 0 joins, -1 leaves, and -2 (`AWAY_EPOCH`) is a static member that leaves temporarily.
"""

from collections.abc import Collection
from dataclasses import replace
from typing import Any
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import (
    Assignment,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.group.classic_group import ClassicGroup, Reply
from tinykraft.group.consumer.group import ConsumerGroup
from tinykraft.group.consumer.member import AWAY_EPOCH, ConsumerMember
from tinykraft.group.consumer.membership import ConsumerMembership
from tinykraft.group.consumer.reconciliation import MUST_REJOIN, Owned
from tinykraft.group.consumer.regexes import Visible, check_regex
from tinykraft.group.group import SHOWN_CHARACTERS, GroupType, not_found
from tinykraft.group.membership import Client
from tinykraft.group.modern.group import JOIN_EPOCH, LEAVE_EPOCH, MemberState

OWN_MEMBER_ID_SINCE = 1  # From this version on, a member generates its own id.
UNCHANGED_TIMEOUT = -1
# The heartbeat interval of a member that waits for others to revoke partitions (docs/adr/0065).
WAITING_INTERVAL_MS = 250


def check_heartbeat(
    request: ConsumerGroupHeartbeatRequest, version: int, assignors: Collection[str], *, is_strict: bool = False
) -> None:
    """Raises KafkaError for a request that no group could accept."""
    epoch = request.member_epoch
    needs_id = version >= OWN_MEMBER_ID_SINCE or epoch > JOIN_EPOCH or epoch == LEAVE_EPOCH
    ids = (request.member_id if needs_id else None, request.group_id, request.instance_id, request.rack_id)
    for name, text in zip(("MemberId", "GroupId", "InstanceId", "RackId"), ids, strict=True):
        if text is not None and not text.strip():
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"{name} can't be empty.")
    if (reason := _invalid_for_epoch(request)) is not None:
        raise KafkaError(ErrorCode.INVALID_REQUEST, reason)
    if request.server_assignor is not None and request.server_assignor not in assignors:
        reason = f"ServerAssignor {request.server_assignor} is not supported. Supported assignors: {', '.join(assignors)}."
        raise KafkaError(ErrorCode.UNSUPPORTED_ASSIGNOR, reason)
    if request.subscribed_topic_regex and epoch == JOIN_EPOCH:  # An invalid join must not create or upgrade a group.
        check_regex(request.subscribed_topic_regex, is_strict=is_strict)


def _invalid_for_epoch(request: ConsumerGroupHeartbeatRequest) -> str | None:
    if request.member_epoch == JOIN_EPOCH:
        if request.rebalance_timeout_ms == UNCHANGED_TIMEOUT:
            return "RebalanceTimeoutMs must be provided in first request."
        if request.topic_partitions is None or request.topic_partitions:
            return "TopicPartitions must be empty when (re-)joining."
        if request.subscribed_topic_names is None and request.subscribed_topic_regex is None:
            return "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining."
    if request.member_epoch == AWAY_EPOCH and request.instance_id is None:
        return "InstanceId can't be null."
    return "MemberEpoch is invalid." if request.member_epoch < AWAY_EPOCH else None


def heartbeat_error(error: KafkaError) -> ConsumerGroupHeartbeatResponse:
    return ConsumerGroupHeartbeatResponse(error_code=error.code, error_message=error.message and error.message[:SHOWN_CHARACTERS])


class Heartbeats:
    def __init__(self, consumers: ConsumerMembership) -> None:
        self._consumers = consumers

    def handle(
        self, request: ConsumerGroupHeartbeatRequest, client: Client, reply: Reply, is_visible: Visible | None = None
    ) -> None:
        """Handle a request that has passed `check_heartbeat`. The response waits for the commit, so a failover cannot undo it.

        `is_visible` selects the topics that a pattern may match; the default is all.
        """
        try:
            response = self._leave(request) if request.member_epoch < JOIN_EPOCH else self._stay(request, client, is_visible)
        except KafkaError as error:
            reply(heartbeat_error(error))
            return

        def committed(code: ErrorCode) -> None:
            reply(response if code is ErrorCode.NONE else heartbeat_error(KafkaError(code)))

        self._consumers.shard.journal.when_committed(committed)

    def _leave(self, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse:
        group = self._consumers.find(request.group_id)
        member = self._consumers.known_member(group, request.member_id, request.instance_id)
        if request.member_epoch == AWAY_EPOCH:
            self._consumers.step_out(group, member)  # Its partitions stay reserved for its return.
        else:
            self._consumers.remove_members(group, [member], "it left")
        return ConsumerGroupHeartbeatResponse(member_id=member.member_id, member_epoch=request.member_epoch)

    def _stay(
        self, request: ConsumerGroupHeartbeatRequest, client: Client, is_visible: Visible | None
    ) -> ConsumerGroupHeartbeatResponse:
        consumers, owned = self._consumers, _owned(request)
        group = self._group(request)
        consumers.check_room(group, request.member_id, request.instance_id)
        if request.member_epoch == JOIN_EPOCH:
            before = self._joining(group, request)
        else:
            before = consumers.known_member(group, request.member_id, request.instance_id)
            _check_epoch(before, request.member_epoch, owned)
            if request.subscribed_topic_regex:
                check_regex(request.subscribed_topic_regex, is_strict=consumers.node.config.value("request.strict.enable"))
        member = consumers.advance(group, before, _as_described(before, request, client), owned, is_visible)  # Reconcile.
        interval = consumers.setting(group, "heartbeat.interval.ms")
        regex = member.subscribed_topic_regex
        if (regex and regex not in group.resolved_regexes) or member.state is MemberState.UNRELEASED_PARTITIONS:
            interval = min(interval, WAITING_INTERVAL_MS)
        response = ConsumerGroupHeartbeatResponse(
            member_id=member.member_id, member_epoch=member.epoch, heartbeat_interval_ms=interval
        )
        if _is_full(request) or (member is not before and member.assigned != before.assigned):
            topics = [TopicPartitions(topic_id=key, partitions=sorted(epochs)) for key, epochs in sorted(member.assigned.items())]
            response.assignment = Assignment(topic_partitions=topics)
        return response

    def _group(self, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroup:
        """Return the request's group. A joining member creates it, or upgrades a classic group, whose offsets are kept."""
        group_id, joins = request.group_id, request.member_epoch == JOIN_EPOCH
        group = self._consumers.shard.groups.get(group_id)
        if isinstance(group, ConsumerGroup):
            return group
        if group is None:
            if not joins:
                raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Consumer group {group_id} not found.")
            return self._consumers.create(group_id)
        if not joins or not isinstance(group, ClassicGroup):
            raise not_found(group_id, GroupType.CONSUMER)
        return self._consumers.upgrade(group, request.instance_id)

    def _joining(self, group: ConsumerGroup, request: ConsumerGroupHeartbeatRequest) -> ConsumerMember:
        """Return the member as it is before this request takes effect. One that rejoins keeps its partitions."""
        member_id = request.member_id or uuid_to_base64(self._consumers.node.randomness.uuid4())
        static = group.static_member(request.instance_id)
        if static is None:
            return group.members.get(member_id) or ConsumerMember(member_id)
        if static.epoch == AWAY_EPOCH or static.is_classic:
            return self._consumers.replace_static(group, static, member_id)
        if static.member_id == member_id:  # The same process rejoins, because it was fenced or lost the response to its join.
            return static
        reason = f"cannot join the group because the instance id is owned by {static.member_id} member."
        raise KafkaError(
            ErrorCode.UNRELEASED_INSTANCE_ID, f"Static member {member_id} with instance id {static.instance_id} {reason}"
        )


def _owned(request: ConsumerGroupHeartbeatRequest) -> Owned:
    if request.topic_partitions is None:
        return None
    owned: dict[UUID, set[int]] = {}
    for topic in request.topic_partitions:
        owned.setdefault(topic.topic_id, set()).update(topic.partitions)
    return owned


def _check_epoch(member: ConsumerMember, epoch: int, owned: Owned) -> None:
    """Reject a wrong epoch. A response may be lost, so the previous epoch passes if the member claims only its own partitions."""
    if epoch == member.epoch:
        return
    if epoch == member.previous_epoch and epoch < member.epoch and owned is not None:
        assigned = member.assigned
        if all(key in assigned and assigned[key].keys() >= set(partitions) for key, partitions in owned.items()):
            return
    how = "greater" if epoch > member.epoch else "smaller"
    reason = f"has a {how} member epoch ({epoch}) than the one known by the group coordinator ({member.epoch})."
    raise KafkaError(ErrorCode.FENCED_MEMBER_EPOCH, f"The consumer group member {reason} {MUST_REJOIN}")


def _as_described(member: ConsumerMember, request: ConsumerGroupHeartbeatRequest, client: Client) -> ConsumerMember:
    """Return the member with the request's changes, or the same object if there are none."""
    names, timeout = request.subscribed_topic_names, request.rebalance_timeout_ms
    reported: dict[str, Any] = {
        "instance_id": request.instance_id,
        "rack_id": request.rack_id,
        "rebalance_timeout_ms": None if timeout == UNCHANGED_TIMEOUT else timeout,
        "server_assignor": request.server_assignor,
        "subscribed_topic_names": None if names is None else frozenset(names),
        "subscribed_topic_regex": request.subscribed_topic_regex,
        "client_id": client.client_id,
        "client_host": client.client_host,
    }
    changes = {name: value for name, value in reported.items() if value is not None and value != getattr(member, name)}
    return replace(member, classic_metadata=None, **changes) if changes or member.is_classic else member


def _is_full(request: ConsumerGroupHeartbeatRequest) -> bool:
    """Return whether the request has all fields, as on joining and after an error, when a response may have been missed."""
    subscribes = request.subscribed_topic_names is not None or request.subscribed_topic_regex is not None
    return subscribes and request.rebalance_timeout_ms != UNCHANGED_TIMEOUT and request.topic_partitions is not None
