"""Reads the timestamps of the records at many offsets of one Kafka broker, with few and small Fetch requests.

A `Place` is a partition and an offset. One request may not answer all places: it can name each partition only once, and a batch
above the size limit is returned only for the first partition. So the missing places are requested again, each time with a larger
size limit, while that makes progress.
"""

import random
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TypeVar

from tinykraft_wire.client.aborted import AbortedBatches
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from tinykraft_wire.record.batch import BatchHeader, iter_batches
from tinykraft_wire.record.records import iter_records

from tinykraft_cluster.budget import Budget
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.queries import READ_UNCOMMITTED
from tinykraft_cluster.values import TopicPartition

# The limits to try in turn. A broker fills the limit with further batches, so the first is small. The largest batches that Kafka
# accepts by default have 1 MiB.
PARTITION_BYTES = (1 << 10, 16 << 10, 128 << 10, 2 << 20)
RESPONSE_BYTES = 8 << 20
_PARTITION_OVERHEAD_BYTES = 64  # About what a response needs for a partition, besides its records.
FETCH_VERSION = 12  # The newest version of Fetch that identifies topics by name.

Place = tuple[TopicPartition, int]
T = TypeVar("T")


async def record_times(
    connection: Connection, places: Iterable[Place], denied: set[str] | None = None, budget: Budget | None = None
) -> dict[Place, int | None]:
    """The timestamp (in ms) of the first record at or after each offset.

    None for a record that cannot be read. A partition with an error is left out: its leader has just moved, for example.
    `denied` is kept up to date with the topics that this client may not read. The places that `budget` does not suffice for
    are left out too.
    """
    return await read_at(connection, places, _first_time, READ_UNCOMMITTED, denied, budget=budget)


def some_of(places: list[Place], limit: int | None) -> list[Place]:
    """Return at most `limit` places. They are chosen at random, so that those which cannot be read displace no others."""
    return places if limit is None or len(places) <= limit else random.sample(places, limit)


async def read_at(
    connection: Connection,
    places: Iterable[Place],
    find: Callable[[PartitionData, int], T | None],
    isolation: int,
    denied: set[str] | None = None,
    *,
    budget: Budget | None = None,
    limits: Sequence[int] = PARTITION_BYTES,
) -> dict[Place, T | None]:
    """Fetch the batches at each place, and return what `find` extracts from them. While that is None, fetch again.

    `limits` has the size limits to try for each place. Once `budget` is spent, the remaining places are left out.
    """
    attempts = dict.fromkeys(places, 0)  # For each open place, how often it was requested in vain.
    results: dict[Place, T | None] = {}
    while attempts:
        response_bytes = RESPONSE_BYTES if budget is None else budget.available()
        if not response_bytes:
            return results
        asked = _one_of_each_partition(attempts)
        sizes = {place: limits[min(attempts[place], len(limits) - 1)] for place in asked}
        response = await connection.ask(_request(sizes, response_bytes, isolation), FetchResponse, version_max=FETCH_VERSION)
        if budget is not None:
            budget.spend(_size_of(response))
        found, failed = _extract(response, dict(asked), find, denied)
        results |= found
        for place in asked:
            attempts[place] += 1
        for place in (*found, *failed):
            del attempts[place]
        if not found and not failed and set(sizes.values()) == {limits[-1]}:
            break
    return results | dict.fromkeys(attempts)  # Places that were never answered map to None.


def _one_of_each_partition(places: Iterable[Place]) -> list[Place]:
    """Return the first place of each partition. The others wait for a later request."""
    offsets: dict[TopicPartition, int] = {}
    for partition, offset in places:
        offsets.setdefault(partition, offset)
    return list(offsets.items())


def _size_of(response: FetchResponse) -> int:
    return sum(_PARTITION_OVERHEAD_BYTES + len(bytes_of(data)) for topic in response.responses for data in topic.partitions)


def _extract(
    response: FetchResponse,
    offsets: Mapping[TopicPartition, int],
    find: Callable[[PartitionData, int], T | None],
    denied: set[str] | None,
) -> tuple[dict[Place, T], list[Place]]:
    """Return what `find` extracts at each place, and the places that have an error."""
    found, failed = {}, []
    for topic in response.responses:
        if denied is not None:
            denied.discard(topic.topic)
            if any(data.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED for data in topic.partitions):
                denied.add(topic.topic)
        for data in topic.partitions:
            partition = topic.topic, data.partition_index
            place = partition, offsets[partition]
            try:
                value = find(data, offsets[partition])
            except KafkaError:  # a corrupt batch, or a codec that is not supported
                value = None
            if value is not None:
                found[place] = value
            elif data.error_code != ErrorCode.NONE:
                failed.append(place)
    return found, failed


def _request(sizes: Mapping[Place, int], response_bytes: int, isolation: int) -> FetchRequest:
    topics: dict[str, list[FetchPartition]] = defaultdict(list)
    for ((topic, index), offset), size in sizes.items():
        topics[topic].append(FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=size))
    fetch_topics = [FetchTopic(topic=topic, partitions=partitions) for topic, partitions in topics.items()]
    return FetchRequest(max_bytes=response_bytes, isolation_level=isolation, topics=fetch_topics)


def bytes_of(answer: PartitionData) -> bytes | bytearray | memoryview:
    """Return the raw batches of a partition in a Fetch response."""
    return answer.records if isinstance(answer.records, bytes | bytearray | memoryview) else b""


def batches_of(answer: PartitionData) -> Iterator[tuple[BatchHeader, bool]]:
    """Yield each batch header of a READ_COMMITTED response, and whether its records were aborted.

    Raises KafkaError if a batch is corrupt.
    """
    aborted = AbortedBatches(answer.aborted_transactions)
    return ((header, aborted.is_aborted(header, batch)) for header, batch in iter_batches(bytes_of(answer)))


def _first_time(response: PartitionData, offset: int) -> int | None:
    for header, batch in iter_batches(bytes_of(response)):
        for record in iter_records(batch, header):
            if record.offset >= offset:
                return record.timestamp
    return None
