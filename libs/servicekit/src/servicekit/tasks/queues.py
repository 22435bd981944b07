"""The names of a service's Celery queue and its Kafka topics, and the broker URL and options for reaching it.

The transport `tinykraft_celery` keeps a queue in several topics, which workers read in a share group (Kafka's queues, KIP-932).
"""

from typing import Any

from django.conf import settings
from tinykraft_celery.admin import can_create
from tinykraft_celery.errors import Unavailable
from tinykraft_celery.options import Options
from tinykraft_celery.topics import QueueTopics
from tinykraft_wire.client.client_file import ClientFileError
from tinykraft_wire.client.exchange import ConnectionFailed
from tinykraft_wire.client.offers import offers_share_groups
from tinykraft_wire.client.rights import missing_rights
from tinykraft_wire.client.security import PLAINTEXT

from servicekit.config.kafka_config import client_file
from servicekit.config.project import bootstrap_servers, fetch_wait_ms, kafka_options
from servicekit.worker.kafka_access import to_consume, to_produce

NAMESPACE = "board"  # The first part of the names of the transport's topics and share groups.
ASK_SECONDS = 3.0  # the timeout for asking the brokers whether they offer share groups
# The send timeout outlasts a hanging broker: the transport's retries within it are idempotent, but a new send could duplicate.
SEND_SECONDS = 20


def queue() -> str:
    """Return the queue's name: QUEUE, or SERVICE-jobs. Without share groups it also names the topic and the consumer group."""
    return getattr(settings, "QUEUE", "") or f"{settings.SERVICE.replace('_', '-')}-jobs"


def group() -> str:
    return topics()[0]  # the queue's share group is named like its first topic


def topics() -> list[str]:
    """Return the queue's topics, for waiting, delayed and dead tasks."""
    return [topic.name for topic in QueueTopics.of(Options((), NAMESPACE), queue()).always]  # the names need no broker addresses


def url() -> str:
    return f"tinykraft://{bootstrap_servers()}/{NAMESPACE}"


def options() -> dict[str, Any]:
    """Celery's `broker_transport_options`. Raises ImproperlyConfigured if BOARD_KAFKA_CONFIG is invalid."""
    idle_wait = max(fetch_wait_ms() / 1000, Options.idle_wait)  # how long an idle worker's fetch waits, in seconds
    # Priorities and stored bindings are off, because they need more topics than the three that the service's ACLs allow.
    only_three_topics = {"priorities": False, "bindings": False}
    return {"idle_wait": idle_wait, "send_timeout": SEND_SECONDS, **only_three_topics, "client_file": client_file()}


def has_share_groups() -> bool | None:
    """Whether the cluster offers share groups (Kafka's queues), and lets this client use its queue; None when no broker responds.

    Raises ImproperlyConfigured if the settings for Kafka are invalid.
    """
    file = client_file()
    try:
        security = file.security if file else PLAINTEXT
    except ClientFileError:
        return False  # the transport is not built on librdkafka, and lacks this SASL mechanism
    if file is None and "security.protocol" in kafka_options():
        return False  # the transport cannot log in, because only librdkafka reads KAFKA_OPTIONS
    is_offered = offers_share_groups(bootstrap_servers(), security, ASK_SECONDS)
    if not is_offered or file is None:  # ACLs are checked only with a client properties file (BOARD_KAFKA_CONFIG)
        return is_offered
    rights = [*to_consume(group(), topics()), *(right for topic in topics() for right in to_produce(topic))]
    try:
        is_set_up = can_create(Options.parse(url(), {"client_file": file}), queue())  # tries to create the queue's topics
        return is_set_up and not missing_rights(bootstrap_servers(), security, rights)
    except (ConnectionFailed, Unavailable):
        return None
