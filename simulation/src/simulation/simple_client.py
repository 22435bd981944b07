"""A minimal Kafka client for short examples with simulated brokers: it creates topics, and writes and reads records.

Its requests are generators, to be called with `yield from` (see `script`), and are retried until they succeed. Unlike the clients
in `producer`, `consumer` and `admin`, it does not check the responses.
"""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft_wire.client.partitioner import partition_for_key
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record, iter_records

from simulation.script import Client, Script

ACKS = {"all": -1, 1: 1}  # maps the caller's `acks` to the protocol's value
RETRY_MS = 20
PRODUCE_TIMEOUT_MS = 120_000
FETCH_BYTES_MAX = 1 << 20


class Written(NamedTuple):
    partition: int
    offset: int


class SimpleClient(Client):
    """A client for short examples. It can use only the topics that it has created itself."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._topics: dict[str, tuple[UUID, int]] = {}

    def create_topic(self, name: str, partitions: int = 3, settings: Mapping[str, str] | None = None) -> Script:
        topic_id = yield from super().create_topic(name, partitions, settings)
        self._topics[name] = topic_id, partitions
        return topic_id

    def produce(self, topic: str, key: str, value: str, acks: int | str = "all") -> Script:
        """Write a record to the partition of its key; returns a `Written`."""
        topic_id, _ = self._topic(topic)
        index = self.partition_of(topic, key)
        batch = build_batch([Record(0, self.wall_ms, key.encode(), value.encode())])  # 0: the broker assigns the offset
        data = TopicProduceData(topic_id=topic_id, partition_data=[PartitionProduceData(index=index, records=batch)])
        request = ProduceRequest(acks=ACKS[acks], timeout_ms=PRODUCE_TIMEOUT_MS, topic_data=[data])
        response = yield from self._ask_leader(topic_id, index, request, lambda response: response.partition_responses[0])
        return Written(index, response.base_offset)

    def read(self, topic: str, partition: int, offset: int = 0) -> Script:
        """The committed values of a partition from an offset on, as a consumer reads them."""
        topic_id, _ = self._topic(topic)
        wanted = FetchPartition(partition=partition, fetch_offset=offset, partition_max_bytes=FETCH_BYTES_MAX)
        request = FetchRequest(max_bytes=FETCH_BYTES_MAX, topics=[FetchTopic(topic_id=topic_id, partitions=[wanted])])
        response = yield from self._ask_leader(topic_id, partition, request, lambda response: response.partitions[0])
        batches = iter_batches(response.records or b"")
        records = [record for header, batch in batches for record in iter_records(batch, header)]
        return [(record.value or b"").decode() for record in records if record.offset >= offset]

    def partition_of(self, topic: str, key: str) -> int:
        """The partition of records with this key."""
        return partition_for_key(key.encode(), self._topic(topic)[1])

    def _topic(self, name: str) -> tuple[UUID, int]:
        """A topic's id and partition count."""
        if name not in self._topics:
            raise LookupError(f'there is no topic {name!r}; make it with: await create_topic("{name}")')
        return self._topics[name]

    def _ask_leader(self, topic_id: UUID, index: int, request: Request, part: Callable[[Any], Any]) -> Script:
        """Retry a request at a partition's leader. Returns the partition's response, which `part` picks from the topic's."""
        while True:
            leader = yield from self.leader_of(topic_id, index)
            response = (yield self.send_request(request, host=leader.host)) if leader is not None else None
            if isinstance(response, Response) and (found := part(response.responses[0])).error_code == ErrorCode.NONE:  # type: ignore[attr-defined]
                return found
            self.routes.doubt(topic_id, index)  # marks the cached leader as stale
            yield self.sleep(RETRY_MS)
