"""Checks that a cluster loses no acknowledged record when packets are lost, delayed or blocked, or nodes change addresses.

`running_load` runs producers and a consumer group on hosts of their own; kafka-python writes the partition `OTHER_CLIENT`, and
librdkafka the others. `wait_for_progress` waits until more records are acknowledged and consumed, and `check_ledger` asserts that
each acknowledged record is stored once and in order. `load.silences` has each producer's longest wait.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest
from crash.chaos_load import OTHER_CLIENT, PARTITIONS, TOPIC
from hosts.cluster import CLIENT_PORT, CONTROLLER_PORT, ClusterOnHosts
from hosts.ledger import (
    OVERRIDES,
    PROMISED_SECONDS,
    RECORDS_PER_SECOND,
    check_ledger,
    elect_preferred_leaders,
    running_load,
    wait_for_progress,
)
from hosts.network import Network, connect_seconds
from waiting import wait_until

DELAY_MS, JITTER_MS = 40, 20
# The duration of each kind of fault: two broker sessions.
BAD_NETWORK_SECONDS = 18


@contextmanager
def fencing(cluster: ClusterOnHosts, node_id: int) -> Iterator[None]:
    """After the block, wait until its fault has made the controller fence this broker."""
    before = len(cluster.log_lines(f"fencing broker {node_id}"))
    yield
    wait_until(lambda: len(cluster.log_lines(f"fencing broker {node_id}")) > before, f"broker {node_id} is fenced")


def test_loss_and_delay_fence_no_node_and_lose_no_record(network: Network) -> None:
    with ClusterOnHosts(network, OVERRIDES) as cluster, running_load(cluster) as load:

        def run_without_fencing() -> None:
            wait_for_progress(load, BAD_NETWORK_SECONDS * RECORDS_PER_SECOND)
            assert cluster.log_lines("fencing broker") == cluster.log_lines("considered dead") == []

        network.lose(percent=1)
        run_without_fencing()
        assert network.dropped() > 0
        network.heal()

        for host in map(cluster.host, cluster.ids):
            network.delay(host, DELAY_MS, JITTER_MS)
            assert min(connect_seconds(host) for _ in range(3)) >= 2 * (DELAY_MS - JITTER_MS) / 1000
        run_without_fencing()

        network.lose(percent=1)
        run_without_fencing()
        assert network.dropped() > 0
        check_ledger(cluster, load)


def test_one_way_partitions_lose_no_record(network: Network) -> None:
    with ClusterOnHosts(network, OVERRIDES) as cluster, running_load(cluster) as load:

        def isolate(node_id: int, *, outgoing: bool, ports: tuple[int, ...] = ()) -> None:
            """Drop the packets from this node to the others, or the reverse. `ports` limits that to these target ports."""
            for other in set(cluster.ids) - {node_id}:
                source, target = (node_id, other) if outgoing else (other, node_id)
                network.block(cluster.host(source), cluster.host(target), ports)

        def check_progress_and_heal() -> None:
            wait_for_progress(load)
            assert network.dropped() > 0
            network.heal()
            cluster.wait_until_in_sync()

        # The controller hears the other nodes, but they do not hear it. Clients still reach it.
        controller = cluster.controller_id()
        with fencing(cluster, controller):
            isolate(controller, outgoing=True)
        check_progress_and_heal()

        # A leader cannot open connections to the other nodes, although they can open theirs.
        leaders = {cluster.leader_of(TOPIC, index) for index in range(PARTITIONS)}
        leader = min(leaders - {cluster.controller_id()})
        with fencing(cluster, leader):
            isolate(leader, outgoing=True, ports=(CLIENT_PORT, CONTROLLER_PORT))
        check_progress_and_heal()

        # The other nodes cannot open connections to the controller, which can still open its own.
        controller = cluster.controller_id()
        isolate(controller, outgoing=False, ports=(CONTROLLER_PORT,))
        check_progress_and_heal()

        # A producer's requests arrive, but the responses are lost, so it sends its batches again.
        acknowledged = load.acknowledged[0]
        network.block(cluster.host(cluster.leader_of(TOPIC, 0)), network.host("producer-0"))
        wait_until(lambda: load.sent[0] > len(acknowledged) + 8 * RECORDS_PER_SECOND, "the producer's request has timed out")
        network.heal()
        wait_for_progress(load)
        check_ledger(cluster, load)


def test_a_silent_link_loses_no_record_and_stalls_no_producer_for_over_20_seconds(network: Network) -> None:
    with ClusterOnHosts(network, OVERRIDES) as cluster, running_load(cluster) as load:
        # The active controller, the group's coordinator, and the leader to which kafka-python writes.
        leaders = [partial(cluster.leader_of, "__consumer_offsets", 0), partial(cluster.leader_of, TOPIC, OTHER_CLIENT)]
        for choose in (cluster.controller_id, *leaders):
            victim = choose()
            with fencing(cluster, victim):
                network.silence(cluster.host(victim))
            wait_for_progress(load)
            network.heal()
            cluster.wait_until_in_sync()
        check_ledger(cluster, load)
        assert max(load.silences) <= PROMISED_SECONDS


@pytest.mark.parametrize("advertises_addresses", [True, False], ids=["new advertised address", "same name"])
def test_cluster_and_clients_recover_when_nodes_return_with_new_addresses(network: Network, advertises_addresses: bool) -> None:
    cluster = ClusterOnHosts(network, OVERRIDES, advertises_addresses=advertises_addresses)
    with cluster, running_load(cluster) as load:
        # kafka-python never returns to its bootstrap servers, so it must learn one new address before all that it knows are gone.
        elect_preferred_leaders(cluster)
        first = cluster.leader_of(TOPIC, OTHER_CLIENT)
        # In the end no node is where it was, so every node and every client must have followed.
        for node_id in sorted(cluster.ids, key=lambda node_id: node_id != first):
            cluster.move(node_id)  # Restarts the node with a new IP address.
            cluster.wait_until_in_sync()
            elect_preferred_leaders(cluster)
            wait_for_progress(load)
        hosts = [cluster.host(node_id) for node_id in cluster.ids]
        advertised = [host.address if advertises_addresses else host.name for host in hosts]
        assert [broker.host for broker in cluster.metadata().brokers] == advertised
        check_ledger(cluster, load)
