"""Tests of whole simulated nodes with SASL listeners: logins between nodes and from clients.

A newcomer is a connection that has not logged in yet; at most `NEWCOMERS_MAX` are kept, each for at most `LOGIN_MS`.

A `budget` accounts for the memory of incoming requests; a SASL listener has its own for connections before their login. Passwords
contain "s3cret", so that tests can check that none is logged.
"""

import logging
from collections.abc import Callable

import pytest
from tinykraft.cli.commands.scram_options import upsertion
from tinykraft.client import ClientConnection, LinkSecurity
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import STEPS_PER_TURN
from tinykraft.config import ConfigError
from tinykraft.controller.scram import record_of
from tinykraft.log.log_manager import LogManager
from tinykraft.network.simulated import SimulatedNetwork
from tinykraft.node.broker import Broker
from tinykraft.node.identity import format_directory
from tinykraft.server.connections.authentication import LOGIN_MS
from tinykraft.server.connections.connection import Connection
from tinykraft.server.connections.frames import LOGIN_READ_BYTES
from tinykraft.server.quotas.connection_quotas import NEWCOMERS_MAX
from tinykraft_wire.client.exchange import LoginFailed, Outcome
from tinykraft_wire.client.login import PlainLogin, SaslLogin, ScramLogin
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest

from .conftest import Machine
from .machines import CLUSTER_ID, IDS, Machines

KAFKA = "org.apache.kafka.common.security"
PLAIN = f'{KAFKA}.plain.PlainLoginModule required username="node" password="n-s3cret" user_node="n-s3cret" user_bob="b-s3cret";'
SCRAM = "SCRAM-SHA-256"
SINGLE_NODE = {
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": f"PLAIN,{SCRAM}",
    "sasl.jaas.config": PLAIN,
}
CLUSTER = SINGLE_NODE | {
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": SCRAM,
    "listener.name.plaintext.scram-sha-256.sasl.jaas.config": f"{KAFKA}.scram.ScramLoginModule required username=node password=n",
}


def scram(user: str, password: str) -> ScramLogin:
    return ScramLogin(SCRAM, user, password, lambda: "nonce")


def cluster(**settings: str) -> Machines:
    """Return a running cluster whose nodes were formatted with the SCRAM user `node`, password `n`."""
    machines = Machines(**CLUSTER | settings)
    for node_id in IDS:
        logs = LogManager(machines[node_id].storage, machines[node_id].clock, "/data", lambda failure: None)
        logs.claim()
        users = [record_of(upsertion(SCRAM, "name=node,password=n"))]
        format_directory(logs, machines[node_id].storage, CLUSTER_ID, node_id, Randomness(node_id), users=users)
        logs.release()
        log_in(machines, node_id, scram("node", "n"))
    machines.start()
    return machines


def log_in(machines: Machines, node_id: int, login: SaslLogin) -> None:
    """Make later calls of `machines.ask` for this node use this login."""
    security = LinkSecurity(login=login)
    machines._connections[node_id] = ClientConnection(machines.client, machines.time, f"b{node_id}", 9092, "c", security=security)


def counted(machines: Machines, event: str) -> int:
    """Return the sum of this SASL counter over all running nodes."""
    return sum(listener.counts[event] for machine in machines.up for listener in machine.broker.acceptor.sasl.values())


@pytest.mark.ci
def test_nodes_log_in_renew_their_sessions_and_survive_a_death() -> None:
    machines = cluster(connections_max_reauth_ms="5000")
    machines.create()
    for _ in range(4):
        machines.run(3000)
        assert machines.produce() is ErrorCode.NONE
    assert counted(machines, "successful_reauthentication") > 10
    assert [counted(machines, event) for event in ("failed_reauthentication", "expired_connections_killed")] == [0, 0]
    leader = machines.partition().leader
    machines[leader].kill()
    assert machines.until(lambda: machines.partition().leader not in (leader, -1)) < 3000
    machines.start(leader)
    machines.wait_until_in_sync()
    assert machines.produce() is ErrorCode.NONE


def test_a_changed_password_holds_on_every_node_and_after_a_restart_of_all() -> None:
    machines = cluster(sasl_mechanism_inter_broker_protocol="PLAIN")
    follower = next(node_id for node_id in IDS if node_id != machines.controller)
    request = AlterUserScramCredentialsRequest(upsertions=[upsertion(SCRAM, "name=node,password=new")])
    assert machines.ask(follower, request).results[0].error_code == ErrorCode.NONE
    for node_id in IDS:
        machines[node_id].kill()
    machines.start()
    for node_id in IDS:
        log_in(machines, node_id, scram("node", "n"))
        assert isinstance(machines.ask(node_id, MetadataRequest()), LoginFailed), "the old password must stay invalid"
        log_in(machines, node_id, scram("node", "new"))
        assert isinstance(machines.ask(node_id, MetadataRequest()), MetadataResponse)


@pytest.mark.ci
def test_a_node_with_a_wrong_password_stays_out_and_says_why(caplog: pytest.LogCaptureFixture) -> None:
    machines = cluster()
    machines[3].kill()
    machines.settings["sasl.jaas.config"] = PLAIN.replace('password="n-s3cret"', 'password="w-s3cret"')
    with caplog.at_level(logging.WARNING):
        machines[3].start()
        machines.run(5000)
    assert not machines[3].ready
    assert 0 < caplog.text.count("cannot log in at b") < 10
    assert "s3cret" not in caplog.text


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"sasl.enabled.mechanisms": "GSSAPI"}, "it takes PLAIN, SCRAM-SHA-256"),
        ({"sasl.jaas.config": ""}, "has PLAIN and no user"),
        ({"sasl.jaas.config": PLAIN[:-2]}, "sasl.jaas.config: the quote or comment at line 1"),
        ({"sasl.jaas.config": 'my.Ldap required secret="s3cret";'}, "login module that is not supported"),
        ({"sasl.jaas.config": PLAIN.replace("password=", "passwort=")}, "no login for the listener CONTROLLER"),
        ({"sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512"}, "it takes PLAIN or SCRAM-SHA-256"),
        ({"sasl.mechanism.controller.protocol": SCRAM}, "needs the quorum first"),
        ({"sasl.enabled.mechanisms": "OAUTHBEARER"}, "tokens without a signature are not supported"),
        ({"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": "file:/none"}, "cannot be used"),
        ({"sasl.server.callback.handler.class": "my.Handler"}, "my.Handler is not allowed"),
    ],
)
def test_invalid_sasl_settings_prevent_the_start(settings: dict[str, str], words: str) -> None:
    with pytest.raises(ConfigError, match=words) as raised:
        Machines(**CLUSTER | settings)[1].start()
    assert "s3cret" not in str(raised.value)


# One node and its clients.


def client_of(machine: Machine, login: SaslLogin | None) -> ClientConnection:
    network = SimulatedNetwork(machine.wires, "client")
    return ClientConnection(network, machine.time, machine.host, 9092, "client", security=LinkSecurity(login=login))


def until(machine: Machine, holds: Callable[[], object]) -> int:
    began = machine.time.now_ms
    while not holds():
        assert machine.time.now_ms - began < 60_000, "the condition did not hold within a minute"
        machine.time.step()
    return machine.time.now_ms - began


def only_connection(machine: Machine, broker: Broker) -> Connection:
    until(machine, lambda: broker.acceptor.connections)
    (connection,) = broker.acceptor.connections
    return connection


@pytest.mark.parametrize(("user", "logged"), [("bob", "a wrong password for user 'bob'"), ("s3cret", "an unknown user")])
def test_failed_login_is_delayed_logged_and_counted(
    machine: Machine, caplog: pytest.LogCaptureFixture, user: str, logged: str
) -> None:
    broker = machine.start(**SINGLE_NODE, connection_failed_authentication_delay_ms="700")
    outcomes: list[Outcome] = []
    client_of(machine, PlainLogin(user, "w-s3cret")).submit(MetadataRequest(), 30_000, outcomes.append)
    assert 700 <= until(machine, lambda: outcomes) < 800
    assert isinstance(outcomes[0], LoginFailed)
    assert f"failed authentication: PLAIN with {logged}" in caplog.text
    assert "s3cret" not in caplog.text
    assert (broker.acceptor.sasl["PLAINTEXT"].counts, broker.acceptor.connections) == ({"failed_authentication": 1}, {})


def test_a_request_behind_a_failed_login_is_never_run(machine: Machine) -> None:
    broker = machine.start(**SINGLE_NODE)
    client, outcomes = client_of(machine, None), list[Outcome]()
    for request in (SaslHandshakeRequest(mechanism="PLAIN"), SaslAuthenticateRequest(auth_bytes=b"\0bob\0wrong")):
        client.submit(request, 30_000, outcomes.append)
    client.submit(SaslAuthenticateRequest(auth_bytes=b"\0bob\0b-s3cret"), 30_000, outcomes.append)
    client.submit(MetadataRequest(), 30_000, outcomes.append)
    until(machine, lambda: len(outcomes) == 4)
    assert [type(outcome).__name__ for outcome in outcomes[2:]] == ["ConnectionFailed"] * 2
    assert broker.acceptor.budget.used_bytes == broker.acceptor.sasl["PLAINTEXT"].budget.used_bytes == 0


def test_unauthenticated_connection_gets_little_memory_and_time(machine: Machine) -> None:
    broker = machine.start(**SINGLE_NODE)
    client_of(machine, None).submit(SaslHandshakeRequest(mechanism="PLAIN"), 30_000, lambda outcome: None)
    connection = only_connection(machine, broker)
    machine.run()
    # Feed the broker the start of a request that announces 500 kB.
    connection.get_buffer(-1)[:5] = (500_000).to_bytes(4) + b"x"
    connection.buffer_updated(5)
    assert len(connection.get_buffer(-1)) < LOGIN_READ_BYTES
    assert broker.acceptor.budget.used_bytes == 0
    assert until(machine, lambda: not broker.acceptor.connections) <= LOGIN_MS
    assert broker.acceptor.sasl["PLAINTEXT"].budget.used_bytes == 0


def test_large_request_before_login_is_not_decoded(machine: Machine, caplog: pytest.LogCaptureFixture) -> None:
    machine.start(**SINGLE_NODE)
    outcomes: list[Outcome] = []
    client_of(machine, None).submit(SaslHandshakeRequest(mechanism="P" * 20_000), 1000, outcomes.append)
    client_of(machine, PlainLogin("bob", "x" * 400_000)).submit(MetadataRequest(), 1000, outcomes.append)
    until(machine, lambda: len(outcomes) == 2)
    # Before login, only the SASL token may be large.
    assert caplog.text.count("bytes beside its token") == caplog.text.count("a wrong password for user 'bob'") == 1


def test_unauthenticated_connections_do_not_displace_authenticated_ones(machine: Machine) -> None:
    broker = machine.start(**SINGLE_NODE, max_connections="2")
    client_of(machine, PlainLogin("bob", "b-s3cret")).submit(MetadataRequest(), 1000, lambda outcome: None)
    bob = only_connection(machine, broker)
    machine.run(LOGIN_MS)
    for _ in range(NEWCOMERS_MAX + 50):
        client_of(machine, None).submit(SaslHandshakeRequest(mechanism="PLAIN"), 1000, lambda outcome: None)
    machine.run(2000)
    assert bob in broker.acceptor.connections
    assert len(broker.acceptor.connections) == 1 + NEWCOMERS_MAX


def test_a_client_that_does_not_renew_its_session_is_cut_off(machine: Machine) -> None:
    broker = machine.start(**SINGLE_NODE, connections_max_reauth_ms="20000")
    client, outcomes = client_of(machine, None), list[Outcome]()
    client.submit(SaslHandshakeRequest(mechanism="PLAIN"), 1000, outcomes.append)
    client.submit(SaslAuthenticateRequest(auth_bytes=b"\0bob\0b-s3cret"), 1000, outcomes.append)
    for wait_ms in (19_000, 2000):
        machine.run(wait_ms)
        assert str(only_connection(machine, broker).principal) == "User:bob"
        client.submit(MetadataRequest(), 1000, outcomes.append)
    machine.run()
    assert [type(outcome).__name__ for outcome in outcomes[2:]] == ["MetadataResponse", "ConnectionFailed"]
    assert broker.acceptor.sasl["PLAINTEXT"].counts["expired_connections_killed"] == 1


@pytest.mark.full
def test_many_simultaneous_logins_are_checked_a_few_per_turn(machine: Machine) -> None:
    """However many tokens arrive together, a turn of the loop checks few, and then reads the requests of others."""
    broker = machine.start(**SINGLE_NODE)
    clients = [client_of(machine, None) for _ in range(500)]
    outcomes: list[Outcome] = []
    for client in clients:
        client.submit(SaslHandshakeRequest(mechanism="PLAIN"), 30_000, outcomes.append)
    until(machine, lambda: len(outcomes) == len(clients))
    machine.run(10)
    # API key 36, version 0, correlation id 9, no client id, and the token.
    frame = b"\0\x24\0\0\0\0\0\x09\xff\xff\0\0\0\x0d\0bob\0b-s3cret"
    for connection in list(broker.acceptor.connections):
        connection.get_buffer(-1)[: 4 + len(frame)] = len(frame).to_bytes(4) + frame
        connection.buffer_updated(4 + len(frame))
    counts = broker.acceptor.sasl["PLAINTEXT"].counts
    assert 0 < counts["successful_authentication"] <= STEPS_PER_TURN
    until(machine, lambda: counts["successful_authentication"] == len(clients))
