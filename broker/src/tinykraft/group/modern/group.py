"""Holds the state that consumer and share groups have in common: members, epochs and the target assignment.

"Modern" means that the coordinator assigns the partitions (KIP-848, KIP-932). The state changes only when `replay` applies a
record of `__consumer_offsets`, in any order. The group epoch grows whenever the target assignment (which member should own what)
must be recomputed. The assignment epoch is the group epoch for which the target was last computed. Source: ``ModernGroup``,
``ModernGroupMember``.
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
# The epoch of a new group, whose empty assignment is up to date.
FIRST_EPOCH = 1
NO_ASSIGNMENT: Assignment = {}


class MemberState(IntEnum):
    """A member's reconciliation state, numbered as in the records."""

    STABLE = 0
    UNREVOKED_PARTITIONS = 1  # The member must confirm that it has revoked partitions.
    UNRELEASED_PARTITIONS = 2  # The member waits for partitions that others have not revoked yet.
    UNKNOWN = 127  # Any state that a later release has written and this one does not know.

    @classmethod
    def _missing_(cls, value: object) -> "MemberState":
        return cls.UNKNOWN


class Subscription(NamedTuple):
    """The topics that a member subscribes to. An empty `regex` means no pattern."""

    names: frozenset[str]
    regex: str = ""


@dataclass(frozen=True, slots=True)
class ModernMember:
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
    """The record types of one type of group. Consumer and share groups use different type numbers, but the same field names."""

    group: Schema  # The group epoch and the metadata hash.
    member: Schema  # A member's client details and subscription.
    target_epoch: Schema  # The assignment epoch.
    target: Schema  # A member's target assignment.
    current: Schema  # A member's epoch, and the partitions that it has now.
    target_topic: type[Struct]  # An element of `target.value.topic_partitions`.
    others: tuple[Schema, ...] = ()

    def by_number(self, number: int) -> Schema:
        every = (self.current, self.target, self.member, self.group, self.target_epoch, *self.others)
        return next(schema for schema in every if number == schema.key.API_KEY)  # API_KEY is the record's type number.


M = TypeVar("M", bound=ModernMember)


class ModernGroup(ABC, Generic[M]):
    """The base class of consumer groups and share groups. A subclass implements the rest of `Group`."""

    type: ClassVar[GroupType]
    SCHEMAS: ClassVar[Schemas]

    def __init__(self, group_id: str) -> None:
        self.group_id = group_id
        self.epoch = FIRST_EPOCH
        self.metadata_hash = 0  # A hash of the subscribed topics' ids, sizes and racks. A change raises the group epoch.
        self.assignment_epoch = FIRST_EPOCH
        self.assigned_at_ms = 0  # The wall time of the last assignment; 0 if it is not known.
        self.members: dict[str, M] = {}
        self.targets: dict[str, Assignment] = {}
        # The number of members with each subscription. Usually all have the same one.
        self.subscriptions: Counter[Subscription] = Counter()
        self._subscribed_topics: frozenset[str] | None = None
        # These are not stored: the metadata offset at which `metadata_hash` was last checked, and whether an assignor is running.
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
        member = self.members.get(member_id)
        if member is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"Member {member_id} is not a member of group {self.group_id}.")
        return member

    def topics_of(self, subscription: Subscription) -> frozenset[str]:
        return subscription.names

    @property
    def subscribed_topics(self) -> frozenset[str]:
        if self._subscribed_topics is None:
            self._subscribed_topics = frozenset[str]().union(*map(self.topics_of, self.subscriptions))
        return self._subscribed_topics

    def existing_topics(self, subscriptions: Iterable[Subscription], image: MetadataImage) -> frozenset[str]:
        """Return the subscribed topics that exist. The cost is bounded by the cluster's topics, however many names are listed."""
        found: set[str] = set()
        for names in map(self.topics_of, subscriptions):
            found |= names.intersection(image.topics) if len(image.topics) < len(names) else image.topics.keys() & names
        return frozenset(found)

    def is_subscribed_to(self, topic: str) -> bool:
        return topic in self.subscribed_topics

    def subscriptions_after(self, leaving: Iterable[M], joining: Iterable[M] = ()) -> Collection[Subscription]:
        """Return the subscriptions that the group has after these members leave and join."""
        counts = self.subscriptions.copy()
        counts.subtract(member.subscription for member in leaving)
        counts.update(member.subscription for member in joining)
        return +counts  # Unary plus drops the subscriptions whose count has fallen to zero.

    def replay(self, key: Any, value: Any) -> None:
        """Apply a decoded record; a `value` of None is a tombstone. The caller handles the group's own tombstone."""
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
            self.targets[key.member_id] = {topic.topic_id: frozenset(topic.partitions) for topic in topics if topic.partitions}

    @abstractmethod
    def _replay_own(self, key: Any, value: Any) -> None:
        """Apply the record of a member, of its current assignment, or of one of the `others`. Members change through `_put`."""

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

    def record(self, schema: Schema, value: Record | None, **key: str) -> KeyValue:
        """Encode a record. `key` has the fields of its key other than the group id."""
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
        """Return the records that delete a member. Kafka refuses to load a partition that has them in another order."""
        schemas = self.SCHEMAS
        return [self.record(schema, None, member_id=member_id) for schema in (schemas.current, schemas.target, schemas.member)]

    def tombstones(self) -> list[KeyValue]:
        """Return the records that delete the group, in the order that Kafka requires: members, target epoch, and group."""
        ids = dict.fromkeys([*self.members, *self.targets])
        records = [record for member_id in ids for record in self.member_tombstones(member_id)]
        records.append(self.record(self.SCHEMAS.target_epoch, None))
        return [*records, *self._other_tombstones(), self.record(self.SCHEMAS.group, None)]

    @abstractmethod
    def _other_tombstones(self) -> list[KeyValue]:
        """Return the tombstones for the record types in `SCHEMAS.others`."""

    def needless_records(self, subscriptions: Collection[Subscription]) -> list[KeyValue]:
        """Return tombstones for the records that become obsolete once the group has only these subscriptions."""
        return []
