"""Power cuts of all nodes and an unclean election, with real processes and disks that lose what was not fsynced.

`ClusterOnHosts` runs three brokers on the hosts of `network`, each with its own disk. `running_load` runs producers and a
consumer group, and `check_ledger` asserts that each acknowledged record is stored once and in order.
"""

from confluent_kafka import Producer
from crash.chaos_check import batches, everything
from crash.chaos_load import PARTITIONS, QUIET, TOPIC, value_of
from hosts.cluster import CLIENT_PORT, FLUSH_MESSAGES, ClusterOnHosts
from hosts.ledger import OVERRIDES, check_ledger, create_topic, running_load, wait_for_progress
from hosts.network import Network
from waiting import wait_until


def write(cluster: ClusterOnHosts, numbers: range) -> None:
    """Write these numbers to partition 0, and wait until all are acknowledged."""
    errors = []
    with cluster.network.host("producer").entered():
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "enable.idempotence": True, **QUIET})
    for number in numbers:
        producer.produce(TOPIC, value_of(0, number), partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None] * len(numbers)


def stored(cluster: ClusterOnHosts) -> list[int]:
    """Return the numbers of the records in partition 0, in the order of their offsets."""
    return list(everything(cluster.bootstrap_servers)[0].values())


def cut_all_and_restart(cluster: ClusterOnHosts) -> None:
    cluster.cut_power(*cluster.ids)
    cluster.network.heal()
    cluster.start(*cluster.ids)
    cluster.wait_until_in_sync()


def test_a_power_cut_of_all_nodes_loses_nothing(network: Network) -> None:
    with ClusterOnHosts(network, OVERRIDES) as cluster, running_load(cluster) as load:
        cut_all_and_restart(cluster)
        wait_for_progress(load)
        check_ledger(cluster, load)


def test_without_fsync_a_power_cut_of_all_nodes_loses_the_end_of_the_log(network: Network) -> None:
    with ClusterOnHosts(network, {FLUSH_MESSAGES: "1000000"}) as cluster:
        create_topic(cluster, TOPIC, PARTITIONS, {})
        write(cluster, range(100))
        cut_all_and_restart(cluster)
        write(cluster, range(100, 110))
        found = stored(cluster)
        assert len(found) < 110
        # Only a prefix of the first 100 records survives, and the 10 new ones follow it.
        assert found == [*range(len(found) - 10), *range(100, 110)]


def test_after_an_unclean_election_the_former_leader_drops_what_the_new_one_lacks(network: Network) -> None:
    with ClusterOnHosts(network, {"replica.lag.time.max.ms": "3000"}) as cluster:
        create_topic(cluster, TOPIC, PARTITIONS, {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})
        write(cluster, range(9))
        leader = cluster.leader_of(TOPIC, 0)
        followers = [node_id for node_id in cluster.ids if node_id != leader]
        # The followers cannot fetch, but still vote, so the quorum goes on.
        for follower in followers:
            network.block(cluster.host(follower), cluster.host(leader), [CLIENT_PORT])
        # A Fetch that was already waiting may still take this record to a follower, but no later one.
        write(cluster, range(9, 10))
        wait_until(lambda: cluster.isr_of(TOPIC, 0) == [leader], "the followers have left the ISR")
        write(cluster, range(10, 20))
        cluster.kill(leader)
        network.heal()
        wait_until(lambda: cluster.leader_of(TOPIC, 0) != leader, "a follower is elected")
        write(cluster, range(20, 30))
        cluster.start(leader)
        cluster.wait_until_in_sync()
        # Records 10 to 19 were only on the former leader and are lost. Record 9 may have reached a follower.
        assert stored(cluster) in ([*range(9), *range(20, 30)], [*range(10), *range(20, 30)])
        assert any(f" for {TOPIC}-0:" in line for line in cluster.log_lines("unclean leader election of"))
        cluster.stop_all()
        logs = [batches(broker.data / f"{TOPIC}-0") for broker in cluster.brokers.values()]
        assert logs[0] == logs[1] == logs[2]
