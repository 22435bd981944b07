"""Lets a consumer skip records that only repeat what it has already applied (ADR 0049).

A purge erases deleted data by republishing the current state and then deleting the older part of the log. A republished record
that changes nothing has the header `redundant-from`, with the partition's log start offset at that time. As long as the partition
still starts there, every consumer has read the original. Afterwards the record may be the only copy, and is applied.
"""

import logging
from collections.abc import Sequence

from confluent_kafka import KafkaException, Message

from servicekit.consuming.positions import Partition
from servicekit.consuming.records import headers_of
from servicekit.consuming.topics import Topics

log = logging.getLogger(__name__)
HEADER = "redundant-from"


def header_of(message: Message) -> bytes | str | None:
    return dict(headers_of(message)).get(HEADER)


class RedundantRecords:
    """Decides which records one consumer may skip. The setting SKIPS_REDUNDANT_EVENTS turns it on."""

    def __init__(self, bootstrap_servers: str, group: str) -> None:
        self._bootstrap_servers, self._group = bootstrap_servers, group
        self._topics: Topics | None = None  # The client is created when it is needed, because it costs threads and connections.

    def can_skip(self, partition: Partition, position: int, messages: Sequence[Message]) -> bool:
        """Return whether the position may move past `messages`, which all have the same `redundant-from`."""
        end = position + len(messages)
        if [message.offset() for message in messages] != list(range(position, end)):  # The normal path handles gaps.
            return False
        self._topics = self._topics or Topics(self._bootstrap_servers, self._group)
        try:
            # Never cache this: since the last call, the log may have been trimmed and the consumer's store emptied.
            start = self._topics.start(*partition)
        except KafkaException as error:
            log.warning("redundant records are applied, because the start of %s-%d is unknown: %s", *partition, error)
            return False
        return header_of(messages[0]) == b"%d" % start
