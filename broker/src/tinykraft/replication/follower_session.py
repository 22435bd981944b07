"""Tracks which partitions have changes for a follower, so that the cost of a fetch depends only on what has changed.

A partition that is not in `unread` is *quiet* for this follower: the follower is in the ISR, has every record, and knows the high
watermark and the log start offset. Fetches skip a quiet partition, yet each one counts as proof that the follower is caught up.
Only `Partition.served` makes a partition quiet, after a fetch that read nothing, and `changed` or `asked` puts it back into
`unread`.

Several sessions may claim the same follower: those of its earlier connections, or of another process with its id. A new session
does not end the older ones. A partition notifies only one of them (`Partition.sessions`) and can be quiet only there; the others
read it in every fetch. `recheck` also reads the quiet partitions now and then, in case a notification was missed.

`server.fetching` handles the requests themselves, and `leader_state` the ISR.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from tinykraft_wire.protocol.types import UUID

# How a fetch names a partition: (topic id, topic name, index). Either the id is zero or the name is empty.
PartitionKey = tuple[UUID, str, int]
LONG_AGO_MS = -(2**62)
# How often `recheck` runs, and how many partitions it takes each time (a few milliseconds of work).
RECHECK_MS = 5000
RECHECK_PARTITIONS = 500


class PartitionKeys(NamedTuple):  # Both forms of the key of one partition.
    by_id: PartitionKey
    by_name: PartitionKey


class FollowerSession:
    """The leader's side of one follower's fetch session. `fetched_ms` is the monotonic time of its last fetch."""

    __slots__ = (
        "__weakref__",
        "_by_id",
        "_complete",
        "_recheck_ms",
        "_try_complete",
        "_unchecked",
        "fetched_ms",
        "is_waiting",
        "replica_id",
        "unread",
    )

    def __init__(self, replica_id: int, *, by_id: bool) -> None:
        self.replica_id = replica_id
        self._by_id = by_id  # Whether the follower names topics by id instead of by name.
        self.unread: dict[PartitionKey, None] = {}  # An ordered set: the partitions that the next fetch must read.
        self.fetched_ms = LONG_AGO_MS
        # When the next recheck is due, and the partitions that this round of rechecks has not reached yet.
        self._recheck_ms: int | None = None
        self._unchecked: list[PartitionKey] = []
        self.is_waiting = False
        # The callbacks of the waiting fetch: one makes it read again, the other completes it with what it has.
        self._try_complete: Callable[[], None] | None = None
        self._complete: Callable[[], None] | None = None

    def asked(self, keys: Iterable[PartitionKey]) -> None:
        """Mark the partitions that a fetch lists as unread, since it may ask for another offset than before."""
        self.unread |= dict.fromkeys(keys)

    def recheck(self, keys: Iterable[PartitionKey], now_ms: int) -> None:
        """Every `RECHECK_MS`, mark the next few of `keys`, which are all partitions of the session, as unread."""
        if self._recheck_ms is None:
            self._recheck_ms = now_ms + RECHECK_MS
        elif now_ms >= self._recheck_ms:
            self._recheck_ms = now_ms + RECHECK_MS
            self._unchecked = self._unchecked or list(keys)
            self.asked(self._unchecked[-RECHECK_PARTITIONS:])
            del self._unchecked[-RECHECK_PARTITIONS:]

    def changed(self, keys: PartitionKeys) -> None:
        self.unread[keys.by_id if self._by_id else keys.by_name] = None

    def caught_up(self, keys: PartitionKeys) -> None:
        self.unread.pop(keys.by_id if self._by_id else keys.by_name, None)

    # The fetch that is waiting for records (long polling).

    def wait(self, look: Callable[[], None], answer: Callable[[], None]) -> None:
        self._try_complete, self._complete = look, answer
        self.is_waiting = True

    def leave(self) -> None:
        self._try_complete = self._complete = None
        self.is_waiting = False

    def wake(self) -> None:
        """Make the waiting fetch, if any, read again, since there may now be enough for a response."""
        if self._try_complete is not None:
            self._try_complete()

    def hurry(self) -> Callable[[], None] | None:
        """Take the callback that completes the waiting fetch early. Return None if none waits, or it was already taken."""
        complete, self._complete = self._complete, None
        return complete
