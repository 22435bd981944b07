"""Builds the simulated cluster for a kind of run: one broker or several, with the settings and faults that the kind needs.

A "kind" is a named configuration (`./board simulate --kind`), and "alone" means a single broker. Each class sets `kinds`, which
maps its kinds to their faults, and `faults_until_ms`, when the faults end. `run_ms` is the minimum duration of a run.
"""

from simulation import cluster, compacted
from simulation.alone import SingleBroker
from simulation.cluster import Cluster
from simulation.groups import kinds as groups
from simulation.growing.cluster import GrowingCluster
from simulation.transactions import kinds as transactions
from simulation.world import Simulation

WITHOUT_FSYNC_SHARE = 0.25  # of the seeds, so that the recovery from lost records stays tested


class TransactionsCluster(Cluster):
    """Three or five brokers for a run with transactions."""

    kinds, faults_until_ms, run_ms = transactions.CLUSTER_KINDS, transactions.FAULTS_UNTIL_MS, 0

    def __init__(self, simulation: Simulation, kind: str) -> None:
        super().__init__(simulation, kind, transactions.SETTINGS | transactions.KIND_SETTINGS.get(kind, {}))
        if kind.endswith(cluster.FIVE):  # five nodes
            self.faults_until_ms = transactions.FIVE_FAULTS_UNTIL_MS


class GroupsCluster(Cluster):
    """Three brokers for a run with a consumer group or a share group."""

    kinds, faults_until_ms, run_ms = groups.CLUSTER_KINDS, groups.FAULTS_UNTIL_MS, 0

    def __init__(self, simulation: Simulation, kind: str) -> None:
        super().__init__(simulation, kind, groups.SETTINGS)


class TransactionsAlone(SingleBroker):
    """One broker for a run with transactions."""

    kinds, faults_until_ms = transactions.ALONE_KINDS, transactions.FAULTS_UNTIL_MS

    def __init__(self, simulation: Simulation, kind: str) -> None:
        super().__init__(simulation, kind, transactions.SETTINGS)


class GroupsAlone(SingleBroker):
    """One broker for a run with a consumer group or a share group."""

    kinds, faults_until_ms = groups.ALONE_KINDS, groups.FAULTS_UNTIL_MS

    def __init__(self, simulation: Simulation, kind: str) -> None:
        super().__init__(simulation, kind, groups.SETTINGS)


def _fsyncs(simulation: Simulation, kind: str, *, random_faults: bool) -> bool:
    """Decide whether the brokers fsync before they acknowledge, which is their default, or have Apache Kafka's setting."""
    if kind.endswith(("-flushed", "-alone")):  # their power cuts would undo what coordinators have acknowledged
        return True
    if kind in cluster.BEYOND_BUDGET or not random_faults:  # these count on power cuts that lose records
        return False
    return simulation.rng("fsync").random() >= WITHOUT_FSYNC_SHARE


def cluster_of(simulation: Simulation, kind: str, *, random_faults: bool = True) -> Cluster | SingleBroker:
    simulation.fsyncs = _fsyncs(simulation, kind, random_faults=random_faults)
    if kind in GrowingCluster.kinds:
        return GrowingCluster(simulation, kind, random_faults=random_faults)
    for special in (TransactionsCluster, TransactionsAlone, GroupsCluster, GroupsAlone):
        if kind in special.kinds:
            return special(simulation, kind)
    settings = compacted.SETTINGS if kind in compacted.KINDS else None
    return Cluster(simulation, kind, settings) if kind in cluster.KINDS else SingleBroker(simulation, kind)
