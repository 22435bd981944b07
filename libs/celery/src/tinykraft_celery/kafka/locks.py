"""Tracks the record locks of one share group member (KIP-932) and its unsent acknowledgements. It does no I/O.

The broker locks each fetched record for the member, which renews the lock until it "settles" the record with an acknowledgement.
One expired lock fails all acknowledgements of its partition in a request, so each is then retried in a request of its own. A
redelivered record (after a change of leader or an expired lock) is not run again if this member holds it or has finished it.
"""

import math
from collections.abc import Collection
from dataclasses import dataclass, field

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType
from tinykraft_wire.protocol.types import UUID

LINGER_S = 0.025  # Acknowledgements wait this long to be piggybacked on a fetch, before they are sent in a request of their own.
FINISHED_MAX = 10_000
RENEWALS_PER_LOCK = 3


@dataclass(frozen=True, slots=True)
class Position:
    """The place of a record. A log that has lost its tail gives it to another record, which has another `fingerprint`."""

    topic_id: UUID
    partition: int
    offset: int
    fingerprint: int = field(default=0, compare=False)


@dataclass(eq=False, slots=True)
class Ack:
    """An acknowledgement or lock renewal to be sent at the time `due`. With `alone` it needs a request of its own."""

    position: Position
    kind: AcknowledgeType
    due: float
    alone: bool = False


class Locks:
    """The acquired records of one member. Times are in seconds of a monotonic clock."""

    def __init__(self) -> None:
        self.lock_s = 30.0  # How long a lock lasts. Fetch responses update this.
        self.acquired_at = 0.0  # When the latest record arrived.
        self.held: dict[Position, Ack] = {}  # The next renewal of each record that is held.
        self.settled: dict[Position, Ack] = {}  # Acknowledgements that the broker has not confirmed yet.
        self._finished: dict[Position, int] = {}  # The fingerprints of records that outlasted their lock, oldest first.

    def acquired(self, position: Position, now: float) -> bool:
        """Register a fetched record, and return whether it is new to this member and so has to be run."""
        self.acquired_at = now
        pending_ack, finished = self.settled.pop(position, None), self._finished.pop(position, None)
        if pending_ack is not None and pending_ack.kind == AcknowledgeType.ACCEPT:
            finished = pending_ack.position.fingerprint
        if finished == position.fingerprint:  # It has run already, so only accept it again.
            self.settled[position] = Ack(position, AcknowledgeType.ACCEPT, now)
            return False
        is_new = not self._holds(position)
        self.held[position] = Ack(position, AcknowledgeType.RENEW, now + self.lock_s / RENEWALS_PER_LOCK)
        return is_new

    def _holds(self, position: Position) -> bool:
        renewal = self.held.get(position)
        return renewal is not None and renewal.position.fingerprint == position.fingerprint

    def settle(self, position: Position, kind: AcknowledgeType, now: float) -> None:
        """Queue an acknowledgement. This does nothing if the record is not held."""
        if self._holds(position):
            del self.held[position]
            self.settled[position] = Ack(position, kind, now + LINGER_S)

    def next_due(self, partitions: Collection[int]) -> float:
        return min((ack.due for acks in (self.settled, self.held) for ack in _select(acks, partitions)), default=math.inf)

    def is_urgent(self, partitions: Collection[int], now: float) -> bool:
        """Return whether a renewal or an `alone` acknowledgement is due. Neither can be piggybacked on a fetch."""
        has_lone_ack = any(ack.alone for ack in _select(self.settled, partitions))
        return has_lone_ack or any(ack.due <= now for ack in _select(self.held, partitions))

    def take_for_fetch(self, partitions: Collection[int]) -> list[Ack]:
        """Return the acknowledgements to piggyback on a fetch. They stay queued until `stored` or `refused` is called."""
        return _select(self.settled, partitions)

    def take(self, partitions: Collection[int], now: float) -> list[Ack]:
        """Return the acknowledgements for a ShareAcknowledge request, including the renewals that are due soon."""
        soon = now + self.lock_s / RENEWALS_PER_LOCK / 2  # Half a renewal interval ahead.
        acks = _select(self.settled, partitions) + [ack for ack in _select(self.held, partitions) if ack.due <= soon]
        lone_acks = [ack for ack in acks if ack.alone]
        return lone_acks[:1] if lone_acks else acks

    def stored(self, acks: list[Ack], sent_at: float) -> None:
        """Record that the broker has confirmed these acknowledgements."""
        for ack in acks:
            ack.alone = False
            if ack.kind == AcknowledgeType.RENEW:
                ack.due = sent_at + self.lock_s / RENEWALS_PER_LOCK
            elif self.settled.get(ack.position) is ack:
                del self.settled[ack.position]

    def refused(self, acks: list[Ack]) -> bool:
        """Handle a lost lock among these acknowledgements. Several are retried singly (False); a single one is dropped (True)."""
        if len(acks) > 1:
            for ack in acks:
                ack.alone = True
            return False
        ack = acks[0]
        ack.due = math.inf  # A lost lock is not renewed.
        if self.settled.get(ack.position) is ack:
            del self.settled[ack.position]
            if ack.kind == AcknowledgeType.ACCEPT:
                # The broker will redeliver it, and `acquired` must not run it again.
                self._finished[ack.position] = ack.position.fingerprint
                if len(self._finished) > FINISHED_MAX:
                    del self._finished[next(iter(self._finished))]
        return True

    def keep_only(self, topic_id: UUID) -> None:
        """Forget the records of other topic ids, since the topic may have been deleted and created again."""
        self.held = {position: ack for position, ack in self.held.items() if position.topic_id == topic_id}
        self.settled = {position: ack for position, ack in self.settled.items() if position.topic_id == topic_id}


def _select(acks: dict[Position, Ack], partitions: Collection[int]) -> list[Ack]:
    return [ack for ack in acks.values() if ack.position.partition in partitions]
