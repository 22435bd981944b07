"""Tests of simulated clusters with separate roles: broker-only, controller-only and combined nodes.

A shape such as "bbbc" gives the roles: three brokers and one controller.

The controller detects a dead broker quickly by probing its port, but only trusts a probe of an address that it has reached
before. Otherwise it waits for the broker's session to expire.
"""

from pathlib import Path

import pytest
from repeats import soak_after
from tinykraft.config import ConfigError
from tinykraft.metrics import Summary
from tinykraft.node.failover import REACH_AGAIN_MS
from tinykraft.node.metrics_page import page_of
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft.testing.clients import login_module
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic

from .machines import Machine, Machines

pytestmark = pytest.mark.ci
ROLES = {"b": "broker", "c": "controller", "x": "broker,controller"}
SESSION_MS = 9000  # broker.session.timeout.ms


def shaped(shape: str, seed: int = 1, **settings: str) -> Machines:
    """Build a cluster without starting it. `shape` has one letter of `ROLES` per node, from node 1 on."""
    voters = ",".join(f"{node_id}@b{node_id}:9093" for node_id, letter in enumerate(shape, 1) if letter != "b")
    machines = Machines(seed, controller_quorum_voters=voters, **settings)
    machines.machines = {node_id: Machine(machines, node_id) for node_id in range(1, len(shape) + 1)}
    for node_id, letter in enumerate(shape, 1):
        listeners = [f"PLAINTEXT://b{node_id}:9092"] * (letter != "c") + [f"CONTROLLER://b{node_id}:9093"] * (letter != "b")
        machines[node_id].settings = {
            "process.roles": ROLES[letter],
            "listeners": ",".join(listeners),
            "advertised.listeners": "",
        }
    return machines


def running(machines: Machines) -> Machines:
    """Start all nodes, and create a topic on the nodes 1 to 3 that node 1 leads."""
    machines.start(*machines.machines)
    machines.create()
    assert machines.produce() is ErrorCode.NONE
    machines.run(1000)
    return machines


def failover_ms(machines: Machines, *victims: int) -> int:
    """Kill these nodes, and return the milliseconds until they have left the ISR and a write has succeeded."""
    began = machines.time.now_ms
    for node_id in victims:
        machines[node_id].kill()
    machines.until(lambda: not set(victims) & set(machines.partition().isr))
    assert machines.produce() is ErrorCode.NONE
    return machines.time.now_ms - began


@pytest.mark.full
@pytest.mark.parametrize("shape", ["bbbc", "bbbbccc", "bbx", "bxxx", "xbbcc", "xxxxx"])
def test_writes_resume_at_once_after_the_leader_is_killed(shape: str) -> None:
    machines = running(shaped(shape))
    assert failover_ms(machines, 1) < 800
    machines.start(1)
    machines.wait_until_in_sync()


@pytest.mark.full
@pytest.mark.parametrize("seed", soak_after(2, range(4)))
def test_failover_is_fast_when_leader_and_active_controller_die_together(seed: int) -> None:
    machines = running(shaped("bbbccc", seed))
    assert failover_ms(machines, 1, machines.controller) < 1000


def test_each_node_registers_and_reports_only_its_role() -> None:
    machines = running(shaped("bbbc"))
    image = machines[4].broker.metadata.image
    assert (sorted(image.brokers), sorted(image.controllers)) == ([1, 2, 3], [4])
    assert machines[4].broker.bootstrap_servers == "b4:9093"
    broker, controller = (page_of(machines[node_id].broker, Summary(), 0).text() for node_id in (1, 4))
    assert ("replicamanager_leadercount" in broker, "activecontrollercount" in broker) == (True, False)
    assert ("replicamanager_leadercount" in controller, "activecontrollercount" in controller) == (False, True)
    assert 'state="observer"' in broker


@pytest.mark.full
def test_brokers_serve_while_the_only_controller_is_away() -> None:
    machines = running(shaped("bbbc"))
    before = machines.partition()
    machines[4].stop()
    machines.run(2 * SESSION_MS)
    assert machines.produce() is ErrorCode.NONE
    machines.start(4)
    assert machines[4].broker.logs.clean
    machines.run(2 * SESSION_MS)
    assert machines.partition() == before
    assert failover_ms(machines, 1) < 800


def test_broker_at_an_address_never_reached_is_not_fenced_by_a_probe() -> None:
    machines = shaped("bbbc")
    machines[3].settings["advertised.listeners"] = "PLAINTEXT://b3:1"  # Nothing listens on port 1.
    assert failover_ms(running(machines), 3) > SESSION_MS / 2


def test_a_controller_finds_the_listener_that_it_can_reach() -> None:
    machines = shaped("bbbc")
    machines[1].settings |= {
        "listeners": "OUTSIDE://b1:9094,PLAINTEXT://b1:9092",
        "advertised.listeners": "OUTSIDE://b1:1",
        "inter.broker.listener.name": "PLAINTEXT",
    }
    assert failover_ms(running(machines), 1) < 800


def test_a_broker_that_was_cut_off_at_the_start_of_the_controller_is_reached_later() -> None:
    machines = running(shaped("bbbc"))
    machines[4].kill()
    machines.wires.part("b4", "b1")
    machines.start(4)
    machines.run(3000)
    machines.wires.heal()
    machines.run(REACH_AGAIN_MS)
    assert machines.partition().leader == 1
    assert failover_ms(machines, 1) < 800


def test_a_restarted_controller_lets_crashed_brokers_leave_the_isr_before_the_intact_one() -> None:
    machines = running(shaped("bbbc"))
    for node_id in (4, 2, 3):
        machines[node_id].kill("torn")
    machines[1].stop()
    machines.start(4)
    machines.run(3000)
    machines.start(2, 3)
    machines.until(lambda: 1 not in machines.partition().isr)
    # No leader: the partition waits for node 1, its only eligible leader replica.
    assert (machines.partition().leader, machines.partition().elr) == (-1, (1,))


def test_a_sole_controller_that_is_cut_off_for_a_moment_fences_nobody() -> None:
    machines = running(shaped("bbbc"))
    before = machines.partition()
    for host in ("b1", "b2", "b3"):
        machines.wires.cut_connections("b4", host)
        machines.wires.part("b4", host)
        machines.wires.part(host, "b4")
    machines.run(3000)
    machines.wires.heal()
    machines.run(SESSION_MS)
    assert machines.partition() == before


def test_a_broker_says_which_controllers_it_waits_for(caplog: pytest.LogCaptureFixture) -> None:
    machines = shaped("bc")
    machines[1].start()
    machines.run(6000)
    assert "waiting for an active controller at controller.quorum.voters=2@b2:9093" in caplog.text


def test_a_topic_that_is_created_automatically_has_the_defaults_of_the_broker() -> None:
    machines = shaped("bc")
    machines[1].settings |= {"num.partitions": "4", "default.replication.factor": "1"}
    machines.start(1, 2)
    machines.ask(1, MetadataRequest(topics=[MetadataRequestTopic(name="new")], allow_auto_topic_creation=True))
    machines.run(500)
    assert len(machines[2].broker.metadata.image.topics["new"].partitions) == 4


def test_a_cordon_reaches_the_controller_and_outlasts_a_restart() -> None:
    machines = running(shaped("bbbc"))

    def cordon(value: str) -> tuple[int, bool]:
        """Cordon directories of broker 1, so that they get no new replicas; return the error code and whether it is cordoned."""
        configs = [AlterableConfig(name="cordoned.log.dirs", config_operation=0, value=value)]
        request = IncrementalAlterConfigsRequest(
            resources=[AlterConfigsResource(resource_type=4, resource_name="1", configs=configs)]
        )
        code = machines.ask(1, request).responses[0].error_code
        machines.run(200)
        return code, machines[1].registration.is_cordoned

    assert [cordon(value) for value in ("/other", "/data", "", "*")] == [
        (ErrorCode.INVALID_REQUEST, False),
        (0, True),
        (0, False),
        (0, True),
    ]
    seen = set()
    machines[4].broker.metadata.subscribe(lambda before, after: seen.add(after.brokers[1].is_cordoned))
    machines[1].kill()
    machines.start(1)
    machines.run(3000)
    assert seen == {True}


def test_replicas_are_assigned_to_a_new_disk() -> None:
    machines = running(shaped("bbbc"))
    before = machines.partition().directories
    machines[2].kill()
    machines[2].storage = SimulatedStorage(machines[2].clock)
    machines.start(2)
    machines.wait_until_in_sync()
    machines.run(1000)
    assert machines.partition().directories == (before[0], machines[2].broker.logs.meta.directory_id, before[2]) != before


def test_a_broker_is_only_a_client_of_a_secured_controller(tmp_path: Path) -> None:
    """It needs a login and a trust store, but neither the controller's users nor a key store."""
    authority = CertificateAuthority(tmp_path)
    machines = shaped("bc", listener_security_protocol_map="PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL")
    machines[2].storage.write_atomically("/key.pem", authority.issue("b2", ["b2"]).path.read_bytes())
    machines[2].settings |= {
        "ssl.keystore.location": "/key.pem",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.jaas.config": login_module("PLAIN", {"user_node": "secret"}),
    }
    machines[1].settings |= {
        "ssl.truststore.certificates": authority.path.read_text(),
        "sasl.mechanism.controller.protocol": "PLAIN",
    }
    with pytest.raises(ConfigError, match="no login for the listener CONTROLLER"):
        machines[1].start()
    machines[1].settings["sasl.jaas.config"] = login_module("PLAIN", {"username": "node", "password": "secret"})
    machines.start(1, 2)


def test_a_single_node_on_localhost_says_that_a_new_broker_cannot_reach_it(caplog: pytest.LogCaptureFixture) -> None:
    machines = shaped("xb")
    machines[1].settings["advertised.listeners"] = "PLAINTEXT://:9092"
    machines.start(1, 2)
    assert "broker 2 at b2 may not reach this broker at localhost" in caplog.text


def test_a_broker_without_replicas_names_no_dead_leader() -> None:
    machines = running(shaped("bbbbc", connections_max_idle_ms="1000"))
    machines.run(3000)
    # With the controller (node 5) dead, broker 4 can learn of the leader's death only from its own connection to it.
    machines[5].kill()
    machines[1].kill()
    assert machines.ask(4, MetadataRequest(topics=None)).topics[0].partitions[0].leader_id == -1
