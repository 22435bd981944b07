"""Sets and removes replication throttles (KIP-73): a rate on each broker, and on each topic the replicas that it applies to.

The topics' lists are set first and removed last. So wherever a command is killed, the next one can tell from them what is left.
"""

from collections.abc import Collection, Iterable, Mapping

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)

from tinykraft.cli.cluster import Cluster
from tinykraft.cli.configs import DELETE, SET
from tinykraft.cli.failures import check
from tinykraft.cli.reassignments import Moves, by_topic, joined
from tinykraft.cli.wire import Connection
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE

RATES = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
LOG_DIRECTORY_RATE = "replica.alter.log.dirs.io.max.bytes.per.second"
LEADERS, FOLLOWERS = "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"
ALL_REPLICAS = "*"
TOPICS_PER_REQUEST = 500
# New values by the name of their setting; None deletes one.
Changes = Mapping[str, str | None]


def set_throttle(cluster: Cluster, moves: Moves, rate: int, keep: Collection[tuple[str, str]] = ()) -> None:
    """Limit what each running broker sends, and what it receives, for these moves. `keep` has pairs of topic and setting."""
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
    """The values that are not empty, by topic and setting. Topics whose settings cannot be read are left out."""
    resources = [
        DescribeConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=str(topic.name), configuration_keys=list(names))
        for topic in cluster.metadata(None).topics
    ]
    results = cluster.any().ask(DescribeConfigsRequest(resources=resources), DescribeConfigsResponse).results
    return {(result.resource_name, one.name): one.value for result in results for one in result.configs if one.value}


def alter_brokers(cluster: Cluster, brokers: Iterable[int], changes: Changes) -> None:
    """Each broker is asked itself, because it validates its own settings."""
    for broker in sorted(brokers):
        alter(cluster.node(broker), BROKER_RESOURCE, {str(broker): changes})


def alter_topics(node: Connection, changes: Mapping[str, Changes]) -> None:
    topics = [topic for topic in changes if changes[topic]]
    for start in range(0, len(topics), TOPICS_PER_REQUEST):
        alter(node, TOPIC_RESOURCE, {topic: changes[topic] for topic in topics[start : start + TOPICS_PER_REQUEST]})


def alter(node: Connection, kind: int, changes: Mapping[str, Changes]) -> None:
    """Change the settings of some resources. A topic that was deleted meanwhile is skipped."""
    resources = []
    for resource, values in changes.items():
        configs = [
            AlterableConfig(name=name, config_operation=DELETE if value is None else SET, value=value)
            for name, value in values.items()
        ]
        resources.append(AlterConfigsResource(resource_type=kind, resource_name=resource, configs=configs))
    for result in node.ask(IncrementalAlterConfigsRequest(resources=resources), IncrementalAlterConfigsResponse).responses:
        if result.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            what = f"the throttle of {'topic' if kind == TOPIC_RESOURCE else 'broker'} {result.resource_name}"
            check(result.error_code, what, result.error_message)
