"""Builds DescribeConfigs entries: each setting's value, source and synonyms, as Kafka's ``ConfigHelper`` does."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import IntEnum

from tinykraft.config.broker import BrokerConfig
from tinykraft.config.definitions import BY_NAME, TEST_SETTINGS, TOPIC_SETTINGS, WITHOUT_FSYNC
from tinykraft.config.dynamic import definition, is_dynamic
from tinykraft.config.groups import GROUP_SETTINGS
from tinykraft.config.later import LATER, THROTTLES, base_name
from tinykraft.config.setting import ConfigError, Setting


class ConfigSource(IntEnum):
    """Where a value comes from, with the protocol's numbers. Lower numbers take priority, except that GROUP ranks as TOPIC."""

    TOPIC = 1
    DYNAMIC_BROKER = 2
    DYNAMIC_DEFAULT_BROKER = 3
    STATIC_BROKER = 4
    DEFAULT = 5
    GROUP = 8


TYPE_NUMBERS = {"boolean": 1, "string": 2, "int": 3, "short": 4, "long": 5, "double": 6, "list": 7, "class": 8, "password": 9}
# The types to report for settings that this broker parses as a different type than Kafka does.
_KAFKA_TYPES = {
    "listener.security.protocol.map": "string",
    "log.dir": "list",
    "offsets.topic.replication.factor": "short",
    "sasl.login.callback.handler.class": "class",
    "sasl.server.callback.handler.class": "class",
    "share.coordinator.state.topic.min.isr": "short",
    "share.coordinator.state.topic.replication.factor": "short",
    "transaction.state.log.replication.factor": "short",
}
# Kafka reports an empty string default as null, and an empty list default as empty. These defaults are the exceptions.
_KAFKA_DEFAULTS = {
    "advertised.listeners": None,
    "authorizer.class.name": "",
    "listener.security.protocol.map": "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
    "log.dirs": None,
    "max.connections.per.ip.overrides": "",
    "node.id": None,
}


@dataclass(frozen=True)
class Synonym:
    """A setting's value in one source. An entry lists its synonyms by priority, and the first one is in force."""

    name: str
    value: str | None
    source: ConfigSource


@dataclass(frozen=True)
class ConfigEntry:
    name: str
    value: str | None
    source: ConfigSource
    type: int
    doc: str
    read_only: bool = False
    synonyms: list[Synonym] = field(default_factory=list)
    # A password or an unknown setting: its value is None, and so are those of its synonyms.
    sensitive: bool = False


@dataclass(frozen=True)
class DynamicSettings:
    own: Mapping[str, str] = field(default_factory=dict)  # Set at run time for this broker.
    cluster: Mapping[str, str] = field(default_factory=dict)  # Set at run time for all brokers.


def topic_entries(broker: BrokerConfig, overrides: Mapping[str, str], dynamic: DynamicSettings) -> list[ConfigEntry]:
    found = []
    for name, setting in sorted(TOPIC_SETTINGS.items()):
        synonyms = [Synonym(name, overrides[name], ConfigSource.TOPIC)] if name in overrides else []
        value = setting.render(broker.value(setting.name))
        if setting.topic is not None:
            synonyms += _broker_synonyms(broker, setting, dynamic)
        found.append(_entry(name, setting, value, synonyms))
    return found


def group_entries(broker: BrokerConfig, overrides: Mapping[str, str], dynamic: DynamicSettings) -> list[ConfigEntry]:
    found = []
    for name, setting in sorted(GROUP_SETTINGS.items()):
        synonyms = [Synonym(name, overrides[name], ConfigSource.GROUP)] if name in overrides else []
        found.append(_entry(name, setting, None, synonyms + _broker_synonyms(broker, setting, dynamic)))
    return found


def broker_entries(broker: BrokerConfig, dynamic: DynamicSettings) -> list[ConfigEntry]:
    """List all Kafka settings, also unsupported ones (`LATER`). Throttles and internal or unknown names appear only if set."""
    usual = {name for name in (*BY_NAME, *LATER, "broker.id") if name not in THROTTLES and definition(name).type != "internal"}
    names = usual.difference(TEST_SETTINGS).union(broker.given_names, dynamic.own, dynamic.cluster)
    return [_broker_entry(broker, name, dynamic) for name in sorted(names)]


def cluster_entries(broker: BrokerConfig, dynamic: DynamicSettings) -> list[ConfigEntry]:
    """Settings changed at run time for all brokers, without those in the file of a single one."""
    shown = [_broker_entry(broker, name, DynamicSettings(cluster=dynamic.cluster)) for name in sorted(dynamic.cluster)]
    # Kafka shows these values as they were given, unlike those in force.
    return [replace(entry, value=entry.synonyms[0].value, synonyms=entry.synonyms[:1]) for entry in shown]


def _broker_entry(broker: BrokerConfig, name: str, dynamic: DynamicSettings) -> ConfigEntry:
    setting, base = definition(name), base_name(name)
    if base == name:
        synonyms = _broker_synonyms(broker, setting, dynamic)
    else:
        # A listener's setting falls back to the one for all listeners.
        synonyms = _broker_synonyms(broker, replace(setting, default=None, coarser=""), dynamic)
        synonyms += _broker_synonyms(broker, definition(base), dynamic)
    if base in BY_NAME and is_dynamic(base) and not setting.dynamic:
        setting = replace(setting, doc=f"{setting.doc} Unlike in Apache Kafka, it cannot be changed at run time.")
    return _entry(name, setting, None, synonyms, read_only=not is_dynamic(name))


def _broker_synonyms(broker: BrokerConfig, setting: Setting, dynamic: DynamicSettings) -> list[Synonym]:
    """List a setting's values by priority. As in Kafka, its `coarser` forms (hours for ms) follow only if it has a value."""
    found = []
    if setting.name in dynamic.own:
        found.append(Synonym(setting.name, dynamic.own[setting.name], ConfigSource.DYNAMIC_BROKER))
    if setting.name in dynamic.cluster:
        found.append(Synonym(setting.name, dynamic.cluster[setting.name], ConfigSource.DYNAMIC_DEFAULT_BROKER))
    found += _static_synonyms(broker, setting)
    while found and setting.coarser:
        setting = BY_NAME[setting.coarser]
        found += _static_synonyms(broker, setting)
    return found


def _static_synonyms(broker: BrokerConfig, setting: Setting) -> list[Synonym]:
    found, given = [], broker.given_text(setting.name)
    # A test broker stands in for Apache Kafka, whose default this is. As a static setting, tools would list it with every topic.
    if (setting.name, given) in WITHOUT_FSYNC.items() and broker.value("request.strict.enable"):
        return [Synonym(setting.name, given, ConfigSource.DEFAULT)]
    if given is not None:
        found.append(Synonym(setting.name, given, ConfigSource.STATIC_BROKER))
    if (default := _default_text(setting)) is not None:
        found.append(Synonym(setting.name, default, ConfigSource.DEFAULT))
    return found


def _default_text(setting: Setting) -> str | None:
    is_null = setting.default in (None, "") or setting.type == "password" or setting.name in THROTTLES
    return _KAFKA_DEFAULTS.get(setting.name, None if is_null else setting.render(setting.default))


def _entry(name: str, setting: Setting, default: str | None, synonyms: list[Synonym], *, read_only: bool = False) -> ConfigEntry:
    """Build an entry from the first synonym, or from `default` if there is none."""
    value, source = (synonyms[0].value, synonyms[0].source) if synonyms else (default, ConfigSource.DEFAULT)
    is_as_given = source in (ConfigSource.DYNAMIC_BROKER, ConfigSource.DYNAMIC_DEFAULT_BROKER)
    if value is not None and is_as_given and base_name(name) == name:  # Kafka does not parse the settings of one listener.
        with suppress(ConfigError):  # An invalid value is shown as it is stored.
            value = setting.render(setting.parse(setting.normalized(value)))
    sensitive = setting.type in ("password", "unknown")
    if sensitive:
        value, synonyms = None, [replace(synonym, value=None) for synonym in synonyms]
    kind = TYPE_NUMBERS.get(_KAFKA_TYPES.get(name, setting.type), 0)
    return ConfigEntry(name, value, source, kind, setting.doc, read_only, synonyms, sensitive)
