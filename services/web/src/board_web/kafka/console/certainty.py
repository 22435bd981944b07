"""Decides which good news in a snapshot of the Kafka cluster the console may repeat, and which it must show as unknown.

The ISR in a broker's metadata changes only when the active controller commits that. So it still lists a replica that has just
stopped, and without a quorum it lists that replica for as long as the outage lasts.
"""

from collections.abc import Iterable

from tinykraft_cluster.values import Cluster, Denial, Group, Partition


def is_quorum_denied(cluster: Cluster) -> bool:
    """Return whether the ACLs hide the quorum. Its absence is then no sign of an outage."""
    return Denial("Describe", "cluster") in cluster.denied


def lacks_controller(cluster: Cluster) -> bool:
    """Return whether the controller should have responded, and has not. A cluster with ZooKeeper has no quorum to ask."""
    return cluster.quorum is None and cluster.has_quorum and not is_quorum_denied(cluster)


def is_isr_known(cluster: Cluster, partition: Partition, *, is_current: bool) -> bool:
    """Return whether the ISR is being kept up to date: the controller and the partition's leader have just responded."""
    return is_current and not lacks_controller(cluster) and partition.log_end is not None


def count_unconfirmed(cluster: Cluster, partitions: Iterable[Partition], *, is_current: bool) -> int:
    """Count the partitions that are in sync according to the metadata, but may not be."""
    alive = {*cluster.alive}
    return sum(
        not (is_isr_known(cluster, partition, is_current=is_current) and alive.issuperset(partition.isr))
        for partition in partitions
        if partition.in_sync
    )


def known_lag(group: Group) -> int | None:
    """Return a group's total lag, or None if the end of one of its partitions is unknown."""
    if any(position.log_end is None for position in group.positions):
        return None
    return sum(position.lag or 0 for position in group.positions)
