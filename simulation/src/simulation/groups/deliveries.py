"""Every delivery of a share group's records, and what its member has said of it. What must hold:

- a record never has two holders. A member holds a record for certain from the response that gives it, while its lock lasts (from
  the request that took or renewed it), its session is seen to go on, it has not acknowledged the record, and the partition keeps
  its leader epoch. A new leader gives out again what the old one had locked, and the old holder's acknowledgement then fails
- the acknowledgement of such a holder is not refused for the record's state
- a record that was accepted or rejected is never delivered again; one that was released only with a higher delivery count
- delivery counts count deliveries, and stay within the limit
- the group passes no record without a cause: it was accepted, rejected, delivered as often as allowed, aborted or deleted

A fetch without a response may have delivered anything, once.
"""

import math
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from simulation.groups.kinds import DELIVERY_LIMIT, LOCK_MS
from simulation.groups.process import REQUEST_TIMEOUT_MS
from simulation.oracle import broken

# A broker may still serve a fetch so long after it was sent.
SERVED_WITHIN_MS = REQUEST_TIMEOUT_MS + 500


FINAL = (AcknowledgeType.ACCEPT, AcknowledgeType.REJECT)


@dataclass(eq=False)
class Hold:
    """One delivery. It is certain from `since_ms` to `until_ms`, in the leader epoch `epoch`, or never if that is None."""

    member: str
    index: int
    offset: int
    count: int
    epoch: int | None
    asked_ms: int
    since_ms: int
    until_ms: float
    locked_until_ms: int
    # The offset has no record for a consumer, or a record of this time.
    written_ms: int | None

    def goes_on(self, until_ms: int) -> None:
        self.until_ms = max(self.until_ms, min(until_ms, self.locked_until_ms))


class Promise(NamedTuple):
    """A verdict that the leader has confirmed."""

    hold: Hold
    verdict: AcknowledgeType
    answered_ms: int


@dataclass
class Fate:
    """One record. `finishes`: how many final verdicts were sent for it, and not refused."""

    holds: list[Hold] = field(default_factory=list)
    promises: list[Promise] = field(default_factory=list)
    finishes: int = 0


@dataclass(eq=False)
class Fetch:
    """A request that may have acquired records of these partitions."""

    indexes: frozenset[int]
    asked_ms: int


class Deliveries:
    """Records and checks every delivery of a share group's records, and its acknowledgement.

    `deleted_below(index)`: the offset below which an administrator may have deleted records.
    """

    def __init__(self, topic: str, occurred: Counter[str], deleted_below: Callable[[int], int]) -> None:
        self._topic = topic
        self._occurred = occurred
        self._deleted_below = deleted_below
        self.fates: dict[tuple[int, int], Fate] = {}
        self.unanswered: list[Fetch] = []

    def _fate(self, hold: Hold) -> Fate:
        return self.fates.setdefault((hold.index, hold.offset), Fate())

    def _where(self, hold: Hold) -> str:
        return f"{self._topic}-{hold.index}@{hold.offset}"

    def most_deliveries(self, index: int, offset: int, written_ms: int, before_ms: float = math.inf) -> int:
        """How often a record can have been delivered."""
        holds = self.fates.get((index, offset), Fate()).holds
        count = max((hold.count for hold in holds), default=0)
        since_ms = min((hold.asked_ms for hold in holds if hold.count == count), default=written_ms)
        unseen = [
            one for one in self.unanswered if index in one.indexes and since_ms - SERVED_WITHIN_MS < one.asked_ms < before_ms
        ]
        return count + len(unseen)

    def delivered(self, hold: Hold) -> None:
        """A member has got a record, by a fetch that is still among the unanswered."""
        fate, where = self._fate(hold), self._where(hold)
        most = min(self.most_deliveries(hold.index, hold.offset, hold.written_ms or 0), DELIVERY_LIMIT)
        if not 1 <= hold.count <= most:
            raise broken(f"{where} has the delivery count {hold.count}, and can have been delivered {most} times")
        for promise in fate.promises:
            self._check_kept(promise, hold)
        self._occurred["record delivered again"] += bool(fate.holds)
        self._occurred["record taken over within its lock"] += any(
            one.member != hold.member and one.epoch == hold.epoch and hold.since_ms < one.locked_until_ms for one in fate.holds
        )
        self._occurred["last delivery"] += hold.count == DELIVERY_LIMIT
        fate.holds.append(hold)

    def _check_kept(self, promise: Promise, hold: Hold) -> None:
        before = promise.hold
        if hold.epoch is None or before.epoch is None or (hold.epoch, hold.asked_ms) <= (before.epoch, promise.answered_ms):
            return
        said = f"{before.member}'s {promise.verdict.name} of delivery {before.count} was confirmed"
        if promise.verdict in FINAL:
            raise broken(f"{self._where(hold)} is delivered again, to {hold.member}, after {said}")
        if hold.count <= before.count:
            raise broken(f"{self._where(hold)} has the delivery count {hold.count} after {said}")

    def goes_on(self, hold: Hold, until_ms: int) -> None:
        """The session of a holder was still there at this time."""
        hold.goes_on(until_ms)
        self._check_alone(hold)

    def _check_alone(self, hold: Hold) -> None:
        for other in self._fate(hold).holds:
            overlap = max(hold.since_ms, other.since_ms) < min(hold.until_ms, other.until_ms)
            if other is not hold and overlap and other.epoch == hold.epoch is not None:
                raise broken(f"{self._where(hold)} has two holders: {other.member} and {hold.member}")

    # Acknowledgements.

    def sent(self, hold: Hold, verdict: AcknowledgeType) -> None:
        self._fate(hold).finishes += verdict in FINAL

    def is_certain(self, hold: Hold, now_ms: float) -> bool:
        """Whether a member whose session goes on has held the record until now."""
        return hold.epoch is not None and now_ms < hold.locked_until_ms and hold.offset >= self._deleted_below(hold.index)

    def refused(self, verdicts: Mapping[Hold, AcknowledgeType], now_ms: float) -> None:
        """The acknowledgements of a partition were refused together, because one of them was not its holder's."""
        for hold, verdict in verdicts.items():
            self._fate(hold).finishes -= verdict in FINAL
        if all(self.is_certain(hold, now_ms) for hold in verdicts):
            hold = next(iter(verdicts))
            raise broken(f"{hold.member} holds {self._where(hold)} for {hold.locked_until_ms - now_ms} ms more, and is refused")

    def confirmed(self, hold: Hold, verdict: AcknowledgeType, *, sent_ms: int, now_ms: int) -> None:
        """Brokers also confirm, and ignore, what is said of a record that they have given up, which they need not remember."""
        self._occurred[f"{verdict.name} confirmed"] += 1
        is_certain = self.is_certain(hold, now_ms)
        if verdict is AcknowledgeType.RENEW:
            hold.locked_until_ms = sent_ms + LOCK_MS if is_certain else hold.locked_until_ms
            return
        may_be_used_up = self.most_deliveries(hold.index, hold.offset, hold.written_ms or 0) >= DELIVERY_LIMIT
        if verdict is AcknowledgeType.GAP or hold.offset < self._deleted_below(hold.index) or (may_be_used_up and not is_certain):
            return
        fate, promise = self._fate(hold), Promise(hold, verdict, now_ms)
        fate.promises.append(promise)
        for other in fate.holds:
            self._check_kept(promise, other)
        if verdict in FINAL and is_certain:
            hold.until_ms = math.inf
            self._check_alone(hold)

    # The end.

    def check_cause(self, index: int, offset: int, written_ms: int, passed_ms: float) -> None:
        """The group has been past a record since `passed_ms`."""
        fate = self.fates.get((index, offset), Fate())
        if fate.finishes or offset < self._deleted_below(index):
            return
        if (most := self.most_deliveries(index, offset, written_ms, passed_ms)) < DELIVERY_LIMIT:
            raise broken(f"{self._topic}-{index}@{offset} is lost: nobody has acknowledged it, in at most {most} deliveries")
        is_seen = any(hold.count == DELIVERY_LIMIT for hold in fate.holds)
        self._occurred["record used up" if is_seen else "record used up unseen"] += 1
