"""Tests of real brokers with TLS on every listener: a leader is killed under load, and clients stop reading their responses."""

import socket
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft.testing import BrokerProcess, Cluster
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.tls.contexts import client_context

WAIT_S = 120
# Both listeners use TLS, including the one that is named PLAINTEXT.
EVERYWHERE = {"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:SSL"}
STALLED_READERS, STALLED_MB_MAX = 200, 64
ASKED_BYTES = 20_000_000


def client_settings(bootstrap_servers: str, authority: CertificateAuthority) -> dict[str, str]:
    return {"bootstrap.servers": bootstrap_servers, "security.protocol": "SSL", "ssl.ca.location": str(authority.path)}


@pytest.mark.ci
def test_no_record_is_lost_with_a_killed_leader(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path / "certificates")
    settings = authority.issue("broker").settings | EVERYWHERE | {"listener.name.controller.ssl.client.auth": "required"}
    values = [number.to_bytes(4) * 5000 for number in range(600)]
    with Cluster(3, settings, tmp_path / "brokers") as cluster:
        clients = client_settings(cluster.bootstrap_servers, authority)
        producer = Producer(clients | {"enable.idempotence": True, "log_level": 0})
        producer.produce("t", values[0])
        assert producer.flush(WAIT_S) == 0
        leader = producer.list_topics("t", timeout=WAIT_S).topics["t"].partitions[0].leader
        for number, value in enumerate(values[1:]):
            producer.produce("t", value)
            if number == len(values) // 2:
                cluster.kill(leader)
        assert producer.flush(WAIT_S) == 0
        consumer = Consumer(clients | {"group.id": "g", "log_level": 0})
        try:
            consumer.assign([TopicPartition("t", 0, 0)])
            assert [message.value() for message in consumer.consume(len(values), WAIT_S)] == values
        finally:
            consumer.close()
        # Kill the rest, because in a clean shutdown the last broker would wait for a controller that no longer has a majority.
        cluster.kill(*(node_id for node_id in cluster.ids if node_id != leader))


def resident_mb(pid: int) -> float:
    return psutil.Process(pid).memory_info().rss / 1e6


@pytest.mark.soak
def test_clients_that_do_not_read_hold_little_memory(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    own = authority.issue("broker").settings
    # Encode a large Fetch (version 12) by hand, because a real client would read the response.
    partition = FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=ASKED_BYTES)
    request = FetchRequest(max_bytes=ASKED_BYTES, topics=[FetchTopic(topic="t", partitions=[partition])], max_wait_ms=1000)
    header = encode_request_header(RequestHeader(FetchRequest.API_KEY, 12, 1, "stalled"), flexible=True)
    body = bytes(header) + b"".join(codec.encode(request, 12))
    with BrokerProcess(own | EVERYWHERE) as broker, ExitStack() as crowd:
        producer = Producer(client_settings(broker.bootstrap_servers, authority))
        for _ in range(ASKED_BYTES // 100_000):
            producer.produce("t", bytes(100_000))
        assert producer.flush(WAIT_S) == 0
        before, context, readers = resident_mb(broker.pid), client_context(own), []
        for _ in range(STALLED_READERS):
            raw = socket.create_connection(("127.0.0.1", broker.port), WAIT_S)
            client = crowd.enter_context(context.wrap_socket(raw, server_hostname="127.0.0.1"))
            client.sendall(len(body).to_bytes(4) + body)
            readers.append(crowd.enter_context(client.makefile("rb")))
        # Each client reads only the length prefix of its response, and then stalls.
        lengths = [int.from_bytes(reader.read(4)) for reader in readers]
        # The broker serves connections in turn, so by the time the last reader has read everything, the other sockets are full.
        assert len(readers[-1].read(lengths[-1])) == lengths[-1] > ASKED_BYTES / 2
        used = resident_mb(broker.pid) - before
        print(f"{STALLED_READERS} stalled readers: {used:.1f} MB")
        assert used <= STALLED_MB_MAX
        assert len(readers[0].read(lengths[0])) == lengths[0]  # A stalled client can still read on.
