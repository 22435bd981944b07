"""Compares the bit fields of authorized operations (KIP-430) with the values that Apache Kafka 4.3.1 returns without ACLs."""

from tinykraft.authorizer.port import SUPPORTED
from tinykraft_wire.protocol.acls import ResourceType


def test_bit_fields_match_apache_kafka() -> None:
    assert [SUPPORTED[kind] for kind in (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.CLUSTER)] == [3576, 3400, 8096]
