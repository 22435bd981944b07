"""The interface between a consumer, its projection and the store of its positions, and the errors that such a store raises.

A position is the offset of the next record to apply in a partition. It is stored with the effects of the records, and is changed
by compare-and-set, so a consumer with an outdated position cannot apply a record twice or skip one.
"""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple, Protocol, runtime_checkable

from servicekit.consuming.last_records import LastRecord
from servicekit.envelope import Envelope

if TYPE_CHECKING:
    from confluent_kafka import Message

Partition = tuple[str, int]
"""A topic's name and the number of one of its partitions."""


@dataclass(frozen=True, slots=True)
class Step:
    """A compare-and-set of one partition's position, from `expected` to `next`.

    `is_repeated` marks the replay of a dead letter. The consumer has already passed that record, so the position is neither
    checked nor changed. `is_restated` marks a record that only repeats the publisher's current state. The store announces such a
    record to live pages only if it changes something. `event` describes the record in that announcement. `last_record` is for the
    stores of servicekit, which keep it to notice a log that has changed while the consumer was stopped.
    """

    topic: str
    partition: int
    expected: int
    next: int
    is_repeated: bool = False
    is_restated: bool = False
    event: Mapping[str, str] | None = None
    last_record: LastRecord | None = field(default=None, compare=False, repr=False)


def step_to(partition: Partition, position: int, last: LastRecord | None, to: "Message | int") -> Step:
    """Return the step from `position`, whose last record is `last`, past the record `to`, or to that offset over no record."""
    last = last or LastRecord.unread(position)
    last = last._replace(position=to) if isinstance(to, int) else last.after(to)
    return Step(*partition, position, last.position, last_record=last)


class Positions(Protocol):
    """The positions of a projection (read model). They share a store with its data, so that both change in one transaction.

    Every method raises DependencyDown if the store is not available.
    """

    def adopt(self) -> None:
        """Prepare the store, each time before the consumer joins its group. Raises NewerShape if a newer release has built it."""

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """Return the positions of these partitions, after storing 0 for those that have none."""

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        """Return the positions of these partitions without writing anything, with None for those that have none."""

    def skip(self, step: Step) -> None:
        """Advance the position without any other effect. Raises PositionMoved if `step.expected` is not the stored one."""

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """Record that the consumer has read these partitions to their end. A store may ignore this."""


class Projection(Protocol):
    """What a `GroupConsumer` applies events to. Implement it to keep the effects of events in a store of your own."""

    @property
    def store(self) -> Positions:
        """The store of the projection's positions."""

    types: Container[str]  # Events of other types are skipped, whatever their contents.

    def apply(self, step: Step, envelope: Envelope) -> None:
        """Apply the event, and move the position from `step.expected` to `step.next`, in one transaction.

        Raises PositionMoved if another position is stored, and DependencyDown if the store is not available. Any other exception
        counts as a failure of this event, which the consumer retries.
        """


class Progress(NamedTuple):
    """A consumer's position, the partition's end offset as of the last fetch, and whether the consumer has just caught up."""

    position: int
    end: int
    is_at_end: bool


@runtime_checkable
class KeepsProgress(Protocol):
    """An optional interface of a store that wants to know the consumer's lag."""

    def note_progress(self, progress: Mapping[Partition, Progress]) -> None:
        """Receive the progress in all assigned partitions, about once a second. Raises DependencyDown if the store is down."""


@runtime_checkable
class KeepsLastRecords(Protocol):
    """An optional interface of a store that writes each step's `last_record` together with the position."""

    def last_records(self, partitions: Sequence[Partition]) -> Mapping[Partition, LastRecord | None]:
        """Return what is stored for these partitions. Raises DependencyDown if the store is not available."""


@runtime_checkable
class Rewinds(Protocol):
    """An optional interface of a store that has a say when a log has changed. Without it, the whole partition is read again."""

    def prepare_rewind(self, last: LastRecord | None, offset_at: Callable[[datetime], int]) -> int:
        """Return the offset from which to read again. `offset_at` finds the first record from a time on."""


@runtime_checkable
class NamesClient(Protocol):
    """An optional interface of `Positions` that chooses the consumer's `client.id`, which is otherwise the group's name."""

    def client_id(self) -> str:
        """Return the id. The consumer calls this after `adopt`."""


class PositionMoved(Exception):
    """The stored position is not the one that the consumer expected, so the consumer seeks to it and continues from there.

    The store was emptied, restored or rebuilt, or another consumer has written to it.
    """


class BatchRefused(Exception):
    """A store has not applied a batch, but may succeed with its events one by one. No event is at fault."""


class NewerShape(Exception):
    """A newer release has built the projection in a newer format (its shape), so this release must not write to it."""

    def __init__(self) -> None:
        super().__init__(
            "the projection was built by a newer release of this service, or on a branch with a higher SHAPE; "
            "to keep this code, rebuild the projection and restart the worker"
        )


class StoreBroken(Exception):
    """The store has refused a command for a reason that waiting does not mend, such as a key of the wrong type.

    No event is at fault, so none becomes a dead letter. The consumer stops, because a write may have happened in part.
    """


class StartRefused(Exception):
    """Reading could lose or repeat events, so the consumer stops until somebody has decided. The message says how."""


class DependencyDown(Exception):
    """The projection's store, or another dependency, is not available. The failed write may or may not have happened.

    The consumer pauses, and later continues from the stored position. This never counts against the retries of an event.
    """


class StoreFull(DependencyDown):
    """The projection's store is full; reading still works."""

    def __init__(self) -> None:
        super().__init__("valkey is full and rejects writes; raise its maxmemory (BOARD_VALKEY_MAXMEMORY)")
