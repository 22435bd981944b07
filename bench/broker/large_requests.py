"""Measures how long a broker stalls other clients while it serves requests for thousands of partitions, or a huge batch.

The requests are built by hand so that no client library splits them. They all go to the first broker, which leads every
partition.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from typing import Any

from tinykraft.cli.client.wire import Connection
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages import (
    create_topics,
    delete_records,
    delete_topics,
    describe_configs,
    describe_log_dirs,
    describe_producers,
    describe_topic_partitions,
    fetch,
    find_coordinator,
    list_offsets,
    metadata,
    offset_commit,
    offset_fetch,
    produce,
)
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import ZSTD
from tinykraft_wire.record.records import Record

from bench.broker.failover import poll_until
from bench.broker.measurements import TIMEOUT_SECONDS
from bench.harness.brokers import Broker
from bench.harness.latency_probe import LatencyProbe
from bench.harness.stored_files import now_ms
from bench.report.table import Figures

TOPICS, PARTITIONS = 1000, 5
NAMES = [f"many-{number}" for number in range(TOPICS)]
# One compressed batch, which has 100 MB of records.
LARGE_TOPIC, LARGE_RECORDS, LARGE_RECORD_BYTES = "compacted", 1000, 100_000
# The probe continues for this long, to cover work that follows the response, such as removing logs.
AFTER_SECONDS = 0.5
TIMEOUT_MS = int(TIMEOUT_SECONDS * 1000)
# The last API versions that identify topics by name instead of by id.
PRODUCE_VERSION, FETCH_VERSION, OFFSETS_VERSION = 12, 12, 9
LATEST, TOPIC_RESOURCE = -1, 2


def longest_waits(broker: Broker) -> Figures:
    """Return the probe's longest response time during each kind of large request."""
    addresses = [
        (host, int(port)) for host, _, port in (server.rpartition(":") for server in broker.bootstrap_servers.split(","))
    ]
    with closing(LatencyProbe()) as probe, closing(RawClient(addresses)) as client:
        for name, work in client.kinds():
            with probe.measuring(name, addresses[0]):
                work()
                time.sleep(AFTER_SECONDS)
        return probe.figures


class RawClient:
    """Sends hand-built requests to the first of `addresses`. An error code anywhere in a response raises RuntimeError."""

    def __init__(self, addresses: list[tuple[str, int]]) -> None:
        self.connection = Connection(*addresses[0], "large", TIMEOUT_SECONDS)
        # Addresses are in the order of the node ids, which begin at 1.
        self._replicas = list(range(1, len(addresses) + 1))

    def close(self) -> None:
        self.connection.close()

    def kinds(self) -> Iterator[tuple[str, Callable[[], None]]]:
        """Yield the name of each kind of request and a function that sends it. Set-up between the yields is not measured."""
        yield "CreateTopics", partial(self.create, NAMES, PARTITIONS)
        small = build_batch([Record(0, now_ms(), b"key", b"value")])
        yield "Produce", partial(self.produce, NAMES, PARTITIONS, small)
        yield "Fetch", self._fetch
        yield "Metadata and Describe requests", self._describe
        yield "ListOffsets", lambda: self._list_offsets(NAMES, PARTITIONS, LATEST, 0)
        yield "OffsetCommit and OffsetFetch", partial(self._commit, self._group())
        yield "DeleteRecords", partial(self.delete_records, NAMES, PARTITIONS, 1)
        self.create([LARGE_TOPIC], 1, {"cleanup.policy": "compact"})
        large = build_batch([Record(0, now_ms(), b"key", bytes(LARGE_RECORD_BYTES))] * LARGE_RECORDS, codec=ZSTD)
        yield "a batch of 100 MB, decompressed", partial(self._produce_and_search, large)
        yield "DeleteTopics", partial(self.delete, NAMES)

    def ask(self, request: Request, response: type[Response], version: int | None = None) -> Any:
        answer = self.connection.ask(request, response, version_max=version)
        if code := _first_error(answer):
            raise RuntimeError(f"{type(request).__name__} failed with {ErrorCode(code).name}")
        return answer

    def create(self, names: list[str], count: int, settings: dict[str, str] | None = None) -> None:
        """Create topics with `count` partitions each, and wait until the last one is ready."""
        places = [create_topics.CreatableReplicaAssignment(partition_index=n, broker_ids=self._replicas) for n in range(count)]
        configs = [create_topics.CreatableTopicConfig(name=name, value=value) for name, value in (settings or {}).items()]
        topics = [
            create_topics.CreatableTopic(name=name, num_partitions=-1, replication_factor=-1, assignments=places, configs=configs)
            for name in names
        ]
        self.ask(create_topics.CreateTopicsRequest(topics=topics, timeout_ms=TIMEOUT_MS), create_topics.CreateTopicsResponse)
        last = _offsets_request(names[-1:], count, LATEST)
        poll_until(lambda: _first_error(self.connection.ask(last, list_offsets.ListOffsetsResponse)), lambda code: not code)

    def produce(self, names: list[str], count: int, batch: bytes) -> None:
        data = [produce.PartitionProduceData(index=index, records=batch) for index in range(count)]
        topics = [produce.TopicProduceData(name=name, partition_data=data) for name in names]
        request = produce.ProduceRequest(acks=-1, timeout_ms=TIMEOUT_MS, topic_data=topics)
        self.ask(request, produce.ProduceResponse, PRODUCE_VERSION)

    def _produce_and_search(self, batch: bytes) -> None:
        self.produce([LARGE_TOPIC], 1, batch)
        self._list_offsets([LARGE_TOPIC], 1, 0)

    def _fetch(self) -> None:
        wanted = [fetch.FetchPartition(partition=index, partition_max_bytes=1 << 20) for index in range(PARTITIONS)]
        topics = [fetch.FetchTopic(topic=name, partitions=wanted) for name in NAMES]
        self.ask(fetch.FetchRequest(max_bytes=50 << 20, topics=topics), fetch.FetchResponse, FETCH_VERSION)

    def _describe(self) -> None:
        self.ask(metadata.MetadataRequest(topics=None), metadata.MetadataResponse)
        page = describe_topic_partitions.DescribeTopicPartitionsRequest(response_partition_limit=TOPICS * PARTITIONS)
        self.ask(page, describe_topic_partitions.DescribeTopicPartitionsResponse)
        self.ask(describe_log_dirs.DescribeLogDirsRequest(topics=None), describe_log_dirs.DescribeLogDirsResponse)
        topics = [describe_producers.TopicRequest(name=name, partition_indexes=list(range(PARTITIONS))) for name in NAMES]
        self.ask(describe_producers.DescribeProducersRequest(topics=topics), describe_producers.DescribeProducersResponse)
        resources = [
            describe_configs.DescribeConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=name, configuration_keys=None)
            for name in NAMES
        ]
        request = describe_configs.DescribeConfigsRequest(resources=resources, include_synonyms=True)
        self.ask(request, describe_configs.DescribeConfigsResponse)

    def _list_offsets(self, names: list[str], count: int, *timestamps: int) -> None:
        for timestamp in timestamps:
            self.ask(_offsets_request(names, count, timestamp), list_offsets.ListOffsetsResponse)

    def _group(self) -> str:
        """Return a group id whose coordinator is the first broker, once that coordinator has loaded."""
        request = find_coordinator.FindCoordinatorRequest(coordinator_keys=[f"group-{number}" for number in range(50)])
        found = poll_until(lambda: self.connection.ask(request, find_coordinator.FindCoordinatorResponse), _has_no_error)
        group = next(coordinator.key for coordinator in found.coordinators if coordinator.node_id == self._replicas[0])
        poll_until(lambda: self.connection.ask(_committed(group), offset_fetch.OffsetFetchResponse), _has_no_error)
        return group

    def _commit(self, group: str) -> None:
        offsets = [offset_commit.OffsetCommitRequestPartition(partition_index=n, committed_offset=1) for n in range(PARTITIONS)]
        topics = [offset_commit.OffsetCommitRequestTopic(name=name, partitions=offsets) for name in NAMES]
        request = offset_commit.OffsetCommitRequest(group_id=group, topics=topics)
        self.ask(request, offset_commit.OffsetCommitResponse, OFFSETS_VERSION)
        self.ask(_committed(group), offset_fetch.OffsetFetchResponse)

    def delete_records(self, names: list[str], count: int, offset: int) -> None:
        offsets = [delete_records.DeleteRecordsPartition(partition_index=index, offset=offset) for index in range(count)]
        topics = [delete_records.DeleteRecordsTopic(name=name, partitions=offsets) for name in names]
        self.ask(delete_records.DeleteRecordsRequest(topics=topics, timeout_ms=TIMEOUT_MS), delete_records.DeleteRecordsResponse)

    def delete(self, names: list[str]) -> None:
        topics = [delete_topics.DeleteTopicState(name=name) for name in names]
        self.ask(delete_topics.DeleteTopicsRequest(topics=topics, timeout_ms=TIMEOUT_MS), delete_topics.DeleteTopicsResponse)


def _offsets_request(names: list[str], count: int, timestamp: int) -> Request:
    wanted = [list_offsets.ListOffsetsPartition(partition_index=index, timestamp=timestamp) for index in range(count)]
    topics = [list_offsets.ListOffsetsTopic(name=name, partitions=wanted) for name in names]
    return list_offsets.ListOffsetsRequest(replica_id=-1, topics=topics, timeout_ms=TIMEOUT_MS)


def _committed(group: str) -> Request:
    return offset_fetch.OffsetFetchRequest(groups=[offset_fetch.OffsetFetchRequestGroup(group_id=group, topics=None)])


def _first_error(part: Any) -> int:
    """Return the first error code anywhere in a response, or 0 if there is none."""
    if code := getattr(part, "error_code", 0):
        return int(code)
    lists = (getattr(part, field.name) or () for field in getattr(part, "FIELDS", ()) if field.kind == "array")
    return next(filter(None, (_first_error(item) for items in lists for item in items)), 0)


def _has_no_error(response: Response) -> bool:
    return not _first_error(response)
