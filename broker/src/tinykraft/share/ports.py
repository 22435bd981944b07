"""What the leader of a share partition stores, and the port through which it does so. Source: ``Persister``."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple, Protocol

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.types import UUID, uuid_to_base64

# A start offset, a count or an epoch that was never set.
UNSET = -1
# The widest window. Not even a larger batch of the log goes out beyond it: each record may need a range of its own when stored.
IN_FLIGHT_MAX = 10_000
# Of one write: those ranges, and one for the offsets without records behind them.
BATCHES_MAX = IN_FLIGHT_MAX + 1
# The stored count of finished records has 32 bits, and compaction can leave larger gaps.
COMPLETE_COUNT_MAX = 2**31 - 1


class SharePartitionKey(NamedTuple):
    """One partition of a topic, as one share group sees it."""

    group_id: str
    topic_id: UUID
    partition: int

    def __str__(self) -> str:
        """What FindCoordinator is asked, and whose hash chooses the partition of `__share_group_state`."""
        return f"{self.group_id}:{uuid_to_base64(self.topic_id)}:{self.partition}"


class StoredBatch(NamedTuple):
    """Offsets, both ends included, with one state: 0 available, 2 acknowledged or 4 archived."""

    first_offset: int
    last_offset: int
    delivery_state: int
    delivery_count: int


class ShareState(NamedTuple):
    """The stored state of a share partition, or a change to it."""

    # It rises when the state is made anew, as when an administrator moves the group.
    state_epoch: int
    leader_epoch: int
    # All before it is finished.
    start_offset: int
    # How many records from the start offset on are acknowledged or archived: they do not count as lag.
    delivery_complete_count: int
    # When read: sorted, without overlaps, none before the start offset. Nothing is known of the offsets between them.
    batches: Sequence[StoredBatch]


NO_STATE = ShareState(0, 0, UNSET, UNSET, ())
# With an error the state is `NO_STATE`.
OnState = Callable[[ErrorCode, ShareState], None]
TopicPartition = tuple[UUID, int]
Outcomes = dict[TopicPartition, tuple[ErrorCode, ShareState]]
OnCodes = Callable[[dict[TopicPartition, ErrorCode]], None]


class Persister(Protocol):
    """The share coordinator of each key, wherever it runs.

    `done` is called once, never before the call has returned, and not after the node has stopped. The calls for one key take
    effect and end in their order. What may pass is retried for some seconds, and then ends with COORDINATOR_NOT_AVAILABLE; such a
    write may have been stored all the same. Other errors: FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH, UNKNOWN_TOPIC_OR_PARTITION,
    and INVALID_REQUEST for a share partition that the group coordinator has not initialized, or has deleted.
    """

    def read(self, key: SharePartitionKey, leader_epoch: int, done: OnState) -> None:
        """The committed state. From then on leaders of earlier epochs are fenced."""

    def write(self, key: SharePartitionKey, change: ShareState, done: Callable[[ErrorCode], None]) -> None:
        """Add `change.batches` to the state. Where they overlap others, the higher delivery count wins, then the higher state.

        The start offset only rises; `UNSET` leaves it.
        """

    def summarize(self, group_id: str, partitions: Collection[TopicPartition], done: Callable[[Outcomes], None]) -> None:
        """The states without batches, each with the epoch of the last leader that has read it. This fences nobody."""

    def initialize(self, group_id: str, state_epoch: int, start_offsets: Mapping[TopicPartition, int], done: OnCodes) -> None:
        """Replace the states by empty ones that begin at these offsets."""
