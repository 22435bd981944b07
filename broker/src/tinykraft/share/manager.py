"""Manages this broker's share sessions, and the share partitions that it leads for them. Source: ``SharePartitionManager``.

A share partition (`ShareLeader`) tracks which records of one partition a share group has locked or finished. A share session is
one member's series of fetches from this broker. A share partition is loaded by the first fetch that needs it. It closes with its
leader epoch, or when its group has no session left here. When a session ends, all records that its member holds are released.
"""

from collections.abc import Callable, Iterator, Sequence

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgementBatch

from tinykraft.clock.port import Clock
from tinykraft.clock.slices import WorkPool
from tinykraft.config import BrokerConfig
from tinykraft.config.groups import GroupConfig
from tinykraft.log.cached_reads import CachedReads
from tinykraft.metadata.features import why_no_share_groups
from tinykraft.metadata.group_configs import GroupConfigs
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.replication.manager import ReplicaManager
from tinykraft.share.leader import Node, OnAcknowledged, ShareLeader, ShareMetrics
from tinykraft.share.ports import Persister, SharePartitionKey
from tinykraft.share.sessions import ShareSession, ShareSessions


class SharePartitionManager:
    def __init__(
        self,
        config: BrokerConfig,
        metadata: MetadataPublisher,
        replicas: ReplicaManager,
        persister: Persister,
        *,
        decoders: WorkPool,
        cached_reads: Callable[[], CachedReads],
    ) -> None:
        self._metadata, self._replicas = metadata, replicas
        self._clock: Clock = decoders.slices.clock
        self._configs = GroupConfigs(config)
        self.metrics = ShareMetrics()
        self._node = Node(self._clock, persister, decoders, cached_reads, self._forget, self.metrics)
        self.sessions = ShareSessions(config.value("group.share.max.share.sessions"), self.end_session)
        # The open share partitions, by group id.
        self._leaders: dict[str, dict[SharePartitionKey, ShareLeader]] = {}
        metadata.subscribe(self._follow)  # called with the old and the new metadata after each change

    def leaders(self) -> Iterator[ShareLeader]:
        return (leader for of_group in self._leaders.values() for leader in of_group.values())

    def config_of(self, group_id: str) -> GroupConfig:
        return self._configs.of(self._metadata.image, group_id)

    def open(self, key: SharePartitionKey, topic: str, *, is_new: bool) -> ShareLeader:
        """Return a share partition for a fetch; it may still be loading. Raises KafkaError if this node does not lead it.

        `is_new` means that the session has not fetched this partition before; the state is then read again. That detects every
        offset reset, because only a group without members can be reset, so each reset is followed by new sessions.
        """
        leader = self._current(key)
        if leader is None:
            partition = self._replicas.find(topic, key.partition)
            partition.leading()  # raises unless this node is the leader
            leader = ShareLeader(key, partition, self.config_of(key.group_id), self._node)
            self._leaders.setdefault(key.group_id, {})[key] = leader
            leader.load()
        elif is_new:
            leader.load()
        return leader

    def acknowledge(
        self, key: SharePartitionKey, topic: str, member_id: str, batches: Sequence[AcknowledgementBatch], done: OnAcknowledged
    ) -> None:
        """As `ShareLeader.acknowledge`. Raises KafkaError if the partition is not loaded here."""
        leader = self._current(key)
        if leader is None:
            self._replicas.find(topic, key.partition).leading()  # a wrong leader takes precedence over the error below
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "this leader has given the group no record of the partition")

        def count(error: KafkaError | None) -> None:
            for batch in batches if error is None else ():
                types = batch.acknowledge_types  # one for each offset, or a single one for the whole range
                self.metrics.acknowledged.update(
                    types if len(types) > 1 else {types[0]: batch.last_offset - batch.first_offset + 1}
                )
            done(error)

        leader.acknowledge(member_id, batches, count)

    def end_session(self, session: ShareSession) -> None:
        """End a session and release its member's records, even in partitions that the session has forgotten."""
        self.sessions.remove(session)
        for leader in list(self._leaders.get(session.group_id, {}).values()):
            leader.release(session.member_id)
            if session.group_id not in self.sessions.groups:
                leader.retire()

    def close(self) -> None:
        """Close everything, because the node stops or share groups were turned off."""
        for leader in list(self.leaders()):
            leader.close()
        for session in [session for members in self.sessions.groups.values() for session in members.values()]:
            self.sessions.remove(session)

    def _current(self, key: SharePartitionKey) -> ShareLeader | None:
        leader = self._leaders.get(key.group_id, {}).get(key)
        if leader is not None and not leader.is_current:
            leader.close()
            return None
        return leader

    def _forget(self, leader: ShareLeader) -> None:
        of_group = self._leaders[leader.key.group_id]
        del of_group[leader.key]
        if not of_group:
            del self._leaders[leader.key.group_id]

    def _follow(self, before: MetadataImage, after: MetadataImage) -> None:
        if why_no_share_groups(after):
            self.close()
        if after.topics is not before.topics:
            for leader in [leader for leader in self.leaders() if not leader.is_current]:
                leader.close()
        if after.configs is not before.configs:
            for leader in self.leaders():
                leader.configure(self.config_of(leader.key.group_id))
