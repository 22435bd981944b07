"""Reports the lag of a worker's consumer groups as a Prometheus metric, by asking the brokers at each scrape.

A consumer's own figure would freeze when it matters: one that is paused, stuck or out of its group learns of no new records.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property

from confluent_kafka import IsolationLevel
from confluent_kafka.admin import OffsetSpec

from servicekit.config import kafka_config
from servicekit.config.project import bootstrap_servers, kafka_options
from servicekit.consuming.admin_client import RenewedAdminClient
from servicekit.consuming.committed_offsets import CommittedOffsets
from servicekit.consuming.topics import list_offsets
from servicekit.telemetry import metrics
from servicekit.telemetry.metrics import Sample

TIMEOUT_SECONDS = 2.0


class ConsumerLag:
    """A callable that yields each partition's lag. `subscriptions` are (group, topics) pairs. It connects at the first scrape."""

    def __init__(self, subscriptions: Sequence[tuple[str, Sequence[str]]]) -> None:
        self._subscriptions = subscriptions

    @cached_property
    def _admin(self) -> RenewedAdminClient:
        return RenewedAdminClient(_client_settings() | kafka_config.for_producer())

    @cached_property
    def _committed(self) -> dict[str, CommittedOffsets]:
        settings = _client_settings() | kafka_config.for_consumer()
        return {group: CommittedOffsets(group, settings) for group, _ in self._subscriptions}

    def __call__(self) -> Iterator[Sample]:
        for group, topics in self._subscriptions:
            # Prometheus sees the first dead letter as an increase only if it has seen a zero before.
            metrics.count("board_dead_letters_total", group, amount=0)
            if not (committed := self._committed[group].read(topics, TIMEOUT_SECONDS)):
                continue
            with self._admin.use() as admin:
                ends = list_offsets(admin, committed, OffsetSpec.latest(), IsolationLevel.READ_COMMITTED, TIMEOUT_SECONDS)
            for (topic, number), end in ends.items():
                lag = max(end - committed[topic, number], 0)
                yield Sample("board_consumer_lag", {"group": group, "topic": topic, "partition": str(number)}, lag)


def _client_settings() -> dict[str, object]:
    # The consumers already log every broker that is down.
    return {"bootstrap.servers": bootstrap_servers(), "log_level": 0, "reconnect.backoff.max.ms": 1000, **kafka_options()}
