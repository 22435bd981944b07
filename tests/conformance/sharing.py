"""Helpers for share group tests (KIP-932): a group with its own topic, and members that send raw requests."""

import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.protocol.messages.share_acknowledge import (
    AcknowledgementBatch,
    AcknowledgePartition,
    AcknowledgeTopic,
    AcknowledgeType,
    ShareAcknowledgeRequest,
)
from tinykraft_wire.protocol.messages.share_fetch import FetchPartition, FetchTopic, ShareFetchRequest
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tinykraft_wire.record.builder import build_batch
from waiting import TIMEOUT_SECONDS, wait_until

from .conftest import Target
from .raw import Raw

GAP, ACCEPT, RELEASE, REJECT, RENEW = AcknowledgeType
# An acknowledgement: first offset, last offset, and the acknowledge types.
Ack = tuple[int, ...]
QUICK = {"auto_offset_reset": "earliest", "heartbeat_interval_ms": 100, "assignment_interval_ms": 0}


def configure(bootstrap_servers: str, group: str, **settings: object) -> None:
    """Set the group's `share.…` settings, in addition to those in `QUICK`."""
    entries = [
        ConfigEntry(f"share.{name.replace('_', '.')}", str(value), incremental_operation=AlterConfigOpType.SET)
        for name, value in (QUICK | settings).items()
    ]
    admin = AdminClient({"bootstrap.servers": bootstrap_servers})
    for future in admin.incremental_alter_configs(
        [ConfigResource(ResourceType.GROUP, group, incremental_configs=entries)]
    ).values():
        future.result(TIMEOUT_SECONDS)


def partitions(response: Any) -> list[Any]:
    assert response.error_code == ErrorCode.NONE, response
    return [data for topic in response.responses for data in topic.partitions]


def acquired(response: Any) -> list[tuple[int, int, int]]:
    return [
        (acquired_range.first_offset, acquired_range.last_offset, acquired_range.delivery_count)
        for data in partitions(response)
        for acquired_range in data.acquired_records
    ]


class Queue:
    """The group and its topic of one partition."""

    def __init__(self, target: Target, group: str, topic: str, stack: ExitStack) -> None:
        self.target, self.group, self.topic, self._stack = target, group, topic, stack
        self._raw = stack.enter_context(Raw(target))
        self.topic_id = self._raw.ask(MetadataRequest(topics=[MetadataRequestTopic(name=topic)])).topics[0].topic_id

    def produce(self, *sizes: int, timestamp: int = 1000) -> "Queue":
        """Produce one batch of each given size."""
        for size in sizes:
            data = [PartitionProduceData(index=0, records=build_batch([(b"k", b"v")] * size, timestamp))]
            request = ProduceRequest(
                acks=-1, timeout_ms=30_000, topic_data=[TopicProduceData(name=self.topic, partition_data=data)]
            )
            wait_until(lambda request=request: self._takes(request), "the batch to be taken")
        return self

    def _takes(self, request: ProduceRequest) -> bool:
        return bool(self._raw.ask(request, 12).responses[0].partition_responses[0].error_code == ErrorCode.NONE)

    def join(self) -> "Member":
        """Join the group and return the member once it is assigned the partition."""
        beat = ShareGroupHeartbeatRequest(group_id=self.group, member_id=str(uuid.uuid4()), subscribed_topic_names=[self.topic])

        def is_assigned() -> bool:
            self._raw.ask(FindCoordinatorRequest(coordinator_keys=[self.group]))
            answer = self._raw.ask(beat)
            beat.member_epoch = max(beat.member_epoch, answer.member_epoch)
            return answer.assignment is not None and any(topic.partitions for topic in answer.assignment.topic_partitions)

        wait_until(is_assigned, "an assignment")
        return self._stack.enter_context(Member(self, beat.member_id))


class Member(Raw):
    """A share group member, with its connection to the partition's leader."""

    def __init__(self, queue: Queue, member_id: str) -> None:
        super().__init__(queue.target)
        self.queue, self.member_id, self.epoch = queue, member_id, 0

    def disconnect(self) -> None:
        self.__exit__(None, None, None)

    def _fields(self, given: dict[str, Any]) -> dict[str, Any]:
        """Return the common request fields. The session epoch advances unless the caller gives one."""
        usual = {"group_id": self.queue.group, "member_id": self.member_id, "share_session_epoch": self.epoch}
        self.epoch += "share_session_epoch" not in given
        return usual | given

    def fetch_request(self, *acks: Ack, **fields: Any) -> ShareFetchRequest:
        topics = [FetchTopic(topic_id=self.queue.topic_id, partitions=[FetchPartition(acknowledgement_batches=_batches(acks))])]
        usual = {"max_wait_ms": 20_000, "min_bytes": 1, "max_records": 500, "batch_size": 500, "topics": topics}
        return ShareFetchRequest(**usual | self._fields(fields))

    def fetch(self, *acks: Ack, **fields: Any) -> Any:
        return self.ask(self.fetch_request(*acks, **fields))

    def take(self, *acks: Ack, **fields: Any) -> list[tuple[int, int, int]]:
        """Fetch until records come: first offset, last offset and delivery count of each range."""
        found = acquired(self.fetch(*acks, **{"max_wait_ms": 200} | fields))
        if not found:
            wait_until(lambda: found.extend(acquired(self.fetch(**{"max_wait_ms": 200} | fields))) or found, "records")
        return found

    def finds_nothing(self) -> bool:
        return not acquired(self.fetch(max_wait_ms=100))

    def acknowledge(self, *acks: Ack, version: int = 2, **fields: Any) -> str:
        """Acknowledge records, and return the name of the request's or the partition's error code."""
        topics = [
            AcknowledgeTopic(
                topic_id=self.queue.topic_id, partitions=[AcknowledgePartition(acknowledgement_batches=_batches(acks))]
            )
        ]
        response = self.ask(ShareAcknowledgeRequest(**{"topics": topics} | self._fields(fields)), version)
        # Apache Kafka leaves out a partition that has no acknowledgements.
        return ErrorCode(response.error_code or (partitions(response)[0].error_code if acks else 0)).name


def _batches(acks: tuple[Ack, ...]) -> list[AcknowledgementBatch]:
    return [AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=types) for first, last, *types in acks]


@pytest.fixture
def make_queue(target: Target, make_topic: Callable[..., str]) -> Iterator[Callable[..., Queue]]:
    """Yield a factory that takes the group's settings. They are set before the topic is made, so they apply once it exists."""
    with ExitStack() as stack:

        def make(**settings: object) -> Queue:
            group = target.fresh("share-group")
            configure(target.bootstrap_servers, group, **settings)
            return Queue(target, group, make_topic(retention_ms="-1"), stack)

        yield make
