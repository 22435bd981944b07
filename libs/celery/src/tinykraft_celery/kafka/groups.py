"""Administers Kafka's share groups (KIP-932): checks that the cluster has them, configures them, and reads their lag."""

from contextlib import suppress
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from tinykraft_wire.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
    DescribeShareGroupOffsetsResponse,
)
from tinykraft_wire.protocol.messages.share_fetch import ShareFetchRequest

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import NoShareGroups, NotAllowed, Refused, Unavailable, check
from tinykraft_celery.kafka import configs
from tinykraft_celery.kafka.reader import EARLIEST, LATEST, offset_of
from tinykraft_celery.options import Address
from tinykraft_celery.topics import Topic

GROUP_RESOURCE = configs.RESOURCE_TYPES["group"]
RESET, DELIVERIES, WINDOW = "share.auto.offset.reset", "share.delivery.count.limit", "share.partition.max.record.locks"
# Tried in this order: a broker silently drops a record at the delivery limit, and allows 25 at most, but only 10 by default.
DELIVERY_LIMITS = (25, 10)


class Limits(NamedTuple):
    """The limits of a share group. The defaults are Kafka's."""

    deliveries: int = 5
    window: int = 2000  # The in-flight window: how far beyond its oldest unacknowledged record a partition delivers records.


class Progress(NamedTuple):
    """The position of a share group in one partition."""

    # The offset of the oldest unacknowledged record, and the log end offset.
    start: int
    end: int
    unfinished: int  # The number of records that are waiting or in flight.


def require_share_groups(cluster: Cluster) -> None:
    """Raises NoShareGroups unless workers can run on this cluster."""
    request = ApiVersionsRequest(client_software_name="tinykraft-celery", client_software_version="0")
    response = cluster.ask_any(request, ApiVersionsResponse)
    if not any(api.api_key == ShareFetchRequest.API_KEY and api.max_version >= 2 for api in response.api_keys):
        raise NoShareGroups("the brokers have no share groups that renew locks; use tinykraft, or Apache Kafka 4.2 or later")
    if response.finalized_features_epoch < 0:
        raise Unavailable("the cluster is starting")
    if not any(feature.name == "share.version" and feature.max_version_level >= 1 for feature in response.finalized_features):
        raise NoShareGroups(
            "share groups are turned off in this cluster; run `tinykraft features` or `kafka-features.sh` with "
            "`--bootstrap-server HOST:PORT upgrade --feature share.version=1`"
        )


def prepare_group(cluster: Cluster, topic: Topic) -> Limits:
    """Make the topic's share group start at the earliest offset, since Kafka's default skips tasks, and return its limits."""
    placement = cluster.place(topic)
    group = placement.name
    leaders = sorted({placement.leader(partition) for partition in range(len(placement.leaders))})
    try:
        settings = _settings(cluster, leaders[0], group)
    except NotAllowed:
        if cluster.options.create:
            raise
        return Limits()  # With the option create=false an administrator has configured the group, so assume the defaults.
    if settings.get(RESET) != "earliest":
        if not cluster.options.create:
            raise Refused(f"group {group} would skip tasks; set its {RESET} to earliest: `tinykraft-celery URL create QUEUE`")
        for limit in DELIVERY_LIMITS:
            with suppress(Refused):
                _set(cluster, group, {RESET: "earliest", DELIVERIES: str(limit)})
                break
        else:
            _set(cluster, group, {RESET: "earliest"})
    # Brokers learn of a setting one by one, and a partition's leader is the one that applies it.
    for leader in leaders:
        settings = _settings(cluster, leader, group)
        if settings.get(RESET) != "earliest":
            raise Unavailable(f"the settings of group {group} have not reached all brokers")
    return Limits(int(settings.get(DELIVERIES) or Limits().deliveries), int(settings.get(WINDOW) or Limits().window))


def _settings(cluster: Cluster, broker: Address, group: str) -> dict[str, str | None]:
    return configs.describe(cluster, broker, "group", group, [RESET, DELIVERIES, WINDOW])


def _set(cluster: Cluster, group: str, settings: dict[str, str]) -> None:
    configs.alter(cluster, "group", group, settings)


def progress_of(cluster: Cluster, placement: Placement) -> list[Progress]:
    """Return the progress of the topic's share group in each partition. A new group is at the start of the log."""
    group, partitions = placement.name, range(len(placement.leaders))
    # Read the ends before the lag, so that a record that arrives in between does not seem to be acknowledged.
    ends = [offset_of(cluster, placement, LATEST, partition) for partition in partitions]
    topics = [DescribeShareGroupOffsetsRequestTopic(topic_name=placement.name, partitions=list(partitions))]
    request = DescribeShareGroupOffsetsRequest(groups=[DescribeShareGroupOffsetsRequestGroup(group_id=group, topics=topics)])
    response = cluster.ask(cluster.coordinator(group), request, DescribeShareGroupOffsetsResponse).groups[0]
    if response.error_code != ErrorCode.GROUP_ID_NOT_FOUND:
        check(response.error_code, "Describe", f"group {group}", response.error_message)
    states = {state.partition_index: state for topic in response.topics for state in topic.partitions}
    found = []
    for partition, end in enumerate(ends):
        start, lag = offset_of(cluster, placement, EARLIEST, partition), end  # An unknown lag counts as everything.
        if state := states.get(partition):
            check(state.error_code, "Describe", f"group {group}", state.error_message)
            start, lag = max(start, state.start_offset), (state.lag if state.lag >= 0 else end)
        found.append(Progress(start, end, max(0, min(lag, end - start))))
    return found
