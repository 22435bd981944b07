"""Keeps removed public names importable for outside code. `_aliases` redirects their old paths here; the broker uses none."""

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any
from uuid import UUID

from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.records import Record, read_records

from tinykraft.authorizer.port import SUPPORTED
from tinykraft.clock.port import Clock
from tinykraft.clock.slices import Steps, finish
from tinykraft.config import BrokerConfig
from tinykraft.config.security import SecurityProtocol
from tinykraft.log.decoding import RECORDS_PER_STEP, decompressed
from tinykraft.log.file_names import LOG, OFFSET_INDEX, TIME_INDEX
from tinykraft.log.partition_log import AppendInfo
from tinykraft.log.producer_recovery import rebuild_aborted_in_steps, recall_unreplicated_in_steps
from tinykraft.log.producer_state import ProducerState
from tinykraft.log.segment import Segment
from tinykraft.log.validation import CheckedBatch, ValidationRules, check_in_steps, only_batch
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.node.coordinator_log import NodeCoordinatorLog, offsets_topic
from tinykraft.replication.idle import IdleDetector
from tinykraft.replication.long_polls import LongPolls
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import Partition
from tinykraft.server.connections.connection import Connection
from tinykraft.server.metrics_listener import MetricsConnection
from tinykraft.server.services import Controller
from tinykraft.storage.port import Storage

NOT_APPENDED = -1  # Stood in for the offset of records that could not be appended.
PROTOCOLS = tuple(SecurityProtocol)
TOPIC_OPERATIONS, GROUP_OPERATIONS = SUPPORTED[ResourceType.TOPIC], SUPPORTED[ResourceType.GROUP]
CLUSTER_OPERATIONS = SUPPORTED[ResourceType.CLUSTER]  # Like the two above, a bit field of the valid ACL operations.
CONSUMER_GROUPS = "consumer groups of KIP-848 are switched off; raise group.version, or set group.protocol=classic"
SHARE_GROUPS = "share groups (KIP-932) are switched off; raise share.version, or use a consumer group"
SEGMENT_SUFFIXES = (LOG, OFFSET_INDEX, TIME_INDEX)
PRODUCER_EXPIRATION_CHECK_MS = 600_000  # The default of producer.id.expiration.check.interval.ms.
LATE_SHARE_MAX = 0.05  # The share of retention.ms by which a segment was kept longer, to save reading it.
CONNECTIONS = (Connection, MetricsConnection)  # The protocols in which a bug affects only one client.
BYTES_PER_RECORD = 8192  # For `paced`, this many bytes count as one record.
INT_BYTES, LONG_BYTES = 5, 10  # The longest varints of 32 and of 64 bits.
Appended = tuple[Partition, AppendInfo]  # Where a batch was appended.


class NodeOffsetsLog(NodeCoordinatorLog):
    """The `NodeCoordinatorLog` of `__consumer_offsets`, with the arguments of earlier releases."""

    def __init__(
        self, config: BrokerConfig, clock: Clock, metadata: MetadataPublisher, replicas: ReplicaManager, controller: Controller
    ) -> None:
        super().__init__(offsets_topic(config), config.node_id, metadata, replicas, controller)


class Lull(LongPolls):
    """`LongPolls` with an `IdleDetector` of its own, and one switch for both."""

    def __init__(self, clock: Clock) -> None:
        self._idle = IdleDetector(clock)
        super().__init__(clock, self._idle)

    @property
    def is_on(self) -> bool:
        return self._idle.is_on

    @is_on.setter
    def is_on(self, is_on: bool) -> None:
        self._idle.is_on = is_on

    @property
    def is_quiet(self) -> bool:
        return self._idle.is_idle

    def disturb(self) -> None:
        self._idle.note_activity()
        self.metadata_changed()

    def appended(self, topic: str) -> None:
        self._idle.note_activity()
        if topic == CONSUMER_OFFSETS:
            self.group_changed()


def topic_id_of(image: MetadataImage, name: str) -> UUID | None:
    topic = image.topics.get(name)
    return topic.topic_id if topic is not None else None


def rebuild_aborted(storage: Storage, directory: str, segments: list[Segment], doubtful: Collection[Segment]) -> bool:
    return finish(rebuild_aborted_in_steps(storage, directory, segments, doubtful))


def recall_unreplicated(storage: Storage, directory: str, segments: list[Segment], state: ProducerState, offset: int) -> None:
    finish(recall_unreplicated_in_steps(storage, directory, segments, state, offset))


Function = Callable[..., Any]


def decoded(batch: Buffer, header: BatchHeader) -> Steps[Iterator[tuple[Record, bool]]]:
    """Return an iterator of a batch's records, as `paced` yields them. In a large batch the values are views, not copies."""
    return paced(read_records((yield from decompressed(batch, header)), header))


def paced(records: Iterable[Record]) -> Iterator[tuple[Record, bool]]:
    """Yield (record, ends_step), where `ends_step` tells the caller to yield to the event loop."""
    cost = 0
    for record in records:
        cost += 1 + len(record.headers) + (len(record.key or b"") + len(record.value or b"")) // BYTES_PER_RECORD
        yield record, cost >= RECORDS_PER_STEP
        if cost >= RECORDS_PER_STEP:
            cost = 0


def check_ahead(buffer: Buffer, rules: ValidationRules, now_ms: int) -> Steps[CheckedBatch]:
    """Do as `check_in_steps`, but return a copy of a batch that can be stored as it is."""
    checked = yield from check_in_steps(buffer, rules, now_ms)
    if checked is None:
        header, batch = only_batch(buffer)
        checked = CheckedBatch(batch)
        checked.sent_codec = header.codec
    return checked
