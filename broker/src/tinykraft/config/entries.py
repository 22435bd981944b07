"""Settings for DescribeConfigs: the value, its source, and the values behind it. Source: ``ConfigHelper``."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import IntEnum

from tinykraft.config.broker import BrokerConfig
from tinykraft.config.definitions import BROKER_SETTINGS, BY_NAME, TOPIC_SETTINGS
from tinykraft.config.groups import GROUP_SETTINGS
from tinykraft.config.later import DYNAMIC_TUNING, THROTTLES
from tinykraft.config.listeners import find_override
from tinykraft.config.setting import Setting


class ConfigSource(IntEnum):
    """The source of a value, from the highest to the lowest priority; a group's own ranks as a topic's."""

    TOPIC = 1
    DYNAMIC_BROKER = 2
    DYNAMIC_DEFAULT_BROKER = 3
    STATIC_BROKER = 4
    DEFAULT = 5
    GROUP = 8


TYPE_NUMBERS = {"boolean": 1, "string": 2, "int": 3, "long": 5, "double": 6, "list": 7, "password": 9}


@dataclass(frozen=True)
class Synonym:
    """One source that sets the value, or would without a higher one."""

    name: str
    value: str | None
    source: ConfigSource


@dataclass(frozen=True)
class ConfigEntry:
    """One setting in a response."""

    name: str
    value: str | None
    source: ConfigSource
    type: int
    doc: str
    read_only: bool = False
    synonyms: list[Synonym] = field(default_factory=list)
    # A password: its value is None, and so are those of its synonyms.
    sensitive: bool = False


@dataclass(frozen=True)
class DynamicSettings:
    """Broker settings changed at run time: for one broker, and for all."""

    own: Mapping[str, str] = field(default_factory=dict)
    cluster: Mapping[str, str] = field(default_factory=dict)


def topic_entries(broker: BrokerConfig, overrides: Mapping[str, str], dynamic: DynamicSettings) -> list[ConfigEntry]:
    """Every setting of a topic, by name."""
    found = []
    for name, setting in sorted(TOPIC_SETTINGS.items()):
        synonyms = [Synonym(name, overrides[name], ConfigSource.TOPIC)] if name in overrides else []
        value = setting.render(broker.value(setting.name))
        if setting.topic is not None:
            synonyms += _broker_synonyms(broker, setting, dynamic)
        found.append(_entry(name, setting, value, synonyms))
    return found


def group_entries(broker: BrokerConfig, overrides: Mapping[str, str], dynamic: DynamicSettings) -> list[ConfigEntry]:
    """Every setting of a group, by name."""
    found = []
    for name, setting in sorted(GROUP_SETTINGS.items()):
        synonyms = [Synonym(name, overrides[name], ConfigSource.GROUP)] if name in overrides else []
        found.append(_entry(name, setting, None, synonyms + _broker_synonyms(broker, setting, dynamic)))
    return found


def broker_entries(broker: BrokerConfig, dynamic: DynamicSettings) -> list[ConfigEntry]:
    """Every setting of a broker, and those that are set for single listeners, by name."""
    found = []
    overrides = filter(None, map(find_override, {*broker.given, *dynamic.own, *dynamic.cluster}))
    for setting in sorted((*BROKER_SETTINGS, *DYNAMIC_TUNING.values(), *overrides), key=lambda setting: setting.name):
        value = None if setting.default is None else setting.render(setting.default)
        synonyms = _broker_synonyms(broker, setting, dynamic)
        found.append(_entry(setting.name, setting, value, synonyms, read_only=not setting.dynamic))
    return [entry for entry in found if entry.name not in THROTTLES or entry.source is not ConfigSource.DEFAULT]


def cluster_entries(broker: BrokerConfig, dynamic: DynamicSettings) -> list[ConfigEntry]:
    """Settings changed at run time for all brokers, without those in the file of a single one."""
    shown = [entry for entry in broker_entries(broker, DynamicSettings(cluster=dynamic.cluster)) if entry.name in dynamic.cluster]
    return [replace(entry, synonyms=entry.synonyms[:1]) for entry in shown]


def _broker_synonyms(broker: BrokerConfig, setting: Setting, dynamic: DynamicSettings) -> list[Synonym]:
    """From the highest to the lowest priority; settings in larger units only after one that is set, as in Kafka."""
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
    found = []
    if (given := broker.given_text(setting.name)) is not None:
        found.append(Synonym(setting.name, given, ConfigSource.STATIC_BROKER))
    if setting.default is not None and setting.type != "password":
        found.append(Synonym(setting.name, setting.render(setting.default), ConfigSource.DEFAULT))
    return found


def _entry(name: str, setting: Setting, default: str | None, synonyms: list[Synonym], *, read_only: bool = False) -> ConfigEntry:
    """`default`: the value without any synonym."""
    value, source = (synonyms[0].value, synonyms[0].source) if synonyms else (default, ConfigSource.DEFAULT)
    sensitive = setting.type == "password"
    if sensitive:
        value, synonyms = None, [replace(synonym, value=None) for synonym in synonyms]
    return ConfigEntry(name, value, source, TYPE_NUMBERS[setting.type], setting.doc, read_only, synonyms, sensitive)
