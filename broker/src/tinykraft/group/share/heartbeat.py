"""Serves ShareGroupHeartbeat (KIP-932), with which a member joins a share group, gets its partitions, and leaves.

Kafka gives a new group's first member no partitions, which costs it a whole heartbeat interval. Here that response waits until
the partitions are initialized, which means that the share coordinator has stored their delivery state. `ShareMembership` changes
the groups, and its `journal` writes their records to `__consumer_offsets` until this node stops being the coordinator. Source:
``GroupMetadataManager.shareGroupHeartbeat``, ``GroupCoordinatorService``.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_group_heartbeat import (
    Assignment,
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
    TopicPartitions,
)

from tinykraft.group.classic_group import Reply
from tinykraft.group.group import SHOWN_CHARACTERS
from tinykraft.group.membership import Client
from tinykraft.group.modern.group import JOIN_EPOCH, LEAVE_EPOCH
from tinykraft.group.share.group import ShareGroup, ShareMember
from tinykraft.group.share.membership import ShareMembership

MEMBER_ID_MAX = 36  # Characters: the length of a UUID.
# The longest that a join waits for partitions to be initialized. It never waits more than half of the session timeout.
JOIN_WAIT_MS = 3_000
# The heartbeat interval of a member without partitions, while a new assignment is pending.
WAITING_INTERVAL_MS = 250


def check_heartbeat(request: ShareGroupHeartbeatRequest) -> None:
    """Raises KafkaError for a request that no group could accept."""
    reason = None
    if not request.member_id.strip() or len(request.member_id) > MEMBER_ID_MAX:
        reason = f"MemberId must have 1 to {MEMBER_ID_MAX} characters."
    elif not request.group_id.strip():
        reason = "GroupId can't be empty."
    elif request.rack_id is not None and not request.rack_id.strip():
        reason = "RackId can't be empty."
    elif request.member_epoch == JOIN_EPOCH and not request.subscribed_topic_names:
        reason = "SubscribedTopicNames must be set in first request."
    elif request.member_epoch < LEAVE_EPOCH:
        reason = "MemberEpoch is invalid."
    if reason is not None:
        raise KafkaError(ErrorCode.INVALID_REQUEST, reason)


def heartbeat_error(error: KafkaError) -> ShareGroupHeartbeatResponse:
    return ShareGroupHeartbeatResponse(error_code=error.code, error_message=error.message and error.message[:SHOWN_CHARACTERS])


class Heartbeat:
    """Handles a request that has passed `check_heartbeat`. The response waits for the commit, so a failover cannot undo it."""

    def __init__(self, shares: ShareMembership, request: ShareGroupHeartbeatRequest, client: Client, reply: Reply) -> None:
        self._shares = shares
        self._request = request
        self._client = client
        self._reply = reply

    def handle(self) -> None:
        self._run(self._leave if self._request.member_epoch == LEAVE_EPOCH else self._stay)

    def _run(self, step: Callable[[], ShareGroupHeartbeatResponse | None]) -> None:
        """Run a step and send its response. A step that returns None has scheduled another one."""
        try:
            response = step()
        except KafkaError as error:
            self._reply(heartbeat_error(error))
            return

        def committed(code: ErrorCode) -> None:
            self._reply(response if code is ErrorCode.NONE else heartbeat_error(KafkaError(code)))

        if response is not None:
            self._shares.shard.journal.when_committed(committed)

    def _leave(self) -> ShareGroupHeartbeatResponse:
        group = self._shares.find(self._request.group_id)
        self._shares.remove_members(group, [group.member(self._request.member_id)], "it left")
        return ShareGroupHeartbeatResponse(member_id=self._request.member_id, member_epoch=LEAVE_EPOCH)

    def _stay(self) -> ShareGroupHeartbeatResponse | None:
        """Handle a join or an ordinary heartbeat. Return None if the response must wait for partitions to be initialized."""
        shares, request = self._shares, self._request
        joins = request.member_epoch == JOIN_EPOCH
        is_new = joins and request.group_id not in shares.shard.groups
        group = shares.create(request.group_id) if is_new else shares.find(request.group_id)
        shares.check_room(group, request.member_id)
        if joins:
            before = group.members.get(request.member_id) or ShareMember(request.member_id)
        else:
            before = group.member(request.member_id)
            _check_epoch(before, request.member_epoch)
        member = _as_described(before, request, self._client)
        if member.member_id in group.members:
            shares.heard(group, before)  # Restarts the member's session timer.
        if member != before:
            shares.update_member(group, member, new_epoch=member.subscription != before.subscription)
        shares.follow_topics(group)
        if joins and group.group_id in shares.initializing:
            self._wait(group)
            return None
        return self._assign(group)

    def _wait(self, group: ShareGroup) -> None:
        waiting, clock = self._shares.initializing[group.group_id], self._shares.node.clock

        def go_on() -> None:
            timer.cancel()
            self._run(partial(self._after_waiting, group))

        def give_up() -> None:
            del waiting[go_on]
            go_on()

        # A journal timer would be cancelled when the journal closes, and leave the client without a response.
        wait_ms = min(JOIN_WAIT_MS, self._shares.setting(group, "session.timeout.ms") // 2)
        timer = clock.call_at(clock.monotonic_ms() + wait_ms, give_up)
        waiting[go_on] = None  # An ordered set of the callbacks to run when the initialization ends.

    def _after_waiting(self, group: ShareGroup) -> ShareGroupHeartbeatResponse:
        if not self._shares.shard.journal.is_open:
            raise KafkaError(ErrorCode.NOT_COORDINATOR)
        self._shares.heard(group, group.member(self._request.member_id))
        self._shares.follow_topics(group)
        return self._assign(group)

    def _assign(self, group: ShareGroup) -> ShareGroupHeartbeatResponse:
        shares, request = self._shares, self._request
        before = group.member(request.member_id)
        member = shares.advance(group, before)  # Moves the member to its target assignment.
        interval = shares.setting(group, "heartbeat.interval.ms")
        if not member.assigned and (group.assignment_epoch < group.epoch or group.group_id in shares.initializing):
            interval = min(interval, WAITING_INTERVAL_MS)
        response = ShareGroupHeartbeatResponse(
            member_id=member.member_id, member_epoch=member.epoch, heartbeat_interval_ms=interval
        )
        # Resend the assignment if the member names its topics (at a join or after an error), or missed a response (old epoch).
        # Kafka does only the first, but released Celery workers rely on the second.
        has_missed = request.member_epoch != before.epoch and not shares.node.config.value("request.strict.enable")
        if request.subscribed_topic_names is not None or has_missed or member.assigned != before.assigned:
            topics = [
                TopicPartitions(topic_id=key, partitions=sorted(indexes)) for key, indexes in sorted(member.assigned.items())
            ]
            response.assignment = Assignment(topic_partitions=topics)
        return response


def _check_epoch(member: ShareMember, epoch: int) -> None:
    """Fence a wrong epoch. The previous one is valid, because the response with the new one may have been lost."""
    if epoch not in (member.epoch, member.previous_epoch):
        how = "greater" if epoch > member.epoch else "smaller"
        reason = f"has a {how} member epoch ({epoch}) than the one known by the group coordinator ({member.epoch})"
        raise KafkaError(ErrorCode.FENCED_MEMBER_EPOCH, f"The share group member {reason}. It must join again.")


def _as_described(member: ShareMember, request: ShareGroupHeartbeatRequest, client: Client) -> ShareMember:
    """Return the member updated from the request, in which a null field means unchanged."""
    names = request.subscribed_topic_names
    return replace(
        member,
        rack_id=member.rack_id if request.rack_id is None else request.rack_id,
        subscribed_topic_names=member.subscribed_topic_names if names is None else frozenset(names),
        client_id=client.client_id,
        client_host=client.client_host,
    )
