"""Finds the transaction markers and aborted records at a consumer group's position, so that they do not count as lag.

A consumer commits the offset after its last record. The marker of that record's transaction follows, so the consumer would seem
to lag forever. The log is therefore scanned from each committed offset up to the first record that read_committed returns; if
there is none yet, the scan continues when the log has grown. A `Place` is a tuple of a partition and an offset.

A scan downloads at least one batch, so scanning after each commit would read the topics once for each group. Therefore a `Budget`
limits the scans, and a partition without transactions is scanned only where a group has stood for a while. A group that stands in
a partition with transactions is always scanned, because a marker would otherwise make it seem stuck.
"""

import asyncio
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import partial
from typing import NamedTuple

from tinykraft_wire.protocol.messages.fetch import PartitionData

from tinykraft_cluster.budget import Budget
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Conversation, Newest
from tinykraft_cluster.queries import READ_COMMITTED
from tinykraft_cluster.record_times import PARTITION_BYTES, Place, batches_of, read_at, some_of
from tinykraft_cluster.values import Partition, TopicPartition

STANDING_SECONDS = 10.0  # Twice the default interval between automatic commits.
_ROUNDS = 3  # How many fetches of growing size a scan gets in one snapshot.


class Reached(NamedTuple):
    """How far a scan has come: nothing below `offset` is readable.

    `is_record` means that a readable record is there, and `is_plain` that no transaction wrote it.
    """

    offset: int
    is_record: bool = False
    is_plain: bool = False


class Skips:
    """Remembers how many unreadable offsets follow each place at which a group lags."""

    def __init__(self) -> None:
        self._reached: dict[Place, Reached] = {}
        self._first_seen_at: dict[Place, float] = {}
        self._plain: set[TopicPartition] = set()  # The partitions whose last scan met no transaction.
        self._budget = Budget()
        self.queries: dict[int, Newest[None]] = defaultdict(Newest)  # By leader. `Newest` runs at most one query at a time.

    def ask(
        self,
        behind: Mapping[int, list[Place]],
        partitions: Mapping[TopicPartition, Partition],
        to: Callable[[int], Conversation],
        limit: int | None = None,
    ) -> list["asyncio.Task[None]"]:
        """Continue the scans at the places in `behind` (by leader id), forget all others, and return the tasks to await.

        `to` returns the connection to a leader. A scan ends at a readable record, and pauses at the last stable offset.
        At most `limit` scans continue on each leader. Without a limit, there is no budget either.
        """
        self._reached = {place: self._reached.get(place, Reached(place[1])) for places in behind.values() for place in places}
        now = time.monotonic()
        self._first_seen_at = {place: self._first_seen_at.get(place, now) for place in self._reached}
        self._plain &= partitions.keys()
        tasks = []
        for leader, places in behind.items():
            ends = {place: partitions[place[0]].last_stable or 0 for place in places}
            urgent, optional = [], []
            for place in self._unfinished(ends):
                is_standing = now - self._first_seen_at[place] >= STANDING_SECONDS
                has_transactions = place[0] not in self._plain
                if limit is None or (is_standing and has_transactions):
                    urgent.append(place)
                elif is_standing or has_transactions:
                    optional.append(place)
            chosen, budget = (urgent, None) if urgent else (optional, self._budget)
            if chosen and (budget is None or budget.available()):
                query = partial(self._read, {place: ends[place] for place in some_of(chosen, limit)}, budget)
                tasks += self.queries[leader].ask(partial(to(leader).ask, query))
        return tasks

    def known(self) -> dict[Place, int]:
        """Return the places that have offsets to skip, each with the offset after them."""
        return {(key, offset): scan.offset for (key, offset), scan in self._reached.items() if scan.offset > offset}

    def close(self) -> None:
        for query in self.queries.values():
            query.close()

    def _unfinished(self, ends: Mapping[Place, int]) -> dict[Place, Place]:
        """Map each place whose scan has reached neither a record nor its end to the place at which that scan continues."""
        scans = {place: self._reached[place] for place in ends if place in self._reached}
        return {
            place: (place[0], scan.offset) for place, scan in scans.items() if not scan.is_record and scan.offset < ends[place]
        }

    async def _read(self, ends: Mapping[Place, int], budget: Budget | None, connection: Connection) -> None:
        for number in range(_ROUNDS):
            starts = self._unfinished(ends)
            limits = PARTITION_BYTES[number:]
            results = await read_at(connection, starts.values(), _reach, READ_COMMITTED, budget=budget, limits=limits)
            ends = {place: ends[place] for place, start in starts.items() if start in results and place in self._reached}
            for place in ends:
                # None means that the batch is too large to fetch. A marker never is, so the scan ends there.
                self._note(place, results[starts[place]] or Reached(starts[place][1], is_record=True))

    def _note(self, place: Place, scan: Reached) -> None:
        key, offset = place
        self._reached[place] = scan
        if scan.is_plain and scan.offset == offset:
            self._plain.add(key)
        else:
            self._plain.discard(key)


def _reach(response: PartitionData, offset: int) -> Reached | None:
    """Skip the markers and aborted batches at the start of a response. Returns None if it has no whole batch."""
    reached = None
    for header, is_aborted in batches_of(response):
        if not (header.is_control or is_aborted):
            return Reached(max(offset, header.base_offset), is_record=True, is_plain=not header.is_transactional)
        reached = Reached(header.next_offset)
    return reached
