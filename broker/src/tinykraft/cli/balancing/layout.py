"""Reads a cluster's brokers, replicas and sizes for the rebalancing planner, and prints what a plan would change."""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import NamedTuple

from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse

from tinykraft.cli.balancing.move_progress import in_units
from tinykraft.cli.balancing.planner import Broker, Partition
from tinykraft.cli.client import reassignments
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.reassignments import Moves, PartitionStates, free_bytes, joined, name_of, replica_sizes
from tinykraft.cli.failures import check
from tinykraft.cli.tables import print_table


class Layout(NamedTuple):
    """A snapshot of where the replicas are. In `partitions`, a partition that is being moved already has its target replicas."""

    brokers: list[Broker]
    partitions: list[Partition]
    states: PartitionStates  # Each partition's leader, replicas and ISR, from the Metadata response.
    moves: Moves  # The reassignments in progress.
    # By running broker, its replicas that `states` lacks. Metadata leaves out the topics that the user may not describe.
    unlisted: dict[int, list[TopicPartition]]
    free: Mapping[int, int] = {}  # By running broker, the usable bytes of its disks.


def read_layout(cluster: Cluster, topics: Collection[str] | None) -> Layout:
    """Read the layout of these topics, or of all for None. Raises Unavailable if an unfenced broker does not respond."""
    moves = reassignments.list_moves(cluster.any())
    described = cluster.any().ask(DescribeClusterRequest(include_fenced_brokers=True), DescribeClusterResponse)
    check(described.error_code, "listing brokers", described.error_message)
    brokers, sizes, free = [], {}, {}
    for broker in described.brokers:
        directories = [] if broker.is_fenced else reassignments.log_directories(cluster, broker.broker_id)
        sizes[broker.broker_id] = replica_sizes(directories)
        if (usable := free_bytes(directories)) is not None:
            free[broker.broker_id] = usable
        cordoned = not broker.is_fenced and all(directory.is_cordoned for directory in directories)  # No new replicas.
        brokers.append(Broker(broker.broker_id, broker.rack, broker.is_fenced, cordoned))
    states = reassignments.partition_states(cluster, topics, must_exist=True)
    partitions = []
    for key, state in states.items():
        size = max((sizes[broker].get(key, 0) for broker in state.replica_nodes if broker in sizes), default=0)
        partitions.append(Partition(*key, moves[key].target if key in moves else tuple(state.replica_nodes), size))
    unlisted = {broker: sorted(held.keys() - states.keys()) for broker, held in sizes.items()}
    return Layout(sorted(brokers), partitions, states, moves, unlisted, free)


def print_plan(layout: Layout, moves: Moves, *, each_partition: bool) -> None:
    """Print a summary of the moves, and the load of each broker before and after them."""
    moved = sorted(partition for partition in layout.partitions if partition.key in moves)
    copies = [partition.size for partition in moved for _ in moves[partition.key].adding]
    print(f"Plan: change {len(moves)} partition(s), copy {len(copies)} replica(s) with {in_units(sum(copies))}.")
    if each_partition:
        rows = [[name_of(old.key), joined(old.replicas), joined(moves[old.key].target), in_units(old.size)] for old in moved]
        print_table(["PARTITION", "FROM", "TO", "SIZE"], rows, [10, 8, 8, 4])
    print_loads(layout, moves)


def print_loads(layout: Layout, moves: Moves) -> None:
    """Print a row for each broker, with `old -> new` where the moves change a number."""
    before = _loads(layout.partitions)
    after = _loads([old._replace(replicas=moves[old.key].target) if old.key in moves else old for old in layout.partitions])
    registered = {broker.id: broker for broker in layout.brokers}
    empty, rows = ("0", "0", in_units(0)), []
    for broker_id in sorted({*registered, *before}):
        broker = registered.get(broker_id)
        state = "unregistered" if broker is None else "fenced" if broker.fenced else "cordoned" if broker.cordoned else "up"
        pairs = zip(before.get(broker_id, empty), after.get(broker_id, empty), strict=True)
        changes = [old if old == new else f"{old} -> {new}" for old, new in pairs]
        rows.append([broker_id, (broker and broker.rack) or "-", state, *changes])
    print_table(["BROKER", "RACK", "STATE", "REPLICAS", "LEADERS", "SIZE"], rows, [7, 5, 9, 13, 13, 4])
    print(flush=True)


def _loads(partitions: list[Partition]) -> dict[int, tuple[str, str, str]]:
    """Return, as table cells, each broker's number of replicas, number of preferred leaders, and total size."""
    replicas = Counter(broker for partition in partitions for broker in partition.replicas)
    leaders = Counter(partition.replicas[0] for partition in partitions)
    sizes: Counter[int] = Counter()
    for partition in partitions:
        sizes.update(dict.fromkeys(partition.replicas, partition.size))
    return {broker: (str(count), str(leaders[broker]), in_units(sizes[broker])) for broker, count in replicas.items()}
