"""Reads one topic as a member of a share group (KIP-932), for the console share consumer.

Invariant: the records of one fetch are acknowledged before the next fetch, so no lock needs renewing. A share session belongs to
its connection: when that closes, the broker releases whatever was not acknowledged.
"""

import contextlib
import time
from collections.abc import Iterator
from uuid import uuid4

from tinykraft_wire.client.retriable import STALE_METADATA
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import (
    INITIAL_EPOCH,
    AcknowledgementBatch,
    AcknowledgePartition,
    AcknowledgeTopic,
    AcknowledgeType,
    ShareAcknowledgeRequest,
    ShareAcknowledgeResponse,
    next_epoch,
)
from tinykraft_wire.protocol.messages.share_fetch import (
    FetchPartition,
    FetchTopic,
    PartitionData,
    ShareAcquireMode,
    ShareFetchRequest,
    ShareFetchResponse,
)
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from tinykraft_wire.record.batch import check_crc, iter_batches
from tinykraft_wire.record.records import iter_records

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.consumer_membership import FENCED, JOIN_EPOCH, LEAVE_EPOCH
from tinykraft.cli.client.fetcher import UNAVAILABLE_S, Consumed
from tinykraft.cli.client.membership import NO_GENERATION, RESPONSE_MARGIN_S, Member, MemberSettings, Rejoin
from tinykraft.cli.client.retrying import PAUSE_S
from tinykraft.cli.failures import Unavailable, check

POLL_RECORDS = 500  # The default of Kafka's max.poll.records.
# After these errors the consumer opens a new session, at the partitions' present leaders.
SESSION_LOST = STALE_METADATA | {ErrorCode.SHARE_SESSION_NOT_FOUND, ErrorCode.INVALID_SHARE_SESSION_EPOCH}


class _ShareMember(Member):
    """Sends a share group's heartbeats. An assignment needs no confirmation, since several members may read a partition."""

    def __init__(self, cluster: Cluster, group: str, topic: str) -> None:
        super().__init__(cluster, group, MemberSettings(), lambda topics: {})
        self._topic = topic
        self.member_id = str(uuid4())
        self.partitions: list[int] = []

    def _request(self, epoch: int) -> ShareGroupHeartbeatRequest:
        return ShareGroupHeartbeatRequest(
            group_id=self._group, member_id=self.member_id, member_epoch=epoch, subscribed_topic_names=[self._topic]
        )

    def _heartbeat(self) -> None:
        request = self._request(self._generation_id if self.joined else JOIN_EPOCH)
        with contextlib.suppress(Rejoin):  # The next heartbeat is still due, and joins again.
            response = self._ask(lambda: request, ShareGroupHeartbeatResponse, lambda result: result.error_code)
            self._generation_id = response.member_epoch
            self._next_heartbeat = time.monotonic() + response.heartbeat_interval_ms / 1000
            if response.assignment is not None:
                self.partitions = sorted(index for topic in response.assignment.topic_partitions for index in topic.partitions)

    def leave(self) -> None:
        if self.joined:
            with contextlib.suppress(Unavailable, KafkaError):
                coordinator = self._cluster.coordinator(self._group)
                coordinator.ask(self._request(LEAVE_EPOCH), ShareGroupHeartbeatResponse, timeout_s=RESPONSE_MARGIN_S)

    def _check(self, code: ErrorCode, message: str | None = None) -> None:
        if code in FENCED and self.joined:
            self._generation_id, self.partitions = NO_GENERATION, []
            raise Rejoin
        check(code, f"group '{self._group}'", message)


class ShareConsumer:
    """Acknowledges each record that `poll` has yielded as `outcome`. With a `limit`, it locks no more records in all."""

    def __init__(self, cluster: Cluster, group: str, topic: str, outcome: AcknowledgeType, limit: int | None) -> None:
        self._cluster, self._group, self._topic, self._outcome, self._left = cluster, group, topic, outcome, limit
        self._topic_id = cluster.topic(topic, create=True).topic_id
        self._member = _ShareMember(cluster, group, topic)
        self._leaders: dict[int, int] = {}  # The leader's broker id, by partition.
        self._sessions: dict[int, tuple[list[int], int]] = {}  # The partitions and the next epoch, by broker id.
        self._broker = -1  # The broker of the last fetch.
        self._handled: dict[int, list[AcknowledgementBatch]] = {}  # What to acknowledge there, by partition.
        self._unavailable_since: float | None = None

    def poll(self, max_wait_ms: int) -> Iterator[Consumed]:
        """Acknowledge the previous records, and yield those that the next leader in turn delivers within the wait."""
        self._member.beat()
        try:
            self.acknowledge()
            fetched = self._fetch(max_wait_ms)
        except (Unavailable, KafkaError) as error:
            self._unavailable_since = self._unavailable_since or time.monotonic()
            is_transient = isinstance(error, Unavailable) or error.code in SESSION_LOST
            if not is_transient or time.monotonic() - self._unavailable_since > UNAVAILABLE_S:
                raise
            self._leaders.clear()
            time.sleep(PAUSE_S)
            return
        self._unavailable_since = None
        for data in fetched:
            yield from self._acquired(data)

    def _fetch(self, max_wait_ms: int) -> list[PartitionData]:
        assigned = self._member.partitions
        if not assigned:
            time.sleep(max_wait_ms / 1000)
            return []
        if not self._leaders.keys() >= set(assigned):
            self._leaders = self._cluster.leaders(self._topic)
        brokers = sorted({self._leaders[index] for index in assigned if index in self._leaders})
        if not brokers:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"topic '{self._topic}' lacks the assigned partitions")
        self._broker = next((broker for broker in brokers if broker > self._broker), brokers[0])
        partitions = [index for index in assigned if self._leaders.get(index) == self._broker]
        in_session, epoch = self._sessions.pop(self._broker, ([], INITIAL_EPOCH))  # After an error, a new session is opened.
        records = min(POLL_RECORDS, self._left or POLL_RECORDS)
        request = ShareFetchRequest(
            group_id=self._group,
            member_id=self._member.member_id,
            share_session_epoch=epoch if in_session == partitions else INITIAL_EPOCH,
            max_wait_ms=max_wait_ms // len(brokers),
            min_bytes=1,
            max_records=records,
            batch_size=records,
            share_acquire_mode=ShareAcquireMode.RECORD_LIMIT,
            topics=[FetchTopic(topic_id=self._topic_id, partitions=[FetchPartition(partition_index=i) for i in partitions])],
        )
        response = self._cluster.node(self._broker).ask(request, ShareFetchResponse)
        check(response.error_code, f"group '{self._group}'", response.error_message)
        fetched = [data for topic in response.responses for data in topic.partitions]
        for data in fetched:
            check(data.error_code, f"{self._topic}-{data.partition_index}", data.error_message)
        self._sessions[self._broker] = (partitions, next_epoch(request.share_session_epoch))
        return fetched

    def _acquired(self, data: PartitionData) -> Iterator[Consumed]:
        """Yield the records that the fetch has locked. Its batches may hold others, and a locked offset may have no record."""
        if not data.acquired_records:
            return
        assert isinstance(data.records, memoryview), "records are a view of the frame they came in"
        found: dict[int, Consumed] = {}  # By offset.
        for header, batch in iter_batches(data.records):
            check_crc(batch, header)
            if not header.is_control:
                for record in iter_records(batch, header):
                    found[record.offset] = Consumed(self._topic, data.partition_index, header.timestamp_type, record)
        for acquired in data.acquired_records:
            for offset in range(acquired.first_offset, acquired.last_offset + 1):
                outcome = self._outcome if offset in found else AcknowledgeType.GAP
                handled = AcknowledgementBatch(first_offset=offset, last_offset=offset, acknowledge_types=[outcome])
                self._handled.setdefault(data.partition_index, []).append(handled)
                if offset in found:
                    self._left = self._left and self._left - 1
                    yield found[offset]._replace(delivery_count=acquired.delivery_count)

    def acknowledge(self) -> None:
        """Acknowledge the yielded records. If that raises KafkaError or Unavailable, the group delivers them again."""
        handled, self._handled = self._handled, {}
        if not handled:
            return
        in_session, epoch = self._sessions.pop(self._broker)
        partitions = [AcknowledgePartition(partition_index=index, acknowledgement_batches=handled[index]) for index in handled]
        request = ShareAcknowledgeRequest(
            group_id=self._group,
            member_id=self._member.member_id,
            share_session_epoch=epoch,
            topics=[AcknowledgeTopic(topic_id=self._topic_id, partitions=partitions)],
        )
        response = self._cluster.node(self._broker).ask(request, ShareAcknowledgeResponse)
        check(response.error_code, f"group '{self._group}'", response.error_message)
        for result in (result for topic in response.responses for result in topic.partitions):
            check(result.error_code, f"acknowledging {self._topic}-{result.partition_index}", result.error_message)
        self._sessions[self._broker] = (in_session, next_epoch(epoch))

    def close(self) -> None:
        """Leave the group."""
        self._member.leave()
