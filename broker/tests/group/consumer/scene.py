"""Test harness for consumer groups (KIP-848): a coordinator on an in-memory log, and helpers that send members' requests."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any
from unittest.mock import patch
from uuid import UUID

from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.coordinator.journal import NO_PRODUCER, Producer
from tinykraft.group.consumer.describe import described
from tinykraft.group.manager import GroupManager
from tinykraft.group.membership import Client
from tinykraft.group.records import record_type
from tinykraft.metadata.image import MetadataImage, PartitionImage, TopicImage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)

from ...coordinator.memory_log import MemoryLog

T, U = UUID(int=1), UUID(int=2)
SESSION_MS, REBALANCE_MS = 45_000, 10_000
CLIENT = Client("test", "/127.0.0.1")


class Scene:
    """The group is "g"; the topics are "t" with four partitions and "u" with two. Assignments are not delayed.

    The coordinator runs on an in-memory log and a simulated clock. Setting `log.refuse` fails the next write with that error.
    """

    def __init__(self, **settings: str) -> None:
        self.clock, self.log, self.image = SimulatedClock(), MemoryLog(), MetadataImage()
        named = {name.replace("_", "."): value for name, value in settings.items()}
        config = BrokerConfig(SHIPPED | {"group.consumer.assignment.interval.ms": "0"} | named)
        self.manager = GroupManager(self.clock, Slices(self.clock), Randomness(1), config, self.log, image=lambda: self.image)
        self.topic("t", T, 4)
        self.topic("u", U, 2)
        self.load()

    def topic(self, name: str, topic_id: UUID, partitions: int) -> None:
        """Create or resize a topic; zero partitions delete it."""
        topics = {key: topic for key, topic in self.image.topics.items() if key != name}
        if partitions:
            topics[name] = TopicImage(name, topic_id, dict.fromkeys(range(partitions), PartitionImage((1,), (1,), 1, 0, 0)))
        names = {topic.topic_id: key for key, topic in topics.items()}
        self.image = replace(self.image, offset=self.image.offset + 1, topics=topics, names_by_id=names)

    def load(self) -> None:
        """Reload the coordinator from its log, as after a failover."""
        self.manager.runtime.on_elected(0, 0)
        while not self.manager.runtime.machines:
            assert self.clock.step(), "the load does not end"

    def wait(self, milliseconds: int) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    @contextmanager
    def outage(self) -> Iterator[None]:
        """The log refuses every write."""
        with patch.object(self.log, "append", side_effect=KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS)):
            yield

    @property
    def coordinator(self) -> Any:
        return self.manager.runtime.machine_at(0)

    @property
    def group(self) -> Any:
        return self.coordinator.shard.groups.get("g")

    def described(self) -> Any:
        group = described(self.group, ["uniform"], self.image)
        group.members.sort(key=lambda member: member.member_id)
        return group

    def written(self, since: int = 0) -> list[list[int]]:
        """The types of the records of each batch; those of tombstones are negative."""
        return [[record_type(key) * (1 if value else -1) for key, value in batch] for batch in self.log.batches[since:]]

    def send(self, member_id: str, epoch: int, owned: set[int] | None = None, **fields: Any) -> list[Any]:
        """Send a heartbeat and return the list that receives its response. `owned` are partitions of "t"."""
        if owned is not None:
            fields["topic_partitions"] = [TopicPartitions(topic_id=T, partitions=sorted(owned))] if owned else []
        responses: list[Any] = []
        request = ConsumerGroupHeartbeatRequest(group_id="g", member_id=member_id, member_epoch=epoch, **fields)
        self.coordinator.heartbeats.handle(request, CLIENT, responses.append)
        return responses

    def beat(self, member_id: str, epoch: int, owned: set[int] | None = None, **fields: Any) -> Any:
        """Send a ConsumerGroupHeartbeat, and return the response. Epoch -1 leaves the group."""
        (response,) = self.send(member_id, epoch, owned, **fields)
        return response

    def join(self, member_id: str, **fields: Any) -> Any:
        """Send a member's first heartbeat, and return the response. The first member of a new group gets epoch 2."""
        return self.beat(member_id, 0, set(), **{"rebalance_timeout_ms": REBALANCE_MS, "subscribed_topic_names": ["t"]} | fields)

    def pair(self, **fields_of_a: Any) -> tuple[set[int], set[int]]:
        """Let "a" and "b" join and become stable in epoch 3; returns the partitions of each."""
        self.join("a", **fields_of_a)
        self.join("b")
        kept = partitions(self.beat("a", 2))
        self.beat("a", 2, kept)
        return kept, partitions(self.beat("b", 3))

    def commit(self, member_id: str, epoch: int, partition: int, version: int = 9, producer: Producer = NO_PRODUCER) -> str:
        offsets = [OffsetCommitRequestPartition(partition_index=partition, committed_offset=7)]
        topics = [OffsetCommitRequestTopic(name="t", topic_id=T, partitions=offsets)]
        request = OffsetCommitRequest(group_id="g", member_id=member_id, generation_id_or_member_epoch=epoch, topics=topics)
        responses: list[Any] = []
        self.manager.offset_commit(request, version, responses.append, producer)
        return error(responses[0].topics[0].partitions[0])


def partitions(response: Any, topic_id: UUID = T) -> set[int]:
    """Return the assigned partitions of "t"."""
    assert response.assignment is not None, f"no assignment in {response}"
    return {index for topic in response.assignment.topic_partitions if topic.topic_id == topic_id for index in topic.partitions}


def error(response: Any) -> str:
    """Return the name of the response's error."""
    return ErrorCode(response.error_code).name
