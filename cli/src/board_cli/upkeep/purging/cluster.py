"""Cluster queries for the purge of deleted content: whether all replicas are in sync, offset ranges, and the groups' lag."""

from collections.abc import Collection, Mapping

from tinykraft_cluster.snapshots import NoResponse
from tinykraft_cluster.values import Cluster, Partition, TopicPartition

from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.groups import cluster_snapshot, group_positions
from board_cli.services import GROUPS
from board_cli.upkeep.purging.waiting import POLL_SECONDS, Left
from board_cli.waiting import attempts

IN_SYNC_SECONDS = 15.0  # How long to wait for a broker that is just restarting.
Offsets = Mapping[TopicPartition, int]


def ranges(bootstrap_servers: str, topics: Collection[str]) -> dict[TopicPartition, range]:
    """Return the offsets in each partition of these topics. Raises CliError if not all their replicas are in sync."""
    for _ in attempts(IN_SYNC_SECONDS, POLL_SECONDS):
        try:
            cluster = cluster_snapshot(bootstrap_servers)
            partitions = {key: partition for key, partition in cluster.partitions.items() if partition.topic in topics}
            problem = _problem(cluster, partitions.values(), topics)
        except NoResponse as error:
            problem = f"no broker answers: {error}"
        if not problem:
            return {key: range(partition.log_start or 0, partition.log_end or 0) for key, partition in partitions.items()}
    raise CliError(problem)


def ends(bootstrap_servers: str, topics: Collection[str]) -> dict[TopicPartition, int]:
    """Return the end offset of each partition. Raises CliError as `ranges` does."""
    return {key: offsets.stop for key, offsets in ranges(bootstrap_servers, topics).items()}


def _problem(cluster: Cluster, partitions: Collection[Partition], topics: Collection[str]) -> str:
    for partition in partitions:
        if absent := [broker for broker in partition.replicas if broker not in partition.isr or broker not in cluster.alive]:
            return (
                f"broker {absent[0]} is down or behind, and would keep its copy of {partition.topic}-{partition.index}; start it"
            )
        if partition.log_start is None or partition.log_end is None:
            return f"the leader of {partition.topic}-{partition.index} does not answer"
    missing = set(topics) - {partition.topic for partition in partitions}
    return f"the topic {min(missing)} does not exist; restart the board, which creates it" if missing else ""


def unread(bootstrap_servers: str, offsets: Offsets, groups: Collection[str] = GROUPS) -> Left:
    """Return how many records before `offsets` the groups have not committed, and the error for a stall. Raises CliError."""
    positions = [position for position in group_positions(bootstrap_servers) if position.group in groups]
    # A group without any committed offset has read nothing, so it is behind by all records.
    behind = dict.fromkeys(set(groups) - {position.group for position in positions}, sum(offsets.values()))
    for position in positions:
        if (count := offsets.get((position.topic, position.partition), 0) - (position.committed or 0)) > 0:
            behind[position.group] = behind.get(position.group, 0) + count
    why = f"the log was not cut, because the group {min(behind, default='')} does not read it; see {PROGRAM} status"
    return sum(behind.values()), why
