"""A test broker advertises the port that a test has chosen for it."""

import socket
from pathlib import Path

import pytest
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.testing import BrokerProcess, BrokerThread, Cluster, settings
from tinykraft.testing.ports import free_ports


@pytest.mark.ci
@pytest.mark.parametrize(
    ("kind", "listeners"),
    [
        (BrokerProcess, "PLAINTEXT://localhost:{},CONTROLLER://localhost:0"),
        (BrokerThread, "PLAINTEXT://localhost:{}"),
        (BrokerThread, "OUTSIDE://localhost:{}"),
    ],
)
def test_a_broker_advertises_its_own_listener(kind: type, listeners: str) -> None:
    (port,) = free_ports(1)
    with kind({"listeners": listeners.format(port)}) as broker, Connections(f"localhost:{port}", "tests") as connections:
        (node,) = connections.metadata([]).brokers
        assert broker.bootstrap_servers == f"{node.host}:{node.port}" == f"localhost:{port}"


@pytest.mark.parametrize(
    ("overrides", "advertised"),
    [
        ({"listeners": "PLAINTEXT://0.0.0.0:9"}, "PLAINTEXT://127.0.0.1:9"),
        ({"listeners": "CONTROLLER://:8, PLAINTEXT://127.0.0.2:9"}, "PLAINTEXT://127.0.0.2:9"),
        ({"listeners": "PLAINTEXT://:0"}, "PLAINTEXT://127.0.0.1:7"),
        ({"listeners": "PLAINTEXT://:9", "advertised.listeners": "PLAINTEXT://kafka:1"}, "PLAINTEXT://kafka:1"),
    ],
)
def test_the_advertised_address(overrides: dict[str, str], advertised: str) -> None:
    assert settings.test_settings(Path("data"), 7, overrides)["advertised.listeners"] == advertised


def test_a_cluster_refuses_ports_that_it_cannot_have() -> None:
    with pytest.raises(ValueError, match=r"Cluster\(port="):
        Cluster(3, {"listeners": "PLAINTEXT://localhost:9092"})
    with pytest.raises(ValueError, match="from 1 to 65533"):
        Cluster(3, port=65534)
    with socket.create_server(("127.0.0.1", 0)) as server, pytest.raises(OSError, match="choose another port"):
        Cluster(1, port=server.getsockname()[1])
