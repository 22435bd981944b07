"""Applies metadata changes to the partitions with a replica on this node: opens or deletes them, and gives each its role.

An image is an immutable snapshot of the metadata, whose unchanged parts keep their identity. Opening many partitions is spread
over event loop iterations (`Slices`), so that heartbeats continue. This corresponds to Kafka's ``ReplicaManager.applyDelta``.
`partition` implements the roles, `hosting` opens the logs, and `manager` serves the requests.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.clock.port import Clock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig, TopicConfig
from tinykraft.log.log_manager import LogManager
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE, MetadataImage, PartitionImage, TopicImage
from tinykraft.metadata.topic_names import INTERNAL, TRANSACTION_STATE
from tinykraft.replication.fetchers import Fetchers
from tinykraft.replication.hosting import Hosting, Key
from tinykraft.replication.leader_state import NO_BROKER_EPOCH
from tinykraft.replication.metrics import PartitionMetrics
from tinykraft.replication.partition import Limits, Partition
from tinykraft.replication.purgatory import Purgatory  # Wakes the requests that wait for a partition.
from tinykraft.replication.throttle import listed_partitions


class LocalPartitions:
    """The open partitions of this node. `on_configured` is called when a partition is opened, or may newly need an fsync."""

    def __init__(
        self,
        config: BrokerConfig,
        clock: Clock,
        logs: LogManager,
        *,
        slices: Slices,
        fetchers: Fetchers,
        purgatory: Purgatory,
        figures: PartitionMetrics,
        on_configured: Callable[[Partition], None] = lambda partition: None,
    ) -> None:
        self._config = config
        self._clock = clock
        self._logs = logs
        self._slices = slices
        self._fetchers = fetchers
        self._purgatory = purgatory
        self._metrics = figures
        self._on_configured = on_configured
        self._hosting = Hosting(logs, slices)
        self.partitions: dict[Key, Partition] = {}
        self.topic_configs: dict[str, TopicConfig] = {}
        # For each topic that lists throttled replicas, its partitions that this node throttles as leader and as follower.
        self._throttled: dict[str, tuple[Container[int], Container[int]]] = {}
        self.image = MetadataImage()
        self._dynamic: Mapping[str, str] = {}  # The dynamic broker settings of the last image.
        # New partitions that wait for a time slice to be opened in.
        self._later: dict[Key, None] = {}
        self._begun = False  # Whether the first image has been applied.
        self._stopped = False

    def stop(self) -> None:
        self._stopped = True
        self._fetchers.close()
        self._later.clear()
        self._hosting.finish()

    def apply(self, before: MetadataImage, after: MetadataImage) -> None:
        """Apply a new image: open new partitions, delete removed or reassigned ones, and update roles and settings.

        The first image has all that was committed before this node started, so logs that it assigns to other brokers are
        deleted, and logs that it does not know are renamed to `…-stray`.
        """
        if self._begun:
            self._apply_changes(before, after)
            return
        with self._logs.first_opening(cluster_has_transactions=TRANSACTION_STATE in after.topics):
            self._apply_changes(before, after)
        self._begun = True
        assigned, elsewhere = set(), {}
        for topic in after.topics.values():
            for index, state in topic.partitions.items():
                if self._config.node_id in state.replicas:
                    assigned.add((topic.name, index))
                else:
                    elsewhere[topic.name, index] = topic.topic_id
        # No response can be reading these files, so they need no delay.
        self._logs.delete_reassigned(elsewhere, 0)
        self._logs.set_strays_aside(assigned)

    def _apply_changes(self, before: MetadataImage, after: MetadataImage) -> None:
        self.image = after
        dynamic = dynamic_broker_settings(after, self._config.node_id)
        for name, topic in before.topics.items():
            kept = after.topics.get(name)
            if kept is None or kept.topic_id != topic.topic_id:
                self._forget(topic)
        for name, topic in after.topics.items():
            changed = after.config(TOPIC_RESOURCE, name) != before.config(TOPIC_RESOURCE, name)
            if topic is not before.topics.get(name) or changed or dynamic != self._dynamic:
                self._update(topic, after, dynamic)
        self._dynamic = dynamic
        self._fetchers.update(self.partitions.values(), after)

    def _update(self, topic: TopicImage, image: MetadataImage, dynamic: Mapping[str, str]) -> None:
        config = TopicConfig.from_overrides(self._config, image.config(TOPIC_RESOURCE, topic.name), dynamic)
        self.topic_configs[topic.name] = config
        leaders, followers = config.leader_replication_throttled_replicas, config.follower_replication_throttled_replicas
        if leaders or followers:
            node_id = self._config.node_id
            self._throttled[topic.name] = listed_partitions(leaders, node_id), listed_partitions(followers, node_id)
        else:
            self._throttled.pop(topic.name, None)
        for index, state in topic.partitions.items():
            if self._config.node_id not in state.replicas:
                # Delete any replica that was reassigned away. A leftover log would be stale if the partition came back here.
                self._delete((topic.name, index), config.file_delete_delay_ms)
            elif (topic.name, index) not in self.partitions and not self._may_open(topic.name):
                self._open_later([(topic.name, index)])
            else:
                self._update_partition(topic, index, config)

    def _update_partition(self, topic: TopicImage, index: int, config: TopicConfig) -> None:
        state = topic.partitions[index]
        partition = self.partitions.get((topic.name, index))
        if partition is None:
            partition = self._open(topic, index, config)
            if partition is None:
                return
        if partition.log.config is not config:
            partition.log.configure(config)
            if (limits := self._limits(config)) != partition.limits:
                partition.limits = limits
                self._on_configured(partition)
        if state is not partition.image:
            self._change_role(partition, state)
        as_leader, as_follower = self._throttled.get(topic.name, ((), ()))
        partition.is_leader_throttled, partition.is_follower_throttled = index in as_leader, index in as_follower
        if partition.leader is not None:
            partition.leader.has_throttled_replicas = topic.name in self._throttled

    def _limits(self, config: TopicConfig) -> Limits:
        return Limits(config.min_insync_replicas, self._config.replica_lag_time_max_ms, config.flush_messages, config.flush_ms)

    def _may_open(self, topic: str) -> bool:
        """Return whether to open a partition now: if the time slice allows, and always at startup or for an internal topic."""
        return self._slices.take_step() or not self._begun or topic in INTERNAL

    def _open_later(self, keys: Iterable[Key]) -> None:
        is_under_way = bool(self._later)
        self._later |= dict.fromkeys(keys)
        if not is_under_way:
            self._slices.add(self._open_rest())

    def _open_rest(self) -> Iterator[None]:
        while self._later:
            name, index = key = next(iter(self._later))
            del self._later[key]
            self._update_partition(self.image.topics[name], index, self.topic_configs[name])
            partition = self.partitions.get(key)
            if partition is not None and partition.image is not None and not partition.is_leader:
                self._fetchers.follow(partition.image.leader, [partition], self.image)
            yield

    def _open(self, topic: TopicImage, index: int, config: TopicConfig) -> Partition | None:
        """Open a partition's log and create its `Partition`. Return None if the log cannot be opened now."""
        key = (topic.name, index)
        opened = self._hosting.open(topic, index, config)
        if opened is None:
            return None
        partition = self.partitions[key] = Partition(
            topic.name,
            topic.topic_id,
            index,
            opened,
            self._config.node_id,
            limits=self._limits(config),
            eligible=self._is_eligible,
            high_watermark=self._logs.high_watermarks.get(key, 0),
        )
        self._on_configured(partition)
        return partition

    def _change_role(self, partition: Partition, state: PartitionImage) -> None:
        """Make the partition a leader or a follower, and wake the requests that the change concerns."""
        before = partition.image
        epoch_changed = before is None or before.leader_epoch != state.leader_epoch
        if state.leader == self._config.node_id:
            self._fetchers.remove(partition)
            partition.lead(state, self._clock.monotonic_ms())
            if before is not None:
                self._metrics.led(before, state)
                if before.replicas != state.replicas:
                    self._purgatory.reassigned(partition)
            self._purgatory.progressed(partition)
            self._purgatory.hurry_followers(partition)  # Answer waiting fetches that do not cover this partition yet.
        else:
            partition.follow(state)
            if epoch_changed:
                self._fetchers.remove(partition)
            if partition.is_flush_due:
                self._on_configured(partition)
        if epoch_changed and before is not None:
            self._purgatory.leader_changed(partition)

    def _forget(self, topic: TopicImage) -> None:
        config = self.topic_configs.pop(topic.name, None)
        self._throttled.pop(topic.name, None)
        delay = config.file_delete_delay_ms if config is not None else 0
        for index in topic.partitions:
            self._delete((topic.name, index), delay)

    def _delete(self, key: Key, delay_ms: int) -> None:
        """Close and delete this node's replica of a partition, if it has one."""
        self._later.pop(key, None)
        partition = self.partitions.pop(key, None)
        if partition is not None:
            self._fetchers.remove(partition)
            partition.close()
            # The waiting fetches are woken later, not now: they may need partitions of the new image that are not open yet.
            self._purgatory.leader_changed(partition)
        if partition is not None or key in self._hosting.refused:
            self._hosting.delete(key, delay_ms)

    def _is_eligible(self, broker_id: int, broker_epoch: int) -> bool:
        """Return whether the metadata allows a replica in an ISR (KIP-841, KIP-903). A `broker_epoch` of -1 matches any."""
        known = self.image.brokers.get(broker_id)
        if known is None or known.fenced or known.in_controlled_shutdown:
            return False
        return broker_epoch in (NO_BROKER_EPOCH, known.epoch)

    def take_offline(self, key: Key) -> None:
        """Close a partition whose in-memory state no longer matches its files. `checkpoint_high_watermarks` has it reopened."""
        partition = self.partitions.pop(key)
        self._fetchers.remove(partition)
        partition.close()
        self._logs.close_torn(key, partition.high_watermark)
        self._hosting.refused[key] = 0  # Count it as failed to open, with no backoff before the retry.

    def why_missing(self, topic: str, index: int) -> KafkaError:
        """Return the error for a request that names a partition which is not open on this node."""
        if (topic, index) in self._hosting.refused:
            return KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"failed to open {topic}-{index}")
        known = self.image.topics.get(topic)
        elsewhere = known is not None and index in known.partitions
        return KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER if elsewhere else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

    def checkpoint_high_watermarks(self, *, only_if_changed: bool = False) -> None:
        """Write the high watermarks to disk. Partitions that failed to open keep their entries, and are retried now."""
        refused = self._hosting.refused
        if refused and not self._stopped:
            self._open_later(refused)
        kept = {key: self._logs.high_watermarks[key] for key in refused if key in self._logs.high_watermarks}
        offsets = kept | {key: partition.high_watermark for key, partition in self.partitions.items()}
        self._logs.write_high_watermarks(offsets, only_if_changed=only_if_changed)


def dynamic_broker_settings(image: MetadataImage, node_id: int) -> Mapping[str, str]:
    """Return the dynamic broker settings: the cluster-wide ones, overridden by those of this node."""
    return {**image.config(BROKER_RESOURCE, ""), **image.config(BROKER_RESOURCE, str(node_id))}
