"""Released names of `__consumer_offsets` on this node, which `coordinator_log` owns."""

from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.node.coordinator_log import CREATE_VERSION, READ_BYTES, NodeCoordinatorLog, log, offsets_topic
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.services import Controller

__all__ = ["CREATE_VERSION", "READ_BYTES", "NodeOffsetsLog", "log"]


class NodeOffsetsLog(NodeCoordinatorLog):
    """With its released arguments."""

    def __init__(
        self, config: BrokerConfig, clock: Clock, metadata: MetadataPublisher, replicas: ReplicaManager, controller: Controller
    ) -> None:
        super().__init__(offsets_topic(config), config.node_id, metadata, replicas, controller)
