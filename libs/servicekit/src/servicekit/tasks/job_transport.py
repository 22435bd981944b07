"""kombu's transport for Kafka, which skips records that are not jobs.

kombu parses each record without a guard, and commits only what was acknowledged: one stray record would end the worker at every
start.
"""

import logging
from collections.abc import Callable
from queue import Empty
from typing import Any

from confluent_kafka import KafkaException
from kombu.transport import confluentkafka

log = logging.getLogger("servicekit.job_transport")


class Channel(confluentkafka.Channel):
    def _get_and_deliver(self, queue: str, callback: Callable[[dict[str, Any], str], None]) -> None:
        """Both steps are guarded: Celery's own parsing follows kombu's. A job's failure does not come this far."""
        try:
            super()._get_and_deliver(queue, callback)  # type: ignore[no-untyped-call]
        except (Empty, KafkaException):
            raise
        except Exception as error:  # noqa: BLE001 - a record of another shape can cause any
            log.warning("a record in %s is not a job and is skipped: %.200r", queue, error)
            # Unacknowledged, it would keep the worker's only place for a message.
            self.qos._not_yet_acked.clear()
            self._get_consumer(queue).commit()  # type: ignore[no-untyped-call]


class Transport(confluentkafka.Transport):
    Channel = Channel
