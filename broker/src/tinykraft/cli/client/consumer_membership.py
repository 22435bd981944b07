"""Group membership with the consumer protocol (KIP-848), in which heartbeats join, deliver assignments and confirm them.

A heartbeat response with a new assignment raises Rejoin. The caller then commits, and its next `join` confirms the assignment.
Every heartbeat carries all fields, so a lost one needs no handling. Source: Kafka's ``ConsumerHeartbeatRequestManager``.
"""

import contextlib
import time
from uuid import UUID, uuid4

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import (
    Assignment,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.membership import NO_GENERATION, RESPONSE_MARGIN_S, Member, MemberSettings, Rejoin
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.failures import Unavailable, check

JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH = 0, -1, -2  # Special member epochs, with which a heartbeat joins or leaves.
# These errors mean that the member has lost its partitions and must join again.
FENCED = frozenset({ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND})
Partitions = frozenset[tuple[UUID, int]]  # Pairs of topic id and partition index.


class ConsumerMember(Member):
    """A member of a KIP-848 consumer group. It keeps its member epoch where a classic member keeps the generation id."""

    def __init__(self, cluster: Cluster, group: str, settings: MemberSettings) -> None:
        super().__init__(cluster, group, settings, lambda topics: {})  # No partition counts: the coordinator assigns.
        self._member_id = str(uuid4())
        self._topics: list[str] = []
        self._names: dict[UUID, str] = {}
        self._owned: Partitions = frozenset()  # What this member reports in its heartbeats.
        self._assigned: Partitions = frozenset()  # What the coordinator last assigned; `join` makes it `_owned`.
        # The partitions owned without interruption since the last `join` returned.
        self._kept: Partitions = frozenset()

    def join(self, topics: set[str]) -> list[TopicPartition]:
        self._topics = sorted(topics)
        assigned = super().join(topics)
        self.kept = frozenset(self._named(self._kept))  # For these, the caller keeps its read positions.
        self._kept = self._owned
        return assigned

    def _join_once(self, topics: set[str]) -> list[TopicPartition]:  # `Member.join` repeats it while it raises Rejoin.
        self._owned = self._assigned
        self._kept &= self._assigned
        self._heartbeat()
        return self._named(self._owned)

    def _heartbeat(self) -> None:
        owned: dict[UUID, list[int]] = {}
        for topic_id, index in sorted(self._owned):
            owned.setdefault(topic_id, []).append(index)
        request = ConsumerGroupHeartbeatRequest(
            group_id=self._group,
            member_id=self._member_id,
            member_epoch=self._generation_id if self.joined else JOIN_EPOCH,
            instance_id=self._settings.group_instance_id,
            rebalance_timeout_ms=self._settings.max_poll_interval_ms,
            subscribed_topic_names=self._topics,
            server_assignor=self._settings.group_remote_assignor,
            topic_partitions=[TopicPartitions(topic_id=topic_id, partitions=indexes) for topic_id, indexes in owned.items()],
        )
        response = self._ask(lambda: request, ConsumerGroupHeartbeatResponse, lambda result: result.error_code)
        self._generation_id = response.member_epoch
        self._next_heartbeat = time.monotonic() + response.heartbeat_interval_ms / 1000
        if response.assignment is not None:
            self._assigned = self._known(response.assignment)
        if self._assigned != self._owned:
            raise Rejoin

    def _known(self, assignment: Assignment) -> Partitions:
        """Return the assigned partitions, without topics that the metadata lacks so far. The next heartbeat repeats them."""
        if any(topic.topic_id not in self._names for topic in assignment.topic_partitions):
            self._names |= {topic.topic_id: topic.name for topic in self._cluster.metadata(self._topics).topics if topic.name}
        known = [topic for topic in assignment.topic_partitions if topic.topic_id in self._names]
        return frozenset((topic.topic_id, index) for topic in known for index in topic.partitions)

    def _named(self, partitions: Partitions) -> list[TopicPartition]:
        return sorted((self._names[topic_id], index) for topic_id, index in partitions)

    def leave(self) -> None:
        """Leave the group. A static member's partitions stay reserved for it until its session times out."""
        if not self.joined:
            return
        instance_id = self._settings.group_instance_id
        request = ConsumerGroupHeartbeatRequest(
            group_id=self._group,
            member_id=self._member_id,
            member_epoch=LEAVE_EPOCH if instance_id is None else STATIC_LEAVE_EPOCH,
            instance_id=instance_id,
        )
        self._generation_id = NO_GENERATION
        with contextlib.suppress(Unavailable, KafkaError):
            self._cluster.coordinator(self._group).ask(request, ConsumerGroupHeartbeatResponse, timeout_s=RESPONSE_MARGIN_S)

    def _check(self, code: ErrorCode, message: str | None = None) -> None:
        if code in FENCED and self.joined:
            self._generation_id, self._assigned = NO_GENERATION, frozenset()
            raise Rejoin
        if code is ErrorCode.STALE_MEMBER_EPOCH:
            # The response with the new epoch was lost. The next heartbeat returns it again.
            raise Rejoin
        check(code, f"group '{self._group}'", message)
