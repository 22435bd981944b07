"""Records each delivery and acknowledgement in a simulated share group (KIP-932), and checks these invariants:

- A record never has two holders. A member *certainly* holds a record from the fetch response on, as long as its lock lasts
  (counted from the request that took or renewed it), its session is known to be alive, it has not acknowledged the record, and
  the leader epoch is unchanged. A new leader redelivers locked records, and the old holder's acknowledgement then fails.
- The acknowledgement of such a holder is not rejected for the record's state.
- An accepted or rejected record is never delivered again, and a released one only with a higher delivery count.
- Delivery counts match the deliveries, and stay within the limit.
- The group skips no record: each was accepted, rejected, delivered as often as allowed, aborted or deleted.

A fetch without a response may have delivered any record once. A "verdict" is the type of an acknowledgement.
"""

import math
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from simulation.groups.kinds import DELIVERY_LIMIT, LOCK_MS
from simulation.groups.process import REQUEST_TIMEOUT_MS
from simulation.oracle import InvariantBroken

SERVED_WITHIN_MS = REQUEST_TIMEOUT_MS + 500  # the longest time after sending at which a broker may still serve a fetch
FINAL = (AcknowledgeType.ACCEPT, AcknowledgeType.REJECT)


@dataclass(eq=False)
class Hold:
    """One delivery of a record. The member certainly holds it from `since_ms` to `until_ms`, unless `epoch` is None."""

    member: str
    index: int  # the partition
    offset: int
    count: int  # the delivery count that the broker reported
    epoch: int | None  # the partition's leader epoch, or None if it is unknown or changed during the fetch
    asked_ms: int  # when the fetch was sent
    since_ms: int
    until_ms: float
    locked_until_ms: int
    # When the record was written, or None if the offset has no record that a consumer can read.
    written_ms: int | None

    def goes_on(self, until_ms: int) -> None:  # extends the certain hold, at most until the lock expires
        self.until_ms = max(self.until_ms, min(until_ms, self.locked_until_ms))


class Promise(NamedTuple):
    """An acknowledgement that the leader has confirmed."""

    hold: Hold
    verdict: AcknowledgeType
    answered_ms: int


@dataclass
class Fate:
    """The history of one record. `finishes` counts the ACCEPT and REJECT verdicts that were sent and not refused."""

    holds: list[Hold] = field(default_factory=list)
    promises: list[Promise] = field(default_factory=list)
    finishes: int = 0


@dataclass(eq=False)
class Fetch:
    """A ShareFetch request that may have acquired records of these partitions."""

    indexes: frozenset[int]
    asked_ms: int


class Deliveries:
    """Records and checks every delivery of a share group's records, and its acknowledgement.

    `deleted_below(index)` is the offset below which an admin may have deleted records.
    """

    def __init__(self, topic: str, event_counts: Counter[str], deleted_below: Callable[[int], int]) -> None:
        self._topic = topic
        self._event_counts = event_counts
        self._deleted_below = deleted_below
        self.fates: dict[tuple[int, int], Fate] = {}  # by partition and offset
        self.unanswered: list[Fetch] = []  # fetches that are in flight, or whose response was lost

    def _history_of(self, hold: Hold) -> Fate:
        return self.fates.setdefault((hold.index, hold.offset), Fate())

    def _where(self, hold: Hold) -> str:
        return f"{self._topic}-{hold.index}@{hold.offset}"

    def most_deliveries(self, index: int, offset: int, written_ms: int, before_ms: float = math.inf) -> int:
        """Return an upper bound for a record's delivery count, including fetches whose responses were lost."""
        holds = self.fates.get((index, offset), Fate()).holds
        count = max((hold.count for hold in holds), default=0)
        # Each unanswered fetch may have raised the count, if it could be served after the delivery with the highest known count.
        since_ms = min((hold.asked_ms for hold in holds if hold.count == count), default=written_ms)
        unseen_fetches = [
            fetch
            for fetch in self.unanswered
            if index in fetch.indexes and since_ms - SERVED_WITHIN_MS < fetch.asked_ms < before_ms
        ]
        return count + len(unseen_fetches)

    def delivered(self, hold: Hold) -> None:
        """Record and check a delivery. Its fetch must still be in `unanswered`."""
        history, where = self._history_of(hold), self._where(hold)
        count_max = min(self.most_deliveries(hold.index, hold.offset, hold.written_ms or 0), DELIVERY_LIMIT)
        if not 1 <= hold.count <= count_max:
            raise InvariantBroken(f"{where} has the delivery count {hold.count}, and can have been delivered {count_max} times")
        for promise in history.promises:
            self._check_kept(promise, hold)
        self._event_counts["record delivered again"] += bool(history.holds)
        self._event_counts["record taken over within its lock"] += any(
            other.member != hold.member and other.epoch == hold.epoch and hold.since_ms < other.locked_until_ms
            for other in history.holds
        )
        self._event_counts["last delivery"] += hold.count == DELIVERY_LIMIT
        history.holds.append(hold)

    def _check_kept(self, promise: Promise, hold: Hold) -> None:
        """Check that the delivery `hold` does not contradict an acknowledgement that was confirmed before it."""
        promised_hold = promise.hold
        if hold.epoch is None or promised_hold.epoch is None:
            return  # their order is unknown
        if (hold.epoch, hold.asked_ms) <= (promised_hold.epoch, promise.answered_ms):
            return  # by leader epoch and then by time, the delivery may have come before the confirmation
        confirmation = f"{promised_hold.member}'s {promise.verdict.name} of delivery {promised_hold.count} was confirmed"
        if promise.verdict in FINAL:
            raise InvariantBroken(f"{self._where(hold)} is delivered again, to {hold.member}, after {confirmation}")
        if hold.count <= promised_hold.count:
            raise InvariantBroken(f"{self._where(hold)} has the delivery count {hold.count} after {confirmation}")

    def goes_on(self, hold: Hold, until_ms: int) -> None:
        """Record that the holder's session was still alive at `until_ms`, and check that nobody else held the record."""
        hold.goes_on(until_ms)
        self._check_single_holder(hold)

    def _check_single_holder(self, hold: Hold) -> None:
        for other in self._history_of(hold).holds:
            overlap = max(hold.since_ms, other.since_ms) < min(hold.until_ms, other.until_ms)
            if other is not hold and overlap and other.epoch == hold.epoch is not None:  # both in the same, known leader epoch
                raise InvariantBroken(f"{self._where(hold)} has two holders: {other.member} and {hold.member}")

    def sent(self, hold: Hold, verdict: AcknowledgeType) -> None:  # records that an acknowledgement was sent
        self._history_of(hold).finishes += verdict in FINAL

    def is_certain(self, hold: Hold, now_ms: float) -> bool:
        """Return whether a member whose session is alive has certainly held the record until now."""
        return hold.epoch is not None and now_ms < hold.locked_until_ms and hold.offset >= self._deleted_below(hold.index)

    def refused(self, verdicts: Mapping[Hold, AcknowledgeType], now_ms: float) -> None:
        """Record that a partition's acknowledgements were refused together. That is an error if the member held every record."""
        for hold, verdict in verdicts.items():
            self._history_of(hold).finishes -= verdict in FINAL
        if all(self.is_certain(hold, now_ms) for hold in verdicts):
            hold = next(iter(verdicts))
            raise InvariantBroken(
                f"{hold.member} holds {self._where(hold)} for {hold.locked_until_ms - now_ms} ms more, and is refused"
            )

    def confirmed(self, hold: Hold, verdict: AcknowledgeType, *, sent_ms: int, now_ms: int) -> None:
        """Record a confirmed acknowledgement. It must hold even if it came after the lock had expired."""
        self._event_counts[f"{verdict.name} confirmed"] += 1
        is_certain = self.is_certain(hold, now_ms)
        if verdict is AcknowledgeType.RENEW:
            hold.locked_until_ms = sent_ms + LOCK_MS if is_certain else hold.locked_until_ms
            return
        # The confirmation promises nothing for an offset without a record (GAP), or one that may be deleted.
        if verdict is AcknowledgeType.GAP or hold.offset < self._deleted_below(hold.index):
            return
        history, promise = self._history_of(hold), Promise(hold, verdict, now_ms)
        history.promises.append(promise)
        for other in history.holds:
            self._check_kept(promise, other)
        if verdict in FINAL and is_certain:
            hold.until_ms = math.inf  # nobody else may ever hold a finished record
            self._check_single_holder(hold)

    def check_cause(self, index: int, offset: int, written_ms: int, passed_ms: float) -> None:
        """Check that the group had a reason to move past a record, which it did at `passed_ms`."""
        history = self.fates.get((index, offset), Fate())
        if history.finishes or offset < self._deleted_below(index):
            return
        if (count_max := self.most_deliveries(index, offset, written_ms, passed_ms)) < DELIVERY_LIMIT:
            raise InvariantBroken(
                f"{self._topic}-{index}@{offset} is lost: nobody has acknowledged it, in at most {count_max} deliveries"
            )
        is_seen = any(hold.count == DELIVERY_LIMIT for hold in history.holds)
        self._event_counts["record used up" if is_seen else "record used up unseen"] += 1
