"""Builds the default settings of a test broker: a loopback port, its own directory, no waits, and Kafka's checks."""

from collections.abc import Mapping
from pathlib import Path

from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.config.sources import ANY_HOST, VOTERS

HOST = "127.0.0.1"
# Passes the settings to a broker process, as JSON. A command line would show the passwords to every user of the machine.
SETTINGS_VARIABLE = "TINYKRAFT_TESTING_SETTINGS"
CLIENT_ID = "tinykraft.testing"  # The client id of the requests that this package sends itself.
RECORD_VALIDATION = "log.record.validation.enable"
STRICT_REQUESTS = "request.strict.enable"


def test_settings(directory: Path, port: int, overrides: Mapping[str, str] | None) -> dict[str, str]:
    """Return the settings of a test broker. `port` 0 picks a free one, and `overrides` take precedence."""
    settings = {
        "listeners": f"PLAINTEXT://{HOST}:{port}",
        "log.dirs": str(directory),
        "group.initial.rebalance.delay.ms": "0",
        STRICT_REQUESTS: "true",
        **WITHOUT_FSYNC,  # The records of a test need not survive a power cut.
    } | dict(overrides or {})
    listeners = [listener.strip() for listener in settings["listeners"].split(",")]
    if "advertised.listeners" not in settings:
        if listeners[0].startswith("PLAINTEXT://") and listeners[0].endswith(":0"):  # A restart must keep the port.
            listeners[0] = f"{listeners[0].removesuffix(':0')}:{port}"
        settings |= _advertised(listeners)
    if _lacks_controller(listeners, overrides or {}):
        listeners.append(f"CONTROLLER://{HOST}:0")
    return settings | {"listeners": ",".join(listeners)}


def _advertised(listeners: list[str]) -> dict[str, str]:
    """Return the setting that advertises the listener PLAINTEXT, if there is one. The broker advertises others by itself."""
    for listener in listeners:
        name, _, address = listener.partition("://")
        host, _, port = address.rpartition(":")
        if name == "PLAINTEXT":
            return {"advertised.listeners": f"{name}://{HOST if host in ANY_HOST else host}:{port}"}
    return {}


def _lacks_controller(listeners: list[str], overrides: Mapping[str, str]) -> bool:
    """Return whether to add a controller listener. A test that gives both its listeners and its quorum must name it itself."""
    if "listeners" in overrides and overrides.keys() & {"process.roles", "controller.listener.names", VOTERS}:
        return False
    return not any(listener.upper().startswith("CONTROLLER://") for listener in listeners)
