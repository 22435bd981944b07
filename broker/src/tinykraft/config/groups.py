"""The settings of one consumer group or share group: its own (resource type GROUP), with the broker's as defaults.

Source: ``GroupConfig``. They are stored by `metadata.group_configs`.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from tinykraft.config.broker import BrokerConfig
from tinykraft.config.definitions import BY_NAME
from tinykraft.config.durations import parse_duration_ms
from tinykraft.config.group_definitions import BOUNDED, bound_names, check_sessions
from tinykraft.config.later import NO_FEATURE
from tinykraft.config.setting import ConfigError, Setting, nearest

OFFSET_RESET, BY_DURATION = "share.auto.offset.reset", "by_duration:"
_ONLY_OF_GROUPS = (  # Group settings that have no broker setting as their default.
    Setting(OFFSET_RESET, "string", "latest", "Where a share group begins: earliest, latest or by_duration:PnDTnHnMn.nS."),
    Setting(
        "share.isolation.level",
        "string",
        "read_uncommitted",
        "Whether a share group gets the records of open and aborted transactions.",
        choices=("read_committed", "read_uncommitted"),
    ),
    Setting("share.renew.acknowledge.enable", "boolean", True, "Whether members may renew their locks."),
)
_OF_STREAMS = (  # Kafka Streams group settings, accepted without effect: name, default and lowest value.
    ("assignment.interval.ms", 1000, 0),
    ("heartbeat.interval.ms", 5000, 1),
    ("initial.rebalance.delay.ms", 3000, 0),
    ("num.standby.replicas", 0, 0),
    ("session.timeout.ms", 45_000, 1),
)
# Keyed by the name that a group uses. The `Setting` keeps the name of the broker's default, which begins with `group.`.
GROUP_SETTINGS = {
    setting.name.removeprefix("group."): setting
    for setting in (
        *(BY_NAME[name] for name in BOUNDED),
        *_ONLY_OF_GROUPS,
        *(
            Setting(f"group.streams.{name}", "int", default, f"Without effect: {NO_FEATURE}.", low, without_effect=NO_FEATURE)
            for name, default, low in _OF_STREAMS
        ),
    )
}


def find_group(name: str) -> Setting:
    """Return a group setting without the broker's upper bound. Raises ConfigError, with a suggestion, for an unknown name."""
    if name not in GROUP_SETTINGS:
        raise ConfigError(f"Unknown group config name: {name}{nearest(name, list(GROUP_SETTINGS))}")
    return replace(GROUP_SETTINGS[name], name=name, high=None)


def parse_group(name: str, text: str) -> Any:
    """The typed value of a group's setting; raises ConfigError, which says what is allowed, if it is invalid."""
    value = find_group(name).parse(text)
    if name == OFFSET_RESET and value not in ("earliest", "latest") and _duration_ms(value) is None:
        raise ConfigError(f"{name}={value} is not allowed: it takes earliest, latest or by_duration:PnDTnHnMn.nS")
    return value


def _parse_stored(name: str, text: str) -> Any:
    return parse_group(name, find_group(name).normalized(text))


def check_group(broker: BrokerConfig, own: Mapping[str, str]) -> None:
    """Raises ConfigError if a group may not have these settings. The wording is Kafka's, since its tools print it."""
    for name, text in own.items():
        value = _parse_stored(name, text)
        if (allowed := _within_bounds(broker, name, value)) != value:
            lowest, highest = bound_names(GROUP_SETTINGS[name].name)
            side, bound = ("greater", lowest) if value < allowed else ("less", highest)
            raise ConfigError(f"{name} must be {side} than or equal to {bound}, which is {broker.value(bound)}")
    check_sessions(GroupConfig(broker, own).values)


class GroupConfig:
    """A group's settings with the broker's as defaults. Values are clamped, as the controller that stored them may allow more."""

    def __init__(self, broker: BrokerConfig, own: Mapping[str, str]) -> None:
        self.values = {
            name: broker.value(setting.name) if setting.name in BY_NAME else setting.default
            for name, setting in GROUP_SETTINGS.items()
        }
        for name, text in own.items():
            with suppress(ConfigError):
                self.values[name] = _within_bounds(broker, name, _parse_stored(name, text))

    def value(self, name: str) -> Any:
        """The typed value of the setting with Kafka's name, such as `share.record.lock.duration.ms`."""
        return self.values[name]

    @property
    def reset_duration_ms(self) -> int | None:
        """How far back a share group begins; None when it begins at the earliest or the latest offset."""
        return _duration_ms(self.values[OFFSET_RESET])


def _duration_ms(reset: str) -> int | None:
    duration = parse_duration_ms(reset.removeprefix(BY_DURATION)) if reset.startswith(BY_DURATION) else None
    return None if duration is None or duration < 0 else duration


def _within_bounds(broker: BrokerConfig, name: str, value: Any) -> Any:
    """Clamp a value to the broker's bounds, which are widened to include the broker's own default."""
    default = GROUP_SETTINGS[name].name
    if default not in BOUNDED:
        return value
    lowest, highest = map(broker.value, bound_names(default))
    return min(max(value, min(lowest, broker.value(default))), max(highest, broker.value(default)))
