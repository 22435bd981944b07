"""Markers and aborted records at a group's position: they have offsets, but nothing to read.

A consumer that commits the offset after its last record stays before the marker of that record's transaction, and would seem to
be behind for ever. So the log is read there as with read_committed, once for each position, and further when it has grown.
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
from tinykraft_cluster.record_times import Place, batches_of, read_at
from tinykraft_cluster.values import Partition, TopicPartition


class Reached(NamedTuple):
    """Up to here there is nothing to read. `is_record`: here there is."""

    offset: int
    is_record: bool = False


class Skips:
    """What is known about the places at which groups are behind."""

    def __init__(self) -> None:
        self._reached: dict[Place, Reached] = {}
        self._asking: dict[int, Newest[None]] = defaultdict(Newest)

    def ask(
        self, behind: Mapping[int, list[Place]], partitions: Mapping[TopicPartition, Partition], to: Callable[[int], Conversation]
    ) -> list["asyncio.Task[None]"]:
        """`behind` is by leader; other places are forgotten. Returns what to wait for."""
        self._reached = {place: self._reached.get(place, Reached(place[1])) for places in behind.values() for place in places}
        asked = []
        for leader, places in behind.items():
            starts = {
                place: (place[0], reached.offset)
                for place in places
                if not (reached := self._reached[place]).is_record and reached.offset < (partitions[place[0]].last_stable or 0)
            }
            if starts:
                asked += self._asking[leader].ask(partial(to(leader).ask, partial(self._read, starts)))
        return asked

    def known(self) -> dict[Place, int]:
        """The places with something to skip, each with the offset after it."""
        return {place: reached.offset for place, reached in self._reached.items() if reached.offset > place[1]}

    def close(self) -> None:
        for one in self._asking.values():
            one.close()

    async def _read(self, starts: Mapping[Place, Place], connection: Connection) -> None:
        found = await read_at(connection, starts.values(), _reach, READ_COMMITTED)
        for place, start in starts.items():
            if start in found and place in self._reached:
                # What is too large to be fetched is no marker.
                self._reached[place] = found[start] or Reached(start[1], is_record=True)


def _reach(response: PartitionData, offset: int) -> Reached | None:
    """None when the response has no whole batch."""
    reached = None
    for header, is_aborted in batches_of(response):
        if not (header.is_control or is_aborted):
            return Reached(max(offset, header.base_offset), is_record=True)
        reached = Reached(header.next_offset)
    return reached
