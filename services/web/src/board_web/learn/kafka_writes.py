"""The two actions of the console that write to Kafka: sending a record, and resetting a group's offsets.

Both use web's own login, and end within the request. The client library is imported late, because few web processes need it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.utils.translation import gettext as _
from servicekit.outbox.partition_history import HISTORY_TOPIC
from servicekit.runtime import kafka_config
from tinykraft_cluster.values import Cluster, Group

from board_web.console import queues

TIMEOUT_SECONDS = 10
EARLIEST, LATEST, OFFSET = "earliest", "latest", "offset"  # As in the options --to-… of kafka-consumer-groups.sh.


class Failed(Exception):
    """The write was not made, or not confirmed. The message is translated."""


@dataclass(frozen=True)
class Move:
    """What a reset does in one partition. `lag` is the distance from the new offset to the log's end."""

    topic: str
    partition: int
    committed: int | None
    offset: int
    lag: int


def plan_reset(cluster: Cluster, group: Group, to: str, offset: int | None) -> list[Move]:
    """Return the group's new offsets, or none if the range of one of its logs is unknown."""
    moves = []
    for position in group.positions:
        partition = cluster.partitions.get((position.topic, position.partition))
        if partition is None or partition.log_start is None or partition.log_end is None:
            return []
        wanted = {EARLIEST: partition.log_start, LATEST: partition.log_end, OFFSET: offset or 0}[to]
        within_log = min(max(wanted, partition.log_start), partition.log_end)  # Kafka's tool clamps it too.
        moves.append(Move(position.topic, position.partition, position.committed, within_log, partition.log_end - within_log))
    return moves


def reset(group: str, moves: Sequence[Move]) -> None:
    """Commit the new offsets. Raises Failed, above all while the group has members."""
    from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition  # noqa: PLC0415
    from confluent_kafka.admin import AdminClient  # noqa: PLC0415

    if not moves:
        raise Failed(_("The group has no offsets, or the leader of one of its partitions does not answer."))
    offsets = ConsumerGroupTopicPartitions(group, [TopicPartition(move.topic, move.partition, move.offset) for move in moves])
    admin = AdminClient(_client_settings())
    try:
        result = admin.alter_consumer_group_offsets([offsets], request_timeout=TIMEOUT_SECONDS)[group].result()
    except KafkaException as error:
        raise _failure(error.args[0]) from error
    for partition in result.topic_partitions:
        if partition.error is not None:
            raise _failure(partition.error)


def takes_records(topic: str) -> bool:
    """Return False for the topics of Kafka, Celery and the outbox, whose readers have no dead letters for a foreign record."""
    return not (topic.startswith("__") or topic == HISTORY_TOPIC or topic.endswith("-jobs") or queues.has_tasks(topic))


def send(topic: str, key: str, value: str) -> tuple[int, int]:
    """Send one record, and return its partition and offset. An empty key is sent as none. Raises Failed."""
    from confluent_kafka import Producer  # noqa: PLC0415

    options = {
        "enable.idempotence": True,
        "allow.auto.create.topics": False,
        "delivery.timeout.ms": TIMEOUT_SECONDS * 1000,
        "partitioner": "murmur2_random",  # A key then has the same partition as with the services and Kafka's tools.
    }
    producer = Producer(_client_settings() | options)
    reports: list[Any] = []
    producer.produce(topic, value.encode(), key.encode() or None, on_delivery=lambda _error, report: reports.append(report))
    producer.flush(2 * TIMEOUT_SECONDS)
    if not reports:
        raise Failed(_("No broker answers."))
    (report,) = reports
    if report.error() is not None:
        raise _failure(report.error())
    return report.partition(), report.offset()


def _client_settings() -> dict[str, Any]:
    return {"bootstrap.servers": settings.KAFKA_BOOTSTRAP_SERVERS, "client.id": "console", **kafka_config.for_producer()}


def _failure(error: Any) -> Failed:
    """Explain a KafkaError."""
    if error.name() == "UNKNOWN_MEMBER_ID":  # A coordinator takes offsets from an outsider only while the group is empty.
        return Failed(_("Kafka resets only a group without members. Stop its consumers first."))
    if error.name().endswith("AUTHORIZATION_FAILED"):
        return Failed(
            _("The ACLs forbid this. Run the command below with --command-config and an administrator’s client.properties.")
        )
    if error.name() == "INVALID_RECORD":
        return Failed(_("The broker has refused the record. A compacted topic needs a key."))
    return Failed(_("Kafka has not confirmed this: %(reason)s") % {"reason": error.str()})
