"""Reads and validates the Django settings of the outbox, the inbox and the worker, and supplies their defaults.

The outbox's relay sends stored events to Kafka, the inbox consumes events, and the worker process runs both. The message board's
services get these settings from `servicekit.settings`. Any other Django project only has to set KAFKA_BOOTSTRAP_SERVERS.
"""

import os
from typing import Any

from django.conf import ENVIRONMENT_VARIABLE, settings
from django.core.exceptions import ImproperlyConfigured

from servicekit.config.kafka_config import client_file

SECONDS_MAX = 86_400  # the upper limit of every duration setting: one day


def service_name() -> str:
    """Return SERVICE, or else the name of the settings' package. It names the source of events and the consumer group.

    Raises ImproperlyConfigured if there is neither.
    """
    found = getattr(settings, "SERVICE", "") or os.environ.get(ENVIRONMENT_VARIABLE, "").partition(".")[0]
    return _needed("SERVICE", found, "a name that is unique among the projects on this Kafka cluster")


def inbox_group() -> str:
    """INBOX_GROUP: the consumer group of the inbox; without it, SERVICE-inbox."""
    return getattr(settings, "INBOX_GROUP", "") or f"{service_name()}-inbox"


def console_has_dead_letters() -> bool:
    """Return whether this is a service of the board, whose dead letters staff replay and drop in the console."""
    return bool(getattr(settings, "CONSOLE_HAS_DEAD_LETTERS", False))


def inbox_retry_delays() -> tuple[float, ...]:
    """INBOX_RETRY_DELAYS: the seconds before each retry of a failed event. Raises ImproperlyConfigured if it is invalid."""
    found = getattr(settings, "INBOX_RETRY_DELAYS", (1, 2, 4, 8, 16, 32))
    if not isinstance(found, list | tuple):
        raise ImproperlyConfigured(f"the setting INBOX_RETRY_DELAYS must be a list of seconds, as [1, 2, 4], found {found!r}")
    return tuple(_seconds("INBOX_RETRY_DELAYS", delay) for delay in found)


def inbox_retry_later_seconds() -> float:
    """INBOX_RETRY_LATER_SECONDS: how long `RetryLater` may postpone one event. Raises ImproperlyConfigured if it is invalid."""
    return _seconds("INBOX_RETRY_LATER_SECONDS", getattr(settings, "INBOX_RETRY_LATER_SECONDS", 3600))


def consumer_stall_seconds() -> float:
    """CONSUMER_STALL_SECONDS: how long a consumer with lag may make no progress. Raises ImproperlyConfigured if it is invalid."""
    # An idle consumer reports its health only once a second.
    return _seconds("CONSUMER_STALL_SECONDS", getattr(settings, "CONSUMER_STALL_SECONDS", 20), smallest=2)


def _seconds(name: str, found: object, smallest: int = 0) -> float:
    if isinstance(found, bool) or not isinstance(found, int | float) or not smallest <= found <= SECONDS_MAX:
        raise ImproperlyConfigured(f"the setting {name} takes seconds from {smallest} to {SECONDS_MAX}, found {found!r}")
    return float(found)


def bootstrap_servers() -> str:
    """Return KAFKA_BOOTSTRAP_SERVERS (a string or a list), or else `bootstrap.servers` of the file BOARD_KAFKA_CONFIG.

    Raises ImproperlyConfigured if there is neither, or if the setting has another type.
    """
    found = getattr(settings, "KAFKA_BOOTSTRAP_SERVERS", "") or ""
    if isinstance(found, list | tuple) and all(isinstance(address, str) for address in found):
        found = ",".join(found)
    if not isinstance(found, str):
        raise ImproperlyConfigured(f'the setting KAFKA_BOOTSTRAP_SERVERS must be "host:port" or a list of them, found {found!r}')
    if not found and (file := client_file()):
        found = file.bootstrap_servers
    return _needed("KAFKA_BOOTSTRAP_SERVERS", found, "host:port, several with commas")


def _needed(name: str, found: str, what: str) -> str:
    if not found:
        raise ImproperlyConfigured(f"the setting {name} is missing: {what}")
    return found


def kafka_options() -> dict[str, Any]:
    """KAFKA_OPTIONS: further librdkafka settings for every client, such as those for TLS and SASL."""
    return dict(getattr(settings, "KAFKA_OPTIONS", {}))


def fetch_wait_ms() -> int:
    """KAFKA_FETCH_WAIT_MS: `fetch.wait.max.ms` of consumers. More saves idle CPU time, and may delay reading after a failover."""
    return int(getattr(settings, "KAFKA_FETCH_WAIT_MS", 500))


def commit_interval_ms() -> int:
    """KAFKA_COMMIT_INTERVAL_MS: how often a busy consumer commits its offsets, which serve only to show its lag."""
    return max(1, int(getattr(settings, "KAFKA_COMMIT_INTERVAL_MS", 2000)))


def prefers_consumer_protocol() -> bool:
    """KAFKA_PREFERS_CONSUMER_PROTOCOL: whether consumers use KIP-848 where the cluster offers it.

    Not by default: the brokers then decide how long a killed worker keeps its partitions, and Kafka's default is 45 s.
    """
    return bool(getattr(settings, "KAFKA_PREFERS_CONSUMER_PROTOCOL", False))


def outbox_creates_topics() -> bool:
    """OUTBOX_CREATES_TOPICS: whether relay and inbox let the broker create a missing topic, with its default settings."""
    return bool(getattr(settings, "OUTBOX_CREATES_TOPICS", True))


def valkey_url() -> str | None:
    """VALKEY_URL: the Valkey through which writers wake the relay. Without it the relay polls the outbox every half second."""
    return getattr(settings, "VALKEY_URL", None)


def has_service_settings() -> bool:
    """Return whether the project's settings build on `servicekit.settings`, as those of the board's services do."""
    return bool(getattr(settings, "SERVICEKIT_SERVICE", False))


def service_setting(name: str) -> Any:
    """Return a setting that only services have, or None. In another project, a setting of that name is not meant for us."""
    return getattr(settings, name, None) if has_service_settings() else None
