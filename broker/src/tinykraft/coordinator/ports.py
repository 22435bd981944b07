"""What the runtime of a coordinator stands between: a state machine above it, and the partitions of an internal topic below."""

from collections.abc import Callable, Iterator
from typing import Protocol

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.records import Record

from tinykraft.log.verification import VerificationGuard

# Key and value; a value of None is a tombstone.
KeyValue = tuple[bytes, bytes | None]
# Gets the error code of the response, exactly once.
Done = Callable[[ErrorCode], None]


class StateMachine(Protocol):
    """The state of one partition. It is made when this node is elected, and dropped when the leader epoch ends."""

    def replay(self, record: Record, producer_id: int) -> None:
        """Apply a record, loaded or just appended, in log order. It has a key. `producer_id` is -1 outside transactions.

        MalformedMessage skips a loaded record with a warning.
        """

    def replay_marker(self, producer_id: int, *, committed: bool) -> None:
        """The transaction of a producer has ended. A load leaves out markers that have no records before them."""

    def on_loaded(self) -> Iterator[None]:
        """The whole log is replayed and committed: set timers and resume work, in steps. Requests come after the last step."""

    def on_unloaded(self) -> None:
        """The journal is closed, perhaps before the load has ended: answer what waits for anything but the journal."""


class CoordinatorLog(Protocol):
    """An internal topic as its coordinator sees it; the node implements it."""

    @property
    def name(self) -> str: ...

    def partition_count(self) -> int:
        """0 while the topic does not exist."""

    def ensure_topic(self) -> None:
        """Ask for the topic to be made; harmless when it is being made already."""

    def is_leader(self, partition: int) -> bool: ...

    def leader_id(self, partition: int) -> int:
        """-1 when nobody leads it."""

    def leader_epoch(self, partition: int) -> int: ...

    def append(self, partition: int, epoch: int, batch: bytes, guard: VerificationGuard | None = None) -> int:
        """Append as the leader of `epoch`; the offset of the first record.

        Raises KafkaError, with nothing written, if that fails.
        """

    def uncommitted(self, partition: int) -> range:
        """The offsets from the high watermark to the end of the log."""

    def when_committed(self, partition: int, done: Done) -> None:
        """Call `done` once: when all that the partition has now is committed, that has failed, or it took too long."""

    def on_commit(self, partition: int, committed: Callable[[], None]) -> None:
        """As `when_committed` without a time-out. Never called when this node stops to lead before."""

    def read_batches(self, partition: int) -> Iterator[tuple[BatchHeader, Buffer]]:
        """Every batch of the partition in order, committed or not. Raises KafkaError if it cannot be read now."""
