"""A consumer's membership in its group: the client's settings, the group protocol, and the topics to which it subscribes."""

import logging
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from confluent_kafka import Consumer, Message, TopicPartition
from tinykraft_wire.client import failover
from tinykraft_wire.client.closing import close_consumer

from servicekit.config import debug_mode, kafka_config
from servicekit.config.project import fetch_wait_ms, kafka_options
from servicekit.consuming.assignment import Assignment
from servicekit.consuming.broker_list import BrokerList
from servicekit.consuming.group_protocol import GroupProtocol
from servicekit.consuming.missing_topics import MissingTopics, without_unmatched_patterns
from servicekit.consuming.topics import Topics

log = logging.getLogger(__name__)
DEBUG_POLL_INTERVAL_MS = 3_600_000


class Membership:
    """Joins `group` with one client after another, and passes each rebalance on to `assignment`.

    `overrides` are settings of librdkafka. Without `needs_all_topics`, it subscribes to those of `topics` that exist.
    """

    def __init__(
        self,
        bootstrap_servers: str,
        group: str,
        topics: Sequence[str],
        assignment: Assignment,
        overrides: Mapping[str, Any],
        *,
        needs_all_topics: bool,
    ) -> None:
        self._bootstrap_servers, self._group, self._topics = bootstrap_servers, group, list(topics)
        self._assignment, self._overrides = assignment, overrides
        self._protocol = GroupProtocol(group)
        self._missing = None if needs_all_topics else MissingTopics(Topics(bootstrap_servers, group), self._topics)
        self._subscribed = self._topics
        self._brokers = BrokerList({})

    @contextmanager
    def join(self, stop: threading.Event, client_id: str, callbacks: Mapping[str, Any]) -> Iterator[Consumer]:
        """Yield a new client that has subscribed to the topics. It leaves the group when the block ends."""
        settings = self._client_settings(client_id, callbacks)
        self._brokers = BrokerList(settings)
        consumer = Consumer(failover.with_failover(settings | self._brokers.settings()))
        self._assignment.reset()
        try:
            if self._missing is not None:
                self._missing.find(consumer, stop)
            self._subscribe(consumer)
            yield consumer
        finally:
            close_consumer(consumer, is_static="group.instance.id" in settings)

    def _client_settings(self, client_id: str, callbacks: Mapping[str, Any]) -> dict[str, Any]:
        options = {"bootstrap.servers": self._bootstrap_servers, **kafka_options()}
        overrides = {**self._overrides, **kafka_config.for_consumer()}
        settings = {
            **options,
            "group.id": self._group,
            "client.id": client_id,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            **self._protocol.choose(options | overrides),
            "fetch.wait.max.ms": fetch_wait_ms(),
            "reconnect.backoff.max.ms": 1000,
            **callbacks,
            **overrides,
            # Reading resumes at the last record that was read. If retention has deleted it, `latest` would skip all that follow.
            "auto.offset.reset": "earliest",
        }
        if debug_mode.is_on():  # A consumer that stands at a breakpoint keeps its partitions.
            settings.setdefault("max.poll.interval.ms", DEBUG_POLL_INTERVAL_MS)
        return settings

    def _subscribe(self, consumer: Consumer) -> None:
        self._subscribed = self._topics if self._missing is None else self._missing.existing()
        if self._subscribed:
            consumer.subscribe(self._subscribed, on_assign=self._on_assign, on_revoke=self._on_revoke, on_lost=self._on_lost)

    def _on_assign(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self._protocol.assigned()
        self._assignment.on_assign(consumer, partitions)

    def _on_revoke(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self._protocol.revoked()
        self._assignment.on_revoke(consumer, partitions)

    def _on_lost(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self._protocol.revoked()
        self._assignment.on_lost(consumer, partitions)

    def should_rejoin(self) -> bool:
        """Return whether a new client should join, because this one has no brokers, or the cluster offers a better protocol."""
        if self._brokers.is_empty:
            log.warning("joining again with a new client, because this one has forgotten all brokers")
            return True
        return self._protocol.is_outdated()

    def is_joining(self) -> bool:
        return bool(self._subscribed) and self._protocol.is_joining()

    def check_topics(self, consumer: Consumer, stop: threading.Event) -> None:
        """Subscribe to missing topics that have appeared. Raises KafkaException if a topic of the subscription is gone."""
        if self._missing is not None and self._missing.have_appeared():
            self._subscribe(consumer)
        assigned = {topic for topic, _ in self._assignment.positions}
        self._protocol.check_topics(consumer, set(self._subscribed) - assigned, stop)

    def check_messages(self, messages: list[Message]) -> list[Message]:
        """Return a poll's messages without harmless errors about the subscription. Raises a fatal one; see `check_fatal`."""
        self._protocol.check_fatal(messages)
        return messages if self._missing is None else without_unmatched_patterns(messages)

    def warning(self) -> str | None:
        """Describe the missing topics for /readyz. Any thread may call this."""
        return self._missing.warning() if self._missing is not None else None
