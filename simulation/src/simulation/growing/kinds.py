"""Defines the kinds of simulation runs with reassignments and voter changes: each cluster layout with each of four workloads.

A "kind" is a named configuration (`./board simulate --kind`). `KINDS` maps each kind to the names of the faults that it injects,
which `cluster_faults` defines. "Growing" means that the cluster is reconfigured during the run.
"""

from enum import Enum
from typing import NamedTuple

from simulation import cluster_faults as faults
from simulation import compacted, disk_faults
from simulation.groups import kinds as groups
from simulation.transactions import kinds as transactions


class Shape(NamedTuple):
    """A cluster's node ids by role; a node may have both. `spare` controllers start as observers of a dynamic quorum."""

    voters: tuple[int, ...]
    brokers: tuple[int, ...]
    racks: int
    spare: tuple[int, ...] = ()


class Quorum(Enum):
    """How the voters of a run are chosen."""

    STATIC = "static quorum"
    UPGRADED = "static quorum that is upgraded"
    DYNAMIC = "dynamic quorum"
    AUTO_JOIN = "dynamic quorum with auto-join"

    @property
    def begins_static(self) -> bool:
        return self in (Quorum.STATIC, Quorum.UPGRADED)


_SHAPES = {  # named by the numbers of voters and brokers; in "growing-5" each node is both
    "growing-1-3": Shape(voters=(4,), brokers=(1, 2, 3), racks=2, spare=(5,)),
    "growing-3-4": Shape(voters=(5, 6, 7), brokers=(1, 2, 3, 4), racks=3),
    "growing-5": Shape(voters=(1, 2, 3, 4, 5), brokers=(1, 2, 3, 4, 5), racks=3),
}
_WORKLOADS = {  # by the suffix of the kind's name
    "": "cluster-compacted",
    "-transactions": "transactions",
    "-consumer-groups": groups.CONSUMER_GROUPS,
    "-share-groups": groups.SHARE_GROUPS,
}
SHAPES = {name + suffix: shape for name, shape in _SHAPES.items() for suffix in _WORKLOADS}
# Maps each kind to the other kind whose clients it uses.
WORKLOADS = {name + suffix: workload for name in _SHAPES for suffix, workload in _WORKLOADS.items()}
WORKLOAD_SETTINGS = {
    "cluster-compacted": compacted.SETTINGS,
    "transactions": transactions.SETTINGS,
    groups.CONSUMER_GROUPS: groups.SETTINGS,
    groups.SHARE_GROUPS: groups.SETTINGS,
}
SETTINGS = {
    "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",
    "replica.high.watermark.checkpoint.interval.ms": "500",
    "log.segment.delete.delay.ms": "500",
    # A new replica needs several fetches, so that faults and throttles find it half copied.
    "replica.fetch.max.bytes": "2000",
    "max.connections": "100",
}
FAULTS = (  # a repeated name is drawn more often; "wipe" replaces a disk with an empty one
    *("kill", "cut-kill", "kill-within", "stop", "stop", "kill-two", "kill-all", "pause-short", "late-requests"),
    *("wipe", "wipe", "wipe", "wipe", "quorum-cut", "quorum-cut"),
    *faults.POWER_CUTS,
    *faults.NETWORK,
    *faults.ORDERS,  # faults of several brokers in a dangerous sequence
    *disk_faults.NAMES,
)
KINDS = dict.fromkeys(SHAPES, FAULTS)
FAULTS_UNTIL_MS = 7000  # the simulated time at which the faults end
