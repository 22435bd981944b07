"""Tests how the commands' `Cluster` client finds brokers, leaders and coordinators, against a real broker.

`cluster.any()` returns a connection to any broker that responds, and `"tests"` is the client id.
"""

import socket

import pytest
from tinykraft.cli.client import cluster as module
from tinykraft.cli.client.cluster import BOOTSTRAP_CONTROLLER, Cluster
from tinykraft.cli.failures import Unavailable, UsageError
from tinykraft.testing import BrokerProcess
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from ..conftest import Fresh, MakeTopic, Run
from ..fake_broker import free_address


@pytest.mark.parametrize(
    "text", ["localhost", "localhost:", ":9092", "localhost:http", "localhost:0", "a:99999", "a:9092,b", "", ","]
)
def test_malformed_bootstrap_addresses_are_rejected(text: str) -> None:
    with pytest.raises(UsageError, match="--bootstrap-server"):
        Cluster(text, "tests")


def test_one_reachable_bootstrap_address_is_enough(bootstrap: str) -> None:
    with Cluster(f"{free_address()}, {bootstrap}", "tests") as cluster:
        assert cluster.node_ids() == [1]
        assert cluster.any() is cluster.any() is cluster.node(1)


@pytest.mark.full
def test_hanging_bootstrap_server_is_skipped(bootstrap: str) -> None:
    # Like a stopped process, a socket that only listens accepts connections and never responds.
    hanging = socket.create_server(("127.0.0.1", 0))
    with hanging, Cluster(f"127.0.0.1:{hanging.getsockname()[1]},{bootstrap}", "tests") as cluster:
        assert cluster.node_ids() == [1]
        assert cluster.any().address == bootstrap


def test_a_slow_broker_is_used_if_no_other_responds(bootstrap: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PASS_OVER_S", 0)  # How long to wait for a broker before trying the next one.
    with Cluster(f"{bootstrap},{free_address()}", "tests") as cluster:
        assert cluster.node_ids() == [1]


def test_error_lists_every_unreachable_bootstrap_address() -> None:
    first, second = free_address(), free_address()
    with Cluster(f"{first},{second}", "tests") as cluster, pytest.raises(Unavailable) as raised:
        cluster.any()
    assert first in str(raised.value)
    assert second in str(raised.value)
    assert "is --bootstrap-server correct?" in str(raised.value)


@pytest.mark.ci
def test_an_unreachable_advertised_address_is_explained(run: Run) -> None:
    listening = free_address()
    advertised = free_address()
    controller = free_address()
    settings = {
        "listeners": f"PLAINTEXT://127.0.0.1:0,EXTERNAL://{listening},CONTROLLER://{controller}",
        "advertised.listeners": f"PLAINTEXT://127.0.0.1:0,EXTERNAL://{advertised}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "controller.quorum.voters": f"1@{controller}",
        "offsets.topic.num.partitions": "1",
    }
    explanation = f"{advertised} (Connection refused). Node 1 advertises this address (advertised.listeners)"
    with BrokerProcess(settings):
        assert run("topics", "--create", "--topic", "orders", server=listening).status == 0
        assert explanation in run("get-offsets", "--topic", "orders", server=listening).err
        assert explanation in run("consumer-groups", "--list", server=listening).err
        with Cluster(listening, "tests") as cluster, pytest.raises(Unavailable) as raised:
            cluster.coordinator("readers")
        assert explanation in str(raised.value)
        assert "advertises" not in run("get-offsets", "--topic", "orders", server=f"{listening},{advertised}").err


def test_describe_lists_brokers_or_controllers_by_the_bootstrap_option(
    cluster: Cluster, bootstrap: str, controller_address: str
) -> None:
    assert [(broker.broker_id, f"{broker.host}:{broker.port}") for broker in cluster.describe().brokers] == [(1, bootstrap)]
    with Cluster(controller_address, "tests", option=BOOTSTRAP_CONTROLLER) as controllers:
        described = controllers.describe()
        assert [(broker.broker_id, f"{broker.host}:{broker.port}") for broker in described.brokers] == [(1, controller_address)]
        assert controllers.active_controller().address == controller_address
    with Cluster(bootstrap, "tests", option=BOOTSTRAP_CONTROLLER) as wrong, pytest.raises(KafkaError) as raised:
        wrong.describe()
    assert "The request was sent to an endpoint of type BROKER" in str(raised.value.message)
    assert str(raised.value.message).startswith("--bootstrap-controller: ")


def test_errors_name_the_bootstrap_option_that_was_used() -> None:
    with pytest.raises(UsageError, match="--bootstrap-controller x is not of the form"):
        Cluster("x", "tests", option=BOOTSTRAP_CONTROLLER)
    with Cluster(free_address(), "tests", option=BOOTSTRAP_CONTROLLER) as cluster, pytest.raises(Unavailable) as raised:
        cluster.describe()
    assert "is --bootstrap-controller correct?" in str(raised.value)


def test_lost_connection_is_reopened(cluster: Cluster) -> None:
    lost = cluster.any()
    lost.close()
    assert cluster.any() is not lost
    assert cluster.node_ids() == [1]


def test_unknown_broker_id_raises_unavailable(cluster: Cluster) -> None:
    with pytest.raises(Unavailable, match="broker 77 is not available"):
        cluster.node(77)


def test_leaders_are_returned_for_every_partition(cluster: Cluster, make_topic: MakeTopic) -> None:
    assert cluster.leaders(make_topic(3)) == {0: 1, 1: 1, 2: 1}


def test_unknown_topic_error_says_how_to_create_it(cluster: Cluster) -> None:
    with pytest.raises(KafkaError) as raised:
        cluster.leaders("nowhere")
    assert raised.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert raised.value.message == "topic 'nowhere' does not exist; tinykraft topics --create --topic nowhere creates it"
    with pytest.raises(KafkaError, match="bad name"):
        cluster.topic("bad name")


def test_topic_is_auto_created_on_request(cluster: Cluster, fresh: Fresh) -> None:
    name = fresh("made")
    assert cluster.topic(name, create=True).name == name
    assert cluster.leaders(name) == {0: 1}


def test_the_coordinator_has_a_connection_of_its_own(cluster: Cluster) -> None:
    assert cluster.coordinator_node("group-x").node_id == 1
    held = cluster.coordinator("group-x")
    assert held is cluster.coordinator("group-x")
    assert held is not cluster.any()
    cluster.forget_coordinator("group-x")
    assert not held.usable
    assert cluster.coordinator("group-x") is not held
    cluster.forget_coordinator("group-y")  # Forgetting an unknown group must not raise.
