"""A cluster with TLS and SASL everywhere becomes Apache Kafka node by node, and comes back: users, ACLs and quotas hold.

`there_and_back` lists the steps: every node to Kafka, and then back. `client(user)` gives a user's client settings, by default
the super user's. `write` produces to each partition and returns the names of the outcomes, and `configs` runs
`tinykraft configs`.
"""

from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition
from crash.either_kind import KAFKA, OURS, EitherKind
from crash.test_migration import SETTINGS, there_and_back
from peers.apache_kafka import tool
from secured import configs, write
from tinykraft.testing import Cluster, Security
from tinykraft.testing.rights import acls_of
from tinykraft.testing.topics import replace_topic
from waiting import wait_until

TOPIC, PARTITIONS = "orders", 3
# Each user's ACLs, in the notation of `Security`.
USERS = {"shop": "write, read topic order*; read group billing", "guest": "write topic *; deny write topic orders"}


def administer_kafka(cluster: Cluster) -> None:
    """While all nodes run Kafka, create the user "late" with a password, a quota and an ACL, which tinykraft must take over."""
    access = ("--bootstrap-server", cluster.bootstrap_servers, "--command-config", str(cluster.client().properties_file))
    for name, *arguments in (
        ("configs", "--alter", "--user", "late", "--add-config", "SCRAM-SHA-512=[password=from-kafka]"),
        ("configs", "--alter", "--user", "late", "--add-config", "consumer_byte_rate=2000000"),
        ("acls", "--add", "--allow-principal", "User:late", "--operation", "Write", "--topic", TOPIC),
    ):
        done = tool(name, *access, *arguments)
        assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.soak
@pytest.mark.timeout(1200)
def test_users_acls_and_quotas_survive_a_migration_and_its_reversal(kafka_jars: str, tmp_path: Path) -> None:
    security, values = Security(users=USERS), []
    with Cluster(3, SETTINGS, tmp_path, security=security) as cluster, EitherKind(cluster) as either:
        replace_topic(cluster.bootstrap_servers, TOPIC, PARTITIONS, {}, cluster.client().for_tinykraft)
        configs(cluster.client(), "--alter", "--user", "shop", "--add-config", "producer_byte_rate=1000000")
        for node_id, kind, _ in there_and_back(either):
            either.change(node_id, kind)
            node = cluster.brokers[node_id]
            values.append(f"node {node_id} is {kind}".encode())
            assert write(node.client("shop"), TOPIC, values[-1], PARTITIONS) == {"WRITTEN"}, either.kinds
            assert write(node.client("guest"), TOPIC, b"", PARTITIONS) == {"TOPIC_AUTHORIZATION_FAILED"}, either.kinds
            assert write(node.client("shop", password="wrong"), TOPIC) == {"_AUTHENTICATION"}, either.kinds
            assert "producer_byte_rate=1000000" in configs(node.client(), "--describe", "--user", "shop")
            # This node forwards the new ACL to the active controller, which in most steps runs the other implementation.
            node.grant("guest", f"describe group after-{len(values)}")
            if set(either.kinds.values()) == {KAFKA}:
                administer_kafka(cluster)
        assert set(either.kinds.values()) == {OURS}
        granted = acls_of("guest", [f"describe group after-{step + 1}" for step in range(len(values))])
        assert cluster.acls() == {*security.acls, *granted, *acls_of("late", f"write topic {TOPIC}")}
        assert "consumer_byte_rate=2000000" in configs(cluster.client(), "--describe", "--user", "late")
        assert write(cluster.client("late", password="from-kafka"), TOPIC, b"last", PARTITIONS) == {"WRITTEN"}
        for partition in range(PARTITIONS):
            assert read(cluster, partition) == [*values, b"last"]


def read(cluster: Cluster, partition: int) -> list[bytes | None]:
    """Return the partition's values up to b"last", without the duplicates that a non-idempotent producer may have caused."""
    found: dict[bytes | None, None] = {}
    with closing(Consumer(cluster.client("shop").confluent_kafka | {"group.id": "billing"})) as consumer:
        consumer.assign([TopicPartition(TOPIC, partition, 0)])

        def has_the_last() -> bool:
            found.update((message.value(), None) for message in consumer.consume(10, 0.1) if not message.error())
            return b"last" in found

        wait_until(has_the_last, "the last record is read")
    return list(found)
