"""Sends the requests of the reassignment commands: start, cancel and list moves, and read replicas and their sizes."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from tinykraft_wire.protocol.acls import AclOperation, bits
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from tinykraft_wire.protocol.messages.describe_log_dirs import (
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
)
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)
from tinykraft_wire.protocol.messages.metadata import MetadataResponsePartition

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import Failure, check, meaning

# A controller writes the records of a request as one batch, whose size is limited.
PARTITIONS_PER_REQUEST = 1000
# The election types of ElectLeaders, and how long the controller may take for one.
ELECTIONS = {"preferred": 0, "unclean": 1}
ELECTION_TIMEOUT_MS = 30_000


class Move(NamedTuple):
    """A reassignment of one partition from the brokers `sources` to `target`. While it lasts, `replicas` has both."""

    replicas: Sequence[int]
    adding: Sequence[int]
    removing: Sequence[int]

    @classmethod
    def between(cls, sources: Sequence[int], target: Sequence[int]) -> "Move":
        removing = [broker for broker in sources if broker not in target]
        return cls([*target, *removing], [broker for broker in target if broker not in sources], removing)

    @property
    def sources(self) -> tuple[int, ...]:
        return tuple(broker for broker in self.replicas if broker not in self.adding)

    @property
    def target(self) -> tuple[int, ...]:
        return tuple(broker for broker in self.replicas if broker not in self.removing)

    @property
    def awaited(self) -> Sequence[int]:
        """The replicas that must be in the ISR before the controller completes the move (KAFKA-15665)."""
        return self.target if len(self.adding) < len(self.removing) else self.adding


Moves = dict[TopicPartition, Move]
PartitionStates = dict[TopicPartition, MetadataResponsePartition]


def list_moves(node: Connection, timeout_s: float | None = None) -> Moves:
    """The reassignments in progress, as the active controller knows them."""
    response = node.ask(ListPartitionReassignmentsRequest(), ListPartitionReassignmentsResponse, timeout_s=timeout_s)
    check(response.error_code, "listing reassignments", response.error_message)
    return {
        (topic.name, partition.partition_index): Move(partition.replicas, partition.adding_replicas, partition.removing_replicas)
        for topic in response.topics
        for partition in topic.partitions
    }


def check_may_reassign(node: Connection) -> None:
    """Raises Failure if the user lacks the permission that `reassign` needs."""
    described = node.ask(DescribeClusterRequest(include_cluster_authorized_operations=True), DescribeClusterResponse)
    if not described.cluster_authorized_operations & bits(AclOperation.ALTER):
        raise Failure("moving replicas needs the permission Alter on the cluster")


def reassign(node: Connection, targets: Mapping[TopicPartition, Sequence[int] | None], *, same_factor: bool = False) -> list[str]:
    """Start reassignments, or cancel those whose target is None. Returns a line for each partition that was refused."""
    keys, refused = sorted(targets), []
    for start in range(0, len(keys), PARTITIONS_PER_REQUEST):
        request = AlterPartitionReassignmentsRequest(allow_replication_factor_change=not same_factor, topics=[])
        for name, indexes in by_topic(keys[start : start + PARTITIONS_PER_REQUEST]).items():
            partitions = [_reassignable(index, targets[name, index]) for index in indexes]
            request.topics.append(ReassignableTopic(name=name, partitions=partitions))
        response = node.ask(request, AlterPartitionReassignmentsResponse)
        check(response.error_code, "reassigning partitions", response.error_message)
        refused += [
            f"{topic.name}-{partition.partition_index}: {meaning(partition.error_code, partition.error_message)}"
            for topic in response.responses
            for partition in topic.partitions
            # A move that ended before it could be cancelled is no failure.
            if partition.error_code not in (ErrorCode.NONE, ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)
        ]
    return refused


def _reassignable(index: int, target: Sequence[int] | None) -> ReassignablePartition:
    return ReassignablePartition(partition_index=index, replicas=None if target is None else list(target))


def partition_states(cluster: Cluster, topics: Collection[str] | None = None, *, must_exist: bool = False) -> PartitionStates:
    """Return the leader, replicas and ISR of the partitions of these topics, or of all."""
    found = {}
    for topic in cluster.metadata(None if topics is None else sorted(set(topics))).topics:
        if topic.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            check(topic.error_code, f"topic '{topic.name}'")
        elif must_exist:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"Topic {topic.name} not found.")
        for partition in topic.partitions:
            found[str(topic.name), partition.partition_index] = partition
    return found


def log_directories(cluster: Cluster, broker: int) -> list[DescribeLogDirsResult]:
    """The log directories of a broker that are online."""
    response = cluster.node(broker).ask(DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse)
    check(response.error_code, f"the log directories of broker {broker}")
    return [directory for directory in response.results if not directory.error_code]


def replica_sizes(directories: Iterable[DescribeLogDirsResult]) -> dict[TopicPartition, int]:
    return {
        (topic.name, partition.partition_index): partition.partition_size
        for directory in directories
        for topic in directory.topics
        for partition in topic.partitions
        if not partition.is_future_key  # A future replica is a temporary copy in another log directory of the same broker.
    }


def free_bytes(directories: Iterable[DescribeLogDirsResult]) -> int | None:
    """The usable bytes of these directories, or None if the broker does not report them."""
    usable = [directory.usable_bytes for directory in directories]
    return sum(usable) if usable and min(usable) >= 0 else None  # -1 means unknown.


def by_topic(keys: Iterable[TopicPartition]) -> dict[str, list[int]]:
    found = defaultdict(list)
    for topic, index in sorted(keys):
        found[topic].append(index)
    return dict(found)


def name_of(key: TopicPartition) -> str:
    return f"{key[0]}-{key[1]}"


def joined(things: Iterable[object]) -> str:
    return ",".join(map(str, things))
