"""Gives a group, transaction or share coordinator its internal topic: creates it, and reads and writes the local partitions."""

import logging
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from tinykraft_wire.record.batch import BatchHeader, Buffer, iter_batches

from tinykraft.config import BrokerConfig
from tinykraft.coordinator.ports import Done
from tinykraft.log.partition_log import AppendInfo
from tinykraft.log.verification import VerificationGuard
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.services import Controller

log = logging.getLogger("tinykraft.node")
CREATE_VERSION = 7  # The version of the CreateTopics request.
# A write to the transaction log times out after this long, and the producer must retry. The write may still be committed.
TRANSACTION_WRITE_TIMEOUT_MS = 5_000
READ_BYTES = 1 << 20


class InternalTopic(NamedTuple):
    name: str
    # For messages: whose coordinator it is, and the setting that `replication_factor` comes from.
    kind: str
    factor_setting: str
    partitions: int
    replication_factor: int
    settings: Mapping[str, str]
    write_timeout_ms: int


def offsets_topic(config: BrokerConfig) -> InternalTopic:
    settings = {
        "cleanup.policy": "compact",
        "compression.type": "producer",
        "segment.bytes": str(config.offsets_topic_segment_bytes),
    }
    return InternalTopic(
        CONSUMER_OFFSETS,
        "group",
        "offsets.topic.replication.factor",
        config.offsets_topic_num_partitions,
        config.offsets_topic_replication_factor,
        settings,
        config.value("offsets.commit.timeout.ms"),
    )


def transaction_topic(config: BrokerConfig) -> InternalTopic:
    settings = {
        "cleanup.policy": "compact",
        "compression.type": "uncompressed",
        "min.insync.replicas": str(config.transaction_state_log_min_isr),
        "segment.bytes": str(config.transaction_state_log_segment_bytes),
        "unclean.leader.election.enable": "false",
    }
    return InternalTopic(
        TRANSACTION_STATE,
        "transaction",
        "transaction.state.log.replication.factor",
        config.transaction_state_log_num_partitions,
        config.transaction_state_log_replication_factor,
        settings,
        TRANSACTION_WRITE_TIMEOUT_MS,
    )


class NodeCoordinatorLog:
    """Implements `coordinator.ports.CoordinatorLog`, which documents the methods, on this node's partitions."""

    def __init__(
        self, topic: InternalTopic, node_id: int, metadata: MetadataPublisher, replicas: ReplicaManager, controller: Controller
    ) -> None:
        self.name = topic.name
        self._topic = topic
        self._node_id = node_id
        self._metadata = metadata
        self._replicas = replicas
        self._controller = controller
        self._creating = False
        # The last error of creating the topic. It is logged only once, although clients keep retrying.
        self._refusal: str | None = None

    def partition_count(self) -> int:
        topic = self._metadata.image.topics.get(self.name)
        return len(topic.partitions) if topic is not None else 0

    def ensure_topic(self) -> None:
        if self._creating:
            return
        self._creating = True
        topic = CreatableTopic(
            name=self.name,
            num_partitions=self._topic.partitions,
            replication_factor=self._topic.replication_factor,
            configs=[CreatableTopicConfig(name=name, value=value) for name, value in self._topic.settings.items()],
        )
        self._controller.submit(CreateTopicsRequest(topics=[topic]), CREATE_VERSION, self._created)

    def _created(self, response: CreateTopicsResponse) -> None:
        self._creating = False
        (result,) = response.topics
        refusal = result.error_message if result.error_code != ErrorCode.TOPIC_ALREADY_EXISTS else None
        if refusal and refusal != self._refusal:
            topic = self._topic
            text = "no %s coordinator is available: failed to create %s: %s (%s=%d)"
            log.warning(text, topic.kind, topic.name, refusal, topic.factor_setting, topic.replication_factor)
        self._refusal = refusal

    def is_leader(self, partition: int) -> bool:
        return self.leader_id(partition) == self._node_id

    def leader_id(self, partition: int) -> int:
        return self._metadata.image.topics[self.name].partitions[partition].leader

    def leader_epoch(self, partition: int) -> int:
        return self._metadata.image.topics[self.name].partitions[partition].leader_epoch

    def append(self, partition: int, epoch: int, batch: bytes, guard: VerificationGuard | None = None) -> int:
        found = self._replicas.find(self.name, partition)
        if found.leader_epoch != epoch:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        largest = self._replicas.topic_configs[self.name].max_message_bytes
        if len(batch) > largest:
            why = f"the batch has {len(batch)} bytes, more than max.message.bytes={largest}"
            raise KafkaError(ErrorCode.MESSAGE_TOO_LARGE, why)
        return self._replicas.append_own(found, batch, guard).first_offset

    def uncommitted(self, partition: int) -> range:
        found = self._replicas.partitions.get((self.name, partition))
        return range(found.high_watermark, found.log.log_end_offset) if found is not None else range(0)

    def when_committed(self, partition: int, done: Done) -> None:
        found = self._replicas.partitions.get((self.name, partition))
        if found is None or not found.is_leader:
            done(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            return
        last = found.log.log_end_offset - 1
        self._replicas.when_committed(found, AppendInfo(last, last, log_append_time_ms=-1), self._topic.write_timeout_ms, done)

    def on_commit(self, partition: int, committed: Callable[[], None]) -> None:  # Like `when_committed`, without a timeout.
        found = self._replicas.partitions.get((self.name, partition))
        if found is not None and found.is_leader:
            self._replicas.on_commit(found, found.log.log_end_offset, committed)

    def read_batches(self, partition: int) -> Iterator[tuple[BatchHeader, Buffer]]:
        log = self._replicas.find(self.name, partition).log
        offset = log.log_start_offset
        while offset < log.log_end_offset:
            began = offset
            for buffer in log.read(offset, READ_BYTES, log.log_end_offset):
                for header, batch in iter_batches(buffer):
                    offset = header.next_offset
                    yield header, batch
            if offset == began:  # The read returned nothing, so stop instead of looping forever.
                return
