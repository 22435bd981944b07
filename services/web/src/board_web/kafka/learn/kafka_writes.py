"""The console's actions that write to Kafka: sending a record, resetting a group's offsets, and deleting them or the group.

They use web's own login, and end within the request. The client library is imported late, because few web processes need it.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.utils.translation import gettext as _
from django.utils.translation import gettext_lazy
from servicekit.config import kafka_config
from servicekit.outbox.partition_history import HISTORY_TOPIC
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import NoResponse, Query, ask_once
from tinykraft_cluster.values import Cluster, Group
from tinykraft_wire.client.delivery_reports import delivery_error
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetDeleteResponse,
)

from board_web.kafka.console import brokers, queues

TIMEOUT_SECONDS = 10
EARLIEST, LATEST, OFFSET = "earliest", "latest", "offset"  # As in the options --to-… of kafka-consumer-groups.sh.
DATETIME, SKIP = "datetime", "skip"
NO_OFFSETS = gettext_lazy("The group has no offsets, or the leader of one of its partitions does not answer.")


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
        raise Failed(NO_OFFSETS)
    offsets = ConsumerGroupTopicPartitions(group, [TopicPartition(move.topic, move.partition, move.offset) for move in moves])
    admin = AdminClient(_client_settings())
    try:
        result = admin.alter_consumer_group_offsets([offsets], request_timeout=TIMEOUT_SECONDS)[group].result()
    except KafkaException as error:
        raise _failure(error.args[0]) from error
    for partition in result.topic_partitions:
        if partition.error is not None:
            raise _failure(partition.error)


def delete_group(cluster: Cluster, group: Group) -> None:
    """Delete a consumer group or share group with all its offsets. Raises Failed, above all while it has members."""

    async def delete(connection: Connection) -> list[int]:
        response = await connection.ask(DeleteGroupsRequest(groups_names=[group.group_id]), DeleteGroupsResponse)
        return [result.error_code for result in response.results]

    _ask_coordinator(cluster, group, delete)


def delete_offsets(cluster: Cluster, group: Group, topic: str) -> None:
    """Delete a consumer group's offsets for a topic. Raises Failed, above all while a member subscribes to it."""
    indexes = [position.partition for position in group.positions if position.topic == topic]
    partitions = [OffsetDeleteRequestPartition(partition_index=index) for index in indexes]
    request = OffsetDeleteRequest(group_id=group.group_id, topics=[OffsetDeleteRequestTopic(name=topic, partitions=partitions)])

    async def delete(connection: Connection) -> list[int]:
        response = await connection.ask(request, OffsetDeleteResponse)
        partition_codes = [partition.error_code for result in response.topics for partition in result.partitions]
        return [response.error_code, *partition_codes]

    _ask_coordinator(cluster, group, delete)


def _ask_coordinator(cluster: Cluster, group: Group, query: Query[list[int]]) -> None:
    """Run a query that returns error codes, and raise Failed for the first error.

    It uses the console's own client, because confluent-kafka has no call for OffsetDelete.
    """
    broker = cluster.brokers.get(group.coordinator)
    if broker is None:
        raise Failed(_("No broker answers."))
    try:
        codes = asyncio.run(ask_once((broker.host, broker.port), query, TIMEOUT_SECONDS, brokers.security()))
    except NoResponse as error:
        raise _unconfirmed(str(error)) from error
    for code in codes:
        if code != ErrorCode.NONE:
            name = error_of(code).name
            raise _explained(name) or _unconfirmed(name)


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
    if (error := delivery_error(report.error(), report)) is not None:
        raise _failure(error)
    return report.partition(), report.offset()


def _client_settings() -> dict[str, Any]:
    return {"bootstrap.servers": settings.KAFKA_BOOTSTRAP_SERVERS, "client.id": "console", **kafka_config.for_producer()}


def _failure(error: Any) -> Failed:
    """Explain a KafkaError."""
    return _explained(error.name()) or _unconfirmed(error.str())


def _explained(name: str) -> Failed | None:
    """Explain the error code with this name, if the user can remove its cause."""
    if name == "NON_EMPTY_GROUP":
        return Failed(_("Kafka deletes only a group without members. Stop its consumers first."))
    if name == "GROUP_SUBSCRIBED_TO_TOPIC":
        return Failed(_("Kafka keeps the offsets of a topic while a member of the group subscribes to it."))
    if name == "UNKNOWN_MEMBER_ID":  # A coordinator takes offsets from an outsider only while the group is empty.
        return Failed(_("Kafka resets only a group without members. Stop its consumers first."))
    if name.endswith("AUTHORIZATION_FAILED"):
        return Failed(
            _("The ACLs forbid this. Run the command below with --command-config and an administrator’s client.properties.")
        )
    if name == "INVALID_RECORD":
        return Failed(_("The broker has refused the record. A compacted topic needs a key."))
    return None


def _unconfirmed(reason: str) -> Failed:
    return Failed(_("Kafka has not confirmed this: %(reason)s") % {"reason": reason})
