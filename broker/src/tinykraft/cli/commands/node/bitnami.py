"""Derives SASL and TLS settings and the initial SCRAM users from the variables and certificate files of Bitnami's Kafka image.

Explicit settings override the derived ones. Unlike in the image, there are no default passwords: only named users exist.
"""

import os
import re
from collections.abc import Mapping

from tinykraft_wire.client.jaas import render_module
from tinykraft_wire.client.login import PLAIN
from tinykraft_wire.client.scram import SCRAMS
from tinykraft_wire.protocol.message import Record

from tinykraft.cli.commands.scram_options import upsertion_of
from tinykraft.cli.files import read_text
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.listeners import override_name
from tinykraft.controller.scram import record_of
from tinykraft.sasl.listeners import CONTROLLER_MECHANISM, ENABLED, INTER_BROKER_MECHANISM, JAAS_CONFIG, MODULES

CERTIFICATE_DIRECTORIES = ("/opt/bitnami/kafka/config/certs", "/bitnami/kafka/config/certs")
CLIENTS = ("KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS")  # Each pair names the variables for users and for passwords.
BROKER = ("KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD")
CONTROLLER = ("KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD")


def derived_settings(config: BrokerConfig, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the SASL and TLS settings for the listeners of `config`. Raises ConfigError or UsageError for invalid variables."""
    return _sasl_settings(config, environment) | _tls_settings(config, environment)


def first_users(config: BrokerConfig, environment: Mapping[str, str]) -> list[Record]:
    """Return the SCRAM credentials with which a new cluster is formatted."""
    if not config.sasl_listener_names:
        return []
    enabled = {name.upper() for listener in config.sasl_listener_names for name in config.listener_value(listener, ENABLED)}
    clients, broker = _users(environment, CLIENTS), _users(environment, BROKER)
    return [
        record_of(upsertion_of(name, user, {"password": password}))
        for name in SCRAMS
        if name in enabled
        # The inter-broker user gets a credential only for the mechanism that brokers use among themselves.
        for user, password in (clients | broker if name == config.value(INTER_BROKER_MECHANISM).upper() else clients).items()
    ]


def _users(environment: Mapping[str, str], variables: tuple[str, str]) -> dict[str, str]:
    """Return the passwords by user name. Only the variables for clients may hold lists."""
    names, passwords = (environment.get(name, "") for name in variables)
    if variables is CLIENTS:
        users, secrets = (re.findall(r"[^,;\s]+", text) for text in (names, passwords))  # Split at commas, semicolons, spaces.
    else:
        users, secrets = ([text] if text else [] for text in (names, passwords))
    if len(users) != len(secrets):
        raise ConfigError(f"{variables[1]} must have one password for each user of {variables[0]}")
    return dict(zip(users, secrets, strict=True))


def _sasl_settings(config: BrokerConfig, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the enabled mechanisms and each SASL listener's JAAS settings. Controller listeners get only the controller user."""
    if not config.sasl_listener_names:
        return {}
    clients, broker, controller = (_users(environment, variables) for variables in (CLIENTS, BROKER, CONTROLLER))
    found = {ENABLED: ",".join((PLAIN, *SCRAMS))} if clients or broker or controller else {}
    for listener in config.sasl_listener_names:
        own = broker if listener == config.inter_broker_listener_name else {}  # The node's own login on this listener.
        users = clients | own  # The logins that the listener accepts.
        if listener in config.controller_listener_names:
            own = users = controller
            if controller and CONTROLLER_MECHANISM in config.given:
                found[override_name(listener, ENABLED)] = config.value(CONTROLLER_MECHANISM)
        login = next(({"username": user, "password": password} for user, password in own.items()), {})
        if users:
            options = login | {f"user_{user}": password for user, password in users.items()}  # Kafka's JAAS form for PLAIN.
            found[override_name(listener, JAAS_CONFIG, PLAIN)] = render_module(MODULES[PLAIN], options)
        if login:
            found |= {override_name(listener, JAAS_CONFIG, name): render_module(MODULES[name], login) for name in SCRAMS}
    return found


def _tls_settings(config: BrokerConfig, environment: Mapping[str, str]) -> dict[str, str]:
    if not config.tls_listener_names:
        return {}
    found = {} if any(name.startswith("ssl.keystore.") for name in config.given) else _stores(environment)
    # Like the image, require client certificates by default when its certificate files are used. That applies only without SASL.
    has_listener_without_sasl = bool(set(config.tls_listener_names) - set(config.sasl_listener_names))
    if client_auth := environment.get("KAFKA_TLS_CLIENT_AUTH") or ("required" if found and has_listener_without_sasl else ""):
        found["ssl.client.auth"] = client_auth
    for listener in config.tls_listener_names:
        if client_auth := environment.get(f"KAFKA_TLS_{listener}_CLIENT_AUTH", ""):
            found[override_name(listener, "ssl.client.auth")] = client_auth
    if password := environment.get("KAFKA_CERTIFICATE_PASSWORD"):
        found |= {f"ssl.{part}.password": password for part in ("key", "keystore", "truststore")}
    return found


def _stores(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the key store and trust store settings, or an empty dict if the image's directories have no key store."""
    ending = "pem" if environment.get("KAFKA_TLS_TYPE", "").upper() == "PEM" else "jks"
    for directory in CERTIFICATE_DIRECTORIES:
        store = f"{directory}/kafka.keystore.{ending}"
        if os.path.exists(store):
            trusted = environment.get("KAFKA_TLS_TRUSTSTORE_FILE") or f"{directory}/kafka.truststore.{ending}"
            if ending == "jks":
                return {"ssl.keystore.location": store, "ssl.truststore.location": trusted}
            return {
                "ssl.keystore.key": read_text(f"{directory}/kafka.keystore.key"),
                "ssl.keystore.certificate.chain": read_text(store),
                "ssl.truststore.location": trusted,
            }
    return {}
