"""A group whose partitions the coordinator assigns: members, epochs and the target assignment. Pure data, and its records.

Invariants: it changes only by `replay`, and its records may come in any order. The group epoch grows whenever the assignment has
to be computed anew; the assignment epoch says for which group epoch it was. Source: ``ModernGroup``, ``ModernGroupMember``.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from enum import IntEnum, StrEnum
from typing import Any, ClassVar, Generic, NamedTuple, TypeVar

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record, Struct

from tinykraft.coordinator.ports import KeyValue
from tinykraft.group.assignors import Assignment
from tinykraft.group.group import GroupType
from tinykraft.group.records import encode_record
from tinykraft.metadata.image import MetadataImage

# The member epochs with which a heartbeat joins and leaves.
JOIN_EPOCH, LEAVE_EPOCH = 0, -1
# Of a group without members or records, whose empty assignment is up to date.
FIRST_EPOCH = 1
NO_ASSIGNMENT: Assignment = {}


class MemberState(IntEnum):
    """With the numbers that records have for them."""

    STABLE = 0
    # It must confirm that it has given partitions up.
    UNREVOKED_PARTITIONS = 1
    # It waits for partitions that others have not given up.
    UNRELEASED_PARTITIONS = 2
    # Written by a later release.
    UNKNOWN = 127

    @classmethod
    def _missing_(cls, value: object) -> "MemberState":
        return cls.UNKNOWN


class Subscription(NamedTuple):
    """What a member asks for. An empty pattern is none."""

    names: frozenset[str]
    regex: str = ""


@dataclass(frozen=True, slots=True)
class ModernMember:
    """A member as its records describe it. A change makes a new one."""

    member_id: str
    epoch: int = JOIN_EPOCH
    previous_epoch: int = -1
    state: MemberState = MemberState.STABLE
    instance_id: str | None = None
    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    subscribed_topic_names: frozenset[str] = frozenset()

    @property
    def subscription(self) -> Subscription:
        return Subscription(self.subscribed_topic_names)

    def is_reconciled_to(self, assignment_epoch: int) -> bool:
        return self.state is MemberState.STABLE and self.epoch == assignment_epoch


class Schema(NamedTuple):
    """The classes of one type of record."""

    key: type[Record]
    value: type[Record]


class Schemas(NamedTuple):
    """The records of one type of group. Those that both types have differ in their numbers, not in their fields' names."""

    group: Schema
    member: Schema
    target_epoch: Schema
    target: Schema
    current: Schema
    # An element of `target.value.topic_partitions`.
    target_topic: type[Struct]
    others: tuple[Schema, ...] = ()

    def by_number(self, number: int) -> Schema:
        every = (self.current, self.target, self.member, self.group, self.target_epoch, *self.others)
        return next(schema for schema in every if number == schema.key.API_KEY)


M = TypeVar("M", bound=ModernMember)


class ModernGroup(ABC, Generic[M]):
    """The base of consumer groups and share groups: members, epochs and the target assignment.

    A subclass adds the rest of `Group`.
    """

    type: ClassVar[GroupType]
    SCHEMAS: ClassVar[Schemas]

    def __init__(self, group_id: str) -> None:
        self.group_id = group_id
        self.epoch = FIRST_EPOCH
        self.metadata_hash = 0
        self.assignment_epoch = FIRST_EPOCH
        # Wall time; 0 when it is not known.
        self.assigned_at_ms = 0
        self.members: dict[str, M] = {}
        self.targets: dict[str, Assignment] = {}
        # How many members have each. Mostly there is only one.
        self.subscriptions: Counter[Subscription] = Counter()
        self._subscribed_topics: frozenset[str] | None = None
        # Not stored: which change of the metadata `metadata_hash` was compared with, and whether an assignor runs.
        self.refreshed_at: int | None = None
        self.is_assigning = False

    @property
    @abstractmethod
    def state(self) -> StrEnum: ...

    @property
    def protocol_type(self) -> str:
        return self.type.value

    @property
    def is_empty(self) -> bool:
        return not self.members

    def member(self, member_id: str) -> M:
        """Raises KafkaError if there is none."""
        member = self.members.get(member_id)
        if member is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"Member {member_id} is not a member of group {self.group_id}.")
        return member

    # Subscriptions.

    def topics_of(self, subscription: Subscription) -> frozenset[str]:
        return subscription.names

    @property
    def subscribed_topics(self) -> frozenset[str]:
        if self._subscribed_topics is None:
            self._subscribed_topics = frozenset[str]().union(*map(self.topics_of, self.subscriptions))
        return self._subscribed_topics

    def existing_topics(self, subscriptions: Iterable[Subscription], image: MetadataImage) -> frozenset[str]:
        """A subscription costs no more than the cluster has topics, however many names its member has made up."""
        found: set[str] = set()
        for names in map(self.topics_of, subscriptions):
            found |= names.intersection(image.topics) if len(image.topics) < len(names) else image.topics.keys() & names
        return frozenset(found)

    def is_subscribed_to(self, topic: str) -> bool:
        return topic in self.subscribed_topics

    def subscriptions_after(self, leaving: Iterable[M], joining: Iterable[M] = ()) -> Collection[Subscription]:
        """What they will be when these members are replaced."""
        counts = self.subscriptions.copy()
        counts.subtract(member.subscription for member in leaving)
        counts.update(member.subscription for member in joining)
        return +counts

    # Replaying.

    def replay(self, key: Any, value: Any) -> None:
        """A decoded record; a `value` of None is a tombstone. That of the group itself is for the shard."""
        schemas = self.SCHEMAS
        if isinstance(key, schemas.group.key):
            self.epoch, self.metadata_hash = value.epoch, value.metadata_hash
        elif isinstance(key, schemas.target_epoch.key):
            self.assignment_epoch = FIRST_EPOCH if value is None else value.assignment_epoch
            self.assigned_at_ms = 0 if value is None else value.assignment_timestamp
        elif isinstance(key, schemas.target.key):
            self._replay_target(key, value)
        else:
            self._replay_own(key, value)

    def _replay_target(self, key: Any, value: Any) -> None:
        if value is None:
            self.targets.pop(key.member_id, None)
        else:
            topics = value.topic_partitions
            self.targets[key.member_id] = {one.topic_id: frozenset(one.partitions) for one in topics if one.partitions}

    @abstractmethod
    def _replay_own(self, key: Any, value: Any) -> None:
        """A member, its current assignment, or one of the `others`. Members change through `_put`."""

    def _put(self, member_id: str, member: M | None) -> None:
        """Add, replace or, with None, remove a member."""
        old = self.members.get(member_id)
        if member is None:
            self.members.pop(member_id, None)
        else:
            self.members[member_id] = member
        if old is not None and member is not None and old.subscription == member.subscription:
            return
        self._subscribed_topics = None
        if member is not None:
            self.subscriptions[member.subscription] += 1
        if old is not None:
            self.subscriptions[old.subscription] -= 1
            if not self.subscriptions[old.subscription]:
                del self.subscriptions[old.subscription]

    # Records.

    def record(self, schema: Schema, value: Record | None, **key: str) -> KeyValue:
        """`key` is what the key has besides the group's id."""
        return encode_record(schema.key(group_id=self.group_id, **key), value)

    @abstractmethod
    def member_record(self, member: M) -> KeyValue: ...

    def epoch_record(self, epoch: int, metadata_hash: int) -> KeyValue:
        schema = self.SCHEMAS.group
        return self.record(schema, schema.value(epoch=epoch, metadata_hash=metadata_hash))

    def target_epoch_record(self, epoch: int, now_ms: int) -> KeyValue:
        schema = self.SCHEMAS.target_epoch
        return self.record(schema, schema.value(assignment_epoch=epoch, assignment_timestamp=now_ms))

    def target_record(self, member_id: str, target: Assignment) -> KeyValue:
        schema, topic = self.SCHEMAS.target, self.SCHEMAS.target_topic
        topics = [topic(topic_id=topic_id, partitions=sorted(partitions)) for topic_id, partitions in sorted(target.items())]
        return self.record(schema, schema.value(topic_partitions=topics), member_id=member_id)

    def member_tombstones(self, member_id: str) -> list[KeyValue]:
        """Kafka refuses to load a partition that has them in another order."""
        schemas = self.SCHEMAS
        return [self.record(schema, None, member_id=member_id) for schema in (schemas.current, schemas.target, schemas.member)]

    def tombstones(self) -> list[KeyValue]:
        """In the order that Kafka demands: the members, the epoch of their targets, and the group last."""
        ids = dict.fromkeys([*self.members, *self.targets])
        records = [record for member_id in ids for record in self.member_tombstones(member_id)]
        records.append(self.record(self.SCHEMAS.target_epoch, None))
        return [*records, *self._other_tombstones(), self.record(self.SCHEMAS.group, None)]

    @abstractmethod
    def _other_tombstones(self) -> list[KeyValue]:
        """Those of the `others`."""

    def needless_records(self, subscriptions: Collection[Subscription]) -> list[KeyValue]:
        """The tombstones of what it need not keep once it has only these subscriptions."""
        return []
