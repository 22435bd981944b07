"""The lag of a worker's consumer groups, as the brokers report it at each scrape.

A consumer's own figure would stop growing when it matters: one that is paused, stuck or out of its group fetches nothing, and so
learns of no new records.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property

from confluent_kafka import ConsumerGroupTopicPartitions, IsolationLevel
from confluent_kafka.admin import AdminClient, OffsetSpec

from servicekit.consuming.admin_client import RenewedAdminClient
from servicekit.consuming.topics import list_offsets
from servicekit.runtime import kafka_config
from servicekit.runtime.project import bootstrap_servers, kafka_options
from servicekit.telemetry import metrics
from servicekit.telemetry.metrics import Sample

TIMEOUT_SECONDS = 2.0


class ConsumerLag:
    """A source of metrics for these groups and their topics. It connects at the first scrape."""

    def __init__(self, subscriptions: Sequence[tuple[str, Sequence[str]]]) -> None:
        self._subscriptions = subscriptions

    @cached_property
    def _admin(self) -> RenewedAdminClient:
        # The consumers already log every broker that is down.
        options: dict[str, str | int] = {"bootstrap.servers": bootstrap_servers(), "log_level": 0}
        return RenewedAdminClient({**options, **kafka_options(), **kafka_config.for_producer()})

    def __call__(self) -> Iterator[Sample]:
        for group, topics in self._subscriptions:
            # Prometheus sees the first dead letter as an increase only if it has seen a zero before.
            metrics.count("board_dead_letters_total", group, amount=0)
            with self._admin.use() as admin:
                if not (committed := self._committed(admin, group, topics)):
                    continue
                ends = list_offsets(admin, committed, OffsetSpec.latest(), IsolationLevel.READ_COMMITTED, TIMEOUT_SECONDS)
            for (topic, number), end in ends.items():
                lag = max(end - committed[topic, number], 0)
                yield Sample("board_consumer_lag", {"group": group, "topic": topic, "partition": str(number)}, lag)

    def _committed(self, admin: AdminClient, group: str, topics: Sequence[str]) -> dict[tuple[str, int], int]:
        """Return the group's offsets, except those in topics that it no longer reads."""
        asked = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)], request_timeout=TIMEOUT_SECONDS)
        has_pattern = any(topic.startswith("^") for topic in topics)
        found = asked[group].result(TIMEOUT_SECONDS).topic_partitions or ()
        return {
            (one.topic, one.partition): one.offset for one in found if one.offset >= 0 and (has_pattern or one.topic in topics)
        }
