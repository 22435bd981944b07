"""Upgrades a cluster from an old release node by node under load, then adds a broker and enables the dynamic quorum (KIP-853).

This tests feature levels, which needs brokers that lack one. A rolling upgrade is promised only from the last release.
"""

from collections import Counter
from contextlib import ExitStack
from pathlib import Path

import pytest
from crash.chaos_check import directory_problems
from crash.mixed_load import SETTINGS, MixedLoad, run
from peers.earlier import unpack
from prerequisites import needs_clone
from tinykraft.testing import Cluster
from waiting import wait_until

pytestmark = [needs_clone, pytest.mark.soak, pytest.mark.timeout(900)]
RELEASE = "b15402b5"  # The git commit of the last release that could not reassign partitions.
UPGRADE = ("features", "upgrade", "--feature", "kraft.version=1")


def is_balanced(cluster: Cluster) -> bool:
    """Whether every broker has replicas, and their numbers differ by at most one."""
    counts = Counter(
        node_id for topic in cluster.metadata().topics for state in topic.partitions for node_id in state.replica_nodes
    )
    return counts.keys() == cluster.brokers.keys() and max(counts.values()) - min(counts.values()) <= 1


def test_upgraded_cluster_gains_a_broker_and_a_dynamic_quorum(tmp_path: Path) -> None:
    earlier = unpack(RELEASE, tmp_path)
    with ExitStack() as stack:
        with earlier():
            cluster = stack.enter_context(Cluster(3, SETTINGS, tmp_path))
        load = MixedLoad(cluster, tmp_path, stack)
        # The active controller is first, so that controllers of both releases can lead the mixed cluster.
        for node_id in sorted(cluster.ids, key=cluster.controller_id().__ne__):
            # The feature must be refused while an old node remains, which would ignore the records of a dynamic quorum.
            assert run(cluster, *UPGRADE) == 1
            with load.change():
                cluster.restart(node_id)
                cluster.wait_until_in_sync()
        with load.change():
            cluster.add_node("broker")
            assert run(cluster, "rebalance") == 0
            wait_until(lambda: is_balanced(cluster), "the new broker has its share")
        with load.change():
            assert run(cluster, *UPGRADE) == 0
            cluster.kill(cluster.controller_id())
            cluster.mend()  # Starts the killed node again.
        load.finish()
    assert directory_problems(cluster) == []
