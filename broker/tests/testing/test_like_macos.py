"""Real clusters in processes that lack Linux's own calls. This tests the fallbacks; it does not replace a run on macOS.

tests/support/like_macos, found through PYTHONPATH, makes each Python process look as it would on macOS. SCENARIO
starts a cluster, checks that records survive a kill of their leader, prints the brokers' ports, and waits to be killed.
"""

import os
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import macos_imitation
import pytest

TIMEOUT_S = 30
# The records are too large to be copied into their responses, and together larger than the buffer of a socket.
SCENARIO = """
import os, sys
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft.node import process
from tinykraft.testing import Cluster, Security

assert sys.platform == "darwin" and process.resident_bytes() == 0
directory, brokers, protocol = sys.argv[1:]
values = [os.urandom(500_000) for _ in range(12)]
with Cluster(int(brokers), directory=directory, security=Security(protocol) if protocol else None) as cluster:
    settings = cluster.client().confluent_kafka
    producer = Producer(settings | {"enable.idempotence": True})
    for value in values:
        producer.produce("orders", value, partition=0)
    assert producer.flush(60) == 0
    leader = cluster.leader_of("orders", 0)
    cluster.kill(leader)
    cluster.start(leader)
    consumer = Consumer(settings | {"group.id": "readers", "max.partition.fetch.bytes": 10_000_000})
    consumer.assign([TopicPartition("orders", 0, 0)])
    assert [record.value() for record in consumer.consume(len(values), 60)] == values
    print(*(broker.port for broker in cluster.brokers.values()), flush=True)
    sys.stdin.read()
"""


@pytest.mark.full
@pytest.mark.skipif(sys.platform == "win32", reason="the imitation needs a POSIX system")
@pytest.mark.parametrize(("brokers", "protocol"), [(3, ""), (1, "SSL")])
def test_records_survive_a_kill_and_brokers_end_with_their_parent(tmp_path: Path, brokers: int, protocol: str) -> None:
    command = [sys.executable, "-c", SCENARIO, str(tmp_path), str(brokers), protocol]
    environment = os.environ | {"PYTHONPATH": str(macos_imitation.DIRECTORY)}
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as parent:
        ports = parent.stdout.readline().split()
        assert len(ports) == brokers
        connections = [socket.create_connection(("127.0.0.1", int(port)), TIMEOUT_S) for port in ports]
        parent.kill()
    for connection in connections:
        with connection, suppress(ConnectionResetError):
            assert connection.recv(1) == b""  # The broker has closed the connection by exiting.
    for node_id in range(1, brokers + 1):
        log = (tmp_path / f"{node_id}/broker.log").read_text()
        assert "which started this broker, has ended" in log
        assert "Traceback" not in log
