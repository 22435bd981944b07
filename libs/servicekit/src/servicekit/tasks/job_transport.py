"""A subclass of kombu's Kafka transport that loses no task silently. It is the fallback for clusters without share groups.

kombu ignores its producer's delivery reports, so a task that no broker has stored would count as sent. It also does not catch
parsing errors and commits only acknowledged records, so one bad record would crash every worker.
"""

import logging
from collections.abc import Callable
from queue import Empty
from typing import Any

from confluent_kafka import KafkaException
from kombu.transport import confluentkafka
from kombu.utils.json import dumps
from tinykraft_wire.client.closing import close_consumer
from tinykraft_wire.client.delivery_reports import produce_and_wait

log = logging.getLogger(__name__)


class Channel(confluentkafka.Channel):
    def _put(self, queue: str, message: dict[str, Any], **_: Any) -> None:
        """Send a task, and raise KafkaException unless it is stored."""
        topic = self.sanitize_queue_name(queue)  # type: ignore[no-untyped-call]
        producer = self._get_producer(topic)  # type: ignore[no-untyped-call]
        try:
            produce_and_wait(producer, topic, value=dumps(message).encode())  # type: ignore[no-untyped-call]
        except KafkaException:
            self._kafka_producers.pop(topic, None)  # After a fatal error it would refuse every task.
            raise

    def _get_and_deliver(self, queue: str, callback: Callable[[dict[str, Any], str], None]) -> None:
        """Catch the parsing errors of both kombu and Celery. The exceptions of a task itself do not propagate this far."""
        try:
            super()._get_and_deliver(queue, callback)  # type: ignore[no-untyped-call]
        except (Empty, KafkaException):
            raise
        except Exception as error:  # noqa: BLE001 - a record of another shape can cause any
            log.warning("a record in %s is not a job and is skipped: %.200r", queue, error)
            # An unacknowledged record would occupy the worker's only prefetch slot.
            self.qos._not_yet_acked.clear()
            self._get_consumer(queue).commit()  # type: ignore[no-untyped-call]

    def close(self) -> None:
        while self._kafka_consumers:
            _queue, consumer = self._kafka_consumers.popitem()
            close_consumer(consumer)
        super().close()  # type: ignore[no-untyped-call]


class Transport(confluentkafka.Transport):
    Channel = Channel
