"""Prints the output of `tinykraft topics --describe`: a line for each topic, and a line for each of its partitions."""

import argparse
import sys
from collections.abc import Iterator, Sequence

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsResourceResult
from tinykraft_wire.protocol.messages.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
    TopicRequest,
)
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.cli.client.cluster import NO_LEADER, Cluster
from tinykraft.cli.client.configs import min_isr_of, topic_settings
from tinykraft.cli.client.reassignments import Move, Moves, list_moves
from tinykraft.cli.failures import Unavailable

DEFAULT_CONFIG = 5  # The config source of a setting that has its default value.
PARTITIONS_PER_RESPONSE = 2000
CONTROLLER_TIMEOUT_S = 5.0


def describe(cluster: Cluster, names: list[str], options: argparse.Namespace) -> None:
    """Print these topics and their partitions, filtered by options such as --under-replicated-partitions."""
    if not names:
        return
    settings = topic_settings(cluster, names)
    alive = frozenset(cluster.node_ids())
    moves = _moves(cluster)
    is_filtered = (
        options.unavailable_partitions
        or options.under_replicated_partitions
        or options.under_min_isr_partitions
        or options.at_min_isr_partitions
    )
    for topic in _topics(cluster, names):
        name = topic.name or ""
        overrides = [setting for setting in settings[name] if setting.config_source != DEFAULT_CONFIG]
        if options.topics_with_overrides and not overrides:
            continue
        if not is_filtered:
            print(_topic_line(topic, overrides, moves.get((name, 0))))
        if options.topics_with_overrides:
            continue
        min_isr = min_isr_of(settings[name])
        for partition in topic.partitions:
            move = moves.get((name, partition.partition_index))
            if not is_filtered or _is_wanted(partition, options, alive, min_isr, move):
                print(_partition_line(name, partition, move))


def _moves(cluster: Cluster) -> Moves:
    """Return the running reassignments, or none if the controller is unavailable or the user may not list them."""
    try:
        return list_moves(cluster.any(), CONTROLLER_TIMEOUT_S)
    except (KafkaError, Unavailable) as error:
        if not isinstance(error, KafkaError) or error.code != ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            print("Warning: the controller does not respond, so reassignments are not shown.", file=sys.stderr)
        return {}


def _replication_factor(partition: DescribeTopicPartitionsResponsePartition, move: Move | None) -> int:
    """Count the replicas, without those that a reassignment is adding. A `move` that no longer matches them is ignored."""
    return len(move.sources if move and list(move.replicas) == partition.replica_nodes else partition.replica_nodes)


def _topics(cluster: Cluster, names: list[str]) -> Iterator[DescribeTopicPartitionsResponseTopic]:
    """Yield each topic with all its partitions, following the pagination cursor. Deleted topics are left out."""
    cursor = None
    held: DescribeTopicPartitionsResponseTopic | None = None  # The last topic seen; the next page may continue it.
    while True:
        request = DescribeTopicPartitionsRequest(
            topics=[TopicRequest(name=name) for name in names if cursor is None or name >= cursor.topic_name],
            response_partition_limit=PARTITIONS_PER_RESPONSE,
            cursor=cursor,
        )
        response = cluster.any().ask(request, DescribeTopicPartitionsResponse)
        for topic in response.topics:
            if held is not None and held.name == topic.name:
                held.partitions += topic.partitions
                continue
            if held is not None:
                yield held
            held = None if topic.error_code else topic
        if response.next_cursor is None:
            break
        cursor = Cursor(topic_name=response.next_cursor.topic_name, partition_index=response.next_cursor.partition_index)
    if held is not None:
        yield held


def _is_wanted(
    partition: DescribeTopicPartitionsResponsePartition,
    options: argparse.Namespace,
    alive: frozenset[int],
    min_isr: int,
    move: Move | None,
) -> bool:
    has_leader = partition.leader_id != NO_LEADER
    in_sync = len(partition.isr_nodes)
    return bool(
        (options.unavailable_partitions and partition.leader_id not in alive)
        or (options.under_replicated_partitions and in_sync < _replication_factor(partition, move))
        or (options.under_min_isr_partitions and (not has_leader or in_sync < min_isr))
        or (options.at_min_isr_partitions and in_sync == min_isr)
    )


def _topic_line(
    topic: DescribeTopicPartitionsResponseTopic, overrides: list[DescribeConfigsResourceResult], move: Move | None
) -> str:
    factor = _replication_factor(topic.partitions[0], move) if topic.partitions else 0
    configs = ",".join(f"{setting.name}={'null' if setting.value is None else setting.value}" for setting in overrides)
    return (
        f"Topic: {topic.name}\tTopicId: {uuid_to_base64(topic.topic_id)}\tPartitionCount: {len(topic.partitions)}\t"
        f"ReplicationFactor: {factor}\tConfigs: {configs}"
    )


def _partition_line(topic: str, partition: DescribeTopicPartitionsResponsePartition, move: Move | None) -> str:
    moving = f"\tAdding Replicas: {_ids(move.adding)}\tRemoving Replicas: {_ids(move.removing)}" if move else ""
    leader = "none" if partition.leader_id == NO_LEADER else str(partition.leader_id)
    return (
        f"\tTopic: {topic}\tPartition: {partition.partition_index}\tLeader: {leader}"
        f"\tReplicas: {_ids(partition.replica_nodes)}\tIsr: {_ids(partition.isr_nodes)}{moving}"
        f"\tElr: {_ids(partition.eligible_leader_replicas)}\tLastKnownElr: {_ids(partition.last_known_elr)}"
    )


def _ids(nodes: Sequence[int] | None) -> str:
    return "N/A" if nodes is None else ",".join(map(str, nodes))
