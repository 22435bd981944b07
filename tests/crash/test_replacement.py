"""Every node of a cluster is replaced by a new one under load, with kill -9 in the middle of each replacement.

No acknowledged record is lost or doubled, and no committed offset changes (`mixed_load`). The clients are not told of the new
nodes. At the end the new directories agree, with their indexes of aborted transactions.

`decommission` moves all replicas off a broker.
"""

import itertools
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Producer
from crash.chaos_check import directory_problems
from crash.chaos_load import QUIET
from crash.exactly_once import aborted_transactions
from crash.mixed_load import SETTINGS, MixedLoad, run
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.commands.quorum.metadata_quorum import quorum_of
from tinykraft.testing import Cluster
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1500)]
# At the slow rate this topic moves for minutes, so every fault meets a replica that is partly copied.
LARGE, LARGE_RECORDS, RECORD_BYTES = "large", 400, 100_000
SLOW, FAST = "--throttle=200000", "--throttle=1000000000"
Fault = Callable[[Cluster, int, int], None]  # Called with the ids of the old and the new node.


def kill_the_new_node(cluster: Cluster, old: int, new: int) -> None:
    cluster.kill(new)
    cluster.start(new)


def kill_the_active_controller(cluster: Cluster, old: int, new: int) -> None:
    active = cluster.controller_id()
    cluster.kill(active)
    cluster.start(active)


def kill_the_old_node_for_good(cluster: Cluster, old: int, new: int) -> None:
    cluster.kill(old)


FAULTS = (kill_the_new_node, kill_the_active_controller, kill_the_old_node_for_good)


def write_the_large_topic(cluster: Cluster) -> None:
    assert run(cluster, "topics", "--create", "--topic", LARGE, "--partitions", "1") == 0
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, **QUIET})
    for _ in range(LARGE_RECORDS):
        producer.produce(LARGE, bytes(RECORD_BYTES))
    assert producer.flush(TIMEOUT_SECONDS) == 0


def begin_to_move(cluster: Cluster, old: int, new: int) -> None:
    """Start `tinykraft decommission`, and kill it as soon as the new broker has a part of the large topic."""
    command = [sys.executable, "-m", "tinykraft.cli.main", "decommission", str(old), SLOW]
    copy = cluster.brokers[new].data / f"{LARGE}-0"
    with subprocess.Popen([*command, "--bootstrap-server", cluster.bootstrap_servers]) as process:
        try:
            wait_until(lambda: any(path.stat().st_size for path in copy.glob("*.log")), f"broker {new} has begun to copy")
        finally:
            process.kill()
    assert new not in cluster.isr_of(LARGE, 0)


def replace(cluster: Cluster, load: MixedLoad, old: int, fault: Fault) -> None:
    """Add a node with the roles of `old`, inject the fault while replicas are moving, finish the move, and remove `old`."""
    began, is_broker = time.monotonic(), old in cluster.broker_ids
    new = cluster.add_node(cluster.brokers[old].settings["process.roles"])
    if is_broker:
        begin_to_move(cluster, old, new)
    fault(cluster, old, new)
    load.progress()
    if is_broker:
        assert run(cluster, "decommission", str(old), FAST) == 0
    cluster.remove_node(old)
    print(f"node {new} has replaced node {old}, with {fault.__name__}: {time.monotonic() - began:.1f} s", flush=True)


@pytest.mark.parametrize("controllers", [0, 3], ids=["combined", "separate"])
def test_replacing_every_node_under_load_loses_nothing(tmp_path: Path, controllers: int) -> None:
    with Cluster(3, SETTINGS, tmp_path, controllers=controllers, dynamic_quorum=True) as cluster, ExitStack() as stack:
        write_the_large_topic(cluster)
        load, first = MixedLoad(cluster, tmp_path, stack), sorted(cluster.brokers)
        for old, fault in zip(first, itertools.cycle(FAULTS)):
            with load.change():
                replace(cluster, load, old, fault)
        load.finish()
        # The new nodes must restart without the old ones. This needs new clients: one that has lost all brokers goes back to
        # its bootstrap servers (KIP-899), which are gone, and would take minutes to close.
        stack.close()
        cluster.kill(*cluster.ids)
        cluster.mend()  # Starts the killed nodes again.
        load.check_spanning_transactions()
        with Connections(cluster.bootstrap_servers, "replacement") as connections:
            voters = [voter.replica_id for voter in quorum_of(connections, controllers=False)[0].current_voters]
            brokers = connections.node_ids()
        assert (len(voters), len(brokers)) == (3, 3)
        assert set(first).isdisjoint([*voters, *brokers])
    assert directory_problems(cluster) == []
    indexes = [aborted_transactions(cluster.brokers[node_id].data) for node_id in brokers]
    assert any(indexes[0].values())
    assert indexes == [indexes[0]] * 3
