"""Tests that a change of a security setting is refused unless it takes effect, and what a value of an earlier release does.

The simulated brokers have PLAINTEXT for the test's administration, and the secured listener SECURE.
"""

from pathlib import Path
from typing import Any

import pytest
from tinykraft.client import ClientConnection, LinkSecurity
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft.network.tls import Side, TlsLayer
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.client.login import PlainLogin
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import alter_configs
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest
from tinykraft_wire.tls.contexts import client_context

from .machines import IDS, Machines

SET, DELETE, APPEND, SUBTRACT = range(4)
PORT = 9094
JAAS = "listener.name.secure.plain.sasl.jaas.config"
MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
USERS = ("node", "stayer", "leaver", "rotated")  # Each one's password is the name.
IN_THE_FILE = f"{MODULE} username=node password=node {' '.join(f'user_{user}={user}' for user in USERS)};"


def secured(protocol: str, settings: dict[str, str]) -> Machines:
    machines = Machines()
    machines.settings = settings | {
        "listener.security.protocol.map": f"PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:{protocol}"
    }
    for node_id in IDS:
        machines[node_id].settings["listeners"] = f"PLAINTEXT://:9092,CONTROLLER://:9093,SECURE://b{node_id}:{PORT}"
    return machines


def with_passwords(between_brokers: str = "PLAINTEXT") -> Machines:
    mechanisms = {"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "PLAIN"}
    machines = secured("SASL_PLAINTEXT", mechanisms | {JAAS: IN_THE_FILE, "inter.broker.listener.name": between_brokers})
    machines.start()
    return machines


def change(name: str, value: str | None, operation: int = SET, broker: str = "1") -> IncrementalAlterConfigsRequest:
    configs = [AlterableConfig(name=name, value=value, config_operation=operation)]
    resource = AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name=broker, configs=configs)
    return IncrementalAlterConfigsRequest(resources=[resource])


def store(machines: Machines, name: str, value: str) -> None:
    """Store a setting for broker 1 as an earlier release does, which passes it to the controller unchecked."""
    machines[machines.controller].broker.controller.submit(change(name, value), 1, lambda response: None)
    machines.until(lambda: name in stored(machines))


def stored(machines: Machines, broker: str = "1") -> dict[str, str]:
    return dict(machines[1].broker.metadata.image.config(BROKER_RESOURCE, broker))


def gets_in(machines: Machines, security: LinkSecurity) -> bool:
    responses: list[object] = []
    connection = ClientConnection(machines.client, machines.time, "b1", PORT, "client", security=security)
    connection.submit(MetadataRequest(topics=[]), 5000, responses.append)
    machines.until(lambda: bool(responses))
    return not isinstance(responses[0], RequestFailed)


def admitted(machines: Machines) -> list[str]:
    return [user for user in (*USERS, "new") if gets_in(machines, LinkSecurity(None, PlainLogin(user, user)))]


@pytest.fixture(scope="module")
def cluster() -> Machines:
    return with_passwords()


IN_THE_FILE_INSTEAD = "Make it in the broker's file or variables, and restart"


@pytest.mark.ci
@pytest.mark.parametrize(
    ("name", "value", "advice"),
    [
        (JAAS, f"{MODULE} user_a=s3cret;", IN_THE_FILE_INSTEAD),
        ("listener.name.SECURE.sasl.jaas.config", f"{MODULE} user_a=s3cret;", IN_THE_FILE_INSTEAD),
        ("sasl.jaas.config", f"{MODULE} user_a=s3cret;", IN_THE_FILE_INSTEAD),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512", IN_THE_FILE_INSTEAD),
        ("listener.name.secure.plain.connections.max.reauth.ms", "1000", IN_THE_FILE_INSTEAD),
        ("listener.name.secure.oauthbearer.sasl.oauthbearer.expected.issuer", "x", IN_THE_FILE_INSTEAD),
        ("ssl.client.auth", "required", IN_THE_FILE_INSTEAD),
        ("ssl.enabled.protocols", "TLSv1.3", IN_THE_FILE_INSTEAD),
        ("listeners", "SECURE://b1:9094,CONTROLLER://b1:9093", IN_THE_FILE_INSTEAD),
        ("super.users", "User:a", IN_THE_FILE_INSTEAD),
        ("listener.name.secure.allow.everyone.if.no.acl.found", "false", IN_THE_FILE_INSTEAD),
        ("max.connections.per.ip.overrides", "client:0", "no such setting"),
        ("principal.builder.class", "org.apache.kafka.Builder", "no such setting"),
        ("listener.secure.plain.sasl.jaas.config", "s3cret", "no such setting"),
        ("SUPER_USERS", "User:a", "no such setting"),
    ],
)
def test_change_without_effect_is_refused_on_every_route(cluster: Machines, name: str, value: str, advice: str) -> None:
    for broker in ("1", "2", ""):
        configs = [alter_configs.AlterableConfig(name=name, value=value)]
        whole = alter_configs.AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name=broker, configs=configs)
        requests: list[Any] = [change(name, value, operation, broker) for operation in (SET, APPEND, SUBTRACT)]
        requests += [alter_configs.AlterConfigsRequest(resources=[whole], validate_only=only) for only in (False, True)]
        for request in requests:
            (response,) = cluster.ask(1, request).responses
            assert response.error_code == ErrorCode.INVALID_REQUEST
            assert (advice in response.error_message, "s3cret" in response.error_message) == (True, False)
        assert name not in stored(cluster, broker)


@pytest.mark.ci
def test_store_of_a_listener_without_tls_and_a_misspelt_broker_are_refused(cluster: Machines) -> None:
    (response,) = cluster.ask(1, change("listener.name.secure.ssl.truststore.location", "/ca.crt")).responses
    assert "Give a listener TLS in the broker's file" in response.error_message
    (response,) = cluster.ask(1, change(JAAS, IN_THE_FILE, broker="01")).responses
    assert response.error_message == "No broker with id 01 is registered."


@pytest.mark.ci
def test_password_that_a_stored_value_withdraws_is_refused_until_that_is_deleted(caplog: pytest.LogCaptureFixture) -> None:
    machines = with_passwords()
    store(machines, JAAS, f"{MODULE} user_stayer=stayer user_rotated=other user_new=new;")
    machines[1].stop()
    machines.start(1)
    assert admitted(machines) == ["stayer"]
    assert "the listener SECURE refuses node, leaver, rotated, as its stored sasl.jaas.config does: put" in caplog.text
    assert machines.ask(1, change(JAAS, None, DELETE)).responses[0].error_code == ErrorCode.NONE
    machines.until(lambda: not stored(machines))
    assert admitted(machines) == list(USERS)
    store(machines, "sasl.jaas.config", f"{MODULE} user_stayer=stayer;")
    assert admitted(machines) == list(USERS), "the file's entry is the more specific one"
    store(machines, "sasl.enabled.mechanisms", "SCRAM-SHA-512")
    assert admitted(machines) == []


@pytest.mark.ci
def test_stored_value_does_not_lock_out_the_other_brokers() -> None:
    machines = with_passwords(between_brokers="SECURE")
    store(machines, JAAS, f"{MODULE} user_stayer=stayer;")
    store(machines, "sasl.enabled.mechanisms", "SCRAM-SHA-512")
    assert admitted(machines) == ["node", "stayer"]


@pytest.mark.ci
def test_stored_demand_for_certificates_holds(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    machines = secured("SSL", {"ssl.keystore.location": "/key.pem", "ssl.truststore.certificates": authority.path.read_text()})
    for node_id in IDS:
        machines[node_id].storage.write_atomically("/key.pem", authority.issue("b", [f"b{node_id}"]).path.read_bytes())
    machines.start()

    def tls(settings: dict[str, str]) -> LinkSecurity:
        scratch = memoryview(bytearray(1 << 17))
        side = Side(machines.time, scratch, lambda: client_context(settings), lambda step: next(step, None))
        return LinkSecurity(lambda protocol, host, port: TlsLayer(protocol, side, lambda reason: None, host=host))

    stranger, alice = tls({"ssl.truststore.location": str(authority.path)}), tls(authority.issue("alice").settings)
    assert gets_in(machines, stranger)
    store(machines, "listener.name.secure.ssl.client.auth", "required")
    assert (gets_in(machines, stranger), gets_in(machines, alice)) == (False, True)
