"""The metadata cache of a simulated Kafka client: the hosts of the brokers, and the leader and epoch of each partition.

Metadata with an older epoch than the known one is ignored, as by Kafka's clients (KIP-320).
"""

from collections.abc import Callable
from typing import NamedTuple
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.metadata import MetadataResponse

from simulation.disk_view import PartitionKey

NO_EPOCH = -1
NOBODY = -1  # the node id of an unknown or missing leader


class Leader(NamedTuple):
    host: str
    epoch: int = NO_EPOCH


class Routes:
    """One client's metadata. `told_leader(topic_id, index, node_id, epoch)` is called for every leader that a broker names."""

    def __init__(self, told_leader: Callable[[UUID, int, int, int], None] = lambda *arguments: None) -> None:
        self._told_leader = told_leader
        self._hosts: dict[int, str] = {}
        self._leaders: dict[PartitionKey, tuple[int, int]] = {}  # the leader's node id and epoch
        self._stale: set[PartitionKey] = set()  # partitions whose known leader turned out to be wrong

    def host(self, node_id: int) -> str | None:
        return self._hosts.get(node_id)

    def leader(self, topic_id: UUID, index: int) -> Leader | None:
        key = (topic_id, index)
        node_id, epoch = self._leaders.get(key, (NOBODY, NO_EPOCH))
        host = self._hosts.get(node_id)
        return Leader(host, epoch) if host is not None and key not in self._stale else None

    def doubt(self, topic_id: UUID, index: int) -> None:
        """Mark a partition's cached leader as stale, because it did not respond or no longer leads."""
        self._stale.add((topic_id, index))

    def learn(self, answer: MetadataResponse) -> None:
        """Update the cache from a Metadata response."""
        for broker in answer.brokers:
            self._hosts[broker.node_id] = broker.host
        for topic in answer.topics:
            for partition in topic.partitions:
                if topic.error_code == ErrorCode.NONE:
                    self.hear(topic.topic_id, partition.partition_index, partition.leader_id, partition.leader_epoch)

    def hear(self, topic_id: UUID, index: int, node_id: int, epoch: int, *, by_id: bool = True) -> None:
        """Cache a leader that a broker has named, in a Metadata response or as a hint with an error (KIP-951).

        `by_id` is False if the request gave the topic's name. The broker may then have meant another topic of that name, so the
        leader is not reported to `told_leader`, through which the simulation checks that brokers agree.
        """
        key = (topic_id, index)
        if node_id != NOBODY and by_id:
            self._told_leader(topic_id, index, node_id, epoch)
        if epoch >= self._leaders.get(key, (NOBODY, NO_EPOCH))[1]:
            self._leaders[key] = (node_id, epoch)
            self._stale.discard(key)
