"""Tells the controller that this broker's replicas are in a new log directory, after its disk was replaced (KIP-858).

The metadata has a directory id for each replica, and Apache Kafka's controller lets no replica lead whose directory is not
registered. This corresponds to Kafka's ``AssignmentsManager``.
"""

from collections.abc import Callable, Iterator
from itertools import chain, groupby, islice
from operator import itemgetter
from uuid import UUID

from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    DirectoryData,
    PartitionData,
    TopicData,
)

from tinykraft.metadata.image import NO_LEADER, RESERVED_DIRECTORIES
from tinykraft.server.services import NodeServices

REPLICAS_PER_REQUEST = 1000
# The pause before checking again, in which the change reaches the metadata. Responses are ignored: the check also retries errors.
PAUSE_MS = 500


class DirectoryAssignment:
    """Sends AssignReplicasToDirs from `start` on, until the metadata has no replica of this broker in another directory."""

    def __init__(self, node: NodeServices, directory_id: UUID, own_epoch: Callable[[], int]) -> None:
        self._node = node
        self._directory_id = directory_id
        self._own_epoch = own_epoch
        self._stopped = False

    def start(self) -> None:
        # Our controller refuses the partitions without a leader until they have one, so they must not fill the request.
        replicas = islice(chain(self._misplaced(has_leader=True), self._misplaced(has_leader=False)), REPLICAS_PER_REQUEST)
        topics = [
            TopicData(topic_id=topic_id, partitions=[PartitionData(partition_index=index) for _, index in group])
            for topic_id, group in groupby(replicas, itemgetter(0))
        ]
        if self._stopped or not topics:
            return
        node, directory = self._node, DirectoryData(id=self._directory_id, topics=topics)
        request = AssignReplicasToDirsRequest(broker_id=node.node_id, broker_epoch=self._own_epoch(), directories=[directory])
        node.controller.submit(request, 0, self._on_response)  # 0 is the request's version.

    def stop(self) -> None:
        self._stopped = True

    def _on_response(self, response: object) -> None:
        self._node.clock.call_at(self._node.clock.monotonic_ms() + PAUSE_MS, self.start)

    def _misplaced(self, *, has_leader: bool) -> Iterator[tuple[UUID, int]]:
        """Yield the topic id and partition of each own replica in another directory. Reserved ids name no real directory."""
        for topic in self._node.metadata.image.topics.values():
            for index, partition in topic.partitions.items():
                if (partition.leader != NO_LEADER) != has_leader:
                    continue
                # Old metadata versions have no directories.
                for replica, directory in zip(partition.replicas, partition.directories, strict=False):
                    is_own = replica == self._node.node_id
                    if is_own and directory != self._directory_id and directory.int >= RESERVED_DIRECTORIES:
                        yield topic.topic_id, index
