"""Sets and removes replication throttles (KIP-73): a rate on each broker, and on each topic the replicas that it applies to.

`set_throttle` overwrites any existing throttle, as Kafka's tool does; `balancing.move_throttle` preserves existing ones.
The lists hold `partition:broker` entries. `kind` is a config resource type: `TOPIC_RESOURCE` or `BROKER_RESOURCE`.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsResourceResult
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.configs import DELETE, SET, describe_configs
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.reassignments import Moves, by_topic, joined
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import check
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE
from tinykraft.replication.throttle import UNLIMITED, listed_partitions

RATES = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
LOG_DIRECTORY_RATE = "replica.alter.log.dirs.io.max.bytes.per.second"
LEADERS, FOLLOWERS = "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"
ALL_REPLICAS = "*"
TOPICS_PER_REQUEST = 500
APPEND, SUBTRACT = 2, 3  # The list operations of IncrementalAlterConfigs.


class ListEdit(NamedTuple):
    """APPEND or SUBTRACT, which leave the other entries of a list alone even if they change at the same time."""

    operation: int
    entries: Sequence[str]


# New values by the name of their setting; None deletes one.
Changes = Mapping[str, str | ListEdit | None]


def set_throttle(cluster: Cluster, moves: Moves, rate: int, keep: Collection[tuple[str, str]] = ()) -> None:
    """Limit the brokers to `rate` bytes per second for these reassignments. The (topic, setting) pairs in `keep` stay as is."""
    changes = {}
    for topic, indexes in by_topic(moves).items():
        lists = {
            LEADERS: joined(sorted(f"{index}:{broker}" for index in indexes for broker in moves[topic, index].sources)),
            FOLLOWERS: joined(sorted(f"{index}:{broker}" for index in indexes for broker in moves[topic, index].adding)),
        }
        changes[topic] = {name: value for name, value in lists.items() if (topic, name) not in keep}
    alter_topics(cluster.any(), changes)
    involved = {broker for move in moves.values() for broker in move.replicas}
    alter_brokers(cluster, involved.intersection(cluster.node_ids()), dict.fromkeys(RATES, str(rate)))


def topic_values(cluster: Cluster, names: Collection[str] = (LEADERS, FOLLOWERS)) -> dict[tuple[str, str], str]:
    """Return all topics' non-empty values of the settings `names`, by (topic, setting). Unreadable topics are left out."""
    topics = [str(topic.name) for topic in cluster.metadata(None).topics]
    return {key: entry.value for key, entry in describe(cluster.any(), TOPIC_RESOURCE, topics, names).items() if entry.value}


def describe(
    node: Connection, kind: int, resources: Iterable[str], names: Collection[str] | None, *, strict: bool = False
) -> dict[tuple[str, str], DescribeConfigsResourceResult]:
    """Return the settings `names` (None: all) by (resource, name). If `strict`, raise KafkaError for an unreadable resource."""
    results = describe_configs(node, kind, resources, names)
    for result in results if strict else ():
        _check(kind, result.resource_name, result.error_code, result.error_message)
    return {(result.resource_name, entry.name): entry for result in results for entry in result.configs}


def is_throttled(cluster: Cluster, key: TopicPartition, leader: int, followers: Collection[int]) -> bool:
    """Whether the leader or one of these followers has a throttle rate, and is listed as a throttled replica of the partition."""
    lists = describe(cluster.any(), TOPIC_RESOURCE, [key[0]], [LEADERS, FOLLOWERS])
    for broker, listing, rate in [(leader, LEADERS, RATES[0]), *((follower, FOLLOWERS, RATES[1]) for follower in followers)]:
        text = lists[key[0], listing].value if (key[0], listing) in lists else None
        if text and key[1] in listed_partitions([entry.strip() for entry in text.split(",") if entry.strip()], broker):
            rates = describe(cluster.node(broker), BROKER_RESOURCE, [str(broker)], [rate]).values()
            if any(entry.value not in (None, str(UNLIMITED)) for entry in rates):
                return True
    return False


def alter_brokers(cluster: Cluster, brokers: Iterable[int], changes: Changes) -> None:
    """Send the changes to each broker directly, because a broker validates its own settings."""
    for broker in sorted(brokers):
        alter(cluster.node(broker), BROKER_RESOURCE, {str(broker): changes})


def alter_topics(node: Connection, changes: Mapping[str, Changes], *, validate_only: bool = False) -> None:
    topics = [topic for topic in changes if changes[topic]]
    for start in range(0, len(topics), TOPICS_PER_REQUEST):
        batch = {topic: changes[topic] for topic in topics[start : start + TOPICS_PER_REQUEST]}
        alter(node, TOPIC_RESOURCE, batch, validate_only=validate_only)


def alter(node: Connection, kind: int, changes: Mapping[str, Changes], *, validate_only: bool = False) -> None:
    """Change the settings of some resources. A topic that was deleted meanwhile is skipped."""
    request = IncrementalAlterConfigsRequest(resources=[], validate_only=validate_only)
    for resource, values in changes.items():
        configs = [_alterable(name, value) for name, value in values.items()]
        request.resources.append(AlterConfigsResource(resource_type=kind, resource_name=resource, configs=configs))
    for result in node.ask(request, IncrementalAlterConfigsResponse).responses:
        _check(kind, result.resource_name, result.error_code, result.error_message)


def _alterable(name: str, value: str | ListEdit | None) -> AlterableConfig:
    if isinstance(value, ListEdit):
        return AlterableConfig(name=name, config_operation=value.operation, value=joined(value.entries))
    return AlterableConfig(name=name, config_operation=DELETE if value is None else SET, value=value)


def _check(kind: int, resource: str, code: int, message: str | None) -> None:
    if code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
        check(code, f"the throttle of {'topic' if kind == TOPIC_RESOURCE else 'broker'} {resource}", message)
