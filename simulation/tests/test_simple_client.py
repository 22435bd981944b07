"""Tests `SimpleClient`, the client for short examples, against three simulated brokers.

A `Script` is a generator that `client.spawn` runs, and in which `yield from` waits in virtual time. `run_until(ms, condition)`
advances that time, and returns whether the condition was met. `Written` is (partition, offset).
"""

from simulation.cluster import Cluster
from simulation.script import Script
from simulation.simple_client import SimpleClient, Written
from simulation.world import Simulation

TIMEOUT_MS = 60_000


def test_client_writes_and_reads_across_a_leader_crash() -> None:
    simulation = Simulation(1)
    cluster = Cluster(simulation, "cluster")
    client = SimpleClient(simulation, "somebody", cluster.brokers)
    seen: list[object] = []

    def script() -> Script:
        topic_id = yield from client.create_topic("orders", partitions=1)
        seen.append((yield from client.produce("orders", key="minji", value="coffee")))
        leader = yield from client.leader_of(topic_id, 0)
        assert leader is not None
        simulation.hosts[leader.host].crash()
        seen.append((yield from client.produce("orders", key="minji", value="tea")))
        seen.append((yield from client.read("orders", partition=0)))
        seen.append((yield from client.read("orders", partition=0, offset=1)))

    cluster.start()
    simulation.run_until(TIMEOUT_MS, lambda: all(host.ready for host in cluster.hosts))
    client.spawn(script())
    assert simulation.run_until(2 * TIMEOUT_MS, lambda: len(seen) == 4), client.doing
    assert seen == [Written(0, 0), Written(0, 1), ["coffee", "tea"], ["tea"]]
    assert not cluster.oracle.partitions  # This client does not report its writes to the simulation's checker.
