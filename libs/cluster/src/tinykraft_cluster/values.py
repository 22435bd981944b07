"""The immutable values of a Kafka cluster's snapshot: `Cluster`, and its brokers, quorum, partitions, groups and transactions.

A field is None when it could not be read, such as the offsets of a partition whose leader did not respond.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

TopicPartition = tuple[str, int]
CLASSIC, CONSUMER, SHARE, STREAMS = "classic", "consumer", "share", "streams"  # Types of groups, as Kafka names them.
WITHOUT_MEMBERS = ("Empty", "Dead")  # The states of a group that has no members.
# The first two are states of the classic protocol, and the others of KIP-848's.
REBALANCING_STATES = ("PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling")
METADATA_LAG_MAX = 10  # A healthy follower of the quorum lacks at most this many metadata records, which are in flight.


@dataclass(frozen=True)
class Broker:
    """A registered broker and its address.

    - `fenced`: the controller has taken it out of service, usually because its heartbeats have stopped.
    - `answers`: it responded in time for this snapshot.
    - `hangs`: its request timed out. A broker whose process is dead refuses connections instead.
    - `rack`: its `broker.rack`, or None if it has none.
    """

    node_id: int
    host: str
    port: int
    fenced: bool
    answers: bool = False
    hangs: bool = False
    rack: str | None = None

    @property
    def alive(self) -> bool:
        """Whether it responds and is not fenced."""
        return self.answers and not self.fenced


@dataclass(frozen=True)
class Voter:
    """A controller in the metadata quorum. `lag` is the number of metadata records by which it is behind the leader.

    `directory_id` is in the form that Kafka's tools take. It is empty in a static quorum.
    """

    node_id: int
    log_end: int
    lag: int
    directory_id: str = ""


@dataclass(frozen=True)
class Quorum:
    """The metadata quorum (KRaft). `leader` is the node id of the active controller, and `epoch` rises with each election."""

    leader: int
    epoch: int
    voters: tuple[Voter, ...]


@dataclass(frozen=True)
class Partition:
    """A partition with its replicas, given as broker ids, and its offsets.

    - `leader`: None while the partition has no leader.
    - `isr`, `elr`: the in-sync replicas, and the eligible leader replicas (KIP-966).
    - `log_end`: the high watermark, which is the end of what consumers can read.
    - `last_stable`: the last stable offset, which is the end for consumers with `read_committed`.
    - `topic_id`: changes when the topic is deleted and created again.
    - `adding`, `removing`: those of `replicas` that a reassignment in progress adds and removes.
    """

    topic: str
    index: int
    leader: int | None
    leader_epoch: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    elr: tuple[int, ...] = ()
    log_start: int | None = None
    log_end: int | None = None
    topic_id: str = ""
    last_stable: int | None = None
    adding: tuple[int, ...] = ()
    removing: tuple[int, ...] = ()

    @property
    def is_moving(self) -> bool:
        """Whether a reassignment is in progress."""
        return bool(self.adding or self.removing)

    @property
    def held_back(self) -> int:
        """The number of offsets that `read_committed` consumers cannot read until an open transaction ends."""
        return 0 if self.last_stable is None or self.log_end is None else self.log_end - self.last_stable

    @property
    def in_sync(self) -> bool:
        """Whether it has a leader and every replica is in the ISR."""
        return self.leader is not None and len(self.isr) == len(self.replicas)


@dataclass(frozen=True)
class Member:
    """A consumer of a group, and the partitions that are assigned to it."""

    member_id: str
    client_id: str
    host: str
    assignment: tuple[TopicPartition, ...] = ()


@dataclass(frozen=True)
class Position:
    """The progress of a consumer group in one partition.

    - `committed`: the committed offset, or None before the first commit.
    - `member`, `host`: the member that the partition is assigned to, or None if it is unassigned.
    - `seconds_behind`: the age of the first uncommitted record, or None if it is unknown. `ages` says how it is found.
    - `skipped`: the number of transaction markers and aborted records between the committed offset and that record. They do not
      count as lag.
    - `acknowledged`: for a share group, whose `committed` is its start offset, the finished records after that. They are no lag.
    - `log_start`, `last_stable`: those of the partition.
    - `is_compacted`: the topic is known to be compacted. Its settings are read only if a group without members lags there.
    """

    group: str
    topic: str
    partition: int
    committed: int | None
    log_end: int | None
    member: str | None = None
    host: str | None = None
    seconds_behind: float | None = None
    skipped: int = 0
    # These describe the log and not the group's place in it, so comparisons ignore them.
    log_start: int | None = field(default=None, compare=False)
    last_stable: int | None = field(default=None, compare=False)
    is_compacted: bool = field(default=False, compare=False)
    acknowledged: int = 0

    @property
    def next_offset(self) -> int:
        """The offset of the record that the group has to finish next. Deleted records and markers are passed over."""
        return max(self.committed or 0, self.log_start or 0) + self.skipped

    @property
    def deleted_unread(self) -> int:
        """The number of offsets between the committed offset and the start of the log. They are part of `lag`."""
        return 0 if self.committed is None else max(0, (self.log_start or 0) - self.committed)

    @property
    def past_end(self) -> int:
        """By how much the committed offset exceeds the log end. A brief excess is normal, because the end is read first."""
        return 0 if self.committed is None or self.log_end is None else max(0, self.committed - self.log_end)

    @property
    def lag(self) -> int | None:
        """The number of records left to consume, or None if the committed offset or the log end is unknown.

        It is never negative, although the group may have committed after the log end was read.
        """
        if self.committed is None or self.log_end is None:
            return None
        return max(0, self.log_end - self.committed - self.skipped - self.acknowledged)


def total_lag(positions: Iterable[Position]) -> int | None:
    """Return the sum of the lags of the positions that have a committed offset.

    Return None if no position has one, or if one of their lags is unknown.
    """
    lags = [position.lag for position in positions if position.committed is not None]
    return None if not lags or None in lags else sum(lag or 0 for lag in lags)


class BlindSpot(StrEnum):
    """Why a snapshot may lack some of a group's members or positions."""

    HIDDEN_TOPIC = "hidden_topic"  # The group reads a topic that this client may not describe, and Kafka does not name it.
    ERROR = "error"  # The coordinator did not give the group's description or some of its offsets.


@dataclass(frozen=True)
class Group:
    """A group that reads topics. `type` is `classic`, `consumer` (KIP-848), `share` (KIP-932) or `streams` (KIP-1071).

    - `coordinator`: the id of the broker that coordinates the group.
    - `positions`: one for each partition that is assigned, has a committed offset, or belongs to a subscribed topic.
    - `epoch`: rises with each change of members or subscriptions. It is None for a classic group, because no API reports its
      generation.
    - `missing_topics`: the topics of its subscriptions and positions that do not exist, or that this client may not describe.
    - `subscribed_topics`: the sorted union of the members' subscriptions. It is None if there are no members, or if the
      subscription of one is unknown, as it is while a classic group rebalances.
    - `unseen_generation`: for a classic group without members, the latest generation whose members came and went between two
      snapshots of a `Watch`. It is None if no such visit is known.
    - `blind_spot`: why members or positions may be missing, or None.
    """

    group_id: str
    state: str
    coordinator: int
    members: tuple[Member, ...] = ()
    positions: tuple[Position, ...] = ()
    type: str = CLASSIC
    epoch: int | None = None
    missing_topics: tuple[str, ...] = ()
    subscribed_topics: tuple[str, ...] | None = None
    unseen_generation: int | None = None
    blind_spot: BlindSpot | None = None

    @property
    def member_count(self) -> int | None:
        """The number of members, or None if the broker did not describe them, e.g. because their topics are not authorized."""
        return len(self.members) if self.members or self.state in WITHOUT_MEMBERS else None


@dataclass(frozen=True)
class Transaction:
    """An open transaction: its `state` is Ongoing, or it is being committed or aborted.

    `began_ms` is a Unix time in milliseconds, by the coordinator's clock. Once the coordinator writes the markers, `partitions`
    lists only those that still lack theirs.
    """

    transactional_id: str
    state: str
    coordinator: int
    producer_id: int
    producer_epoch: int
    began_ms: int | None
    timeout_ms: int
    partitions: tuple[TopicPartition, ...] = ()


@dataclass(frozen=True, order=True)
class Denial:
    """A permission that this client lacks, such as `Denial("Read", "topic", "orders")`. The cluster has no name."""

    operation: str
    resource: str
    name: str = ""


@dataclass(frozen=True)
class Cluster:
    """One snapshot of a cluster.

    - `brokers`: by node id, including those that are down.
    - `quorum`: None if the active controller could not be queried.
    - `partitions`: by topic name and partition index.
    - `groups`, `share_groups`: the consumer groups and Streams groups, and the share groups, by group id.
    - `groups_complete`: False while a coordinator is loading or does not respond. Groups may then be missing.
    - `transactions`: the open transactions, by transactional id.
    - `transactions_complete`: False for the same reasons, and when a coordinator cannot list its transactions or has too many.
    - `denied`: what the brokers refused. They leave the topics and groups that a client may not describe out of their lists.
    - `failures`: an English sentence for each query that failed, with the broker and the reason. Denials are not repeated here.
    - `has_quorum`: False if the brokers have no API for the quorum, as with ZooKeeper. Then a `quorum` of None is no fault.
    """

    cluster_id: str = ""
    brokers: Mapping[int, Broker] = field(default_factory=dict)
    quorum: Quorum | None = None
    partitions: Mapping[TopicPartition, Partition] = field(default_factory=dict)
    groups: Mapping[str, Group] = field(default_factory=dict)
    groups_complete: bool = False
    transactions: Mapping[str, Transaction] = field(default_factory=dict)
    transactions_complete: bool = False
    share_groups: Mapping[str, Group] = field(default_factory=dict)
    denied: tuple[Denial, ...] = ()
    failures: tuple[str, ...] = ()
    has_quorum: bool = True

    @property
    def alive(self) -> tuple[int, ...]:
        """The ids of the brokers that are alive."""
        return tuple(sorted(node_id for node_id, broker in self.brokers.items() if broker.alive))

    @property
    def unfenced(self) -> tuple[int, ...]:
        """The ids of the brokers that the controller considers alive; they may be slow to respond."""
        return tuple(sorted(node_id for node_id, broker in self.brokers.items() if not broker.fenced))

    @property
    def lag_is_known(self) -> bool:
        """Whether every group has been read, and the log end of every partition in which one has a position."""
        positions = [position for group in self.groups.values() for position in group.positions]
        known = all(
            position.log_end is not None for position in positions if (position.topic, position.partition) in self.partitions
        )
        return self.groups_complete and known

    @property
    def controller(self) -> int | None:
        """The node id of the active controller, or None if it is unknown."""
        return None if self.quorum is None else self.quorum.leader

    @property
    def in_sync(self) -> bool:
        """Whether every partition is in sync. It is False when no partition is known."""
        return bool(self.partitions) and all(partition.in_sync for partition in self.partitions.values())
