"""What clients see of a secured cluster with one broker-only node (1) and one controller-only node (2).

`nodes.client(user)` gives the client settings of a user, by default of the super user. `main` is the `tinykraft` command line.
"""

from collections.abc import Iterator

import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.cli.main import main
from tinykraft.testing import Cluster, Security

TIMEOUT_S = 60
Nodes = Cluster | ApacheKafka


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def nodes(request: pytest.FixtureRequest) -> Iterator[Nodes]:
    if request.param != "ours":
        request.getfixturevalue("kafka_jars")
    # Alice's only ACL lets her create the topic named "allowed".
    security = Security("SASL_PLAINTEXT", "PLAIN", users={"alice": "create topic allowed"})
    with (Cluster if request.param == "ours" else ApacheKafka)(1, controllers=1, security=security) as made:
        yield made


@pytest.mark.full
def test_clients_see_only_the_broker(nodes: Nodes) -> None:
    metadata = AdminClient(nodes.client().confluent_kafka).list_topics(timeout=TIMEOUT_S)
    assert (list(metadata.brokers), metadata.controller_id) == ([1], 1)


def test_the_controller_applies_the_acls_of_the_client(nodes: Nodes) -> None:
    """The broker forwards CreateTopics to the controller, which must authorize it as Alice and not as the broker."""
    admin = AdminClient(nodes.client("alice").confluent_kafka)
    results = admin.create_topics([NewTopic(name, 1, 1) for name in ("allowed", "denied")])
    results["allowed"].result(TIMEOUT_S)
    assert "TOPIC_AUTHORIZATION_FAILED" in str(results["denied"].exception(TIMEOUT_S))


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("metadata-quorum describe --status", 'CurrentObservers: [{"id": 1'),
        ("features describe", "Feature: metadata.version"),
        ("acls --list", "User:alice"),
        ("configs --describe --all --entity-type brokers --entity-name 2", "process.roles=controller"),
    ],
)
def test_tools_work_with_bootstrap_controller(
    nodes: Nodes, command: str, expected: str, capsys: pytest.CaptureFixture[str]
) -> None:
    address = nodes.bootstrap_controllers if isinstance(nodes, Cluster) else f"127.0.0.1:{nodes.controller_ports[0]}"
    assert (
        main([*command.split(), f"--bootstrap-controller={address}", f"--command-config={nodes.client().properties_file}"]) == 0
    )
    assert expected in " ".join(capsys.readouterr().out.split())
