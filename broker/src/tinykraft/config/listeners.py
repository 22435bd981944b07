"""Resolves per-listener settings: security protocols, and overrides such as `listener.name.internal.ssl.client.auth`.

Source: ``AbstractKafkaConfig``, ``ListenerName``, ``AbstractConfig.valuesWithPrefixOverride``.
"""

from collections.abc import Sequence
from dataclasses import replace

from tinykraft.config.definitions import BROKER_SETTINGS
from tinykraft.config.security import SecurityProtocol
from tinykraft.config.setting import ConfigError, Setting

LISTENER_PREFIX = "listener.name."
LOCAL_HOST = "localhost"
PROTOCOL_MAP = "listener.security.protocol.map"
PER_LISTENER = {setting.name: setting for setting in BROKER_SETTINGS if setting.per_listener or setting.per_mechanism}


def is_loopback(host: str) -> bool:
    return host.lower().strip("[]") in (LOCAL_HOST, "::1") or host.startswith("127.")


def override_name(listener: str, name: str, mechanism: str = "") -> str:
    """The name under which a setting applies to one listener, or to one SASL mechanism of it."""
    return f"{LISTENER_PREFIX}{listener}.{f'{mechanism}.' if mechanism else ''}{name}".lower()


def find_override(name: str) -> Setting | None:
    """The setting behind `listener.name.LISTENER[.MECHANISM].NAME`, under this whole name; None for any other name."""
    if not name.startswith(LISTENER_PREFIX):
        return None
    words = name.removeprefix(LISTENER_PREFIX).split(".")
    for start in range(1, len(words)):  # Try each suffix, since the number of words before the setting is unknown.
        if setting := PER_LISTENER.get(".".join(words[start:])):
            return replace(setting, name=name.lower())
    return None


def is_override_of(name: str, listener: str) -> bool:
    """Return whether `name` is a valid override for this listener, or for one of its SASL mechanisms."""
    rest = name.removeprefix(override_name(listener, ""))  # What follows `listener.name.LISTENER.`.
    for_mechanism = PER_LISTENER.get(rest.partition(".")[2])
    return rest != name and (rest in PER_LISTENER or (for_mechanism is not None and for_mechanism.per_mechanism))


def security_protocols(pairs: Sequence[str], names: Sequence[str]) -> dict[str, SecurityProtocol]:
    """Return each named listener's protocol from the map's `NAME:PROTOCOL` pairs. Pairs for other listeners are ignored."""
    if not pairs:
        return _protocols_by_name(names)
    mapped = {name.strip().upper(): protocol.strip().upper() for name, _, protocol in (pair.partition(":") for pair in pairs)}
    for name in names:
        if name not in mapped:
            raise ConfigError(f"{PROTOCOL_MAP}={','.join(pairs)} is not allowed: it lacks the listener {name}")
        if mapped[name] not in SecurityProtocol.__members__:
            raise ConfigError(f"{PROTOCOL_MAP}={name}:{mapped[name]} is not allowed: it takes {', '.join(SecurityProtocol)}")
    return {name: SecurityProtocol(mapped[name]) for name in names}


def _protocols_by_name(names: Sequence[str]) -> dict[str, SecurityProtocol]:
    """Derive the protocols from the listeners' names. If one is secured, no other may default to PLAINTEXT by accident."""
    found = {name: SecurityProtocol.__members__.get(name, SecurityProtocol.PLAINTEXT) for name in names}
    unnamed = [name for name in names if name not in SecurityProtocol.__members__]
    secured = [protocol for protocol in found.values() if protocol is not SecurityProtocol.PLAINTEXT]
    if unnamed and secured:
        pairs = ",".join(f"{name}:{secured[0] if name in unnamed else name}" for name in names)
        raise ConfigError(f"the listener {unnamed[0]} has no security protocol: name one, as in {PROTOCOL_MAP}={pairs}")
    return found
