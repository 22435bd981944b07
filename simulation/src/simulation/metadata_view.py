"""Replays the committed records of `__cluster_metadata` without the broker's state machine, for the simulation's checks.

It keeps only leaders and epochs, replicas, ISRs, ELRs (eligible leader replicas, KIP-966), fenced brokers and settings.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from uuid import UUID

from tinykraft.metadata.records import decode_record
from tinykraft.metadata.topic_names import TRANSACTION_STATE
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.metadata_records import (
    BrokerRegistrationChangeRecord,
    ConfigRecord,
    PartitionChangeRecord,
    PartitionRecord,
    RegisterBrokerRecord,
    RemoveTopicRecord,
    TopicRecord,
    UnregisterBrokerRecord,
)

from simulation.disk_view import OFFSETS_TOPIC, PartitionKey

NOBODY = -1  # the leader id of a partition without a leader
NO_LEADER_CHANGE = -2  # the leader id in a PartitionChangeRecord that keeps the leader
FENCED, UNFENCED = 1, -1  # the values of `fenced` in a BrokerRegistrationChangeRecord; 0 means no change


@dataclass
class PartitionView:
    """One partition in the committed metadata."""

    topic: str
    leader: int
    leader_epoch: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    elr: tuple[int, ...] = ()
    since_ms: int = 0  # when this leader epoch began, by the clock of the simulation
    # The replicas that a reassignment in progress adds and removes.
    adding: tuple[int, ...] = ()
    removing: tuple[int, ...] = ()

    @property
    def is_moving(self) -> bool:
        return bool(self.adding or self.removing)


@dataclass
class BrokerView:
    """One broker in the committed metadata."""

    epoch: int
    fenced: bool = True
    leaving: bool = False  # in a controlled shutdown
    fenced_in: int = 0  # the epoch of the quorum in which it was fenced last
    times_fenced: int = 0
    cordoned: bool = False  # closed to new replicas


@dataclass
class MetadataView:
    """The committed metadata, replayed from its records without the broker's code."""

    topics: dict[UUID, str] = field(default_factory=dict)
    partitions: dict[PartitionKey, PartitionView] = field(default_factory=dict)
    brokers: dict[int, BrokerView] = field(default_factory=dict)
    event_counts: Counter[str] = field(default_factory=Counter)
    joined: set[PartitionKey] = field(default_factory=set)  # partitions whose ISR has gained a member since the last check
    fenced: list[int] = field(default_factory=list)  # brokers fenced since the last check
    quorum_epoch: int = 0  # the latest epoch of the quorum that is known to have a leader, committed or not
    _changing_brokers: set[int] = field(default_factory=set)  # brokers whose registration the current batch changes
    # Called with a partition's state before and after each of its records; a new one has no state before.
    on_partition: Callable[[PartitionKey, PartitionView | None, PartitionView], None] = lambda key, before, after: None
    # By the type and name of a resource, and the name of the setting.
    settings: dict[tuple[int, str, str], str] = field(default_factory=dict)

    def apply(self, values: Sequence[bytes], now_ms: int) -> None:
        """Apply the record values of one batch."""
        records = [decode_record(value) for value in values]
        # A batch removes a broker from the ISRs before it fences the broker, so `_change` has to know these brokers in advance.
        self._changing_brokers = {
            record.broker_id
            for record in records
            if isinstance(record, BrokerRegistrationChangeRecord | RegisterBrokerRecord | UnregisterBrokerRecord)
        }
        for record in records:
            self._apply(record, now_ms)

    def _apply(self, record: Record, now_ms: int) -> None:
        if isinstance(record, PartitionChangeRecord):
            key = (record.topic_id, record.partition_id)
            before = replace(self.partitions[key])
            self._change(record, now_ms)
            self.on_partition(key, before, self.partitions[key])
        elif isinstance(record, PartitionRecord):
            key = (record.topic_id, record.partition_id)
            topic = self.topics[record.topic_id]
            partition = PartitionView(topic, record.leader, record.leader_epoch, tuple(record.replicas), tuple(record.isr))
            partition.since_ms = now_ms
            self.partitions[key] = partition
            self.on_partition(key, None, partition)
        elif isinstance(record, TopicRecord):
            self.topics[record.topic_id] = record.name
        elif isinstance(record, RemoveTopicRecord):
            del self.topics[record.topic_id]
            for key in [key for key in self.partitions if key[0] == record.topic_id]:
                del self.partitions[key]
        elif isinstance(record, RegisterBrokerRecord):
            self.brokers[record.broker_id] = BrokerView(record.broker_epoch, record.fenced, record.in_controlled_shutdown)
        elif isinstance(record, BrokerRegistrationChangeRecord):
            self._change_broker(record)
        elif isinstance(record, UnregisterBrokerRecord):
            self.brokers.pop(record.broker_id, None)
        elif isinstance(record, ConfigRecord):
            self._configure((record.resource_type, record.resource_name, record.name), record.value)

    def _configure(self, setting: tuple[int, str, str], value: str | None) -> None:
        if value is None:
            self.settings.pop(setting, None)
        else:
            self.settings[setting] = value

    def _change_broker(self, record: BrokerRegistrationChangeRecord) -> None:
        broker = self.brokers[record.broker_id]
        if record.fenced == FENCED and not broker.fenced:
            self.event_counts["broker fenced"] += 1
            self.fenced.append(record.broker_id)
            broker.times_fenced += 1
        broker.fenced = {FENCED: True, UNFENCED: False}.get(record.fenced, broker.fenced)
        broker.leaving = broker.leaving or record.in_controlled_shutdown == 1
        if record.cordoned_log_dirs is not None:
            broker.cordoned = bool(record.cordoned_log_dirs)

    def _change(self, record: PartitionChangeRecord, now_ms: int) -> None:
        """Count the election or ISR change in a record, and then apply the record. Its fields are None where nothing changes."""
        partition = self.partitions[record.topic_id, record.partition_id]
        isr = partition.isr if record.isr is None else tuple(record.isr)
        if record.leader not in (NO_LEADER_CHANGE, partition.leader) and record.leader != NOBODY:
            self._elected(partition, record.leader)
        elif record.leader == NO_LEADER_CHANGE and partition.leader in isr:  # the leader stays
            lost = set(partition.isr) - set(isr) - self._changing_brokers
            # Count only a leader's removal of a lagging follower, not the controller's removal of a fenced or stopping broker.
            if any(
                node_id in self.brokers and not self.brokers[node_id].fenced and not self.brokers[node_id].leaving
                for node_id in lost
            ):
                self.event_counts["ISR shrink"] += 1
            if set(isr) - set(partition.isr):
                self.event_counts["ISR expand"] += 1
        if set(isr) - set(partition.isr):
            self.joined.add((record.topic_id, record.partition_id))
        partition.isr = isr
        if record.replicas is not None:
            partition.replicas = tuple(record.replicas)
        if record.adding_replicas is not None:
            partition.adding = tuple(record.adding_replicas)
        if record.removing_replicas is not None:
            partition.removing = tuple(record.removing_replicas)
        if record.eligible_leader_replicas is not None:
            partition.elr = tuple(record.eligible_leader_replicas)
        if record.leader != NO_LEADER_CHANGE:
            partition.leader = record.leader
            partition.leader_epoch += 1
            partition.since_ms = now_ms

    def _elected(self, partition: PartitionView, leader: int) -> None:  # counts an election by its type
        self.event_counts["election"] += 1
        if leader in partition.isr:
            pass  # an ordinary election has no count of its own
        elif leader in partition.elr:
            self.event_counts["election from the ELR"] += 1
        else:
            self.event_counts["unclean election"] += 1
        if partition.topic == OFFSETS_TOPIC:
            self.event_counts["coordinator move"] += 1
        elif partition.topic == TRANSACTION_STATE:
            self.event_counts["transaction coordinator move"] += 1
