"""Compares the bit fields of authorized operations (KIP-430) with the values that Apache Kafka 4.3.1 returns without ACLs."""

from tinykraft.server.security.authorized_operations import CLUSTER_OPERATIONS, GROUP_OPERATIONS, TOPIC_OPERATIONS


def test_bit_fields_match_apache_kafka() -> None:
    assert (TOPIC_OPERATIONS, GROUP_OPERATIONS, CLUSTER_OPERATIONS) == (3576, 3400, 8096)
