"""Tells a topic that keeps failing from an outage of the whole cluster, for the relay (the loop that sends an outbox to Kafka).

The rows of such a topic count as refused (`refusals`). Otherwise they would stay the oldest unsent rows and fill every batch
(head-of-line blocking).
"""

import time
from collections.abc import Sequence
from typing import Any

from confluent_kafka import KafkaException

from servicekit.outbox import refusals
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.delivery import Delivery

# Longer than a leader election. A topic that fails for this long has a problem of its own, and its rows count as refused.
FAILING_SECONDS = 20.0
METADATA_TIMEOUT_SECONDS = 2.0


class FailingTopics:
    """Remembers since when the deliveries to each topic have been failing with errors that are usually temporary."""

    def __init__(self) -> None:
        self._failing_since: dict[str, float] = {}

    @property
    def names(self) -> list[str]:
        """The topics for which the last delivery has failed."""
        return list(self._failing_since)

    def refuse_stuck_rows(self, events: Sequence[OutboxEvent], delivery: Delivery, producer: Any, *, is_stopping: bool) -> None:
        """Add the rows of topics that keep failing to `delivery.refused`, unless the cluster is down or the relay is stopping."""
        now = time.monotonic()
        for topic in {row.topic for row in events} - {row.topic for row in delivery.failed}:  # These topics work (again).
            self._failing_since.pop(topic, None)
        stuck_rows = [row for row in delivery.failed if now - self._failing_since.setdefault(row.topic, now) > FAILING_SECONDS]
        if stuck_rows and not is_stopping and (delivery.acknowledged or _is_cluster_up(producer)):
            delivery.refused |= dict.fromkeys(stuck_rows, refusals.NOT_ACKNOWLEDGED)


def _is_cluster_up(producer: Any) -> bool:
    try:
        producer.list_topics(timeout=METADATA_TIMEOUT_SECONDS)
    except KafkaException:
        return False
    return True
