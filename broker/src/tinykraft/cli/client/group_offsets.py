"""Reads and commits a consumer group's offsets at its coordinator."""

from collections.abc import Callable, Mapping
from typing import NamedTuple, TypeVar

from tinykraft_wire.client.retriable import STALE_COORDINATOR
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.retrying import RETRY_S, with_retries
from tinykraft.cli.failures import Unavailable, check

# The newest versions that use topic names instead of topic ids.
OFFSET_COMMIT_VERSION = 9
OFFSET_FETCH_VERSION = 9
NO_OFFSET = -1
NO_GENERATION = -1
T = TypeVar("T")


class Committed(NamedTuple):
    """A committed offset and its leader epoch, which is -1 if unknown."""

    offset: int
    leader_epoch: int


def with_coordinator_retries(cluster: Cluster, group: str, ask: Callable[[], T]) -> T:
    """Call `ask`, and look the coordinator up again while it moves or loads. `ask` must be idempotent.

    If the coordinator does not respond, `ask` is retried once, because an idle connection may have been closed unnoticed.
    """

    def ask_once() -> T:
        try:
            return ask()
        except Unavailable:
            cluster.forget_coordinator(group)
            return ask()
        except KafkaError as error:
            if error.code in STALE_COORDINATOR:
                cluster.forget_coordinator(group)
            raise

    return with_retries(ask_once, STALE_COORDINATOR, RETRY_S)


def committed(cluster: Cluster, group: str) -> dict[TopicPartition, Committed]:
    """Return the offsets from which the group would continue. A partition whose commit is negative has none."""
    return {partition: stored for partition, stored in all_commits(cluster, group).items() if stored is not None}


def all_commits(cluster: Cluster, group: str) -> dict[TopicPartition, Committed | None]:
    """Return every partition for which the group has committed, with None for a negative offset, as Kafka's admin client does.

    A broker stores any number, such as librdkafka's OFFSET_BEGINNING (-2), but clients take a negative one for no offset.
    """

    def ask() -> dict[TopicPartition, Committed | None]:
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group, topics=None)])  # None: all topics.
        response = cluster.coordinator(group).ask(request, OffsetFetchResponse, version_max=OFFSET_FETCH_VERSION)
        result = response.groups[0]
        check(result.error_code, f"group '{group}'")
        found: dict[TopicPartition, Committed | None] = {}
        for topic in result.topics:
            for stored in topic.partitions:
                check(stored.error_code, f"group '{group}', {topic.name}-{stored.partition_index}")
                position = Committed(stored.committed_offset, stored.committed_leader_epoch)
                found[topic.name, stored.partition_index] = position if position.offset >= 0 else None
        return found

    return with_coordinator_retries(cluster, group, ask)


def commit(
    cluster: Cluster,
    group: str,
    offsets: Mapping[TopicPartition, int],
    *,
    generation_id: int = NO_GENERATION,
    member_id: str = "",
    group_instance_id: str | None = None,
) -> None:
    """Commit offsets. Without `member_id` the group must be empty. Raises KafkaError, which names the rejected partition."""
    topics: dict[str, list[OffsetCommitRequestPartition]] = {}
    for (topic, index), offset in sorted(offsets.items()):
        part = OffsetCommitRequestPartition(partition_index=index, committed_offset=offset, committed_metadata="")
        topics.setdefault(topic, []).append(part)
    if not topics:
        return
    request = OffsetCommitRequest(
        group_id=group,
        generation_id_or_member_epoch=generation_id,
        member_id=member_id,
        group_instance_id=group_instance_id,
        topics=[OffsetCommitRequestTopic(name=topic, partitions=parts) for topic, parts in topics.items()],
    )

    def ask() -> None:
        response = cluster.coordinator(group).ask(request, OffsetCommitResponse, version_max=OFFSET_COMMIT_VERSION)
        for topic in response.topics:
            for partition in topic.partitions:
                check(partition.error_code, f"group '{group}', {topic.name}-{partition.partition_index}")

    with_coordinator_retries(cluster, group, ask)
