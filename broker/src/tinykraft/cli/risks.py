"""Warns about risky changes, such as a shorter retention. It reads the cluster's state, and `controller.risks` judges it.

A warning changes neither standard output nor the exit status. If the user may not read what a check needs, the command says so
and goes on. It uses only the public protocol, so it also warns on Apache Kafka. Each `of_*` generator yields the risks of one
kind of change. Its `has_metadata` is False if `node` is a controller, which serves no Metadata requests.
"""

import sys
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.create_topics import CreatableTopicResult
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsResult

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.configs import describe_configs
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.reassignments import Move, Moves, by_topic, partition_states
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import Failure, check, meaning
from tinykraft.config import BrokerConfig, ConfigError, TopicConfig
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.config.entries import ConfigSource
from tinykraft.config.sources import SHIPPED
from tinykraft.controller import risks
from tinykraft.controller.assignment import Assignment
from tinykraft.controller.risks import Risk, Topic
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE

# The broker settings from which topics take their defaults, and their fallbacks, such as the retention in hours.
DEFAULTS = (*risks.DEFAULTS, "log.retention.minutes", "log.retention.hours", "log.flush.scheduler.interval.ms")
Layers = dict[int, dict[str, str]]  # Setting values by name, for each `ConfigSource` (topic, broker, cluster, file).


def checked(found: Iterable[Risk]) -> list[Risk]:
    """Collect the risks that a generator yields. A failure to read the cluster becomes one more risk, not an error."""
    result = []
    try:
        for risk in found:
            result.append(risk)
    except (Failure, KafkaError, ConfigError) as error:
        why = error.message or meaning(error.code) if isinstance(error, KafkaError) else error
        result.append(Risk("this change", f"its risks could not be checked ({why})"))
    return result


def warn(found: Iterable[Risk]) -> None:
    for line in risks.lines(checked(found)):
        print(f"Warning: {line}", file=sys.stderr)


def assignment_of(move: Move | None, replicas: Sequence[int]) -> Assignment:
    """Return a partition's assignment from its `move` in progress, or else from its `replicas`."""
    if move is None:
        return Assignment(tuple(replicas))
    return Assignment(tuple(move.replicas), tuple(move.adding), tuple(move.removing))


def running_racks(cluster: Cluster) -> dict[int, str | None]:
    return {broker.node_id: broker.rack for broker in cluster.metadata([]).brokers}  # [] asks for no topics.


def topic_config(layers: Layers) -> TopicConfig:
    dynamic = layers.get(ConfigSource.DYNAMIC_DEFAULT_BROKER, {}) | layers.get(ConfigSource.DYNAMIC_BROKER, {})
    # Apache Kafka's built-in defaults are ours, except for that of fsync.
    defaults = dict(layers.get(ConfigSource.DEFAULT, {}).items() & WITHOUT_FSYNC.items())
    static = _broker_config(frozenset((defaults | layers.get(ConfigSource.STATIC_BROKER, {})).items()))
    return TopicConfig(static, layers.get(ConfigSource.TOPIC, {}), dynamic)


@cache
def _broker_config(static: frozenset[tuple[str, str]]) -> BrokerConfig:
    return BrokerConfig({name: text for name, text in SHIPPED.items() if name not in DEFAULTS} | dict(static))


def _describe(node: Connection, kind: int, names: Iterable[str], keys: Sequence[str]) -> list[DescribeConfigsResult]:
    return describe_configs(node, kind, names, keys, synonyms=True)


def _layers(*results: DescribeConfigsResult) -> Layers:
    found: Layers = {}
    for synonym in (synonym for result in results for entry in result.configs for synonym in entry.synonyms):
        if synonym.value is not None:
            found.setdefault(synonym.source, {})[synonym.name] = synonym.value
    return found


def _topic_configs(node: Connection, names: Collection[str]) -> Iterator[tuple[str, TopicConfig]]:
    """Yield each topic's settings. One that cannot be described gets the defaults, and KafkaError is raised at the end."""
    results = _describe(node, TOPIC_RESOURCE, names, risks.SETTINGS)
    for result in results:
        values = {entry.name: entry.value for entry in result.configs if entry.value is not None}
        yield result.resource_name, topic_config({ConfigSource.TOPIC: values})
    for result in results:
        check(result.error_code, f"settings of topic '{result.resource_name}'", result.error_message)


def of_creation(cluster: Cluster, created: CreatableTopicResult, chosen: Sequence[Sequence[int]]) -> Iterator[Risk]:
    """Yield the risks of a new topic. `chosen` has each partition's replicas, if the operator has assigned them."""
    if created.configs:
        settings = topic_config(
            {ConfigSource.TOPIC: {entry.name: entry.value for entry in created.configs if entry.value is not None}}
        )
        # Of the replicas that the controller has placed, only the number matters.
        placed = range(created.replication_factor)
        assignments = {index: Assignment(tuple(replicas)) for index, replicas in enumerate(chosen or [placed])}
        racks = running_racks(cluster) if chosen else dict.fromkeys(placed)
        yield from risks.of_topic(created.name, None, Topic(settings, assignments), racks)


def of_growth(cluster: Cluster, wanted: Mapping[str, Sequence[Sequence[int]]]) -> Iterator[Risk]:
    """Yield the risks of adding partitions. `wanted` has each topic's new replica lists, if the operator has assigned them."""
    racks = running_racks(cluster)
    for name, settings in _topic_configs(cluster.any(), wanted):
        old = {index: Assignment(tuple(state.replica_nodes)) for (_, index), state in partition_states(cluster, [name]).items()}
        # The controller spreads the replicas that it places itself, so all running brokers stand in for those.
        added = wanted[name] or [list(racks)]
        new = old | {index: Assignment(tuple(replicas)) for index, replicas in enumerate(added, len(old))}
        yield from risks.of_topic(name, Topic(settings, old), Topic(settings, new), racks)


def of_reassignments(
    cluster: Cluster,
    node: Connection,
    targets: Mapping[TopicPartition, Sequence[int] | None],
    moves: Moves,
    *,
    has_metadata: bool = True,
) -> Iterator[Risk]:
    """Yield the risks of moving partitions to the replicas in `targets` (None cancels). `moves` are already in progress."""
    indexes = by_topic(targets)
    states = partition_states(cluster, indexes) if has_metadata else {}
    racks = running_racks(cluster) if has_metadata else {}
    for name, settings in _topic_configs(node, indexes):
        old, new, isrs = {}, {}, {}
        for index in indexes[name]:
            state, target = states.get((name, index)), targets[name, index]
            old[index] = assignment_of(moves.get((name, index)), state.replica_nodes if state else ())
            new[index] = Assignment(old[index].original) if target is None else old[index].towards(target)
            isrs[index] = state.isr_nodes if state else []
        yield from risks.of_topic(name, Topic(settings, old, isrs), Topic(settings, new), racks)


def of_settings(
    cluster: Cluster, node: Connection, kind: int, name: str, changes: Mapping[str, str | None], *, has_metadata: bool
) -> Iterator[Risk]:
    """Yield the risks of setting changes (None deletes). `name` is a topic, a broker id, or empty for all brokers."""
    if kind not in (TOPIC_RESOURCE, BROKER_RESOURCE) or changes.keys().isdisjoint((*risks.SETTINGS, *risks.DEFAULTS)):
        return
    broker_source = ConfigSource.DYNAMIC_BROKER if name else ConfigSource.DYNAMIC_DEFAULT_BROKER
    source = ConfigSource.TOPIC if kind == TOPIC_RESOURCE else broker_source
    assignments: dict[str, dict[int, Assignment]] = {name: {}} if kind == TOPIC_RESOURCE else {}
    if has_metadata:
        for (topic, index), state in partition_states(cluster, list(assignments) or None).items():
            assignments.setdefault(topic, {})[index] = Assignment(tuple(state.replica_nodes))
    broker = name if kind == BROKER_RESOURCE else ""
    if has_metadata and not broker:
        broker = str(cluster.node_ids()[0])
        node = cluster.node(int(broker))
    # A topic's description may omit a default such as log.retention.hours, which applies if its own value is deleted.
    defaults = _describe(node, BROKER_RESOURCE, [broker], DEFAULTS) if kind == BROKER_RESOURCE or None in changes.values() else []
    results = _describe(node, TOPIC_RESOURCE, sorted(assignments), risks.SETTINGS)
    layers = {result.resource_name: _layers(*defaults, result) for result in results if not result.error_code}
    if kind == BROKER_RESOURCE:
        layers[risks.NEW_TOPICS] = _layers(*defaults)
    for topic, before in layers.items():
        changed = {key: text for key, text in {**before.get(source, {}), **changes}.items() if text is not None}
        old, new = (Topic(topic_config(values), assignments.get(topic, {})) for values in (before, before | {source: changed}))
        yield from risks.of_topic(topic, old, new, {})
    for result in results:
        check(result.error_code, f"settings of topic '{result.resource_name}'", result.error_message)


def of_credentials(cluster: Cluster, user: str, added: Iterable[str], deleted: Iterable[str]) -> Iterator[Risk]:
    """Yield the risks of changing a user's credentials. `added` and `deleted` are SCRAM mechanisms."""
    keys = ("sasl.mechanism.inter.broker.protocol", "super.users")
    node_id = cluster.describe().brokers[0].broker_id
    (result,) = _describe(cluster.node(node_id), BROKER_RESOURCE, [str(node_id)], keys)
    check(result.error_code, f"settings of node {node_id}", result.error_message)
    between_brokers, super_users = ({entry.name: entry.value for entry in result.configs}.get(key) or "" for key in keys)
    names = [name.strip() for name in super_users.split(";") if name.strip()]
    for mechanisms, is_deleted in ((added, False), (deleted, True)):
        for mechanism in mechanisms:
            yield from risks.of_credential(user, mechanism.upper(), between_brokers, names, deleted=is_deleted)
