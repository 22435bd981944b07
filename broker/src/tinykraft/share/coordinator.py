"""Runs a node's share coordinator: routes each share partition to its shard, and runs the background work of all shards.

A share partition is one topic partition as one share group consumes it. The coordinator stores which of its records are
delivered, in the topic `__share_group_state`. A shard is the state machine for one partition of that topic. The coordinator is
created on first use, so it costs nothing on a node without share groups. Source: ``ShareCoordinatorService``.
"""

from collections.abc import Callable, Iterator
from functools import partial

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.types import uuid_from_base64

from tinykraft.clock.port import Timer
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.coordinator.runtime import CoordinatorRuntime
from tinykraft.metadata.image import MetadataImage
from tinykraft.share.ports import OnState, SharePartitionKey, ShareState
from tinykraft.share.state_shard import Node, ShareStateLog, ShareStateShard

Work = Callable[[ShareStateShard], Iterator[None]]  # a generator, which `Slices` runs in steps between requests
OPERATIONS: dict[int, Callable[[ShareStateShard, SharePartitionKey, ShareState, OnState], None]] = {
    ApiKey.INITIALIZE_SHARE_GROUP_STATE: ShareStateShard.initialize,
    ApiKey.READ_SHARE_GROUP_STATE: ShareStateShard.read,
    ApiKey.WRITE_SHARE_GROUP_STATE: ShareStateShard.write,
    ApiKey.DELETE_SHARE_GROUP_STATE: ShareStateShard.delete,
    ApiKey.READ_SHARE_GROUP_STATE_SUMMARY: ShareStateShard.summarize,
}


class ShareCoordinator:
    def __init__(self, config: BrokerConfig, topic: ShareStateLog, slices: Slices, image: Callable[[], MetadataImage]) -> None:
        self.node = Node(topic, slices, image, config.value("share.coordinator.snapshot.update.records.per.snapshot"))
        self.runtime = CoordinatorRuntime(topic, slices, partial(ShareStateShard, self.node))  # loads and unloads the shards
        self.writes = 0  # the number of writes, for the metrics
        self._slices = slices
        self._timers: dict[Work, Timer] = {}
        self._is_closed = False
        # Idle ("cold") share partitions get new snapshots periodically, so that `trim` can delete the log before them.
        cold_ms = config.value("share.coordinator.cold.partition.snapshot.interval.ms")
        self._repeat(cold_ms, lambda shard: shard.snapshot_cold(slices.clock.wall_ms() - cold_ms))
        self._repeat(config.value("share.coordinator.state.topic.prune.interval.ms"), ShareStateShard.trim)

    def leader_of(self, key: SharePartitionKey) -> int:
        """Return the node that coordinates a key, or raise COORDINATOR_NOT_AVAILABLE. Creates the topic if it is missing."""
        return self.runtime.leader_of(str(key))

    def leader_of_text(self, text: str) -> int:
        """Like `leader_of`, for the key in a FindCoordinator request. Raises KafkaError (INVALID_REQUEST) if it is malformed."""
        try:
            group_id, topic_id, partition = text.rsplit(":", 2)
            key = SharePartitionKey(group_id, uuid_from_base64(topic_id), int(partition))
        except ValueError:
            key = None
        if key is None or not key.group_id.strip():
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the key of a share partition is GROUP:TOPIC_ID:PARTITION")
        return self.leader_of(key)

    def run(self, api_key: int, key: SharePartitionKey, given: ShareState, done: OnState) -> None:
        """Run a share coordinator API for one key. It either raises KafkaError or calls `done` once, possibly at once."""
        shard = self.runtime.find(str(key))
        if key.partition < 0:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"partition {key.partition} is negative")
        self.writes += api_key == ApiKey.WRITE_SHARE_GROUP_STATE
        OPERATIONS[api_key](shard, key, given, done)

    def follow(self, before: MetadataImage, after: MetadataImage, *, may_lead: bool = True) -> None:
        """Coordinate the partitions that this node leads, and forget the states of deleted topics."""
        self.runtime.follow(before, after, may_lead=may_lead)
        if after.names_by_id is not before.names_by_id and not before.names_by_id.keys() <= after.names_by_id.keys():
            self._slices.add(self._in_each_shard(ShareStateShard.forget_deleted_topics))

    def close(self) -> None:
        self._is_closed = True
        for timer in self._timers.values():
            timer.cancel()
        self.runtime.close()

    def _repeat(self, interval_ms: int, work: Work) -> None:
        """Run `work` on all shards periodically. The interval counts from the end of the previous run."""

        def run() -> Iterator[None]:
            yield from self._in_each_shard(work)
            self._repeat(interval_ms, work)

        if not self._is_closed:
            clock = self._slices.clock
            self._timers[work] = clock.call_at(clock.monotonic_ms() + interval_ms, partial(self._slices.add, run()))

    def _in_each_shard(self, work: Work) -> Iterator[None]:
        for shard in list(self.runtime.machines.values()):
            yield from work(shard)
