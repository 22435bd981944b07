"""Decides which broker settings can be stored at run time, and with which values. Source: ``DynamicBrokerConfig``.

For compatibility, the controller stores every name that Apache Kafka 4.3 would store, even an unknown one. Only settings marked
`dynamic` take effect (`BrokerConfig.changed_by`). The rest, such as `_STORED_ONLY`, are never applied, so they cannot prevent a
start. The node that gets a client's request first refuses the security settings among them (`security_changes`).
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from tinykraft.config.broker import BrokerConfig
from tinykraft.config.definitions import BY_NAME
from tinykraft.config.group_definitions import bound_names
from tinykraft.config.later import base_name, later_setting
from tinykraft.config.listeners import LISTENER_PREFIX, find_override
from tinykraft.config.security import STORE_SETTINGS
from tinykraft.config.setting import ConfigError, Password, Setting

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
_THREAD_COUNTS = """
background.threads log.cleaner.threads num.io.threads num.network.threads num.recovery.threads.per.data.dir num.replica.fetchers
remote.log.manager.copier.thread.pool.size remote.log.manager.expiration.thread.pool.size
remote.log.manager.follower.thread.pool.size remote.log.reader.threads
"""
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


def check_strictly(broker: BrokerConfig, before: Mapping[str, str], after: Mapping[str, str]) -> None:
    """Raise ConfigError for a change of the stored settings that only Kafka's further limits forbid (`request.strict.enable`)."""

    def value(name: str, stored: Mapping[str, str] = after) -> Any:
        text = stored.get(name, broker.given_text(name))
        if text is not None:
            return definition(name).parse_given(text)
        return broker.value(name) if name in BY_NAME else definition(name).default

    def require(name: str, holds: bool, allowed: str) -> None:
        if not holds:
            raise ConfigError(f"{name}={value(name)} is not allowed with request.strict.enable: it takes {allowed}")

    for name in _THREAD_COUNTS.split():
        current = value(name, before)
        require(name, current // 2 <= value(name) <= current * 2, f"half to twice the current value {current}")
    name = "log.retention.ms"
    require(name, name not in after or value(name) != 0, "a positive number, or -1 for no limit")
    name = "max.connection.creation.rate"
    require(name, name not in after or value(name) > 0, "a positive number")
    for name in ("group.consumer.assignment.interval.ms", "group.share.assignment.interval.ms"):
        low, high = map(value, bound_names(name))
        require(name, low <= value(name) <= high, f"{low} to {high}")
    for unit in ("ms", "bytes"):
        name, total = f"log.local.retention.{unit}", value(f"log.retention.{unit}")
        require(name, total < 0 or (value(name) != -1 and value(name) <= total), f"at most log.retention.{unit}={total}")
    name = "log.cleaner.dedupe.buffer.size"
    require(name, value(name) // value("log.cleaner.threads") > 2**20, "more than 1 MiB for each of log.cleaner.threads")
