"""Group membership with the classic protocol: join, sync, heartbeat, commit and leave. Source: Kafka's ``AbstractCoordinator``.

Rebalancing is eager and uses the range assignor: a member commits and gives up all its partitions in every rebalance. There is no
heartbeat thread, so the caller must call `beat` more often than the session timeout.
"""

import time
from collections.abc import Callable, Mapping
from typing import NamedTuple, TypeVar

from tinykraft_wire.client import consumer_protocol
from tinykraft_wire.client.consumer_protocol import PROTOCOL_TYPE, RANGE
from tinykraft_wire.client.retriable import STALE_COORDINATOR, error_of
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import commit, committed
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.retrying import PAUSE_S
from tinykraft.cli.failures import Unavailable, check

NO_MEMBER = ""
NO_GENERATION = -1
# Added to the rebalance timeout to get the request timeout of JoinGroup and SyncGroup.
RESPONSE_MARGIN_S = 5.0
# How long to retry while the coordinator is unavailable.
UNAVAILABLE_S = 60.0
# The coordinator does not know the member, which must join again with a new member id.
FORGOTTEN = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND})
# The member is not in the current generation, and must join again.
REJOIN = FORGOTTEN | {ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION}
R = TypeVar("R", bound=Response)


class MemberSettings(NamedTuple):
    """The group settings of Kafka's consumer, under the same names."""

    session_timeout_ms: int = 45_000
    heartbeat_interval_ms: int = 3_000
    max_poll_interval_ms: int = 300_000
    group_instance_id: str | None = None
    group_protocol: str = "classic"
    group_remote_assignor: str | None = None


class Rejoin(Exception):
    """The group is rebalancing, so the caller must call `join` again."""


class Member:
    """A member of a classic consumer group. As the group's leader, it gets the sizes of topics from `partition_counts`."""

    def __init__(
        self, cluster: Cluster, group: str, settings: MemberSettings, partition_counts: Callable[[set[str]], Mapping[str, int]]
    ) -> None:
        self._cluster, self._group, self._settings = cluster, group, settings
        self._partition_counts = partition_counts
        self._member_id = NO_MEMBER
        self._generation_id = NO_GENERATION
        self._next_heartbeat = 0.0
        self.leads = False  # Whether this member is the group's leader, which computes the assignment.
        # The partitions that stayed assigned throughout the last `join`. Only the KIP-848 subclass keeps any.
        self.kept: frozenset[TopicPartition] = frozenset()

    @property
    def joined(self) -> bool:
        return self._generation_id != NO_GENERATION

    def join(self, topics: set[str]) -> list[TopicPartition]:
        """Join or rejoin the group, and return the assigned partitions. Raises KafkaError if the group rejects the member."""
        timeout_s = UNAVAILABLE_S + self._settings.max_poll_interval_ms / 1000
        deadline = time.monotonic() + timeout_s
        while True:
            try:
                return self._join_once(topics)
            except Rejoin:
                if time.monotonic() > deadline:
                    text = f"group '{self._group}' did not finish rebalancing in {timeout_s:.0f} s"
                    raise KafkaError(ErrorCode.REBALANCE_IN_PROGRESS, text) from None

    def _join_once(self, topics: set[str]) -> list[TopicPartition]:
        assigned = self._sync(self._join(topics))
        self._next_heartbeat = time.monotonic() + self._settings.heartbeat_interval_ms / 1000
        return assigned

    def _join(self, topics: set[str]) -> JoinGroupResponse:
        def request() -> JoinGroupRequest:
            return JoinGroupRequest(
                group_id=self._group,
                session_timeout_ms=self._settings.session_timeout_ms,
                rebalance_timeout_ms=self._settings.max_poll_interval_ms,
                member_id=self._member_id,
                group_instance_id=self._settings.group_instance_id,
                protocol_type=PROTOCOL_TYPE,
                protocols=[JoinGroupRequestProtocol(name=RANGE, metadata=consumer_protocol.encode_subscription(topics))],
            )

        timeout_s = self._settings.max_poll_interval_ms / 1000 + RESPONSE_MARGIN_S
        response = self._ask(request, JoinGroupResponse, lambda result: result.error_code, timeout_s)
        self._member_id, self._generation_id = response.member_id, response.generation_id
        self.leads = response.leader == response.member_id
        return response

    def _sync(self, joined: JoinGroupResponse) -> list[TopicPartition]:
        assignments = self._assign(joined) if self.leads and not joined.skip_assignment else []
        request = SyncGroupRequest(
            group_id=self._group,
            generation_id=self._generation_id,
            member_id=self._member_id,
            group_instance_id=self._settings.group_instance_id,
            protocol_type=PROTOCOL_TYPE,
            protocol_name=joined.protocol_name,
            assignments=assignments,
        )
        timeout_s = self._settings.max_poll_interval_ms / 1000 + RESPONSE_MARGIN_S
        response = self._ask(lambda: request, SyncGroupResponse, lambda result: result.error_code, timeout_s)
        try:
            return consumer_protocol.decode_assignment(response.assignment)
        except MalformedMessage as error:
            raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"group '{self._group}': {error}") from error

    def _assign(self, joined: JoinGroupResponse) -> list[SyncGroupRequestAssignment]:
        wanted = {member.member_id: consumer_protocol.decode_subscription(member.metadata).topics for member in joined.members}
        counts = self._partition_counts({topic for topics in wanted.values() for topic in topics})
        return [
            SyncGroupRequestAssignment(member_id=member, assignment=consumer_protocol.encode_assignment(partitions))
            for member, partitions in consumer_protocol.assign_range(wanted, counts).items()
        ]

    def beat(self) -> None:
        """Send a heartbeat if one is due. Raises Rejoin if the group is rebalancing."""
        if time.monotonic() >= self._next_heartbeat:
            self._heartbeat()

    def _heartbeat(self) -> None:
        self._next_heartbeat = time.monotonic() + self._settings.heartbeat_interval_ms / 1000
        request = HeartbeatRequest(
            group_id=self._group,
            generation_id=self._generation_id,
            member_id=self._member_id,
            group_instance_id=self._settings.group_instance_id,
        )
        self._ask(lambda: request, HeartbeatResponse, lambda response: response.error_code)

    def committed(self) -> dict[TopicPartition, int]:
        return {partition: stored.offset for partition, stored in committed(self._cluster, self._group).items()}

    def commit(self, positions: Mapping[TopicPartition, int]) -> None:
        """Commit offsets in the current generation. Raises Rejoin if that generation has ended."""
        try:
            commit(
                self._cluster,
                self._group,
                positions,
                generation_id=self._generation_id,
                member_id=self._member_id,
                group_instance_id=self._settings.group_instance_id,
            )
        except KafkaError as error:
            self._check(error.code)
            raise

    def leave(self) -> None:
        """Leave the group, ignoring errors. A static member does not leave: it stays until its session times out."""
        if not self.joined or self._settings.group_instance_id is not None:
            return
        identity = MemberIdentity(member_id=self._member_id, reason="the consumer is being closed")
        request = LeaveGroupRequest(group_id=self._group, members=[identity])
        self._generation_id = NO_GENERATION
        try:
            self._cluster.coordinator(self._group).ask(request, LeaveGroupResponse, timeout_s=RESPONSE_MARGIN_S)
        except (Unavailable, KafkaError):
            return

    def _ask(
        self, request: Callable[[], Request], response: type[R], code_of: Callable[[R], int], timeout_s: float | None = None
    ) -> R:
        """Send a request to the coordinator, following it if it moves. Raises Rejoin, KafkaError or Unavailable."""
        deadline = time.monotonic() + UNAVAILABLE_S
        while True:
            try:
                result = self._cluster.coordinator(self._group).ask(request(), response, timeout_s=timeout_s)
                code = error_of(code_of(result))
                if code is ErrorCode.MEMBER_ID_REQUIRED and isinstance(result, JoinGroupResponse):
                    self._member_id = result.member_id  # A first join must be repeated with this id, so `request` is a function.
                    continue
                if code not in STALE_COORDINATOR or time.monotonic() > deadline:
                    self._check(code, getattr(result, "error_message", None))
                    return result
            except Unavailable:
                if time.monotonic() > deadline:
                    raise
            self._cluster.forget_coordinator(self._group)
            time.sleep(PAUSE_S)

    def _check(self, code: ErrorCode, message: str | None = None) -> None:
        if code in REJOIN:
            if code is not ErrorCode.REBALANCE_IN_PROGRESS:
                self._generation_id = NO_GENERATION
            if code in FORGOTTEN:
                self._member_id = NO_MEMBER
            raise Rejoin
        check(code, f"group '{self._group}'", message)
