"""Queries the cluster about topics: whether they exist, their ids, their partitions and their offsets."""

from collections.abc import Iterable
from dataclasses import dataclass

from confluent_kafka import KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

from servicekit.runtime import kafka_config
from servicekit.runtime.project import kafka_options

TIMEOUT_SECONDS = 3.0


@dataclass(frozen=True)
class Topic:
    """`id` changes when a topic is deleted and created again (KIP-516); an offset means something only with its id."""

    id: str
    partitions: int


class Topics:
    """An admin client for one cluster. Unlike a producer's Metadata request, `describe` never makes the broker create a topic."""

    def __init__(self, bootstrap_servers: str, client_id: str) -> None:
        self._admin = AdminClient(
            {
                "bootstrap.servers": bootstrap_servers,
                **kafka_options(),
                "client.id": client_id,
                "reconnect.backoff.max.ms": 1000,
                **kafka_config.for_producer(),
                # The consumer next to it logs the same trouble with brokers.
                "log_level": 0,
            }
        )

    def describe(self, names: Iterable[str]) -> dict[str, Topic]:
        """Return those of the topics that exist. Raises KafkaException if the request fails."""
        # Events about connections queue up in the client until it is polled.
        self._admin.poll(0)
        found = {}
        for name, future in self._admin.describe_topics(TopicCollection(sorted(names)), request_timeout=TIMEOUT_SECONDS).items():
            try:
                topic = future.result()
            except KafkaException as error:
                if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                    raise
            else:
                has_id = topic.topic_id.get_most_significant_bits() or topic.topic_id.get_least_significant_bits()
                found[name] = Topic(str(topic.topic_id) if has_id else self._cluster_id(), len(topic.partitions))
        return found

    def offsets(self, topic: str, number: int) -> range:
        """Return a partition's range of offsets. Raises KafkaException if the request fails."""
        partition = TopicPartition(topic, number)
        specs = OffsetSpec.earliest(), OffsetSpec.latest()
        asked = [self._admin.list_offsets({partition: spec}, request_timeout=TIMEOUT_SECONDS) for spec in specs]
        return range(*(future.result().offset for futures in asked for future in futures.values()))

    def start(self, topic: str, number: int) -> int:
        """Return a partition's log start offset. Raises KafkaException if the request fails."""
        self._admin.poll(0)
        wanted = {TopicPartition(topic, number): OffsetSpec.earliest()}
        (future,) = self._admin.list_offsets(wanted, request_timeout=TIMEOUT_SECONDS).values()
        return int(future.result().offset)

    def _cluster_id(self) -> str:
        """Return a substitute for the topic id, which brokers before Kafka 2.8 lack. It still reveals a change of cluster."""
        return f"cluster {self._admin.describe_cluster(request_timeout=TIMEOUT_SECONDS).result().cluster_id}"
