"""Keeps the user's own board and other projects away from the tests: their environment variables, and the data directory."""

import os
import secrets
import tempfile
from pathlib import Path

from board_cli.services import SERVICES

# Variables that begin like this configure a board, a broker, their libraries or pytest, so they would change the tests.
REMOVED_PREFIXES = (
    "ALLOWED_HOSTS",
    "AWS_",
    "BOARD_",
    "BROKER_",
    "CELERY_",
    "CLUSTER_ID",
    "COMPOSE_",
    "CONSUMER_",
    "DATABASE_URL",
    "DJANGO_",
    "INBOX_",
    "KAFKA_",
    "LOG_LEVEL",
    "OTEL_",
    "OUTBOX_",
    "PYTEST_",
    "READING_CHECKS",
    "TINYKRAFT_",
    "TOKEN_",
    "VALKEY_",
    *(f"{service.variable}_" for service in SERVICES.values()),
)

# The exceptions are the settings of the tests themselves. A new one needs no entry if it begins with BOARD_TEST_.
KEPT_PREFIXES = (
    "BOARD_BROWSER",
    "BOARD_CHAOS_FAULTS",
    "BOARD_E2E_",
    "BOARD_FRESH_SEEDS",
    "BOARD_MAIL_ARCHIVES",
    "BOARD_MIGRATIONS",
    "BOARD_MODEL_STEPS",
    "BOARD_NEWER_PYTHON",
    "BOARD_OUTBOX_KAFKA",
    "BOARD_REQUIRE_ALL",
    "BOARD_SEED",
    "BOARD_SYSTEM_BROKER",
    "BOARD_TEST_",
    "BOARD_VENV",
    "BOARD_WINDOWS_PYTHON",
    "BOARD_YEAR_",
    "KAFKA_PEER_LIBS",
    "TINYKRAFT_COMPILED",
)


def reaches_tests(variable: str) -> bool:
    return variable.startswith(KEPT_PREFIXES) or not variable.startswith(REMOVED_PREFIXES)


def isolated_environment() -> dict[str, str]:
    """Return the variables of this process that the tests may see, and a default data directory that does not exist."""
    variables = {name: value for name, value in os.environ.items() if reaches_tests(name)}
    # Without this variable, a command that a test starts without --data would use the checkout's own data directory.
    variables["BOARD_DATA"] = str(Path(tempfile.gettempdir(), f"board-tests-{secrets.token_hex(8)}", "data"))
    return variables
