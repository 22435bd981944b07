"""Notices the members that join a classic group and leave it again between two polls, as a crashing consumer does.

No API reports the generation of a classic group. But its coordinator appends a record to `__consumer_offsets` after each
rebalance. So for a group without members that may have records to read, the watch fetches what is new in that group's partition
of the topic. That needs the permission Read on it. If other groups commit more there than the `Budget` allows, some is skipped.
"""

import asyncio
import random
import struct
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

from tinykraft_wire.protocol.messages.fetch import PartitionData
from tinykraft_wire.protocol.types import partition_for_coordinator
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.records import Record, iter_records

from tinykraft_cluster.budget import Budget
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Conversation, Newest
from tinykraft_cluster.merging import OFFSETS_TOPIC
from tinykraft_cluster.queries import READ_UNCOMMITTED
from tinykraft_cluster.record_times import Place, bytes_of, read_at
from tinykraft_cluster.values import CLASSIC, Group, Partition, TopicPartition

PARTITION_BYTES = 4 << 10
# Kafka's GroupMetadataKey has this type, and then the group's id. Its GroupMetadataValue has a version, the protocol type, the
# generation, and the assignor, which is null without members. Strings begin with their length, up to the last of these versions.
_GROUP_METADATA_KEY = 2
_VALUE_VERSION_MAX = 3
_TYPE_AND_LENGTH = struct.Struct(">hh")
_GENERATION_AND_LENGTH = struct.Struct(">ih")


class Generations:
    """Remembers the latest generation with members of each group that has been empty in every poll since then.

    `queries` has the fetches by leader id.
    """

    def __init__(self) -> None:
        self.queries: dict[int, Newest[None]] = defaultdict(Newest)
        self._budget = Budget()
        self._denied_topics: set[str] = set()
        self._ends: dict[TopicPartition, int] = {}  # Where the followed partitions ended at the previous poll.
        self._generations: dict[str, int | None] = {}

    def ask(
        self, groups: Mapping[str, Group], partitions: Mapping[TopicPartition, Partition], to: Callable[[int], Conversation]
    ) -> list["asyncio.Task[None]"]:
        """Fetch the new records, and return the tasks to await. `to` returns the connection to a leader."""
        empty_groups = [group for group in groups.values() if group.type == CLASSIC and group.member_count == 0]
        self._generations = {group.group_id: self._generations.get(group.group_id) for group in empty_groups}
        previous_ends, self._ends = self._ends, _ends_of([group for group in empty_groups if _may_have_work(group)], partitions)
        if self._denied_topics or not self._budget.available():
            return []
        by_leader: dict[int, list[Place]] = defaultdict(list)
        for key, end in self._ends.items():
            leader = partitions[key].leader
            if leader is not None and previous_ends.get(key, end) < end:
                by_leader[leader].append((key, previous_ends[key]))
        tasks = []
        for leader, places in by_leader.items():
            random.shuffle(places)  # The budget may suffice only for the first ones, so all take turns.
            tasks += self.queries[leader].ask(partial(to(leader).ask, partial(self._read, places, self._ends)))
        return tasks

    def added_to(self, groups: dict[str, Group]) -> dict[str, Group]:
        """Return the groups with their `unseen_generation`."""
        visited = {
            name: replace(groups[name], unseen_generation=generation)
            for name, generation in self._generations.items()
            if generation is not None
        }
        return groups | visited if visited else groups  # The same object lets the cache reuse what is made of it.

    async def _read(self, places: list[Place], ends: Mapping[TopicPartition, int], connection: Connection) -> None:
        find = partial(_joins, ends)
        found = await read_at(
            connection, places, find, READ_UNCOMMITTED, self._denied_topics, budget=self._budget, limits=[PARTITION_BYTES]
        )
        for joins in found.values():
            self._generations |= {name: generation for name, generation in (joins or {}).items() if name in self._generations}


def _may_have_work(group: Group) -> bool:
    """A consumer that crashes before its first commit leaves no position."""
    return not group.positions or any(position.lag for position in group.positions)


def _ends_of(groups: list[Group], partitions: Mapping[TopicPartition, Partition]) -> dict[TopicPartition, int]:
    """Return the known ends of the partitions of `__consumer_offsets` that store these groups."""
    if not groups or (OFFSETS_TOPIC, 0) not in partitions:
        return {}
    count = sum(topic == OFFSETS_TOPIC for topic, _ in partitions)
    keys = {(OFFSETS_TOPIC, partition_for_coordinator(group.group_id, count)) for group in groups}
    return {key: end for key in keys if (end := partitions[key].log_end) is not None}


def _joins(ends: Mapping[TopicPartition, int], response: PartitionData, _offset: int) -> dict[str, int]:
    """Return the last generation with members of each group in a response.

    Records beyond `ends` are newer than the snapshot in which the group was empty, so their members may still be there.
    """
    end = ends[OFFSETS_TOPIC, response.partition_index]
    records = (record for header, batch in iter_batches(bytes_of(response)) for record in iter_records(batch, header))
    joins = (_join(record) for record in records if record.offset < end)
    return dict(join for join in joins if join is not None)


def _join(record: Record) -> tuple[str, int] | None:
    """Return the group's id and generation if the record ends a rebalance with members."""
    key, value = bytes(record.key or b""), bytes(record.value or b"")
    try:
        key_type, _ = _TYPE_AND_LENGTH.unpack_from(key)
        version, protocol_type_length = _TYPE_AND_LENGTH.unpack_from(value)
        if key_type != _GROUP_METADATA_KEY or version > _VALUE_VERSION_MAX:
            return None
        generation, assignor_length = _GENERATION_AND_LENGTH.unpack_from(value, _TYPE_AND_LENGTH.size + protocol_type_length)
    except struct.error:  # A tombstone has no value.
        return None
    return None if assignor_length < 0 else (key[_TYPE_AND_LENGTH.size :].decode(errors="replace"), generation)
