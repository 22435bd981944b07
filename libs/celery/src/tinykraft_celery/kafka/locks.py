"""What one member of a share group holds, and what it has yet to tell the brokers about that. No I/O and no clock.

A broker takes all acknowledgements of a partition or none, so one lock that was lost spoils a request; each is then sent alone.
A record that comes again, after a change of leader or a lost lock, is not run again if this member still has it or finished it.
"""

import math
from collections.abc import Collection
from dataclasses import dataclass
from typing import NamedTuple

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType
from tinykraft_wire.protocol.types import UUID

# Acknowledgements wait this long for a fetch to carry them, before they get a request of their own.
LINGER_S = 0.025
FINISHED_MAX = 10_000
RENEWALS_PER_LOCK = 3


class Position(NamedTuple):
    """Of a record."""

    topic_id: UUID
    partition: int
    offset: int


@dataclass(eq=False, slots=True)
class Ack:
    """What is to be said about a record, and from when on."""

    position: Position
    kind: AcknowledgeType
    due: float
    alone: bool = False


class Locks:
    """Tracks the records that a share group member has acquired, and the acknowledgements that it still has to send.

    Times are those of one monotonic clock, in seconds.
    """

    def __init__(self) -> None:
        self.lock_s = 30.0
        self.acquired_at = 0.0
        # The next renewal of each record that is held.
        self.held: dict[Position, Ack] = {}
        self.settled: dict[Position, Ack] = {}
        # Accepted too late, oldest first.
        self._finished: dict[Position, None] = {}

    def acquired(self, position: Position, now: float) -> bool:
        """Whether the record is new to this member."""
        self.acquired_at = now
        earlier = self.settled.pop(position, None)
        if position in self._finished or (earlier is not None and earlier.kind == AcknowledgeType.ACCEPT):
            self._finished.pop(position, None)
            self.settled[position] = Ack(position, AcknowledgeType.ACCEPT, now)
            return False
        is_new = position not in self.held
        self.held[position] = Ack(position, AcknowledgeType.RENEW, now + self.lock_s / RENEWALS_PER_LOCK)
        return is_new

    def settle(self, position: Position, kind: AcknowledgeType, now: float) -> None:
        """Nothing happens if the record is not held."""
        if self.held.pop(position, None) is not None:
            self.settled[position] = Ack(position, kind, now + LINGER_S)

    def next_due(self, partitions: Collection[int]) -> float:
        return min((ack.due for acks in (self.settled, self.held) for ack in _of(acks, partitions)), default=math.inf)

    def is_urgent(self, partitions: Collection[int], now: float) -> bool:
        """Whether something is due that a fetch cannot carry."""
        return any(ack.alone for ack in _of(self.settled, partitions)) or any(
            ack.due <= now for ack in _of(self.held, partitions)
        )

    def take_for_fetch(self, partitions: Collection[int]) -> list[Ack]:
        """They stay here until they are `stored` or `refused`."""
        return _of(self.settled, partitions)

    def take(self, partitions: Collection[int], now: float) -> list[Ack]:
        """For a request of their own. Renewals that are due soon go along."""
        soon = now + self.lock_s / RENEWALS_PER_LOCK / 2
        acks = _of(self.settled, partitions) + [ack for ack in _of(self.held, partitions) if ack.due <= soon]
        return [ack for ack in acks if ack.alone][:1] or acks

    def stored(self, acks: list[Ack], sent_at: float) -> None:
        for ack in acks:
            ack.alone = False
            if ack.kind == AcknowledgeType.RENEW:
                ack.due = sent_at + self.lock_s / RENEWALS_PER_LOCK
            elif self.settled.get(ack.position) is ack:
                del self.settled[ack.position]

    def refused(self, acks: list[Ack]) -> bool:
        """The broker says that one of these, all of one partition, is not this member's. Whether it is known which."""
        if len(acks) > 1:
            for ack in acks:
                ack.alone = True
            return False
        ack = acks[0]
        ack.due = math.inf
        if self.settled.get(ack.position) is ack:
            del self.settled[ack.position]
            if ack.kind == AcknowledgeType.ACCEPT:
                self._finished[ack.position] = None
                if len(self._finished) > FINISHED_MAX:
                    del self._finished[next(iter(self._finished))]
        return True

    def keep_only(self, topic_id: UUID) -> None:
        """The topic may have been deleted and made again."""
        self.held = {position: ack for position, ack in self.held.items() if position.topic_id == topic_id}
        self.settled = {position: ack for position, ack in self.settled.items() if position.topic_id == topic_id}


def _of(acks: dict[Position, Ack], partitions: Collection[int]) -> list[Ack]:
    return [ack for ack in acks.values() if ack.position.partition in partitions]
