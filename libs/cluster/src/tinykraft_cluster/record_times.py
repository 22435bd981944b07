"""When records were written: one request reads the first records at many positions of one broker.

A request has each partition once, and a broker responds with whole batches up to a size; only the first partition always gets
one. What is missing in a response is asked again, as long as each response has something new, and then with room for larger
batches.
"""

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

# Most batches are small, and the largest that Kafka takes by default have 1 MiB.
PARTITION_BYTES = (64 << 10, 2 << 20)
RESPONSE_BYTES = 8 << 20
# The newest version that names topics, not their ids.
FETCH_VERSION = 12

Place = tuple[TopicPartition, int]
T = TypeVar("T")


async def record_times(connection: Connection, places: Iterable[Place]) -> dict[Place, int | None]:
    """The timestamp (in ms) of the first record at or after each offset.

    None for a record that cannot be read. A partition with an error is left out: its leader has just moved, for example.
    """
    return await read_at(connection, places, _first_time, READ_UNCOMMITTED)


async def read_at(
    connection: Connection, places: Iterable[Place], find: Callable[[PartitionData, int], T | None], isolation: int
) -> dict[Place, T | None]:
    """What `find` makes of the batches at each offset; where that is None, they are asked for again as the module says."""
    left, found = sorted(set(places)), dict[Place, T | None]()
    for partition_bytes in PARTITION_BYTES:
        before = len(left) + 1
        while 0 < len(left) < before:
            before = len(left)
            await _read(connection, left, found, find, _request(left, partition_bytes, isolation))
    return found | dict.fromkeys(left)


async def _read(
    connection: Connection,
    left: list[Place],
    found: dict[Place, T | None],
    find: Callable[[PartitionData, int], T | None],
    request: FetchRequest,
) -> None:
    """Move what one response has from `left` to `found`, and drop from `left` what has an error."""
    asked = {(topic.topic, one.partition): one.fetch_offset for topic in request.topics for one in topic.partitions}
    response = await connection.ask(request, FetchResponse, version_max=FETCH_VERSION)
    for topic in response.responses:
        for one in topic.partitions:
            partition = topic.topic, one.partition_index
            place = partition, asked[partition]
            try:
                value = find(one, place[1])
            except KafkaError:
                # A corrupt batch, or a codec that is not supported.
                value = None
            if value is not None:
                found[place] = value
            if value is not None or one.error_code != ErrorCode.NONE:
                left.remove(place)


def _request(places: list[Place], partition_bytes: int, isolation: int) -> FetchRequest:
    asked: dict[TopicPartition, int] = {}
    for partition, offset in places:
        asked.setdefault(partition, offset)
    topics: dict[str, list[FetchPartition]] = defaultdict(list)
    for (topic, index), offset in asked.items():
        topics[topic].append(FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=partition_bytes))
    wanted = [FetchTopic(topic=topic, partitions=partitions) for topic, partitions in topics.items()]
    return FetchRequest(max_bytes=RESPONSE_BYTES, isolation_level=isolation, topics=wanted)


def bytes_of(answer: PartitionData) -> bytes | bytearray | memoryview:
    """The batches of a response."""
    return answer.records if isinstance(answer.records, bytes | bytearray | memoryview) else b""


def batches_of(answer: PartitionData) -> Iterator[tuple[BatchHeader, bool]]:
    """Of a response with READ_COMMITTED: each header, and whether its records were aborted.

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
