"""Captures a cluster's network traffic from its first election on, and checks that TLS hides records and passwords.

`captured(ports)` yields a buffer that holds the raw loopback packets of those ports once the block has ended. The `PASSWORDS` are
those that the test cluster gives its admin user and its nodes.
"""

from contextlib import ExitStack, closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from crash.capture import captured
from tinykraft.testing import Cluster, Security
from waiting import TIMEOUT_SECONDS

TEXT = b"a record that is nobody's business "
# The broker copies small responses through memory and sends large ones straight from the file, so both ways are tested.
VALUES = [TEXT, TEXT * 20_000]
PASSWORDS = {b"admin-secret", b"node-secret"}
# Each record crosses the network four times: to the leader, to two followers, and to the consumer.
COPIES = 4


@pytest.mark.soak  # Only root can capture.
@pytest.mark.parametrize(
    ("protocol", "readable"),
    [(None, {TEXT}), ("SASL_PLAINTEXT", {TEXT, *PASSWORDS}), ("SASL_SSL", set())],
    ids=["plain", "login", "tls"],
)
def test_records_and_passwords_are_seen_only_without_tls(protocol: str | None, readable: set[bytes]) -> None:
    # PLAIN sends the password itself.
    cluster = Cluster(3, security=Security(protocol, "PLAIN") if protocol else None)
    addresses = f"{cluster.bootstrap_servers},{cluster.bootstrap_controllers}".split(",")
    with ExitStack() as stack:
        try:
            packets = stack.enter_context(captured([int(address.rpartition(":")[2]) for address in addresses]))
        except PermissionError:
            pytest.skip("a capture needs root")
        stack.enter_context(cluster)
        settings = cluster.client().confluent_kafka | {"log_level": 0}
        producer = Producer(settings | {"enable.idempotence": True})
        with closing(Consumer(settings | {"group.id": "capture"})) as consumer:
            for offset, value in enumerate(VALUES):
                producer.produce("orders", value)
                assert producer.flush(TIMEOUT_SECONDS) == 0
                consumer.assign([TopicPartition("orders", 0, offset)])
                assert consumer.poll(TIMEOUT_SECONDS).value() == value
        cluster.kill(*cluster.ids)
    assert len(packets) > COPIES * sum(map(len, VALUES))
    assert {text for text in (TEXT, *PASSWORDS) if text in packets} == readable
