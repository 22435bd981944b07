"""Defines the stored state of a share partition, and `Persister`, through which its leader stores it, as in Kafka (KIP-932).

A share partition is one topic partition as one share group consumes it, record by record. Its offsets "in flight" run from the
first unfinished record to the last one handed out. A record is finished once it is acknowledged or archived (given up).
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple, Protocol

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.types import UUID, uuid_to_base64

UNSET = -1  # a start offset, a count or an epoch that was never set
# The most offsets in flight. It also cuts off a larger record batch, since each record may need its own `StoredBatch`.
IN_FLIGHT_MAX = 10_000
# The most ranges in one write: one for each offset in flight, and one for the gap after them.
BATCHES_MAX = IN_FLIGHT_MAX + 1
# The stored count of finished records has 32 bits, and compaction can leave larger gaps.
COMPLETE_COUNT_MAX = 2**31 - 1


class SharePartitionKey(NamedTuple):
    group_id: str
    topic_id: UUID
    partition: int

    def __str__(self) -> str:
        """Return the FindCoordinator key, whose hash selects the partition of `__share_group_state`."""
        return f"{self.group_id}:{uuid_to_base64(self.topic_id)}:{self.partition}"


class StoredBatch(NamedTuple):
    """An inclusive range of offsets with one state: 0 available, 2 acknowledged or 4 archived."""

    first_offset: int
    last_offset: int
    delivery_state: int
    delivery_count: int


class ShareState(NamedTuple):
    """The stored state of a share partition, or a change to it."""

    # This grows when the state is initialized again, as when an administrator resets the group's offsets.
    state_epoch: int
    leader_epoch: int
    start_offset: int  # all records before this offset are finished
    # How many records from the start offset on are acknowledged or archived: they do not count as lag.
    delivery_complete_count: int
    # In a state that was read, these are sorted, disjoint and not before the start offset. Gaps between them have no state.
    batches: Sequence[StoredBatch]


NO_STATE = ShareState(0, 0, UNSET, UNSET, ())
OnState = Callable[[ErrorCode, ShareState], None]  # with an error, the state is `NO_STATE`
TopicPartition = tuple[UUID, int]
Outcomes = dict[TopicPartition, tuple[ErrorCode, ShareState]]
OnCodes = Callable[[dict[TopicPartition, ErrorCode]], None]


class Persister(Protocol):
    """The interface to the share coordinator of each key, wherever it runs.

    `done` is called once, never before the call has returned, and not after the node has stopped. The calls for one key take
    effect and complete in order. Transient errors are retried for some seconds, and then end with COORDINATOR_NOT_AVAILABLE; such
    a write may still have been stored. Other errors are FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH, UNKNOWN_TOPIC_OR_PARTITION, and
    INVALID_REQUEST for a share partition that the group coordinator has not initialized, or has deleted.
    """

    def read(self, key: SharePartitionKey, leader_epoch: int, done: OnState) -> None:
        """Read the committed state, and fence the leaders of earlier epochs."""

    def write(self, key: SharePartitionKey, change: ShareState, done: Callable[[ErrorCode], None]) -> None:
        """Add `change.batches` to the state. Where they overlap others, the higher delivery count wins, then the higher state.

        The start offset only rises; `UNSET` leaves it unchanged.
        """

    def summarize(self, group_id: str, partitions: Collection[TopicPartition], done: Callable[[Outcomes], None]) -> None:
        """Read the states without batches, each with the epoch of the last leader that read it. This fences nobody."""

    def initialize(self, group_id: str, state_epoch: int, start_offsets: Mapping[TopicPartition, int], done: OnCodes) -> None:
        """Replace the states by empty ones that begin at these offsets."""
