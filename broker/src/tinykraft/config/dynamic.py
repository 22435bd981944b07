"""Decides which broker settings can be stored at run time, and with which values. Source: ``DynamicBrokerConfig``.

For compatibility, the metadata stores every name that Apache Kafka 4.3 would store, even an unknown one. Only settings marked
`dynamic` take effect (`BrokerConfig.changed_by`). The rest, such as `_STORED_ONLY`, are never applied, so they cannot prevent a
start.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from tinykraft.config.broker import BrokerConfig
from tinykraft.config.definitions import BY_NAME
from tinykraft.config.later import base_name, later_setting
from tinykraft.config.listeners import LISTENER_PREFIX, PROTOCOL_MAP, find_override
from tinykraft.config.security import STORE_SETTINGS
from tinykraft.config.setting import ConfigError, Password, Setting

LISTENER_SETTINGS = ("listeners", PROTOCOL_MAP)
_STORED_ONLY = """
config.providers listener.security.protocol.map listeners max.connection.creation.rate max.connections.per.ip.overrides
principal.builder.class sasl.enabled.mechanisms sasl.jaas.config sasl.mechanism.inter.broker.protocol ssl.cipher.suites
ssl.client.auth ssl.enabled.protocols ssl.endpoint.identification.algorithm ssl.engine.factory.class ssl.keymanager.algorithm
ssl.protocol ssl.provider ssl.secure.random.implementation ssl.trustmanager.algorithm
"""
_STORED_ONLY_NAMES = frozenset(_STORED_ONLY.split())
_STORED_ONLY_PREFIXES = ("sasl.kerberos.", "sasl.login.refresh.")
_PER_BROKER_PREFIXES = ("listener", "principal.", "sasl.", "ssl.")  # These cannot be set for all brokers at once.
# Of the settings for one listener, only these can be stored for all brokers at once.
_CLUSTER_WIDE_OVERRIDES = ("max.connections", "max.connection.creation.rate", "num.network.threads")
_BROKER_ID = Setting("broker.id", "int", -1, "The former name of node.id.")


def definition(name: str) -> Setting:
    """Return the definition for any name, with or without a listener prefix. Its type is "unknown" if Kafka lacks it too."""
    if name == _BROKER_ID.name:
        return _BROKER_ID
    base = base_name(name)  # The name without its `listener.name.X.` prefix.
    setting = find_override(name) or BY_NAME.get(base) or later_setting(base)
    if setting is None:
        return Setting(name, "unknown", None, "Ignored: it is not a setting of a broker.")
    return setting if setting.name == name else replace(setting, name=name)


def is_dynamic(name: str) -> bool:
    """Whether Kafka documents this name as one that can be changed at run time. A name with a listener's prefix is not."""
    setting = BY_NAME.get(name) or later_setting(name)
    return setting is not None and (setting.dynamic or name in _STORED_ONLY_NAMES or name.startswith(_STORED_ONLY_PREFIXES))


def check_name(name: str, *, for_all_brokers: bool) -> None:
    """Raise ConfigError if this name cannot be stored. The wording is Kafka's, since its tools print it."""
    if name.startswith(LISTENER_PREFIX):
        is_per_broker = base_name(name) not in _CLUSTER_WIDE_OVERRIDES
    elif definition(name).type == "unknown":
        return
    elif not is_dynamic(name):
        raise ConfigError(f"Cannot update these configs dynamically: [{name}]")
    else:
        is_per_broker = name.startswith(_PER_BROKER_PREFIXES)
    if any(name == setting.name for setting in STORE_SETTINGS):
        raise ConfigError(
            f"These security configs can be dynamically updated only per-listener using the listener prefix: [{name}]"
        )
    if is_per_broker and for_all_brokers:
        raise ConfigError(f"Cannot update these configs at default cluster level, broker id must be specified: [{name}]")


def stored_text(name: str, text: str) -> str:
    """Return the text to store: as given, unless `when_negative` replaces it. Raises ConfigError if it is invalid."""
    if not is_dynamic(base_name(name)):
        return text  # Kafka does not validate the value of such a setting either.
    setting = definition(name)
    value = setting.parse_given(text)
    if setting.type == "class" and not value.startswith("org.apache.kafka."):
        raise ConfigError(f"{name}={value} is not allowed: it takes a class of Kafka's own, since no other can be loaded")
    if name == "max.connections.per.ip.overrides" and not all(re.fullmatch(r".+:\s*\d+\s*|", pair) for pair in value.split(",")):
        raise ConfigError(f"{name}={value} is not allowed: it takes a list of host:number")
    if isinstance(value, Password):
        return value.value
    return setting.render(value) if setting.when_negative is not None and text.strip().startswith("-") else text


def check_listeners(broker: BrokerConfig, stored: Mapping[str, str]) -> None:
    """Raise ConfigError if the node could not start with these `LISTENER_SETTINGS`, or a listener would change its protocol."""
    static = {name: broker.given_text(name) or "" for name in broker.given}
    changed = BrokerConfig(static | {name: stored[name] for name in LISTENER_SETTINGS if name in stored})
    for name in (endpoint.name for endpoint in changed.listeners):
        if broker.listens_on(name) and changed.security_protocol(name) != broker.security_protocol(name):
            raise ConfigError(f"Security protocol cannot be updated for existing listener {name}")
