"""Tests that the simulation's final checks detect a corrupted replica, even a follower that never becomes the leader.

`ScriptedCluster(script, kind, seed)` runs a cluster with clients under a script of faults, which is empty here. The test then
damages a follower, and repeats two of the final checks.
"""

from dataclasses import replace

import pytest
from simulation.oracle import InvariantBroken
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.world import DATA

pytestmark = [pytest.mark.usefixtures("as_in_a_worker"), pytest.mark.ci]


def test_final_checks_detect_a_follower_with_different_offsets_or_metadata() -> None:
    run = ScriptedCluster(lambda run: None, "cluster", 0)
    run.run()
    key = run.offsets_partition("mail")  # The (topic id, index) of the __consumer_offsets partition of the group "mail".
    follower = run.followers(key)[0]
    directory = f"{DATA}/__consumer_offsets-{key[1]}"
    for name in [name for name in follower.storage.inside(directory) if name.endswith(".log")]:
        follower.storage.remove(f"{directory}/{name}")
    with pytest.raises(InvariantBroken, match="would load different values"):
        run.under_test.oracle.finish()  # Compares what each replica would load as a coordinator.
    metadata = follower.broker.metadata
    metadata.image = replace(metadata.image, topics={})
    with pytest.raises(InvariantBroken, match="have different metadata at offset"):
        run.audit.compare_images()  # Compares the brokers' in-memory metadata.
