"""Chooses a consumer's rebalance protocol: "consumer" (KIP-848) if the project and the cluster allow it, or else "classic".

An operator's `group.protocol`, or a setting that only the classic protocol has, wins. If no broker responds, the consumer starts
as a classic one, and asks again once it has joined. Offsets belong to the group, so a change of protocol loses none (ADR 0069).
"""

import logging
import threading
import time
from collections.abc import Iterable, Mapping
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message
from tinykraft_wire.client.offers import offers_consumer_groups
from tinykraft_wire.client.security import ClientSecurity, SecurityError

from servicekit.config.project import prefers_consumer_protocol

log = logging.getLogger(__name__)
SETTING, CLASSIC, CONSUMER = "group.protocol", "classic", "consumer"
CLASSIC_SESSION_TIMEOUT_MS = 6000
# Under the consumer protocol the brokers decide these, and librdkafka refuses them.
CLASSIC_SETTINGS: dict[str, str | int] = {
    "partition.assignment.strategy": "cooperative-sticky",
    "session.timeout.ms": CLASSIC_SESSION_TIMEOUT_MS,
    "heartbeat.interval.ms": CLASSIC_SESSION_TIMEOUT_MS // 3,
}
ASK_SECONDS = 2.0  # The timeout of a request to the cluster. It is short, because a pending request delays the worker's shutdown.
ASK_AGAIN_SECONDS = 60.0
# After this many refused KIP-848 joins the consumer stays classic, because each attempt costs the group a rebalance.
REFUSALS_MAX = 2
CREATE_SECONDS = 1.0  # How long to wait for a topic that the broker creates automatically after a Metadata request.


class JoinRefused(Exception):
    """The brokers have refused a join with KIP-848. librdkafka calls that fatal, but a classic client can still join."""


class GroupProtocol:
    """Chooses the protocol for each of the clients that one `GroupConsumer` creates in the course of its run."""

    def __init__(self, group: str) -> None:
        self.name = CLASSIC
        self._group = group
        self._client_settings: Mapping[str, Any] = {}
        self._has_joined = self._was_refused = self._has_checked_topics = False
        self._refusals = 0
        self._check_at: float | None = None  # When to query the cluster again, or None if the choice is final.

    def choose(self, given: Mapping[str, Any]) -> dict[str, str | int]:
        """Return the protocol's settings for a new client, whose other settings are `given`."""
        self._client_settings = given
        self._has_joined = self._has_checked_topics = False
        self._check_at = None
        if SETTING in given:
            self.name = str(given[SETTING]).lower()
        elif given.keys() & CLASSIC_SETTINGS.keys() or not prefers_consumer_protocol():
            self.name = CLASSIC
        elif self._was_refused:
            self.name = CLASSIC
            self._refusals += 1
            # Apache Kafka refuses a KIP-848 join while the group has a classic member with CLASSIC_SETTINGS. That member may be
            # a killed worker, so try KIP-848 again after its session has expired.
            self._check_at = time.monotonic() + ASK_AGAIN_SECONDS if self._refusals < REFUSALS_MAX else None
        else:
            self.name = CONSUMER if self._cluster_offers_kip848(again_seconds=0.0) else CLASSIC
        self._was_refused = False
        log.info("joining %s with %s=%s", self._group, SETTING, self.name)
        return {SETTING: self.name, **(CLASSIC_SETTINGS if self.name == CLASSIC else {})}

    def assigned(self) -> None:  # Called from the rebalance callback, as is `revoked`.
        self._has_joined = True

    def is_joining(self) -> bool:
        """Return whether a classic consumer has yet to join. Under KIP-848 we cannot tell: empty assignments have no callback."""
        return self.name == CLASSIC and not self._has_joined

    def revoked(self) -> None:
        """Have the topics checked again, because partitions are also revoked when their topic is deleted."""
        self._has_checked_topics = False

    def check_fatal(self, messages: Iterable[Message]) -> None:
        """Raise KafkaException for a fatal error among the messages, which librdkafka reports only once.

        Brokers may have KIP-848 off, or refuse it for this group. So if the first join with it fails, this raises JoinRefused,
        and the next client is classic.
        """
        for message in messages:
            if (error := message.error()) is not None and error.code() == KafkaError._FATAL:
                self._was_refused = self.name == CONSUMER and not self._has_joined
                raise JoinRefused(error) if self._was_refused else KafkaException(error)

    def check_topics(self, consumer: Consumer, unassigned: Iterable[str], stop: threading.Event) -> None:
        """Raise KafkaException if a topic is missing. Unlike a classic consumer, one of KIP-848 does not report that itself."""
        if self.name == CONSUMER and not self._has_checked_topics:
            self._has_checked_topics = True
            for topic in sorted(unassigned):
                # The first request may make the broker create the topic, so wait and ask again.
                if _is_missing(consumer, topic) and not stop.wait(CREATE_SECONDS) and _is_missing(consumer, topic):
                    raise KafkaException(KafkaError(KafkaError.UNKNOWN_TOPIC_OR_PART, f"Subscribed topic not available: {topic}"))

    def is_outdated(self) -> bool:
        """Return whether a consumer that fell back to the classic protocol should rejoin, as the cluster now offers KIP-848."""
        is_due = self._has_joined and self._check_at is not None and time.monotonic() >= self._check_at
        return is_due and self._cluster_offers_kip848(ASK_AGAIN_SECONDS)

    def _cluster_offers_kip848(self, again_seconds: float) -> bool:
        """Ask the cluster. If no broker responds, return False, and let `is_outdated` ask again after `again_seconds`."""
        try:
            security = ClientSecurity.of({name: str(value) for name, value in self._client_settings.items()})
        except SecurityError:
            return False  # The query uses our own Kafka client, which lacks this kind of login, so stay classic.
        offers = offers_consumer_groups(self._client_settings["bootstrap.servers"], security, ASK_SECONDS)
        self._check_at = time.monotonic() + again_seconds if offers is None else None
        return bool(offers)


def _is_missing(consumer: Consumer, topic: str) -> bool:
    """Return whether the cluster says that the topic does not exist. Without a response, return False."""
    try:
        error = consumer.list_topics(topic, timeout=ASK_SECONDS / 2).topics[topic].error
    except KafkaException:
        return False
    return error is not None and error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART
