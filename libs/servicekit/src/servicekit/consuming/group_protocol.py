"""Which protocol the consumer of a group speaks: that of KIP-848 if project and cluster allow it, and otherwise the classic one.

The operator's choice counts: `group.protocol`, or a setting that only the classic protocol has. While no broker answers the
consumer is a classic one, and the cluster is asked again once it has joined. Offsets belong to the group, whatever its members
speak (docs/adr/0069).
"""

import logging
import threading
import time
from collections.abc import Iterable, Mapping
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message
from tinykraft_wire.client.offers import offers_consumer_groups
from tinykraft_wire.client.security import ClientSecurity, SecurityError

from servicekit.runtime.project import prefers_consumer_protocol

log = logging.getLogger(__name__)
SETTING, CLASSIC, CONSUMER = "group.protocol", "classic", "consumer"
CLASSIC_SESSION_TIMEOUT_MS = 6000
# Under the consumer protocol the brokers decide these, and librdkafka refuses them.
CLASSIC_SETTINGS: dict[str, str | int] = {
    "partition.assignment.strategy": "cooperative-sticky",
    "session.timeout.ms": CLASSIC_SESSION_TIMEOUT_MS,
    "heartbeat.interval.ms": CLASSIC_SESSION_TIMEOUT_MS // 3,
}
# A worker that is stopped waits this long at most.
ASK_SECONDS = 2.0
ASK_AGAIN_SECONDS = 60.0
# Each try costs the group a rebalance.
REFUSALS_MAX = 2
# A broker that creates a topic because it was asked about it needs a moment.
CREATE_SECONDS = 1.0


class GroupProtocol:
    """The choice for each consumer that one `GroupConsumer` makes, one after another."""

    def __init__(self, group: str) -> None:
        self.name = CLASSIC
        self._group = group
        self._given: Mapping[str, Any] = {}
        self._has_joined = self._was_refused = self._knows_topics = False
        self._refusals = 0
        # None when the choice is final.
        self._ask_at: float | None = None

    def choose(self, given: Mapping[str, Any]) -> dict[str, str | int]:
        """The settings of the protocol, for a new consumer that has these others."""
        self._given, self._has_joined, self._knows_topics, self._ask_at = given, False, False, None
        if SETTING in given:
            self.name = str(given[SETTING]).lower()
        elif given.keys() & CLASSIC_SETTINGS.keys() or not prefers_consumer_protocol():
            self.name = CLASSIC
        elif self._was_refused:
            self.name, self._refusals = CLASSIC, self._refusals + 1
            # Apache Kafka converts no group with a member such as our classic one, and a killed one is gone by then.
            self._ask_at = time.monotonic() + ASK_AGAIN_SECONDS if self._refusals < REFUSALS_MAX else None
        else:
            self.name = CONSUMER if self._ask(again_seconds=0.0) else CLASSIC
        self._was_refused = False
        log.info("joining %s with %s=%s", self._group, SETTING, self.name)
        return {SETTING: self.name, **(CLASSIC_SETTINGS if self.name == CLASSIC else {})}

    def assigned(self) -> None:
        self._has_joined = True

    def is_joining(self) -> bool:
        """Whether the consumer is known to be no member yet. Under KIP-848, librdkafka reports no empty first assignment."""
        return self.name == CLASSIC and not self._has_joined

    def revoked(self) -> None:
        """Perhaps because a topic was deleted."""
        self._knows_topics = False

    def check_fatal(self, messages: Iterable[Message]) -> None:
        """KafkaException for an error that ends the consumer; librdkafka tells it only once.

        One that was refused is followed by a classic one: brokers may have the protocol turned off, or not convert a group.
        """
        for message in messages:
            if (error := message.error()) is not None and error.code() == KafkaError._FATAL:
                self._was_refused = self.name == CONSUMER and not self._has_joined
                raise KafkaException(error)

    def check_topics(self, consumer: Consumer, unassigned: Iterable[str], stop: threading.Event) -> None:
        """KafkaException for a missing topic. Only a classic consumer tells that by itself, and has the broker create it."""
        if self.name == CONSUMER and not self._knows_topics:
            self._knows_topics = True
            for topic in sorted(unassigned):
                if _is_missing(consumer, topic) and not stop.wait(CREATE_SECONDS) and _is_missing(consumer, topic):
                    raise KafkaException(KafkaError(KafkaError.UNKNOWN_TOPIC_OR_PART, f"Subscribed topic not available: {topic}"))

    def is_outdated(self) -> bool:
        """Whether the cluster, which did not answer or refused before, offers the consumer protocol."""
        is_due = self._has_joined and self._ask_at is not None and time.monotonic() >= self._ask_at
        return is_due and self._ask(ASK_AGAIN_SECONDS)

    def _ask(self, again_seconds: float) -> bool:
        try:
            security = ClientSecurity.of({name: str(value) for name, value in self._given.items()})
        except SecurityError:
            return False  # a login that only librdkafka has
        offers = offers_consumer_groups(self._given["bootstrap.servers"], security, ASK_SECONDS)
        self._ask_at = time.monotonic() + again_seconds if offers is None else None
        return bool(offers)


def _is_missing(consumer: Consumer, topic: str) -> bool:
    """False when no broker answers."""
    try:
        error = consumer.list_topics(topic, timeout=ASK_SECONDS / 2).topics[topic].error
    except KafkaException:
        return False
    return error is not None and error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART
