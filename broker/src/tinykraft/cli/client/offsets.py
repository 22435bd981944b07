"""Looks up the offsets of partitions by timestamp, with ListOffsets requests to their leaders."""

from collections.abc import Iterable, Mapping

from tinykraft_wire.client.retriable import STALE_METADATA
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)

from tinykraft.cli.client.cluster import NO_LEADER, Cluster
from tinykraft.cli.client.retrying import RETRY_S, with_retries
from tinykraft.cli.failures import check

LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3  # Special timestamps: the log's end, its start, and its newest timestamp.
CONSUMER = -1  # The replica id of a client that is not a broker.
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
TopicPartition = tuple[str, int]


def list_offsets(
    cluster: Cluster, partitions: Iterable[TopicPartition], timestamp: int, isolation_level: int = READ_UNCOMMITTED
) -> dict[TopicPartition, int]:
    """Return each partition's first offset at or after `timestamp`, or -1 if it has no such record.

    `timestamp` may also be LATEST, EARLIEST or MAX_TIMESTAMP. Raises KafkaError for an unknown partition.
    """
    wanted = sorted(set(partitions))

    def ask() -> dict[TopicPartition, int]:
        topics = {topic for topic, _ in wanted}
        leaders = {topic: cluster.leaders(topic) for topic in sorted(topics)}
        return _ask_leaders(cluster, by_leader(wanted, leaders), timestamp, isolation_level)

    return with_retries(ask, STALE_METADATA - {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}, RETRY_S) if wanted else {}


def by_leader(partitions: Iterable[TopicPartition], leaders: Mapping[str, Mapping[int, int]]) -> dict[int, dict[str, list[int]]]:
    """Group partitions by leader, and then by topic. Raises KafkaError if a partition does not exist or has no leader."""
    found: dict[int, dict[str, list[int]]] = {}
    for topic, index in partitions:
        leader = leaders[topic].get(index)
        if leader is None:
            text = f"topic '{topic}' has no partition {index}, only {len(leaders[topic])} partitions from 0"
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, text)
        if leader == NO_LEADER:
            raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, f"{topic}-{index} has no leader: is its broker running?")
        found.setdefault(leader, {}).setdefault(topic, []).append(index)
    return found


def _ask_leaders(
    cluster: Cluster, asked: Mapping[int, Mapping[str, list[int]]], timestamp: int, isolation_level: int
) -> dict[TopicPartition, int]:
    pending = []
    for leader, topics in asked.items():
        request = ListOffsetsRequest(
            replica_id=CONSUMER,
            isolation_level=isolation_level,
            topics=[
                ListOffsetsTopic(
                    name=topic, partitions=[ListOffsetsPartition(partition_index=index, timestamp=timestamp) for index in indexes]
                )
                for topic, indexes in topics.items()
            ],
        )
        connection = cluster.node(leader)
        pending.append((connection, connection.begin(request)))
    found: dict[TopicPartition, int] = {}
    for connection, sent in pending:
        for topic in connection.wait(sent, ListOffsetsResponse).topics:
            for response in topic.partitions:
                check(response.error_code, f"{topic.name}-{response.partition_index}")
                found[topic.name, response.partition_index] = response.offset
    return found
