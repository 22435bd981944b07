"""Sets up the storage of share groups (KIP-932), whose consumers acknowledge records individually.

The share coordinator keeps that state in the internal topic `__share_group_state`. The persister is its client: it sends reads
and writes to the coordinator that is responsible, on this node or another.
"""

from contextlib import suppress

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.config import BrokerConfig
from tinykraft.coordinator.ports import Done
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.node.coordinator_log import InternalTopic, NodeCoordinatorLog
from tinykraft.server.services import BrokerServices
from tinykraft.share.coordinator import ShareCoordinator
from tinykraft.share.persister import StatePersister

# Kafka accepts any segment size in the broker setting, but a topic may not have less than this.
SEGMENT_BYTES_MIN = 2**20


def make_persister(services: BrokerServices) -> StatePersister:
    config, metadata = services.config, services.metadata
    topic = NodeShareStateLog(share_state_topic(config), config.node_id, metadata, services.replicas, services.controller)
    coordinator = ShareCoordinator(config, topic, services.slices, lambda: metadata.image)
    return StatePersister(config.node_id, services.clock, coordinator, services.peers.send)


def share_state_topic(config: BrokerConfig) -> InternalTopic:
    """Describe the topic. It has neither compaction nor retention, since only its coordinator knows what can be deleted."""
    settings = {
        "cleanup.policy": "delete",
        "compression.type": "producer",
        "min.insync.replicas": str(config.value("share.coordinator.state.topic.min.isr")),
        "retention.bytes": "-1",
        "retention.ms": "-1",
        "segment.bytes": str(max(config.value("share.coordinator.state.topic.segment.bytes"), SEGMENT_BYTES_MIN)),
    }
    return InternalTopic(
        SHARE_GROUP_STATE,
        "share",
        "share.coordinator.state.topic.replication.factor",
        config.value("share.coordinator.state.topic.num.partitions"),
        config.value("share.coordinator.state.topic.replication.factor"),
        settings,
        config.value("share.coordinator.write.timeout.ms"),
    )


class NodeShareStateLog(NodeCoordinatorLog):
    """The topic as the coordinator uses it. It can also wait for an fsync (`when_durable`), and delete a partition's start."""

    def when_durable(self, partition: int, done: Done) -> None:
        found = self._replicas.partitions.get((self.name, partition))
        if found is None:
            done(ErrorCode.NOT_COORDINATOR)
        else:
            found.log.flush_soon(lambda error: done(ErrorCode.NONE if error is None else ErrorCode.NOT_COORDINATOR))

    def delete_before(self, partition: int, offset: int) -> None:
        # The log itself reports a disk error, and the coordinator's next deletion retries.
        with suppress(KafkaError):
            self._replicas.delete_before(self._replicas.find(self.name, partition), offset)
