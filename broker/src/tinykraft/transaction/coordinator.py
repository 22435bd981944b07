"""Runs a node's transaction coordinator: routes each transactional id to its shard, and runs the shards' background work.

A shard is the state machine of one partition of `__transaction_state` that this node leads (`runtime.machines` has them all).
Background work is a generator, which `Slices` advances in short steps between requests. The shards' code is imported and the
timers start only when the first shard is created, so a node without transactions pays nothing.
"""

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.clock.grace_period import GracePeriod
from tinykraft.clock.port import Timer
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.coordinator.journal import Journal
from tinykraft.coordinator.ports import CoordinatorLog
from tinykraft.coordinator.runtime import CoordinatorRuntime
from tinykraft.metadata.image import MetadataImage
from tinykraft.transaction.ports import Node

if TYPE_CHECKING:
    from tinykraft.transaction.shard import TransactionShard

Work = Callable[["TransactionShard"], Iterator[None]]


class TransactionCoordinator:
    def __init__(self, config: BrokerConfig, topic: CoordinatorLog, slices: Slices, node: Node) -> None:
        self.runtime = CoordinatorRuntime(topic, slices, self._make_shard)
        self.metrics = node.figures
        self._config = config
        self._slices = slices
        self._node = node
        self._timers: dict[Work, Timer] = {}
        self._grace_period = GracePeriod(slices.clock)
        self._is_closed = False
        # Counts the metadata changes that started `_hurry_markers`, so that an older run stops when a newer one has begun.
        self._changes = 0

    def leader_of(self, transactional_id: str) -> int:
        """Return the node that coordinates an id, or raise COORDINATOR_NOT_AVAILABLE. Creates the topic if it is missing."""
        return self.runtime.leader_of(transactional_id)

    def find(self, transactional_id: str) -> "TransactionShard":
        """Return an id's shard. Raises KafkaError if the id is empty, or this node is not its coordinator or is loading."""
        if not transactional_id:
            raise KafkaError(ErrorCode.INVALID_REQUEST)
        return self.runtime.find(transactional_id)

    def follow(self, before: MetadataImage, after: MetadataImage, *, may_lead: bool = True) -> None:
        """Apply a metadata change: load or unload shards, and retry unsent commit and abort markers, whose leaders may be new."""
        self.runtime.follow(before, after, may_lead=may_lead)
        if after.topics is not before.topics and any(shard.endings for shard in self.runtime.machines.values()):
            self._changes += 1
            self._slices.add(self._hurry_markers(self._changes))

    def close(self) -> None:
        self._is_closed = True
        for timer in self._timers.values():
            timer.cancel()
        self.runtime.close()

    def _make_shard(self, journal: Journal) -> "TransactionShard":
        from tinykraft.transaction.shard import TransactionShard  # noqa: PLC0415 - loaded only when needed

        if not self._timers:
            self._repeat(
                self._config.transaction_abort_timed_out_transaction_cleanup_interval_ms, TransactionShard.abort_timed_out
            )
            self._repeat(self._config.transaction_remove_expired_transaction_cleanup_interval_ms, self._expire_idle)
        return TransactionShard(self._node, journal)

    def _expire_idle(self, shard: "TransactionShard") -> Iterator[None]:
        if not self._grace_period.applies(self._config.transaction_remove_expired_transaction_cleanup_interval_ms):
            yield from shard.expire_idle(self._node.clock.wall_ms() - self._config.transactional_id_expiration_ms)

    def _hurry_markers(self, change: int) -> Iterator[None]:
        for _ in self._in_each_shard(lambda shard: shard.hurry_markers()):
            yield
            if change != self._changes:
                return

    def _repeat(self, interval_ms: int, work: Work) -> None:
        """Run `work` at an interval after its last run. The timer is per node, so that elections do not postpone it."""

        def run() -> Iterator[None]:
            yield from self._in_each_shard(work)
            self._repeat(interval_ms, work)

        if not self._is_closed:
            clock = self._node.clock
            self._timers[work] = clock.call_at(clock.monotonic_ms() + interval_ms, partial(self._slices.add, run()))

    def _in_each_shard(self, work: Work) -> Iterator[None]:
        for shard in list(self.runtime.machines.values()):
            yield from work(shard)
            if shard.transactions:  # An empty shard took no time, so the step need not end.
                yield
