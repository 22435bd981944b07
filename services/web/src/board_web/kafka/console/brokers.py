"""Sends a console page's requests to the Kafka brokers, for what the periodic cluster snapshots lack: records, configs, sizes.

The requests run in the page's thread, and each round of them times out after TIMEOUT_SECONDS. If a broker does not respond, only
its part of the page is missing.
"""

import asyncio
import logging
from collections.abc import Awaitable, Iterable
from typing import TypeVar

from django.conf import settings
from servicekit.config.kafka_config import client_file
from tinykraft_cluster.conversation import NoResponse, Query, ask_once
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.client.client_file import ClientFileError
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity

from board_web.kafka.console.backend import backend

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 2.0
T = TypeVar("T")


class ReadDenied(Exception):
    """The Kafka user of `./board console` may describe a topic, but not read it."""


def security() -> ClientSecurity:
    """Return the TLS and SASL settings of the file BOARD_KAFKA_CONFIG, or PLAINTEXT if this client cannot use them."""
    if settings.CONSOLE_SECURITY is not None:
        return settings.CONSOLE_SECURITY
    try:
        return file.security if (file := client_file()) else PLAINTEXT
    except ClientFileError as error:
        log.warning("the console cannot log in: %s", error)
        return PLAINTEXT  # Secured brokers then refuse the console, which stays empty.


def ask_leader(cluster: Cluster, partition: Partition, question: Query[T]) -> T | None:
    """Send a request to the partition's leader. Return None if there is no leader or it does not respond."""
    return None if partition.leader is None else ask_each(cluster, [(partition.leader, question)])[0]


def ask_each(cluster: Cluster, questions: Iterable[tuple[int, Query[T]]]) -> list[T | None]:
    """Send each request to the broker with the paired id, concurrently. A missing response is None in the result."""

    async def ask_all() -> list[T | None]:
        return await asyncio.gather(*(_ask_or_none(cluster, node_id, request) for node_id, request in questions))

    return asyncio.run(ask_all())


async def _ask_or_none(cluster: Cluster, node_id: int, request: Query[T]) -> T | None:
    broker = cluster.brokers.get(node_id)
    # A broker that hung in the last snapshot would cost the page another timeout.
    if broker is None or broker.hangs:
        return None
    response: Awaitable[T] = ask_once((broker.host, broker.port), request, backend().timeout_seconds, security())
    try:
        return await response
    except NoResponse as error:
        backend().handle_failed_request(error)
        return None
