"""Securing a running cluster: Kafka's security_rolling_upgrade_test, with the checks of authorizer_test and security_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). `Credentials` makes
certificates and passwords: its `secure` returns a broker's security settings, and `client` a user's.
"""

from collections.abc import Callable, Mapping

from peers.apache_kafka import tool
from system.clusters import SystemCluster
from system.ledger import check_delivery
from system.programs import Consumer, Producer, Programs
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import Security
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft.testing.ports import free_ports
from tinykraft.testing.security import Credentials
from tinykraft.testing.settings import HOST

SCRAM = "SCRAM-SHA-512"
# The controller's listener stays without logins, so its peers are anonymous.
AUTHORIZER = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS;User:node;User:admin"}


def roll(cluster: SystemCluster, settings: Callable[[int], Mapping[str, str]], clients: list[Producer | Consumer]) -> None:
    """Restart the brokers in turn with changed settings. The clients must make progress after each restart."""
    for node_id in cluster.broker_ids:
        cluster.configure(node_id, settings(node_id))
        cluster.restart(node_id)
        cluster.wait_for_full_isr()
        for client in clients:
            client.wait_for_progress()


def test_a_cluster_changes_from_plaintext_to_tls_and_logins_under_traffic(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(3, AUTHORIZER, controllers=1)
    users = {"alice": "", "bob": ""}  # Neither has an ACL yet.
    scram = Credentials(Security("SASL_SSL", SCRAM, users=users), cluster.directory / "security")
    ports = dict(zip(cluster.broker_ids, free_ports(3), strict=True))
    secure_servers = ",".join(f"{HOST}:{port}" for port in ports.values())
    plaintext = {node_id: cluster.brokers[node_id].settings["listeners"] for node_id in cluster.broker_ids}

    def listeners(node_id: int, *others: str) -> dict[str, str]:
        return dict.fromkeys(("listeners", "advertised.listeners"), ",".join([*others, f"SASL_SSL://{HOST}:{ports[node_id]}"]))

    for topic in ("before", "after"):
        cluster.add_topic(topic)
    for user, password in scram.security.passwords.items():
        cluster.run_tool("configs", "--alter", "--user", user, "--add-config", f"{SCRAM}=[password={password}]")
    alice = ["--add", "--allow-principal", "User:alice", "--topic", "after"]
    cluster.run_tool("acls", *alice, "--producer", "--consumer", "--group", "secure")
    # `old` and `new` are each a producer and a consumer: on the plaintext listener, and on the secure one.
    old = [
        programs.producer(cluster.bootstrap_servers, "before", rate=50),
        programs.consumer(cluster.bootstrap_servers, "before"),
    ]
    old[1].wait_for_progress()

    # First the brokers open a secure listener. Clients then move to it, and so do the brokers.
    secured = scram.secure(listeners(1))
    logins = {name: value for name, value in secured.items() if name.startswith(("ssl.", "listener.name.sasl_ssl."))}
    logins |= dict.fromkeys(("sasl.enabled.mechanisms", "sasl.mechanism.inter.broker.protocol"), SCRAM)
    logins["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL"
    roll(cluster, lambda node_id: logins | listeners(node_id, plaintext[node_id]), old)
    access = scram.client(secure_servers, "alice").java
    new = [
        programs.producer(secure_servers, "after", rate=50, settings=access),
        programs.consumer(secure_servers, "after", group="secure", settings=access),
    ]
    roll(cluster, lambda _: {"inter.broker.listener.name": "SASL_SSL"}, [*old, *new])
    check_delivery(cluster, "before", old[0], old[1:])
    old[1].stop()

    # At last they close the plaintext listener.
    cluster.use_listener(ports, scram)  # The test's own requests move to the secure listener.
    roll(cluster, listeners, new)
    check_delivery(cluster, "after", new[0], new[1:])

    def refusal(user: str, *arguments: str, password: str | None = None) -> str:
        config = str(cluster.client(user, password=password).properties_file)
        done = tool("topics", "--bootstrap-server", secure_servers, "--command-config", config, *arguments)
        assert done.returncode != 0, done.stdout
        return done.stdout + done.stderr

    assert "Authentication failed" in refusal("alice", "--list", password="wrong")
    assert "Authorization failed" in refusal("bob", "--create", "--topic", "forbidden")
    assert "authorization failed" in refusal("alice", "--delete", "--topic", "after").lower()


def test_a_client_refuses_a_broker_whose_certificate_names_another_host(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(1, controllers=1)
    certificate = CertificateAuthority(cluster.directory / "certificates").issue("broker", ["elsewhere.invalid"])
    (port,) = free_ports(1)
    both = f"{cluster.brokers[1].settings['listeners']},SSL://{HOST}:{port}"
    protocols = {"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL"}
    cluster.configure(1, {**certificate.settings, **protocols, "listeners": both, "advertised.listeners": both})
    cluster.restart(1)
    cluster.add_topic("numbers")

    def list_topics(identification: str) -> str:
        trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": certificate.authority_path}
        config = programs.properties(
            {"security.protocol": "SSL", "ssl.endpoint.identification.algorithm": identification} | trust
        )
        done = tool("topics", "--bootstrap-server", f"{HOST}:{port}", "--command-config", str(config), "--list")
        return done.stdout + done.stderr

    assert "SSL handshake failed" in list_topics("https")
    assert list_topics("").split() == ["numbers"]  # Without host name verification it works.
