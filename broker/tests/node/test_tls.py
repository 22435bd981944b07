"""Tests of three simulated brokers with TLS on all listeners: encryption, client certificates, failover and renewal.

`authority.issue(name, hosts)` makes a test certificate, and `days=-1` an expired one. `TlsLayer` encrypts a connection, with the
shared resources in a `Side`. A broker checks its key store for changes every `CHECK_MS`. A newcomer is a connection that has not
yet identified itself: at most `NEWCOMERS_MAX` are kept, and they count towards max.connections only after `SECURED_NEWCOMER_MS`.
`End` is a protocol that sends nothing.
"""

import asyncio
import logging
from pathlib import Path
from typing import Any

import pytest
from tinykraft.client import ClientConnection, LinkSecurity
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.sources import SHIPPED
from tinykraft.network.tls import NO_TLS, Side, TlsLayer
from tinykraft.server.connections.authentication import LOGIN_MS
from tinykraft.server.connections.tls_listener import BACKOFF_MS
from tinykraft.server.quotas.connection_quotas import NEWCOMERS_MAX, SECURED_NEWCOMER_MS
from tinykraft.server.security.certificates import CHECK_MS, tls_settings
from tinykraft.testing.certificates import Certificate, CertificateAuthority
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.tls.contexts import client_context
from tinykraft_wire.tls.stores import FILE_BYTES_MAX, KEY_STORE, TRUST_STORE

from ..network.test_tls import End
from .machines import IDS, Machines

STORE = "/broker.pem"
PREFIX = "listener.name.plaintext."


class Secured(Machines):
    """A cluster that requires TLS with client certificates, whose test client is Alice.

    The listener for clients keeps its name, PLAINTEXT, although it uses TLS.
    """

    def __init__(self, directory: Path, settings: dict[str, str] | None = None) -> None:
        super().__init__()
        self.directory = directory
        self.authority = CertificateAuthority(directory)
        self.alice = self.authority.issue("alice", subject="CN=Alice,OU=shop").settings
        self.settings = {
            "listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:SSL",
            "ssl.client.auth": "required",
            "ssl.truststore.certificates": self.authority.path.read_text(),
            KEY_STORE: STORE,
            **(settings or {}),
        }
        for node_id in IDS:
            self.install(node_id, self.authority.issue(f"b{node_id}", [f"b{node_id}"]))
            self._connections[node_id] = self.connect(node_id, self.alice)
        # The certificates that listeners have shown, and why clients have failed.
        self.shown: list[bytes | None] = []
        self.failures: list[str] = []

    def install(self, node_id: int, certificate: Certificate, path: str = STORE) -> None:
        """Write a certificate and its key to a node's key store."""
        self[node_id].storage.write_atomically(path, certificate.path.read_bytes())

    def connect(self, node_id: int, settings: dict[str, str] | None) -> ClientConnection:
        """Open a client connection; it uses no TLS if `settings` is None."""
        side = Side(
            self.time, memoryview(bytearray(1 << 17)), lambda: client_context(settings or {}), lambda step: next(step, None)
        )

        def tls(protocol: Any, host: str, port: int) -> TlsLayer:
            return TlsLayer(protocol, side, self.failures.append, on_secured=self.shown.append, host=host)

        security = LinkSecurity(None if settings is None else tls)
        return ClientConnection(self.client, self.time, f"b{node_id}", 9092, "client", security=security)

    def gets_in(self, settings: dict[str, str] | None) -> bool:
        """Return whether a client with these TLS settings gets a response from broker 1."""
        responses: list[object] = []
        self.connect(1, settings).submit(MetadataRequest(topics=[]), 30_000, responses.append)
        self.until(lambda: bool(responses))
        return not isinstance(responses[0], RequestFailed)

    def certificate(self) -> bytes | None:
        """Wait for the next check of the key store, and return the certificate that broker 1 then presents."""
        self.run(CHECK_MS)
        assert self.gets_in(self.alice)
        return self.shown[-1]

    def principals(self) -> set[str]:
        return {str(connection.principal) for connection in self[1].broker.acceptor.connections}

    def alter(self, settings: dict[str, str | None], broker: str = "1") -> Any:
        """Change dynamic settings of a broker (resource type 4), or of all if `broker` is empty. None deletes a setting."""
        items = [AlterableConfig(name=name, value=text, config_operation=int(text is None)) for name, text in settings.items()]
        resource = AlterConfigsResource(resource_type=4, resource_name=broker, configs=items)
        (response,) = self.ask(1, IncrementalAlterConfigsRequest(resources=[resource])).responses
        return response


@pytest.fixture
def cluster(tmp_path: Path) -> Secured:
    made = Secured(tmp_path)
    made.start()
    return made


@pytest.mark.ci
def test_nothing_is_carried_in_clear_text(tmp_path: Path) -> None:
    cluster, carried = Secured(tmp_path), bytearray()
    cluster.wires.tap = lambda transport, parts: carried.extend(b"".join(parts))
    cluster.start()
    cluster.create("secret-topic")
    assert cluster.produce("secret-topic") is ErrorCode.NONE
    cluster.wait_until_in_sync("secret-topic")
    # Large enough to be sent from its file.
    data = PartitionProduceData(index=0, records=build_batch([(b"k", b"secret record" * 20_000)], 1_700_000_000_000))
    topic = TopicProduceData(topic_id=cluster[1].broker.metadata.image.topics["secret-topic"].topic_id, partition_data=[data])
    cluster.ask(cluster.partition("secret-topic").leader, ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic]))
    cluster.until(
        lambda: all(any(b"secret record" in file for file in machine.storage.files().values()) for machine in cluster.up)
    )
    assert len(carried) > 3 * len(data.records or b""), "the tap must have seen the record and its two replications"
    assert not any(word in carried for word in (b"secret", b"raft-client", b"broker-"))
    image = cluster[1].broker.metadata.image
    cluster.until(lambda: len(cluster[1].broker.metadata.image.controllers) == 3)
    nodes = [*image.brokers.values(), *cluster[1].broker.metadata.image.controllers.values()]
    assert {endpoint.security_protocol for node in nodes for endpoint in node.endpoints} == {1}  # 1 is the security protocol SSL.


@pytest.mark.full
def test_a_killed_leader_is_replaced_long_before_its_session_ends(cluster: Secured) -> None:
    cluster.create()
    assert cluster.produce() is ErrorCode.NONE
    leader = cluster.partition().leader
    cluster[leader].kill()
    took_ms = cluster.until(lambda: cluster.partition().leader not in (-1, leader))
    assert took_ms < cluster[leader].broker.config.broker_session_timeout_ms / 2
    cluster.start(leader)
    cluster.wait_until_in_sync()


@pytest.mark.full
def test_a_node_with_a_certificate_for_another_host_is_not_taken_for_dead(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = Secured(tmp_path)
    cluster.install(3, cluster.authority.issue("b3", ["elsewhere"]))
    cluster.start(1, 2)
    cluster[3].start()
    link = cluster[1].broker.security.to_controllers
    responses: list[object] = []
    connection = ClientConnection(cluster[1].network, cluster[1].clock, "b3", 9093, "peer", security=link)
    took_ms = 0
    for count in range(1, 4):
        connection.submit(MetadataRequest(topics=[]), 5000, responses.append)
        took_ms += cluster.until(lambda: len(responses) == count)  # noqa: B023
    assert took_ms >= BACKOFF_MS
    assert all("not valid for 'b3'" in str(response) for response in responses)
    assert 1 <= caplog.text.count("TLS with b3:9093 on CONTROLLER has failed") <= 2, "once for each of the others"
    # A probe finds the port of node 3 open, so the node counts as alive.
    cluster[1].broker.failure_detector.suspect(3)
    cluster.run(3000)
    assert not cluster[1].broker.failure_detector.in_doubt(3)


@pytest.mark.full
def test_rejected_clients_are_logged_once_per_reason(cluster: Secured, caplog: pytest.LogCaptureFixture) -> None:
    trusting = {TRUST_STORE: str(cluster.authority.path)}
    # The expected log message, and the client settings that cause it.
    refused = {
        NO_TLS: None,
        "the client showed no certificate": trusting,
        "lacks its issuer": CertificateAuthority(cluster.directory / "other", "other").issue("alice").settings | trusting,
        "certificate has expired": cluster.authority.issue("old", days=-1).settings,
    }
    for message, settings in refused.items():
        assert [cluster.gets_in(settings), cluster.gets_in(settings)] == [False, False]
        assert caplog.text.count(message) == 1


@pytest.mark.full
def test_principal_is_mapped_from_the_certificate_subject(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    rules = {f"{PREFIX}ssl.principal.mapping.rules": "RULE:CN=(.*),OU=shop/$1/L", f"{PREFIX}ssl.client.auth": "requested"}
    cluster = Secured(tmp_path, rules)
    cluster.start()
    assert cluster.gets_in(cluster.alice)
    assert "User:alice" in cluster.principals()
    assert not cluster.gets_in(cluster.authority.issue("bob").settings)
    assert "no rule of ssl.principal.mapping.rules applies to the subject 'CN=bob'" in caplog.text
    assert cluster.gets_in({TRUST_STORE: str(cluster.authority.path)})
    assert "User:ANONYMOUS" in cluster.principals()
    assert {connection.principal.name for machine in cluster.up for connection in machine.broker.acceptor.connections} & {
        "CN=b1",
        "CN=b2",
    }


@pytest.mark.ci
def test_handshakes_count_in_the_limit_of_connections(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    cluster = Secured(tmp_path, {"max.connections": "2"})
    cluster.start()
    for _ in range(5):
        cluster.client.connect("b1", 9092, asyncio.BufferedProtocol, pytest.fail)  # type: ignore[arg-type]
    cluster.run(SECURED_NEWCOMER_MS - 500)
    assert "max.connections=2" not in caplog.text
    cluster.run(2500)
    assert caplog.text.count("max.connections=2") == 3


def test_a_node_that_brokers_would_not_trust_does_not_start(tmp_path: Path) -> None:
    cluster = Secured(tmp_path)
    cluster.install(1, CertificateAuthority(tmp_path / "other", "other").issue("b1", ["b1"]))
    with pytest.raises(ConfigError, match=r"^the listener PLAINTEXT cannot use TLS: brokers use it, .* local issuer"):
        cluster[1].start()


@pytest.mark.full
def test_a_node_whose_certificate_has_expired_starts_and_takes_a_new_one(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = Secured(tmp_path)
    cluster.install(1, cluster.authority.issue("b1", ["b1"], days=-1))
    cluster.start(2, 3)
    cluster[1].start()
    assert "clients will refuse the certificate of the listener PLAINTEXT: certificate has expired" in caplog.text
    cluster.run(2000)
    assert not cluster[1].ready
    cluster.install(1, cluster.authority.issue("b1", ["b1"]))
    cluster.until(lambda: cluster[1].ready)


@pytest.mark.parametrize("client_auth", ["required", "requested"])
def test_client_certificates_need_a_trust_store(tmp_path: Path, client_auth: str) -> None:
    cluster = Secured(tmp_path, {"ssl.client.auth": client_auth, "ssl.truststore.certificates": ""})
    with pytest.raises(ConfigError, match=f"ssl.client.auth={client_auth} needs ssl.truststore.location"):
        cluster[1].start()


def test_quotes_are_named_if_a_password_does_not_fit(tmp_path: Path) -> None:
    cluster = Secured(tmp_path, {"ssl.key.password": '"s3cret"'})
    cluster.install(1, cluster.authority.issue("b1", ["b1"], password="s3cret"))
    with pytest.raises(ConfigError, match=r"is wrong.*; quotes are part of .* remove those of ssl\.key\.password$"):
        cluster[1].start()


def test_with_sasl_certificates_are_asked_for_only_by_the_listeners_own_setting() -> None:
    settings = SHIPPED | {"listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:SSL", "ssl.client.auth": "required"}
    own = settings | {f"{PREFIX}ssl.client.auth": "requested"}
    asked = [tls_settings(BrokerConfig(given), name) for given in (settings, own) for name in ("PLAINTEXT", "CONTROLLER")]
    assert [tls["ssl.client.auth"] for tls in asked] == ["none", "required", "requested", "required"]


@pytest.mark.ci
def test_changed_key_store_is_reloaded_and_open_connections_stay(cluster: Secured) -> None:
    before = cluster.certificate()
    open_before = [connection for connection in cluster[1].broker.acceptor.connections if connection.client_host == "client"]
    assert cluster.certificate() == before
    cluster.install(1, cluster.authority.issue("b1", ["b1", "more"]))
    assert cluster.certificate() != before
    assert open_before[0] in cluster[1].broker.acceptor.connections


@pytest.mark.full
def test_a_bad_renewal_keeps_the_certificate_from_before(cluster: Secured, caplog: pytest.LogCaptureFixture) -> None:
    issue, before = cluster.authority.issue, cluster.certificate()
    # The expected log message, and the key store content that causes it.
    bad = {
        "is not complete": issue("b1", ["b1"]).path.read_bytes()[:-100],
        "does not belong": issue("b1", ["b1"]).key_path.read_bytes() + issue("b1", ["b1"]).certificate_path.read_bytes(),
        "certificate has expired": issue("b1", ["b1"], days=-1).path.read_bytes(),
        "ssl.allow.dn.changes": issue("other", ["b1"]).path.read_bytes(),
        "ssl.allow.san.changes": issue("b1", ["other"]).path.read_bytes(),
        "nodes with this trust store": CertificateAuthority(cluster.directory / "x", "x").issue("b1", ["b1"]).path.read_bytes(),
    }
    for message, content in bad.items():
        cluster[1].storage.write_atomically(STORE, content)
        assert cluster.certificate() == cluster.certificate() == before
        assert sum(message in line and "PLAINTEXT keeps its certificates" in line for line in caplog.messages) == 1
    cluster[1].storage.write_atomically(STORE, bytes(FILE_BYTES_MAX + 1))
    assert cluster.certificate() == before
    assert f"cannot be read: it has more than {FILE_BYTES_MAX} bytes" in caplog.text
    cluster[1].storage.remove(STORE)
    assert cluster.certificate() == before
    cluster.install(1, issue("b1", ["b1"]))
    assert cluster.certificate() != before


@pytest.mark.full
def test_key_store_can_be_replaced_by_dynamic_settings(cluster: Secured, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    before = cluster.certificate()
    cluster.install(1, cluster.authority.issue("b1", ["b1"], password="s3cret"), "/new.pem")
    change: dict[str, str | None] = {f"{PREFIX}{KEY_STORE}": "/new.pem", f"{PREFIX}ssl.key.password": "s3cret"}
    refusals = {
        "ssl.key.password is wrong": cluster.alter(change | {f"{PREFIX}ssl.key.password": "s3cret?"}),
        "broker id must be specified": cluster.alter(change, broker=""),
        "Send the change to broker 2 itself": cluster.alter(change, broker="2"),
        f"Use {PREFIX}{KEY_STORE} or": cluster.alter({f"listener.name.plain.{KEY_STORE}": "/new.pem"}),
        "names no listener with TLS": cluster.alter({f"{PREFIX}plain.{KEY_STORE}": "/new.pem"}),
        "using the listener prefix": cluster.alter({KEY_STORE: "/new.pem"}),
        "Cannot update these configs dynamically": cluster.alter({"ssl.allow.dn.changes": "true"}),
        "needs ssl.truststore.location": cluster.alter({f"{PREFIX}ssl.truststore.certificates": ""}),
    }
    for message, response in refusals.items():
        assert (response.error_code, message in response.error_message) == (ErrorCode.INVALID_REQUEST, True), response
    assert cluster.certificate() == before
    assert cluster.alter(change).error_code == ErrorCode.NONE
    cluster.until(lambda: bool(cluster[1].broker.metadata.image.config(4, "1")))
    renewed = cluster.certificate()
    assert renewed != before
    cluster[1].stop()
    cluster.start(1)
    assert cluster.certificate() == renewed
    assert "s3cret" not in f"{caplog.text}{refusals}"


@pytest.mark.full
def test_sockets_without_a_handshake_displace_nobody_who_has_shown_a_certificate(tmp_path: Path) -> None:
    cluster = Secured(tmp_path, {"max.connections": "2"})
    cluster.start()
    cluster.ask(1, MetadataRequest(topics=[]))
    cluster.run(SECURED_NEWCOMER_MS)
    for _ in range(NEWCOMERS_MAX + 50):
        cluster.client.connect("b1", 9092, End, lambda error: None)
    cluster.run(2000)
    assert "User:CN=Alice,OU=shop" in cluster.principals()
    assert sum(connection.is_unauthenticated for connection in cluster[1].broker.acceptor.connections) == NEWCOMERS_MAX


@pytest.mark.full
def test_the_time_for_a_login_begins_with_the_end_of_the_handshake(tmp_path: Path) -> None:
    protocols = "PLAINTEXT:SASL_SSL,CONTROLLER:SSL"
    jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=n password=p user_n=p;"
    sasl = {"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN", "sasl.jaas.config": jaas}
    cluster = Secured(tmp_path, {"listener.security.protocol.map": protocols, **sasl})
    cluster.start()
    connections = cluster[1].broker.acceptor.connections
    # The client starts its handshake late, and then sends nothing.
    side = Side(
        cluster.time,
        memoryview(bytearray(1 << 17)),
        lambda: client_context(cluster.alice),
        lambda step: cluster.time.call_at(cluster.time.now_ms + 4000, lambda: next(step, None)),
    )
    layer = TlsLayer(End(), side, cluster.failures.append, on_secured=cluster.shown.append, host="b1")
    cluster.client.connect("b1", 9092, lambda: layer, lambda error: None)
    cluster.until(lambda: bool(cluster.shown))
    (stranger,) = (connection for connection in connections if connection.is_unauthenticated)
    assert LOGIN_MS <= cluster.until(lambda: stranger not in connections) < LOGIN_MS + 100
