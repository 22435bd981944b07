"""Three brokers of each recent release are restarted on today's code one by one, under load, and lose nothing.

Each release is given as a git commit. `cluster.restart` then starts a node on today's code.
"""

from contextlib import ExitStack

import pytest
from crash.chaos_check import directory_problems
from crash.mixed_load import SETTINGS, MixedLoad, run
from peers.earlier import unpack
from prerequisites import needs_clone
from release_history import commit_of
from tinykraft.testing import Cluster

pytestmark = [needs_clone, pytest.mark.soak, pytest.mark.timeout(900)]
# Commits and tags, oldest first. `./board release` adds to them.
RELEASES = (
    "97e3bcb6",
    "0c6841d5",
    "2446bea8",
    "b666e76e",
    "c7c52665",
    "7f84d1ba",
    "6741810c",
    "07838f83",
    "dfb49c31",
    "76574597",
    "v0.20.0",
    "ac382efe",
    "f20dd711",
    "ca077edd",
    "v1.3.0",
    "v1.4.0",
)


@pytest.mark.parametrize("release", RELEASES)
def test_a_cluster_of_two_releases_replicates_and_moves_replicas(release, tmp_path):
    earlier = unpack(commit_of(release), tmp_path)
    with ExitStack() as stack:
        with earlier():
            cluster = stack.enter_context(Cluster(3, SETTINGS, tmp_path))
        load = MixedLoad(cluster, tmp_path, stack)
        # The active controller is first, so that controllers of both releases can lead the mixed cluster.
        # It is the only node whose sort key is False.
        first, *others = sorted(cluster.ids, key=cluster.controller_id().__ne__)
        with load.change():
            cluster.restart(first)
            cluster.wait_until_in_sync()
        with load.change():
            # While both releases run, a new broker joins and replicas move to it.
            cluster.add_node("broker")
            assert run(cluster, "rebalance") == 0
        for node_id in others:
            with load.change():
                cluster.restart(node_id)
                cluster.wait_until_in_sync()
        load.finish()
    assert directory_problems(cluster) == []
