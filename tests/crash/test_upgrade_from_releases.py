"""Three brokers of the last release are restarted on today's code one by one, under load, and lose nothing."""

from contextlib import ExitStack

import pytest
from crash.chaos_check import directory_problems
from crash.mixed_load import SETTINGS, MixedLoad, run
from peers.earlier import unpack
from prerequisites import needs_clone
from release_history import commit_of, last_release
from tinykraft.testing import Cluster

pytestmark = [needs_clone, pytest.mark.soak, pytest.mark.timeout(900)]


def test_a_cluster_of_two_releases_replicates_and_moves_replicas(tmp_path):
    earlier = unpack(commit_of(last_release().name), tmp_path)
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
