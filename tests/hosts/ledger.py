"""Runs the load and ledger of `crash.chaos_load` with each client on its own host, and checks that no acknowledged record is
lost."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from confluent_kafka import ElectionType
from confluent_kafka.admin import AdminClient, NewTopic
from crash.chaos_check import directory_problems, high_watermark_problems, settle
from crash.chaos_load import PARTITIONS, QUIET, TOPIC, Load
from hosts.cluster import CLIENT_PORT, ClusterOnHosts
from hosts.namespaces import run
from waiting import wait_until

# Small segments and frequent checkpoints, so that faults meet them. Sessions and timeouts are the shipped ones.
OVERRIDES = {
    "log.segment.bytes": "1048576",
    "offsets.topic.num.partitions": "1",
    "log.flush.offset.checkpoint.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "500",
}
# How long a broker that hangs or is silent may hold up clients with the recommended settings.
PROMISED_SECONDS = 20
RECORDS_PER_SECOND = 40
RECORDS_BETWEEN_FAULTS = 50


def create_topic(cluster: ClusterOnHosts, name: str, partitions: int, settings: Mapping[str, str]) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, **QUIET})
    admin.create_topics([NewTopic(name, partitions, 3, config=dict(settings))])[name].result()


def elect_preferred_leaders(cluster: ClusterOnHosts) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, **QUIET})

    def are_elected() -> bool:
        admin.elect_leaders(ElectionType.PREFERRED).result()
        partitions = cluster.metadata(TOPIC).topics[0].partitions
        return all(partition.leader_id == partition.replica_nodes[0] for partition in partitions)

    wait_until(are_elected, "the preferred replicas lead")


@contextmanager
def running_load(cluster: ClusterOnHosts, topic_settings: Mapping[str, str] | None = None) -> Iterator[Load]:
    """Create the topic, and keep the load running. After a failure, print the ends of the brokers' logs."""
    create_topic(cluster, TOPIC, PARTITIONS, topic_settings or {})
    load = Load(
        cluster.bootstrap_servers,
        dense=False,
        per_second=RECORDS_PER_SECOND,
        short_timeouts=True,
        on_host=lambda client: cluster.network.host(client).entered(),
    )
    for client in load.CLIENTS:
        cluster.network.host(client)
    load.start()
    try:
        wait_for_progress(load)
        cluster.wait_until_in_sync()
        for client in load.CLIENTS:
            with cluster.network.host(client).entered():
                assert f":{CLIENT_PORT}" in run("ss", "--tcp", "--numeric"), f"{client} is not on its own host"
        yield load
    except BaseException:
        print(f"failures: {load.failed[:20]}", *(broker.log_tail() for broker in cluster.brokers.values()), sep="\n\n")
        raise
    finally:
        load.end()


def wait_for_progress(load: Load, records: int = RECORDS_BETWEEN_FAULTS) -> None:
    """Wait until, in every partition, records that are sent from now on have been acknowledged, read and committed."""
    goals = [sent + records for sent in load.sent]

    def is_reached() -> bool:
        assert load.failed == []
        return all(min(len(load.acknowledged[index]), load.committed[index]) >= goal for index, goal in enumerate(goals))

    wait_until(is_reached, f"every partition has reached its offset in {goals}")


def check_ledger(cluster: ClusterOnHosts, load: Load) -> None:
    """Stop the load and the cluster. Every acknowledged record must be there once and in order, and the replicas must agree."""
    found = settle(cluster, load)
    cluster.stop_all()
    assert high_watermark_problems(cluster, found) == []
    assert directory_problems(cluster) == []
    print(f"{load.acknowledged_count} acknowledged records; longest pauses {[round(pause, 1) for pause in load.silences]} s")
