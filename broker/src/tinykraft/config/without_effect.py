"""Finds the settings of Apache Kafka 4.3 that this broker accepts without effect, and words the warnings about them.

`unknown` deals with the names that Kafka does not know either. No warning shows a value, since it may be a secret.
"""

from collections.abc import Iterable, Mapping

from tinykraft.config.definitions import BY_NAME
from tinykraft.config.later import base_name, is_tuning, later_setting
from tinykraft.config.setting import Setting


def broker_setting(name: str) -> Setting | None:
    """Return a broker setting if it has no effect. The name may have a listener's prefix."""
    setting = BY_NAME.get(base_name(name)) or later_setting(base_name(name))
    return setting if setting is not None and setting.without_effect else None


def accepted_at_the_start(names: Iterable[str]) -> dict[str, Setting]:
    """Return the broker settings among these that have no effect, and do not prevent a start either."""
    found = {name: broker_setting(name) for name in names if base_name(name) in BY_NAME or is_tuning(name)}
    return {name: setting for name, setting in found.items() if setting is not None}


def warning(settings: Mapping[str, Setting]) -> list[str]:
    """Return one line that names all these settings, grouped by why they have no effect; or no line if there are none."""
    by_reason: dict[str, list[str]] = {}
    for name in sorted(settings):
        by_reason.setdefault(settings[name].without_effect, []).append(name)
    groups = "; ".join(f"{', '.join(names)} ({reason})" for reason, names in by_reason.items())
    return [f"these settings have no effect: {groups}"] if groups else []
