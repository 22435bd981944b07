"""A cluster at a moment: brokers, quorum, partitions, groups, transactions. Immutable, and without a word on how it was read.

None stands for what could not be read, such as the offsets of a partition whose leader did not answer.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

TopicPartition = tuple[str, int]
# Types of groups, as Kafka names them.
CLASSIC, CONSUMER, SHARE = "classic", "consumer", "share"
# States of a group.
WITHOUT_MEMBERS = ("Empty", "Dead")
# A controller that follows has all of the metadata but for what is on its way.
METADATA_LAG_MAX = 10


@dataclass(frozen=True)
class Broker:
    """`fenced`: the controller does not receive its heartbeats. `answers`: it answered this look in time.

    `hangs`: it is silent, while a broker that is down refuses connections.
    """

    node_id: int
    host: str
    port: int
    fenced: bool
    answers: bool = False
    hangs: bool = False

    @property
    def alive(self) -> bool:
        return self.answers and not self.fenced


@dataclass(frozen=True)
class Voter:
    """A controller; `lag` is how many metadata records the leader has that it lacks."""

    node_id: int
    log_end: int
    lag: int


@dataclass(frozen=True)
class Quorum:
    """The controllers; the leader is the active one."""

    leader: int
    epoch: int
    voters: tuple[Voter, ...]


@dataclass(frozen=True)
class Partition:
    """`log_end` is the high watermark: the end of what consumers can read. `elr` are the eligible leader replicas (KIP-966).

    `topic_id` is another one when a topic was deleted and created again. `last_stable` is the last stable offset: the end for
    consumers with read_committed.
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

    @property
    def held_back(self) -> int:
        """How many offsets wait for the end of an open transaction."""
        return 0 if self.last_stable is None or self.log_end is None else self.log_end - self.last_stable

    @property
    def in_sync(self) -> bool:
        """It has a leader, and every replica is in the ISR."""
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
    """How far a group is in one partition. `committed` is None before the first commit, `member` when nobody is assigned.

    `seconds_behind` is the age of the first uncommitted record. `skipped` counts the markers and aborted records between the
    committed offset and that record: they are no lag.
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

    @property
    def lag(self) -> int | None:
        """None when one of the two is not known. The group may have committed since the end was read."""
        return None if self.committed is None or self.log_end is None else max(0, self.log_end - self.committed - self.skipped)


def total_lag(positions: Iterable[Position]) -> int | None:
    """In records, of the partitions with a commit; None when there is none, or one of these lags is not known."""
    lags = [one.lag for one in positions if one.committed is not None]
    return None if not lags or None in lags else sum(lag or 0 for lag in lags)


@dataclass(frozen=True)
class Group:
    """A group, with a position for each partition that is committed or assigned; a share group has none.

    `epoch` rises with each change of members or subscriptions. No API tells the generation of a classic group.
    """

    group_id: str
    state: str
    coordinator: int
    members: tuple[Member, ...] = ()
    positions: tuple[Position, ...] = ()
    type: str = CLASSIC
    epoch: int | None = None

    @property
    def member_count(self) -> int | None:
        """None when it has members that are not described, as to a client that may not see their topics."""
        return len(self.members) if self.members or self.state in WITHOUT_MEMBERS else None


@dataclass(frozen=True)
class Transaction:
    """An open transaction: Ongoing, or about to end. `began_ms` is in milliseconds since the epoch, by its coordinator's clock.

    Once its markers are being written, `partitions` has only those that still lack theirs.
    """

    transactional_id: str
    state: str
    coordinator: int
    producer_id: int
    producer_epoch: int
    began_ms: int | None
    timeout_ms: int
    partitions: tuple[TopicPartition, ...] = ()


@dataclass(frozen=True)
class Cluster:
    """One look. `groups_complete` is False while a coordinator does not answer or loads: groups may be missing then.

    `transactions` are the open ones. `transactions_complete` is False for the same reasons, and when a coordinator cannot list
    them or has too many. `groups` are those with committed offsets, classic or not; `share_groups` are apart from them.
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

    @property
    def alive(self) -> tuple[int, ...]:
        """The ids of the brokers that are alive."""
        return tuple(sorted(node_id for node_id, broker in self.brokers.items() if broker.alive))

    @property
    def unfenced(self) -> tuple[int, ...]:
        """The ids of the brokers that the controller considers alive; they may be slow to answer."""
        return tuple(sorted(node_id for node_id, broker in self.brokers.items() if not broker.fenced))

    @property
    def lag_is_known(self) -> bool:
        """Whether every group has been read, and the log end of every partition in which one has a position."""
        positions = [position for group in self.groups.values() for position in group.positions]
        known = all(one.log_end is not None for one in positions if (one.topic, one.partition) in self.partitions)
        return self.groups_complete and known

    @property
    def controller(self) -> int | None:
        """The node whose controller is active."""
        return None if self.quorum is None else self.quorum.leader

    @property
    def in_sync(self) -> bool:
        """Every partition is; False when no partition is known."""
        return bool(self.partitions) and all(partition.in_sync for partition in self.partitions.values())
