"""Runs one state machine for each partition of an internal topic that this node leads, and finds the machine of a key.

The group and transaction coordinators are such machines, rebuilt by replaying their partition. A key is a group id or a
transactional id. Invariant: a machine serves only while this node leads its partition in the epoch in which it was loaded, and
only after all that it loaded is committed. Later changes go through `journal`. Source: ``CoordinatorRuntime``,
``CoordinatorLoaderImpl``.
"""

import logging
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from typing import Generic, TypeVar, cast

from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.types import partition_for_coordinator
from tinykraft_wire.record.batch import NO_PRODUCER_ID, BatchHeader, Buffer
from tinykraft_wire.record.builder import ControlType, control_type
from tinykraft_wire.record.records import Record, iter_records

from tinykraft.clock.slices import Slices
from tinykraft.coordinator.journal import Journal
from tinykraft.coordinator.ports import CoordinatorLog, StateMachine
from tinykraft.metadata.image import MetadataImage

log = logging.getLogger("tinykraft.coordinator")
# The backoff before a load is retried, for example when the disk had no room to create the partition.
LOAD_RETRY_MS = 1000
# How many records or batches are read in one step of background work.
RECORDS_PER_STEP = 50
M = TypeVar("M", bound=StateMachine)


# The result is cached, because every request needs it and the hash loops over each character.
@lru_cache(maxsize=128)
def partition_of(key: str, count: int) -> int:
    """Return the partition of a group id or transactional id, by Java's string hash, as Kafka does."""
    return partition_for_coordinator(key, count)


class CoordinatorRuntime(Generic[M]):
    """Runs a state machine for each partition that this node leads. `make_machine(journal)` creates an empty one."""

    def __init__(self, topic: CoordinatorLog, slices: Slices, make_machine: Callable[[Journal], M]) -> None:
        self.topic = topic
        # The loaded state machines, by partition. Other classes may only read this.
        self.machines: dict[int, M] = {}
        self._slices = slices  # Runs generators in the background, a few steps per event loop iteration.
        self._make_machine = make_machine
        # The journals of all state machines, loaded or still loading.
        self._journals: dict[int, Journal] = {}

    def leader_of(self, key: str) -> int:
        """Return the node that coordinates a key, or raise COORDINATOR_NOT_AVAILABLE. Creates the topic if it is missing."""
        count = self.topic.partition_count()
        if count == 0:
            self.topic.ensure_topic()
            raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        leader = self.topic.leader_id(partition_of(key, count))
        if leader < 0:
            raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        return leader

    def find(self, key: str) -> M:
        """The machine that keeps a key. Raises KafkaError if this node is not its coordinator, or is still loading."""
        count = self.topic.partition_count()
        return self.machine_at(partition_of(key, count) if count else -1)

    def machine_at(self, partition: int) -> M:
        """As `find`, by partition."""
        machine = self.machines.get(partition)
        if machine is None:
            raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS if self.loads(partition) else ErrorCode.NOT_COORDINATOR)
        return machine

    def all_machines(self) -> list[M]:
        """Return all state machines, loaded or still loading. This is safe to call from any thread."""
        return [cast("M", journal.machine) for journal in list(self._journals.values())]

    def loads(self, partition: int) -> bool:
        return partition in self._journals and partition not in self.machines

    @property
    def is_loading(self) -> bool:
        """Whether this node leads a partition that is not loaded yet, so that a listing would be incomplete."""
        return any(
            self.topic.is_leader(partition) and partition not in self.machines
            for partition in range(self.topic.partition_count())
        )

    def follow(self, before: MetadataImage, after: MetadataImage, *, may_lead: bool = True) -> None:
        """Apply a metadata change: load the partitions that this node leads in a new epoch, and drop those that it has lost."""
        old_topic, new_topic = before.topics.get(self.topic.name), after.topics.get(self.topic.name)
        if old_topic is new_topic:
            return
        if old_topic is None or new_topic is None or old_topic.topic_id != new_topic.topic_id:
            self.close()
            old_topic = None
        for index, partition in sorted(new_topic.partitions.items()) if new_topic is not None else ():
            earlier = old_topic.partitions.get(index) if old_topic is not None else None
            if earlier is not None and earlier.leader_epoch == partition.leader_epoch:
                continue
            if may_lead and self.topic.is_leader(index):
                self.on_elected(index, partition.leader_epoch)
            else:
                self.on_resigned(index)

    def on_elected(self, partition: int, epoch: int) -> None:
        """Load a partition in the background, because this node leads it in `epoch`."""
        self.on_resigned(partition)
        journal = Journal(self.topic, partition, epoch, self._slices.clock)
        journal.machine = machine = self._make_machine(journal)
        self._journals[partition] = journal
        self._slices.add(_while_open(journal, self._load(journal, machine)))

    def reload(self, partition: int) -> None:
        """Load a led partition again, because its log was closed: its high watermark is unknown, and nothing waits for it."""
        if partition in self._journals:
            self.on_elected(partition, self._journals[partition].epoch)

    def on_resigned(self, partition: int) -> None:
        """Unload a partition, because another node leads it or this one is stopping."""
        self.machines.pop(partition, None)
        journal = self._journals.pop(partition, None)
        if journal is not None:
            journal.close()
            journal.machine.on_unloaded()

    def close(self) -> None:
        for partition in list(self._journals):
            self.on_resigned(partition)

    def _load(self, journal: Journal, machine: M) -> Iterator[None]:
        try:
            yield from _replay_batches(journal, self.topic.read_batches(journal.partition))
        except KafkaError as error:
            log.warning("failed to load %s, will retry: %s", journal, error)
            journal.after(LOAD_RETRY_MS, lambda: self.on_elected(journal.partition, journal.epoch))
            return
        journal.on_commit(lambda: self._slices.add(_while_open(journal, self._activate(journal, machine))))

    def _activate(self, journal: Journal, machine: M) -> Iterator[None]:
        yield from machine.on_loaded()
        if journal.is_open:
            self.machines[journal.partition] = machine


def _replay_batches(journal: Journal, batches: Iterator[tuple[BatchHeader, Buffer]]) -> Iterator[None]:
    """Replay a log in steps. Markers whose records are gone, which may be most of a compacted log, are not even decoded."""
    in_transaction: set[int] = set()
    read = 0
    for header, batch in batches:
        records: Iterable[Record | None] = (None,)  # A skipped batch still counts as one unit of work.
        if not header.is_control:
            records = iter_records(batch, header) if header.records_count else records
            if header.is_transactional:
                in_transaction.add(header.producer_id)
        elif header.producer_id in in_transaction:
            in_transaction.remove(header.producer_id)
            records = iter_records(batch, header)
        for record in records:
            if record is not None:
                _replay(journal, header, record)
            read += 1
            if read % RECORDS_PER_STEP == 0:
                yield


def _replay(journal: Journal, header: BatchHeader, record: Record) -> None:
    if header.is_control:
        kind = control_type(record.key)
        if kind in (ControlType.COMMIT, ControlType.ABORT):
            journal.machine.replay_marker(header.producer_id, committed=kind == ControlType.COMMIT)
    elif record.key is not None:
        try:
            journal.machine.replay(record, header.producer_id if header.is_transactional else NO_PRODUCER_ID)
        except MalformedMessage as error:
            log.warning("skipped record %d of %s: %s", record.offset, journal, error)


def _while_open(journal: Journal, steps: Iterator[None]) -> Iterator[None]:
    while journal.is_open and next(steps, steps) is None:  # A step yields None; a finished iterator returns the default.
        yield
