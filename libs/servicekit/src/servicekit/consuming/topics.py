"""Queries the cluster about topics: whether they exist, their ids, their partitions and their offsets."""

from collections.abc import Collection, Iterable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from confluent_kafka import OFFSET_END, IsolationLevel, KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec, ResourceType

from servicekit.config import kafka_config
from servicekit.config.project import kafka_options
from servicekit.consuming.admin_client import RenewedAdminClient

TIMEOUT_SECONDS = 3.0
# librdkafka's default. Each query asks for the metadata that it needs, and a client that a broker keeps waiting is replaced.
METADATA_REFRESH_MS = 300_000


@dataclass(frozen=True)
class Topic:
    """`id` changes when a topic is deleted and created again (KIP-516); an offset means something only with its id."""

    id: str
    partitions: int


def list_offsets(
    admin: AdminClient,
    partitions: Collection[tuple[str, int]],
    spec: OffsetSpec,
    isolation_level: IsolationLevel = IsolationLevel.READ_UNCOMMITTED,
    timeout_seconds: float = TIMEOUT_SECONDS,
    *,
    is_by_time: bool = False,
) -> dict[tuple[str, int], int]:
    """Return the offset that `spec` asks for in each partition. Raises KafkaException if one of them is not known.

    A search by time (`is_by_time`) gives OFFSET_END (-1) if the partition has no record from that time on.
    """
    # For ListOffsets, librdkafka takes leaders and their epochs from its cache, and does not refresh that when the request is
    # refused. After an election, every request would fail until the cache has expired. DescribeTopics refreshes it.
    names = TopicCollection(sorted({topic for topic, _ in partitions}))
    for description in admin.describe_topics(names, request_timeout=timeout_seconds).values():
        description.result()
    wanted = {TopicPartition(*partition): spec for partition in partitions}
    futures = admin.list_offsets(wanted, isolation_level=isolation_level, request_timeout=timeout_seconds)
    offsets = {(request.topic, request.partition): int(future.result().offset) for request, future in futures.items()}
    for (topic, number), offset in offsets.items():
        # librdkafka reports a leader that it cannot reach with the offset -1001, and without an error.
        if offset < 0 and not (is_by_time and offset == OFFSET_END):
            raise KafkaException(KafkaError(KafkaError.LEADER_NOT_AVAILABLE, f"the leader of {topic}-{number} does not respond"))
    return offsets


class Topics:
    """An admin client for one cluster. Unlike a producer's Metadata request, `describe` never makes the broker create a topic."""

    def __init__(self, bootstrap_servers: str, client_id: str) -> None:
        self._admin = RenewedAdminClient(
            {
                "bootstrap.servers": bootstrap_servers,
                "topic.metadata.refresh.interval.ms": METADATA_REFRESH_MS,
                **kafka_options(),
                "client.id": client_id,
                "reconnect.backoff.max.ms": 1000,
                **kafka_config.for_producer(),
                "log_level": 0,  # The consumer next to it logs the same trouble with brokers.
            }
        )

    def reconnect(self) -> None:
        """Replace the client to forget the known brokers, so that no request goes to a broker that has left the cluster."""
        self._admin.renew()

    def describe(self, names: Iterable[str]) -> dict[str, Topic]:
        """Return those of the topics that exist. Raises KafkaException if the request fails."""
        with self._admin.use() as admin:
            futures = admin.describe_topics(TopicCollection(sorted(names)), request_timeout=TIMEOUT_SECONDS)
            return self._existing(futures)

    def _existing(self, futures: Mapping[str, "Future[Any]"]) -> dict[str, Topic]:
        topics = {}
        for name, future in futures.items():
            try:
                topic = future.result()
            except KafkaException as error:
                if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                    raise
            else:
                has_id = topic.topic_id.get_most_significant_bits() or topic.topic_id.get_least_significant_bits()
                topics[name] = Topic(str(topic.topic_id) if has_id else self._cluster_id(), len(topic.partitions))
        return topics

    def names(self) -> list[str]:
        """Return the names of all topics that this client may describe. Raises KafkaException if the request fails."""
        with self._admin.use() as admin:
            return sorted(admin.list_topics(timeout=TIMEOUT_SECONDS).topics)

    def offsets(self, topic: str, number: int) -> range:
        """Return a partition's range of offsets. Raises KafkaException if the request fails."""
        return range(self.start(topic, number), self._offset(topic, number, OffsetSpec.latest()))

    def committed_ranges(self, partitions: Collection[tuple[str, int]]) -> dict[tuple[str, int], range]:
        """Return the offsets that a read_committed consumer can read. Raises KafkaException if a request fails."""
        with self._admin.use() as admin:
            starts = list_offsets(admin, partitions, OffsetSpec.earliest())
            ends = list_offsets(admin, partitions, OffsetSpec.latest(), IsolationLevel.READ_COMMITTED)
        return {partition: range(starts[partition], ends[partition]) for partition in partitions}

    def offsets_at(self, partitions: Collection[tuple[str, int]], time: datetime) -> dict[tuple[str, int], int]:
        """Return each partition's first offset at or after this time, if it has one. Raises KafkaException if a request fails."""
        spec = OffsetSpec.for_timestamp(max(0, int(time.timestamp() * 1000)))  # Negative timestamps have special meanings.
        with self._admin.use() as admin:
            offsets = list_offsets(admin, partitions, spec, is_by_time=True)
        return {partition: offset for partition, offset in offsets.items() if offset != OFFSET_END}

    def start(self, topic: str, number: int) -> int:
        """Return a partition's log start offset. Raises KafkaException if the request fails."""
        return self._offset(topic, number, OffsetSpec.earliest())

    def _offset(self, topic: str, number: int, spec: OffsetSpec) -> int:
        with self._admin.use() as admin:
            return list_offsets(admin, [(topic, number)], spec)[topic, number]

    def is_compacted(self, topic: str) -> bool:
        """Return False also if this client lacks the ACL DescribeConfigs. Raises KafkaException if the request fails."""
        resource = ConfigResource(ResourceType.TOPIC, topic)
        try:
            with self._admin.use() as admin:
                entries = admin.describe_configs([resource], request_timeout=TIMEOUT_SECONDS)[resource].result()
        except KafkaException as error:
            if error.args[0].code() != KafkaError.TOPIC_AUTHORIZATION_FAILED:
                raise
            return False
        return "compact" in entries["cleanup.policy"].value

    def _cluster_id(self) -> str:
        """Return a substitute for the topic id, which brokers before Kafka 2.8 lack. It still reveals a change of cluster."""
        with self._admin.use() as admin:
            return f"cluster {admin.describe_cluster(request_timeout=TIMEOUT_SECONDS).result().cluster_id}"
