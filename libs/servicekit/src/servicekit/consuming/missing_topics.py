"""Lets a consumer read the topics that exist while others are missing, and subscribe to those when they appear."""

import logging
import threading
import time
from collections.abc import Sequence
from contextlib import suppress

from confluent_kafka import Consumer, KafkaError, KafkaException, Message

from servicekit.consuming.group_protocol import CREATE_SECONDS
from servicekit.consuming.subscriptions import is_pattern
from servicekit.consuming.topics import TIMEOUT_SECONDS, Topics

log = logging.getLogger(__name__)
# How often the cluster is asked about missing topics. librdkafka would notice a new topic only after five minutes.
INTERVAL_SECONDS = 2.0


class MissingTopics:
    """Tracks which of a consumer's topics do not exist. It uses an admin client, whose requests do not wait behind a Fetch."""

    def __init__(self, cluster: Topics, wanted: Sequence[str]) -> None:
        self._cluster, self._wanted = cluster, wanted
        self._missing: list[str] = []
        self._asked_at = 0.0

    def existing(self) -> list[str]:
        """Return the names to subscribe to. Regular expressions are always among them."""
        return [name for name in self._wanted if name not in self._missing]

    def warning(self) -> str | None:
        """Describe the missing topics for /readyz. Any thread may call this."""
        remedy = "create it, or correct the name in @handles; it is read as soon as it exists"
        return "; ".join(f"the topic {name} does not exist: {remedy}" for name in self._missing) or None

    def find(self, consumer: Consumer, stop: threading.Event) -> None:
        """Find the missing topics before a new consumer subscribes. The broker creates them if it and the client allow that."""
        missing = self._missing_among([name for name in self._wanted if not is_pattern(name)]) or []
        for name in missing:
            # Trigger auto-creation: this request carries the consumer's allow.auto.create.topics, but subscribing may not.
            with suppress(KafkaException):
                consumer.list_topics(name, timeout=0 if stop.is_set() else TIMEOUT_SECONDS)
        # Creation takes a moment, so wait and ask once more. If that last request fails (None), the first result stands.
        if missing and self._missing_among(missing) and not stop.wait(CREATE_SECONDS):
            still_missing = self._missing_among(missing)
            self._missing = missing if still_missing is None else still_missing
        else:
            self._missing = []
        if warning := self.warning():
            log.warning("%s", warning)

    def have_appeared(self) -> bool:
        """Return whether a missing topic has been created. This queries the cluster at most once in INTERVAL_SECONDS."""
        if not self._missing or time.monotonic() - self._asked_at < INTERVAL_SECONDS:
            return False
        still_missing = self._missing_among(self._missing)
        if still_missing is None or still_missing == self._missing:
            return False
        log.info("the topic %s exists now", ", ".join(name for name in self._missing if name not in still_missing))
        self._missing = still_missing
        return True

    def _missing_among(self, names: Sequence[str]) -> list[str] | None:
        """Return the names that are missing, or None if the request fails. The consumer reports outages and missing ACLs."""
        try:
            existing_topics = self._cluster.describe(names) if names else {}
        except KafkaException as error:
            log.debug("the topics were not checked: %s", error)
            return None
        finally:
            self._asked_at = time.monotonic()
        return [name for name in names if name not in existing_topics]


def without_unmatched_patterns(messages: Sequence[Message]) -> list[Message]:
    """Drop the errors about regular expressions that match no topic yet. librdkafka keeps watching for a match."""
    other_messages = []
    for message in messages:
        error = message.error()
        if error is not None and error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART and is_pattern(message.topic() or ""):
            log.warning("no topic matches %s yet", message.topic())
        else:
            other_messages.append(message)
    return other_messages
