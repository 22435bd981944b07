"""Defines `Group`, the interface of classic, consumer (KIP-848) and share (KIP-932) groups, and the node services they use."""

from collections import Counter
from collections.abc import Callable
from enum import StrEnum
from typing import NamedTuple, Protocol

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequest

from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.coordinator.ports import KeyValue
from tinykraft.metadata.image import MetadataImage

# Error messages truncate an id to this length, since the id alone could reach the protocol's limit for a string.
SHOWN_CHARACTERS = 1000


class GroupType(StrEnum):
    """The types of groups, as ListGroups names them. All types share one namespace of ids."""

    CLASSIC = "classic"
    CONSUMER = "consumer"
    SHARE = "share"


class Surroundings(NamedTuple):
    """The parts of the node that a group coordinator uses. `image()` returns the newest metadata."""

    clock: Clock
    slices: Slices  # Runs background work in short steps, so that it does not block the event loop.
    randomness: Randomness
    config: BrokerConfig
    image: Callable[[], MetadataImage]
    rebalances: Counter[GroupType]  # For metrics: how often a group epoch was raised since the node started.


class Group(Protocol):
    """The interface that groups of every type offer to the coordinator. Each `check_*` raises KafkaError to reject a request."""

    @property
    def group_id(self) -> str: ...

    @property
    def type(self) -> GroupType: ...

    @property
    def protocol_type(self) -> str | None: ...

    @property
    def state(self) -> StrEnum: ...

    @property
    def is_empty(self) -> bool:
        """Whether the group may be deleted."""

    @property
    def may_expire(self) -> bool:
        """Whether the group expires once it has no offsets."""

    def is_subscribed_to(self, topic: str) -> bool: ...

    def check_commit(self, request: OffsetCommitRequest, version: int, *, transactional: bool) -> None: ...

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None: ...

    def check_offset_delete(self) -> None: ...

    def retention_start_ms(self, topic: str, value: OffsetCommitValue) -> int | None:
        """Return the time from which an offset's retention counts, or None while it does not expire."""

    def tombstones(self) -> list[KeyValue]:
        """Return the records that delete the group, but not its offsets."""


def not_found(group_id: str, wanted: GroupType | None = None) -> KafkaError:
    """The error for a group that does not exist, or with `wanted` for one of another type."""
    why = "not found" if wanted is None else f"is not a {wanted} group"
    return KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id[:SHOWN_CHARACTERS]} {why}.")
