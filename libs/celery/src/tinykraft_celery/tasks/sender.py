"""Sends a Celery task to the topic of its queue and priority level, or to the queue's delayed topic if it is not due yet."""

import time
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from tinykraft_wire.protocol.types import UUID

from tinykraft_celery.errors import TaskTooLarge, TransportError
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.kafka.retention import lift_default_retention
from tinykraft_celery.link import within
from tinykraft_celery.tasks import records
from tinykraft_celery.topics import QueueTopics

DELAY_MIN_S = 1.0  # A task that is due sooner waits in the worker.
RETENTION_TIMEOUT_S = 2.0


class Sender:
    """Chooses the topic of each task and writes it there. It is thread-safe."""

    def __init__(self, producer: Producer) -> None:
        self._producer, self._options = producer, producer.cluster.options
        self._topics: dict[str, QueueTopics] = {}
        self._announced: set[UUID] = set()  # The ids of the topics of priority levels.
        self._checked: set[tuple[str, int]] = set()  # The queues and levels whose retention was looked at.

    def send(self, queue: str, value: bytes, headers: Mapping[str, Any], priority: int) -> None:
        """Send a task. `value` is kombu's envelope, and `headers` are Celery's headers from that envelope."""
        topics = self._topics.get(queue) or self._topics.setdefault(queue, QueueTopics.of(self._options, queue))
        level = topics.level_of(priority)
        self._announce(topics, level)
        self._write(topics, level, value, headers)
        self._announce(topics, level)  # Only the write may have shown that the cluster has lost the topic and its announcement.
        if (queue, level) not in self._checked:
            self._checked.add((queue, level))
            self._lift_default_retention(topics, level)

    def _lift_default_retention(self, topics: QueueTopics, level: int) -> None:
        """Protect the tasks of a queue that may have no worker. A failure is ignored, because the task is already stored."""
        with suppress(TransportError), within(RETENTION_TIMEOUT_S):
            for topic in (topics.waiting[level], topics.delayed, topics.dead):
                lift_default_retention(self._producer.cluster, topic)

    def _announce(self, topics: QueueTopics, level: int) -> None:
        """On first use, create the level's topic, and announce the level in the delayed topic, which all workers read."""
        cluster = self._producer.cluster
        if level and (topic_id := cluster.persist(lambda: cluster.place(topics.waiting[level])).id) not in self._announced:
            self._producer.send(topics.delayed, [Outgoing(records.level_key(level), b"")])
            self._announced.add(topic_id)

    def _write(self, topics: QueueTopics, level: int, value: bytes, headers: Mapping[str, Any]) -> None:
        due = _time_of(headers.get("eta"))
        if due - time.time() > DELAY_MIN_S:
            record_headers = records.headers(due=int(due * 1000), level=level, retries=headers.get("retries"))
            # A task that is too large for the delayed topic waits for its time in a worker, as it does on Redis.
            with suppress(TaskTooLarge):
                self._producer.send(topics.delayed, [Outgoing(records.new_key(records.TASK), value, record_headers)])
                return
        self._producer.send(topics.waiting[level], [Outgoing(None, value)])

    def check_size(self, value: bytes, from_worker: bool = False) -> None:
        """Raise TaskTooLarge above the limit. Workers have a higher one, since refusing a chain's next step would lose work."""
        limit = self._options.largest_message_bytes if from_worker else self._options.max_task_bytes
        if len(value) > limit:
            option = "max_task_bytes" if limit == self._options.max_task_bytes else "max_worker_bytes"
            raise TaskTooLarge(
                f"the message has {len(value)} bytes when encoded, and {option} is {limit}; "
                "pass a reference in place of the data, or raise that option for senders and workers"
            )


def _time_of(eta: object) -> float:
    """Return an ETA as Unix time, or 0 if there is none. A naive time is UTC, as for Celery's worker, whatever its settings."""
    try:
        moment = eta if isinstance(eta, datetime) else datetime.fromisoformat(str(eta)) if eta else None
        return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp() if moment else 0
    except (ValueError, OverflowError):
        return 0
