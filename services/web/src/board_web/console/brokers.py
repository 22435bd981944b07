"""Requests that a page sends to the brokers, for what no snapshot has: records, settings and sizes.

They run in the request's thread, and a page waits TIMEOUT_SECONDS at most for each round of them. A broker that does not answer
costs its part of the page.
"""

import asyncio
import logging
from collections.abc import Awaitable, Iterable
from typing import TypeVar

from servicekit.runtime.kafka_config import client_file
from tinykraft_cluster.conversation import NoResponse, Query, ask_once
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.client.client_file import ClientFileError
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 2.0
T = TypeVar("T")


def security() -> ClientSecurity:
    """That of BOARD_KAFKA_CONFIG. With a mechanism that only librdkafka has, the console stays empty and the board works."""
    try:
        return file.security if (file := client_file()) else PLAINTEXT
    except ClientFileError as error:
        log.warning("the console cannot log in: %s", error)
        return PLAINTEXT


def ask_leader(cluster: Cluster, partition: Partition, question: Query[T]) -> T | None:
    """None when the partition has no leader, or that does not answer."""
    return None if partition.leader is None else ask_each(cluster, [(partition.leader, question)])[0]


def ask_each(cluster: Cluster, questions: Iterable[tuple[int, Query[T]]]) -> list[T | None]:
    """Each request goes to the broker with this id, all at the same time; None where there is no response."""

    async def ask_all() -> list[T | None]:
        return await asyncio.gather(*(_maybe(cluster, node_id, request) for node_id, request in questions))

    return asyncio.run(ask_all())


async def _maybe(cluster: Cluster, node_id: int, request: Query[T]) -> T | None:
    broker = cluster.brokers.get(node_id)
    # One that hung in the last snapshot would cost the page another timeout.
    if broker is None or broker.hangs:
        return None
    asked: Awaitable[T] = ask_once((broker.host, broker.port), request, TIMEOUT_SECONDS, security())
    try:
        return await asked
    except NoResponse as error:
        log.warning("a part of the page is missing: %s", error)
        return None
