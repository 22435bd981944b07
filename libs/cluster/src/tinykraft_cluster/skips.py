"""Finds the transaction markers and aborted records at a consumer group's position, so that they do not count as lag.

A consumer commits the offset after its last record. The marker of that record's transaction follows, so the consumer would seem
to lag forever. The log is therefore scanned from each committed offset up to the first record that read_committed returns; if
there is none yet, the scan continues when the log has grown. A `Place` is a tuple of a partition and an offset.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import partial
from typing import NamedTuple

from tinykraft_wire.protocol.messages.fetch import PartitionData

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Conversation, Newest
from tinykraft_cluster.queries import READ_COMMITTED
from tinykraft_cluster.record_times import Place, batches_of, read_at, some_of
from tinykraft_cluster.values import Partition, TopicPartition


class Reached(NamedTuple):
    """How far a scan has come: nothing below `offset` is readable. `is_record` means that a readable record is there."""

    offset: int
    is_record: bool = False


class Skips:
    """Remembers how many unreadable offsets follow each place at which a group lags."""

    def __init__(self) -> None:
        self._reached: dict[Place, Reached] = {}
        self._asking: dict[int, Newest[None]] = defaultdict(Newest)  # By leader. `Newest` runs at most one query at a time.

    def ask(
        self,
        behind: Mapping[int, list[Place]],
        partitions: Mapping[TopicPartition, Partition],
        to: Callable[[int], Conversation],
        limit: int | None = None,
    ) -> list["asyncio.Task[None]"]:
        """Continue the scans at the places in `behind` (by leader id), forget all others, and return the tasks to await.

        `to` returns the connection to a leader. A scan ends at a readable record, and pauses at the last stable offset.
        At most `limit` scans continue on each leader.
        """
        self._reached = {place: self._reached.get(place, Reached(place[1])) for places in behind.values() for place in places}
        tasks = []
        for leader, places in behind.items():
            # Maps each place whose scan is unfinished to the place at which that scan continues.
            starts = {
                (key, offset): (key, scan.offset)
                for key, offset in places
                if not (scan := self._reached[key, offset]).is_record and scan.offset < (partitions[key].last_stable or 0)
            }
            starts = {place: starts[place] for place in some_of(list(starts), limit)}
            if starts:
                tasks += self._asking[leader].ask(partial(to(leader).ask, partial(self._read, starts)))
        return tasks

    def known(self) -> dict[Place, int]:
        """Return the places that have offsets to skip, each with the offset after them."""
        return {(key, offset): scan.offset for (key, offset), scan in self._reached.items() if scan.offset > offset}

    def close(self) -> None:
        for query in self._asking.values():
            query.close()

    async def _read(self, starts: Mapping[Place, Place], connection: Connection) -> None:
        results = await read_at(connection, starts.values(), _reach, READ_COMMITTED)  # applies `_reach` to a fetch at each place
        for place, start in starts.items():
            if start in results and place in self._reached:
                # None means that the batch is too large to fetch. A marker never is, so the scan ends there.
                self._reached[place] = results[start] or Reached(start[1], is_record=True)


def _reach(response: PartitionData, offset: int) -> Reached | None:
    """Skip the markers and aborted batches at the start of a response. Returns None if it has no whole batch."""
    reached = None
    for header, is_aborted in batches_of(response):
        if not (header.is_control or is_aborted):
            return Reached(max(offset, header.base_offset), is_record=True)
        reached = Reached(header.next_offset)
    return reached
