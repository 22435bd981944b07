"""Reads the timestamps of the records at many offsets of one Kafka broker, with as few Fetch requests as possible.

A `Place` is a partition and an offset. One request may not answer all places: it can name each partition only once, and a batch
above the size limit is returned only for the first partition. So the missing places are requested again while that makes
progress, and then with a larger size limit.
"""

import random
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import TypeVar

from tinykraft_wire.client.aborted import AbortedBatches
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from tinykraft_wire.record.batch import BatchHeader, iter_batches
from tinykraft_wire.record.records import iter_records

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.queries import READ_UNCOMMITTED
from tinykraft_cluster.values import TopicPartition

# The limits to try in turn. Most batches are small, and the largest that Kafka accepts by default have 1 MiB.
PARTITION_BYTES = (64 << 10, 2 << 20)
RESPONSE_BYTES = 8 << 20
FETCH_VERSION = 12  # The newest version of Fetch that identifies topics by name.

Place = tuple[TopicPartition, int]
T = TypeVar("T")


async def record_times(
    connection: Connection, places: Iterable[Place], denied: set[str] | None = None
) -> dict[Place, int | None]:
    """The timestamp (in ms) of the first record at or after each offset.

    None for a record that cannot be read. A partition with an error is left out: its leader has just moved, for example.
    `denied` is kept up to date with the topics that this client may not read.
    """
    return await read_at(connection, places, _first_time, READ_UNCOMMITTED, denied)


def some_of(places: list[Place], limit: int | None) -> list[Place]:
    """Return at most `limit` places. They are chosen at random, so that those which cannot be read displace no others."""
    return places if limit is None or len(places) <= limit else random.sample(places, limit)


async def read_at(
    connection: Connection,
    places: Iterable[Place],
    find: Callable[[PartitionData, int], T | None],
    isolation: int,
    denied: set[str] | None = None,
) -> dict[Place, T | None]:
    """Fetch the batches at each place, and return what `find` extracts from them. While that is None, fetch again."""
    open_places = sorted(set(places))
    results: dict[Place, T | None] = {}
    for partition_bytes in PARTITION_BYTES:
        previous_count = len(open_places) + 1
        while 0 < len(open_places) < previous_count:  # until nothing is left, or a request made no progress
            previous_count = len(open_places)
            await _read(connection, open_places, results, find, _request(open_places, partition_bytes, isolation), denied=denied)
    return results | dict.fromkeys(open_places)  # Places that were never answered map to None.


async def _read(
    connection: Connection,
    open_places: list[Place],
    results: dict[Place, T | None],
    find: Callable[[PartitionData, int], T | None],
    request: FetchRequest,
    *,
    denied: set[str] | None,
) -> None:
    """Send one request, store its results in `results`, and remove answered and failed places from `open_places`."""
    offsets = {(topic.topic, entry.partition): entry.fetch_offset for topic in request.topics for entry in topic.partitions}
    response = await connection.ask(request, FetchResponse, version_max=FETCH_VERSION)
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
                results[place] = value
            if value is not None or data.error_code != ErrorCode.NONE:
                open_places.remove(place)


def _request(places: list[Place], partition_bytes: int, isolation: int) -> FetchRequest:
    offsets: dict[TopicPartition, int] = {}
    for partition, offset in places:
        offsets.setdefault(partition, offset)  # the lowest offset of each partition; the others wait for a later request
    topics: dict[str, list[FetchPartition]] = defaultdict(list)
    for (topic, index), offset in offsets.items():
        topics[topic].append(FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=partition_bytes))
    fetch_topics = [FetchTopic(topic=topic, partitions=partitions) for topic, partitions in topics.items()]
    return FetchRequest(max_bytes=RESPONSE_BYTES, isolation_level=isolation, topics=fetch_topics)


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
