"""Builds the default settings of a test broker: a loopback port, its own directory, no rebalance delay, and Kafka's checks."""

from collections.abc import Mapping
from pathlib import Path

HOST = "127.0.0.1"
# Passes the settings to a broker process, as JSON. A command line would show the passwords to every user of the machine.
SETTINGS_VARIABLE = "TINYKRAFT_TESTING_SETTINGS"
CLIENT_ID = "tinykraft.testing"  # The client id of the requests that this package sends itself.
RECORD_VALIDATION = "log.record.validation.enable"
STRICT_REQUESTS = "request.strict.enable"


def test_settings(directory: Path, port: int, overrides: Mapping[str, str] | None) -> dict[str, str]:
    """Return the settings of a test broker. `port` 0 picks a free one, and `overrides` take precedence."""
    return {
        "listeners": f"PLAINTEXT://{HOST}:{port},CONTROLLER://{HOST}:0",
        "advertised.listeners": f"PLAINTEXT://{HOST}:{port}",
        "log.dirs": str(directory),
        "group.initial.rebalance.delay.ms": "0",
        STRICT_REQUESTS: "true",
    } | dict(overrides or {})
