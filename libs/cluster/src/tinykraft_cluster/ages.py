"""Finds the age of the record at which each consumer group stands, which is its lag in seconds, with little traffic.

To read one timestamp, a client has to download the record's whole batch. So a record that was written while the watch ran is
dated by the growth of its log (`timeline`), which costs nothing. Only the others are fetched: all of them for a first snapshot,
and later as many as a `Budget` allows. A `Place` is a partition and an offset.
"""

import asyncio
import random
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import partial

from tinykraft_cluster.budget import Budget
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Conversation, Newest
from tinykraft_cluster.record_times import Place, record_times
from tinykraft_cluster.timeline import Estimate, Point, Timeline
from tinykraft_cluster.values import Partition, TopicPartition

# An estimate replaces a fetch if it cannot be off by more than this time, or this share of the age.
ERROR_MS_MAX, ERROR_SHARE_MAX = 10_000, 0.25
# September 2001. A smaller timestamp is no time of writing: it is missing (-1), was never set (0), or counts seconds.
TIMESTAMP_MS_MIN = 10**12


class Ages:
    """Remembers the time of the next record at each place at which a group lags.

    `unreadable_topics` has the topics that the ACLs did not let it fetch, and `queries` the fetches by leader id.
    """

    def __init__(self) -> None:
        self.unreadable_topics: set[str] = set()
        self.queries: dict[int, Newest[None]] = defaultdict(Newest)
        # Records without any estimate have a budget of their own, so that they do not wait for the debts of the others.
        self._unknown_budget, self._rough_budget = Budget(), Budget()
        self._timelines: dict[TopicPartition, Timeline] = {}
        self._topic_ids: dict[TopicPartition, str] = {}
        self._records: dict[Place, Place] = {}  # The next readable record of each place, which follows any skipped offsets.
        self._times: dict[Place, int | None] = {}  # The settled time of a record in ms. None means that it has none.

    def update(
        self, behind: Mapping[int, list[Place]], partitions: Mapping[TopicPartition, Partition], skips: Mapping[Place, int]
    ) -> None:
        """Note the log ends and the places of a new snapshot, and forget whatever no group needs any more."""
        now_ms = int(time.time() * 1000)
        places = [place for places in behind.values() for place in places]
        records = {(key, offset): (key, skips.get((key, offset), offset)) for key, offset in places}
        self._records = {place: (key, start) for place, (key, start) in records.items() if start < (partitions[key].log_end or 0)}
        same_logs = {key for key, partition in partitions.items() if self._topic_ids.get(key) == partition.topic_id}
        self._topic_ids = {key: partition.topic_id for key, partition in partitions.items()}
        self._timelines = {key: self._timelines[key] if key in same_logs else Timeline() for key in partitions}
        self.unreadable_topics &= {topic for topic, _ in partitions}
        needed = set(self._records.values())
        self._times = {record: at_ms for record, at_ms in self._times.items() if record in needed and record[0] in same_logs}
        lowest = dict(sorted(needed, reverse=True))
        for key, partition in partitions.items():
            if partition.log_end is not None:
                self._timelines[key].add_end(Point(partition.log_end, now_ms))
                self._timelines[key].forget_before(lowest.get(key, partition.log_end))
        for record in needed - self._times.keys():
            estimate = self._estimate(record)
            if estimate is not None and estimate.span_ms <= max(ERROR_MS_MAX, ERROR_SHARE_MAX * (now_ms - estimate.at_ms)):
                self._times[record] = estimate.at_ms

    def ask(
        self, behind: Mapping[int, list[Place]], to: Callable[[int], Conversation], limit: int | None
    ) -> list["asyncio.Task[None]"]:
        """Fetch the records whose time is not settled, and return the tasks to await. `to` returns the connection to a leader.

        With a `limit`, at most that many are fetched from each leader, and only within the budget.
        """
        tasks = []
        for leader, places in behind.items():
            records = list({self._records[place] for place in places if place in self._records} - self._times.keys())
            random.shuffle(records)  # The budget may suffice only for the first ones, so all take turns.
            budget = None
            if limit is not None:
                unknown = [record for record in records if self._is_unknown(record)]
                records, budget = (unknown, self._unknown_budget) if unknown else (records, self._rough_budget)
            if records and (budget is None or budget.available()):
                tasks += self.queries[leader].ask(partial(to(leader).ask, partial(self._read, records[:limit], budget)))
        return tasks

    def _is_unknown(self, record: Place) -> bool:
        """Return whether a record has no estimate, although this client may fetch it."""
        (topic, _), _ = record
        return topic not in self.unreadable_topics and self._estimate(record) is None

    def known(self) -> dict[Place, float]:
        """Return the age in seconds of the next record at each place. A rough estimate stands in until it has been fetched."""
        now_ms = time.time() * 1000
        times = {place: self._time_of(record) for place, record in self._records.items()}
        return {place: max(0.0, (now_ms - at_ms) / 1000) for place, at_ms in times.items() if at_ms is not None}

    def _time_of(self, record: Place) -> int | None:
        if (at_ms := self._times.get(record)) is not None:
            return at_ms
        estimate = self._estimate(record)
        return None if estimate is None else estimate.at_ms

    def _estimate(self, record: Place) -> Estimate | None:
        key, offset = record
        return self._timelines[key].estimate(offset)

    async def _read(self, records: list[Place], budget: Budget | None, connection: Connection) -> None:
        timestamps = await record_times(connection, records, self.unreadable_topics, budget)
        for (key, offset), timestamp in timestamps.items():
            if timestamp is None or timestamp < TIMESTAMP_MS_MIN:
                self._times[key, offset] = None
            elif key in self._timelines:  # The topic may have been deleted meanwhile.
                self._times[key, offset] = timestamp
                self._timelines[key].add_record(Point(offset, timestamp))
