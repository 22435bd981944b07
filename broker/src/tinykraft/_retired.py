"""Keeps removed public names importable for outside code. `_aliases` redirects their old paths here; the broker uses none."""

from collections.abc import Callable
from typing import Any
from uuid import UUID

from tinykraft_wire.protocol.acls import ResourceType

from tinykraft.authorizer.port import SUPPORTED
from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig
from tinykraft.config.security import SecurityProtocol
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.node.coordinator_log import NodeCoordinatorLog, offsets_topic
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.services import Controller

NOT_APPENDED = -1  # Stood in for the offset of records that could not be appended.
PROTOCOLS = tuple(SecurityProtocol)
TOPIC_OPERATIONS, GROUP_OPERATIONS = SUPPORTED[ResourceType.TOPIC], SUPPORTED[ResourceType.GROUP]
CLUSTER_OPERATIONS = SUPPORTED[ResourceType.CLUSTER]  # Like the two above, a bit field of the valid ACL operations.
CONSUMER_GROUPS = "consumer groups of KIP-848 are switched off; raise group.version, or set group.protocol=classic"
SHARE_GROUPS = "share groups (KIP-932) are switched off; raise share.version, or use a consumer group"


class NodeOffsetsLog(NodeCoordinatorLog):
    """The `NodeCoordinatorLog` of `__consumer_offsets`, with the arguments of earlier releases."""

    def __init__(
        self, config: BrokerConfig, clock: Clock, metadata: MetadataPublisher, replicas: ReplicaManager, controller: Controller
    ) -> None:
        super().__init__(offsets_topic(config), config.node_id, metadata, replicas, controller)


def topic_id_of(image: MetadataImage, name: str) -> UUID | None:
    topic = image.topics.get(name)
    return topic.topic_id if topic is not None else None


Function = Callable[..., Any]
