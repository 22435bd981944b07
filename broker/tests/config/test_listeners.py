"""Tests of listener settings: security protocols, per-listener overrides, and that passwords are never shown.

`with_secrets(environment, read_file)` adds the paths and passwords that Kafka's Docker images take from /etc/kafka/secrets.
"""

import pytest
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.entries import DynamicSettings, broker_entries
from tinykraft.config.sources import SHIPPED, combine, foreign, with_secrets

LISTENERS = {
    "listeners": "OUTER://:1,IN_SIDE://:2,CONTROLLER://:3",
    "listener.security.protocol.map": "outer:ssl,IN_SIDE:PLAINTEXT,CONTROLLER:SSL",
}


def config(settings: dict[str, str]) -> BrokerConfig:
    return BrokerConfig(SHIPPED | LISTENERS | settings)


def test_per_listener_value_overrides_the_general_one() -> None:
    broker_config = config({"ssl.client.auth": "Requested", "listener.name.OUTER.ssl.client.auth": "REQUIRED"})
    assert [broker_config.listener_value(name, "ssl.client.auth") for name in ("OUTER", "CONTROLLER")] == [
        "required",
        "requested",
    ]
    assert (broker_config.tls_listener_names, broker_config.without_effect()) == (["OUTER", "CONTROLLER"], [])


def test_setting_for_an_unknown_listener_is_reported() -> None:
    assert config({"listener.name.outr.max.connections": "5"}).without_effect() == [
        "listener.name.outr.max.connections has no effect: the listeners are outer, in_side, controller"
    ]


@pytest.mark.parametrize(
    ("settings", "name"),
    [
        ({}, "OUTER"),
        ({"inter.broker.listener.name": "in_side"}, "IN_SIDE"),
        ({"security.inter.broker.protocol": "PLAINTEXT"}, "IN_SIDE"),
        ({"security.inter.broker.protocol": "SSL", "inter.broker.listener.name": "OUTER"}, "OUTER"),
    ],
)
def test_inter_broker_listener_is_chosen_by_name_or_protocol(settings: dict[str, str], name: str) -> None:
    assert config(settings).inter_broker_listener_name == name


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"security.inter.broker.protocol": "SSL", "inter.broker.listener.name": "IN_SIDE"}, "IN_SIDE, has PLAINTEXT"),
        ({"security.inter.broker.protocol": "SASL_SSL"}, "add a listener with SASL_SSL"),
        ({"inter.broker.listener.name": "CONTROLLER"}, "it takes one of OUTER, IN_SIDE"),
        ({"listener.name.outer.ssl.client.auth": "yes"}, "^listener.name.outer.ssl.client.auth=yes is not allowed"),
        ({"listener.name.outer.ssl.provider": "own"}, "is not supported yet"),
    ],
)
def test_invalid_listener_settings_are_rejected(settings: dict[str, str], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        config(settings)


def test_ssl_variables_of_the_kafka_images_are_understood() -> None:
    environment = {
        "KAFKA_SSL_KEYSTORE_FILENAME": "broker.p12",
        "KAFKA_SSL_KEYSTORE_CREDENTIALS": "credentials",
        "KAFKA_SSL_CLIENT_AUTH": "",
        # In a variable's name, two underscores stand for one literal underscore.
        "KAFKA_LISTENER_NAME_IN__SIDE_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM": "",
    }
    broker_config = config(combine("", with_secrets(environment, {"/etc/kafka/secrets/credentials": "s3cret\n"}.get), []))
    assert broker_config.value("ssl.keystore.location") == "/etc/kafka/secrets/broker.p12"
    assert broker_config.value("ssl.keystore.password").value == "s3cret"
    assert [broker_config.listener_value(name, "ssl.endpoint.identification.algorithm") for name in ("IN_SIDE", "OUTER")] == [
        "",
        "https",
    ]
    assert foreign(environment) == []
    with pytest.raises(ConfigError, match=r"^KAFKA_SSL_KEY_CREDENTIALS must name a file") as raised:
        with_secrets({"KAFKA_SSL_KEY_CREDENTIALS": "s3cret"}, lambda path: None)
    assert "s3cret" not in str(raised.value)


def test_a_password_is_shown_nowhere() -> None:
    names = ["listener.name.nobody.ssl.keystore.key", "listener.name.outer.ssl.key.password", "ssl.keystore.password"]
    broker_config = config(dict.fromkeys(names, "s3cret"))
    entries = broker_entries(broker_config, DynamicSettings(own={"listener.name.outer.ssl.key.password": "s3cret too"}))
    assert [(entry.value, entry.sensitive) for entry in entries if entry.name in names] == [(None, True)] * 3
    assert (
        "s3cret"
        not in f"{entries} {vars(broker_config)} {broker_config.without_effect()} {broker_config.value('ssl.keystore.password')}"
    )


def test_multi_line_secret_without_backslashes_is_not_shown_in_the_error() -> None:
    text = "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\ns3cret\n-----END PRIVATE KEY-----"
    with pytest.raises(ConfigError) as raised:
        config(combine(text, {}, []))
    assert "s3cret" not in str(raised.value)


@pytest.mark.parametrize(
    ("protocols", "name", "message"),
    [
        ("OUTER:SSL", "listener.name.outr.ssl.client.auth", "names none of the listeners outer, in_side, controller"),
        ("OUTER:SSL", "listener.name.outer.plain.ssl.client.auth", "names none of the listeners"),
        ("OUTER:PLAINTEXT", "listener.name.outer.ssl.client.auth", "needs TLS, but the listener has PLAINTEXT"),
        ("OUTER:SASL_SSL", "ssl.client.auth", "set listener.name.outer.ssl.client.auth=required to demand certificates"),
    ],
)
def test_ignored_demand_for_certificates_stops_the_start(protocols: str, name: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        config({"listener.security.protocol.map": f"{protocols},IN_SIDE:PLAINTEXT,CONTROLLER:PLAINTEXT", name: "required"})


def test_security_setting_for_a_listener_of_other_nodes_is_accepted() -> None:
    protocols = "OUTER:SSL,IN_SIDE:PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:SSL"
    shared = config({"listener.security.protocol.map": protocols, "listener.name.other.ssl.client.auth": "required"})
    assert shared.listener_value("OUTER", "ssl.client.auth") == "none"
