"""The partitions with changes that a follower has not received yet, so that the cost of a fetch depends on changes only.

Quiet until marked: a partition that is not in `unread` is quiet for this follower. It is in the ISR, has everything, and knows
the high watermark and the start of the log. `changed` ends that, and `Partition.served` alone begins it, after a fetch that read
nothing. A quiet follower counts as caught up at each of its fetches, though none of them looks at the partition.

Several sessions may claim one follower: those of its earlier connections, or of another process. None ends another. A partition
is quiet in at most one of them, the one that it tells of changes (`Partition.sessions`); all others look at it in every fetch.
Should a change be missed nevertheless, `recheck` finds it, and the follower counts as lagging until then.
Leaves out: the requests themselves (`server.fetch_readers`), the ISR (`leader_state`).
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from tinykraft_wire.protocol.types import UUID

# How a fetch names a partition: topic id, topic name, number. The id is zero for clients that speak names, the name empty for
# those that speak ids.
PartitionKey = tuple[UUID, str, int]
LONG_AGO_MS = -(2**62)
# How often quiet partitions are looked at without a reason, and how many at a time: a few milliseconds of work.
RECHECK_MS = 5000
RECHECK_PARTITIONS = 500


class PartitionKeys(NamedTuple):
    """Both ways to name one partition."""

    by_id: PartitionKey
    by_name: PartitionKey


class FollowerSession:
    """See the module. `fetched_ms`: when this follower last fetched (monotonic)."""

    __slots__ = (
        "__weakref__",
        "_by_id",
        "_complete",
        "_recheck_ms",
        "_try_complete",
        "_unchecked",
        "fetched_ms",
        "replica_id",
        "unread",
    )

    def __init__(self, replica_id: int, *, by_id: bool) -> None:
        self.replica_id = replica_id
        self._by_id = by_id
        self.unread: dict[PartitionKey, None] = {}
        self.fetched_ms = LONG_AGO_MS
        # When the next partitions are rechecked, and those that have not had their turn in this round.
        self._recheck_ms: int | None = None
        self._unchecked: list[PartitionKey] = []
        # Of the fetch that waits: let it look again, or answer it with what there is.
        self._try_complete: Callable[[], None] | None = None
        self._complete: Callable[[], None] | None = None

    def asked(self, keys: Iterable[PartitionKey]) -> None:
        """A fetch names these partitions: it may ask for something else than before."""
        self.unread |= dict.fromkeys(keys)

    def recheck(self, keys: Iterable[PartitionKey], now_ms: int) -> None:
        """Now and then, let a fetch look at the next few of `keys`, which are all partitions of the session."""
        if self._recheck_ms is None:
            self._recheck_ms = now_ms + RECHECK_MS
        elif now_ms >= self._recheck_ms:
            self._recheck_ms = now_ms + RECHECK_MS
            self._unchecked = self._unchecked or list(keys)
            self.asked(self._unchecked[-RECHECK_PARTITIONS:])
            del self._unchecked[-RECHECK_PARTITIONS:]

    def changed(self, keys: PartitionKeys) -> None:
        """The partition has a change for the follower."""
        self.unread[keys.by_id if self._by_id else keys.by_name] = None

    def caught_up(self, keys: PartitionKeys) -> None:
        """The partition is quiet for the follower."""
        self.unread.pop(keys.by_id if self._by_id else keys.by_name, None)

    # The fetch that waits.

    @property
    def is_waiting(self) -> bool:
        return self._try_complete is not None

    def wait(self, look: Callable[[], None], answer: Callable[[], None]) -> None:
        self._try_complete, self._complete = look, answer

    def leave(self) -> None:
        self._try_complete = self._complete = None

    def wake(self) -> None:
        """There may be enough to answer."""
        if self._try_complete is not None:
            self._try_complete()

    def hurry(self) -> Callable[[], None] | None:
        """What answers the fetch that waits, so that the follower asks again; None when there is none, or it was hurried."""
        response, self._complete = self._complete, None
        return response
