"""Tests that the variables and certificate files of Bitnami's Kafka image configure this broker's SASL and TLS."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest
from tinykraft.cli.commands.node import bitnami
from tinykraft.cli.commands.node.start import load_config
from tinykraft.clock.randomness import Randomness
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.sources import foreign
from tinykraft.sasl.listeners import enabled_mechanisms, login_of
from tinykraft.server.security.certificates import tls_settings
from tinykraft.testing import BrokerProcess
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import LoginFailed
from tinykraft_wire.client.login import PlainLogin
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.tls.contexts import server_context
from tinykraft_wire.tls.stores import pem_of

# Environment variables, separated by whitespace. The controller's password has a comma and a quote on purpose.
SASL = """
KAFKA_CFG_NODE_ID=0 KAFKA_CFG_LISTENERS=SASL_SSL://:9092,CONTROLLER://:9093 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093,1@b:9093
KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,SASL_SSL:SASL_SSL KAFKA_CLIENT_LISTENER_NAME=SASL_SSL
KAFKA_CLIENT_USERS=alice,bob KAFKA_CLIENT_PASSWORDS=a-s3cret,b-s3cret KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_SSL
KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN KAFKA_CONTROLLER_USER=voter KAFKA_CONTROLLER_PASSWORD=v,s3cret"
KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN KAFKA_INTER_BROKER_USER=node KAFKA_INTER_BROKER_PASSWORD=n-s3cret
"""
Load = Callable[[str], BrokerConfig]


@pytest.fixture
def load(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Load:
    """A function that loads the broker's configuration from only these variables. Certificates are looked up in `tmp_path`."""
    monkeypatch.setattr(bitnami, "CERTIFICATE_DIRECTORIES", (str(tmp_path),))

    def with_variables(text: str) -> BrokerConfig:
        monkeypatch.setattr(os, "environ", dict(pair.split("=", 1) for pair in text.split()))
        assert foreign(os.environ) == []  # No variable is ignored as unknown.
        return load_config(None, [])

    return with_variables


def test_nodes_get_their_logins_and_clients_cannot_log_in_to_the_controller(load: Load) -> None:
    config = load(SASL)
    # `login_of` returns the credentials with which this node logs in to other nodes on that listener.
    assert login_of(config, "SASL_SSL", Randomness(1)) == PlainLogin("node", "n-s3cret")
    assert login_of(config, "CONTROLLER", Randomness(1)) == PlainLogin("voter", 'v,s3cret"')
    assert enabled_mechanisms(config, "CONTROLLER") == ["PLAIN"]
    assert "alice" not in config.listener_value("CONTROLLER", "sasl.jaas.config", "PLAIN").value
    assert config.without_effect() == []  # No setting is reported as ignored.


def test_every_user_needs_a_password(load: Load) -> None:
    with pytest.raises(ConfigError, match=r"^KAFKA_CLIENT_PASSWORDS must have one password for each user of KAFKA_CLIENT_USERS$"):
        load(f"{SASL} KAFKA_CLIENT_PASSWORDS=s3cret")


def test_certificate_files_are_found_and_client_certificates_are_then_required(load: Load, tmp_path: Path) -> None:
    issued = CertificateAuthority(tmp_path).issue("broker", password="s3cret")
    issued.key_path.rename(tmp_path / "kafka.keystore.key")
    issued.certificate_path.rename(tmp_path / "kafka.keystore.pem")
    issued.authority_path.rename(tmp_path / "kafka.truststore.pem")
    text = "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SSL,CONTROLLER:SSL KAFKA_TLS_TYPE=PEM"
    config = load(f"{text} KAFKA_CERTIFICATE_PASSWORD=s3cret KAFKA_TLS_PLAINTEXT_CLIENT_AUTH=requested")
    contexts = [
        server_context(settings, pem_of(settings))
        for settings in (tls_settings(config, name) for name in ("PLAINTEXT", "CONTROLLER"))
    ]
    assert [context.verify_mode.name for context in contexts] == ["CERT_OPTIONAL", "CERT_REQUIRED"]


def test_a_listener_named_sasl_ssl_keeps_its_underscore(load: Load) -> None:
    config = load(f"{SASL} KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=required")
    assert tls_settings(config, "SASL_SSL")["ssl.client.auth"] == "required"


@pytest.mark.ci
def test_clients_log_in_with_plain_and_with_scram(monkeypatch: pytest.MonkeyPatch) -> None:
    def log_in(mechanism: str, password: str) -> None:
        login = {"sasl.mechanism": mechanism, "sasl.username": "bob", "sasl.password": password}
        security = ClientSecurity.of({"security.protocol": "SASL_PLAINTEXT", **login})
        connection = BlockingConnection(host, int(port), "c", security=security)
        assert connection.usable
        connection.close()

    # `BrokerProcess` normally withholds KAFKA_* variables from the broker.
    monkeypatch.setattr("tinykraft.testing.process.MEANT_FOR_OTHERS", ())
    monkeypatch.setenv("KAFKA_CLIENT_USERS", "alice,bob")
    monkeypatch.setenv("KAFKA_CLIENT_PASSWORDS", "a-s3cret,b-s3cret")
    with BrokerProcess({"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"}) as broker:
        host, _, port = broker.bootstrap_servers.rpartition(":")
        for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
            log_in(mechanism, "b-s3cret")
        with pytest.raises(LoginFailed):
            log_in("SCRAM-SHA-512", "a-s3cret")
