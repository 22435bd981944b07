"""Defines the two interfaces that `CoordinatorRuntime` connects: a state machine, and the internal topic that stores it."""

from collections.abc import Callable, Iterator
from typing import Protocol

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.records import Record

from tinykraft.log.verification import VerificationGuard

# Key and value; a value of None is a tombstone.
KeyValue = tuple[bytes, bytes | None]
# A callback that gets the error code of the response, exactly once.
Done = Callable[[ErrorCode], None]


class StateMachine(Protocol):
    """The state of one partition. It is created when this node is elected, and dropped when the leader epoch ends."""

    def replay(self, record: Record, producer_id: int) -> None:
        """Apply a loaded or newly appended record, in log order. It has a key, and `producer_id` is -1 outside transactions.

        If this raises MalformedMessage during a load, the record is skipped with a warning.
        """

    def replay_marker(self, producer_id: int, *, committed: bool) -> None:
        """End a producer's transaction. A load skips the markers that have no records before them."""

    def on_loaded(self) -> Iterator[None]:
        """Set timers and resume work, in steps, once the log is replayed and committed. Requests wait for the last step."""

    def on_unloaded(self) -> None:
        """Fail the requests that wait for anything but the journal, which has closed, perhaps before the load ended."""


class CoordinatorLog(Protocol):
    """An internal topic as its coordinator sees it; the node implements it."""

    @property
    def name(self) -> str: ...

    def partition_count(self) -> int:
        """Return the number of partitions, or 0 while the topic does not exist."""

    def ensure_topic(self) -> None:
        """Request the creation of the topic, unless that is already under way."""

    def is_leader(self, partition: int) -> bool: ...

    def leader_id(self, partition: int) -> int:
        """Return the partition's leader, or -1 if it has none."""

    def leader_epoch(self, partition: int) -> int: ...

    def append(self, partition: int, epoch: int, batch: bytes, guard: VerificationGuard | None = None) -> int:
        """Append as the leader of `epoch`, and return the first offset. On failure, raise KafkaError with nothing written."""

    def uncommitted(self, partition: int) -> range:
        """The offsets from the high watermark to the end of the log."""

    def when_committed(self, partition: int, done: Done) -> None:
        """Call `done` once, when the partition's current records are committed, or that has failed or timed out."""

    def on_commit(self, partition: int, committed: Callable[[], None]) -> None:
        """Like `when_committed`, without a timeout. The callback is dropped if this node loses the leadership first."""

    def read_batches(self, partition: int) -> Iterator[tuple[BatchHeader, Buffer]]:
        """Every batch of the partition in order, committed or not. Raises KafkaError if it cannot be read now."""
