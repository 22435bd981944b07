"""ShareGroupHeartbeat: the one request by which a member joins, learns its partitions, and leaves.

Kafka answers a new group's first member without partitions, which costs it a whole heartbeat interval. Here that response waits
until they are initialized. Source: ``GroupMetadataManager.shareGroupHeartbeat``, ``GroupCoordinatorService``.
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

MEMBER_ID_MAX = 36
# How long a join waits for partitions to be initialized, if that is less than half of its session.
JOIN_WAIT_MS = 3_000
# A member without partitions, in a group that is about to be assigned anew, is told to ask again this soon.
WAITING_INTERVAL_MS = 250


def check_heartbeat(request: ShareGroupHeartbeatRequest) -> None:
    """Raises KafkaError for a request that no group could accept."""
    why = None
    if not request.member_id.strip() or len(request.member_id) > MEMBER_ID_MAX:
        why = f"MemberId must have 1 to {MEMBER_ID_MAX} characters."
    elif not request.group_id.strip():
        why = "GroupId can't be empty."
    elif request.rack_id is not None and not request.rack_id.strip():
        why = "RackId can't be empty."
    elif request.member_epoch == JOIN_EPOCH and not request.subscribed_topic_names:
        why = "SubscribedTopicNames must be set in first request."
    elif request.member_epoch < LEAVE_EPOCH:
        why = "MemberEpoch is invalid."
    if why is not None:
        raise KafkaError(ErrorCode.INVALID_REQUEST, why)


def heartbeat_error(error: KafkaError) -> ShareGroupHeartbeatResponse:
    return ShareGroupHeartbeatResponse(error_code=error.code, error_message=error.message and error.message[:SHOWN_CHARACTERS])


class Heartbeat:
    """One request that has passed `check_heartbeat`. A member learns only what is committed, so no failover takes it back."""

    def __init__(self, shares: ShareMembership, request: ShareGroupHeartbeatRequest, client: Client, reply: Reply) -> None:
        self._shares = shares
        self._request = request
        self._client = client
        self._reply = reply

    def handle(self) -> None:
        self._run(self._leave if self._request.member_epoch == LEAVE_EPOCH else self._stay)

    def _run(self, step: Callable[[], ShareGroupHeartbeatResponse | None]) -> None:
        """A step without a response has seen to it that another one follows."""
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
            shares.heard(group, before)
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

        # Not a timer of the journal, which would leave the client without a response when that closes.
        wait_ms = min(JOIN_WAIT_MS, self._shares.setting(group, "session.timeout.ms") // 2)
        timer = clock.call_at(clock.monotonic_ms() + wait_ms, give_up)
        waiting[go_on] = None

    def _after_waiting(self, group: ShareGroup) -> ShareGroupHeartbeatResponse:
        if not self._shares.shard.journal.is_open:
            raise KafkaError(ErrorCode.NOT_COORDINATOR)
        self._shares.heard(group, group.member(self._request.member_id))
        self._shares.follow_topics(group)
        return self._assign(group)

    def _assign(self, group: ShareGroup) -> ShareGroupHeartbeatResponse:
        shares, request = self._shares, self._request
        before = group.member(request.member_id)
        member = shares.advance(group, before)
        interval = shares.setting(group, "heartbeat.interval.ms")
        if not member.assigned and (group.assignment_epoch < group.epoch or group.group_id in shares.initializing):
            interval = min(interval, WAITING_INTERVAL_MS)
        response = ShareGroupHeartbeatResponse(
            member_id=member.member_id, member_epoch=member.epoch, heartbeat_interval_ms=interval
        )
        # A member names its topics when it joins and after an error. One that is behind has missed a response.
        may_lack = request.subscribed_topic_names is not None or request.member_epoch != before.epoch
        if may_lack or member.assigned != before.assigned:
            topics = [TopicPartitions(topic_id=key, partitions=sorted(one)) for key, one in sorted(member.assigned.items())]
            response.assignment = Assignment(topic_partitions=topics)
        return response


def _check_epoch(member: ShareMember, epoch: int) -> None:
    """The previous epoch will do: the response with the new one may have been lost."""
    if epoch not in (member.epoch, member.previous_epoch):
        how = "greater" if epoch > member.epoch else "smaller"
        why = f"has a {how} member epoch ({epoch}) than the one known by the group coordinator ({member.epoch})"
        raise KafkaError(ErrorCode.FENCED_MEMBER_EPOCH, f"The share group member {why}. It must join again.")


def _as_described(member: ShareMember, request: ShareGroupHeartbeatRequest, client: Client) -> ShareMember:
    names = request.subscribed_topic_names
    return replace(
        member,
        rack_id=member.rack_id if request.rack_id is None else request.rack_id,
        subscribed_topic_names=member.subscribed_topic_names if names is None else frozenset(names),
        client_id=client.client_id,
        client_host=client.client_host,
    )
