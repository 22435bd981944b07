"""The positions of a consumer in its partitions, and the errors when a position is not the expected one."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol, runtime_checkable

Partition = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Step:
    """From one position to the next: `expected` is the position that the consumer assumes before this record.

    `is_repeated`: the record was passed over, and takes effect now. The position stays as it is, whatever it is.
    `is_restated`: the record is republished. Unless it changes something, it is no news.
    """

    topic: str
    partition: int
    expected: int
    next: int
    is_repeated: bool = False
    is_restated: bool = False


class Positions(Protocol):
    """The positions of a projection, in the store of its documents, so that both change together."""

    def adopt(self) -> None:
        """Call this before consuming. NewerShape, DependencyDown."""

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """The stored positions; those that have none begin at 0. DependencyDown."""

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        """The stored positions as they are; None where there is none. DependencyDown."""

    def skip(self, step: Step) -> None:
        """Advance the position without any other effect. PositionMoved, DependencyDown."""

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """The consumer is at the end of these partitions. DependencyDown."""


class Progress(NamedTuple):
    """A consumer in one partition. `end`: the log end offset at its last fetch. `is_at_end`: it has just had all there was."""

    position: int
    end: int
    is_at_end: bool


@runtime_checkable
class KeepsProgress(Protocol):
    """Positions whose readers want to know how far the consumer has come."""

    def note_progress(self, progress: Mapping[Partition, Progress]) -> None:
        """Called about once a second, with the assigned partitions. DependencyDown."""


class PositionMoved(Exception):
    """The projection's position is not the expected one: it was emptied, restored from an older disk, or rebuilt.

    The consumer has to continue from the stored position.
    """


class NewerShape(Exception):
    """A newer release has built the projection; this one must not write to it."""

    def __init__(self) -> None:
        super().__init__("the projection was built by a newer release of this service")


class DependencyDown(Exception):
    """The projection's store does not answer; it is unchanged, or its state is unknown. Retry later."""


class StoreFull(DependencyDown):
    """The projection's store is full; reading still works."""

    def __init__(self) -> None:
        super().__init__("valkey is full and rejects writes; raise its maxmemory (BOARD_VALKEY_MAXMEMORY)")
