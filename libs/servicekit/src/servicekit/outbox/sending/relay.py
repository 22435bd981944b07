"""The relay polls the outbox table, sends unsent rows to Kafka, oldest first, and marks those that were acknowledged.

Delivery is at least once: an event can be sent more than once, but is never lost. These rules make it so:

- The relay selects rows that are *unsent*, never rows with an id above the last one sent. An id is assigned before its
  transaction commits, so a lower id can become visible later.
- Only the holder of the lease sends from an outbox. One that has stalled and lost it can still cause duplicates (`lease`).
- A row is marked as sent only after all in-sync replicas have it (acks=all), and its offset is known.
- A row is recognized by its id and its time of creation, because a failover can give the id to another row (`selection`).
- A row is sent only when all older rows of its topic and key are acknowledged (`delivery`), or when the broker
  would refuse it without them (`pipelining`).
- A row that Kafka refuses blocks only later rows of its topic and key (`refusals`).
- After any other error the producer is discarded with its queue, and the relay starts again at the oldest unsent row.

Rows that hold Celery tasks are handed to Celery instead (`relay_tasks`).
"""

import logging
import math
import threading
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from importlib.util import find_spec
from typing import Any

from confluent_kafka import KafkaException, Producer
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import Error
from tinykraft_wire.client.failover import with_failover

from servicekit.config import kafka_config
from servicekit.config.project import bootstrap_servers, kafka_options, outbox_creates_topics, service_name
from servicekit.outbox import databases, lease
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import client_log
from servicekit.outbox.sending.delivery import Delivery
from servicekit.outbox.sending.failing_topics import FailingTopics
from servicekit.outbox.sending.pipelining import GAPLESS_SETTINGS, Pipelining
from servicekit.outbox.sending.relay_database import RelayDatabase
from servicekit.outbox.sending.relay_pacing import RelayPacing
from servicekit.outbox.sending.relay_positions import RelayPositions
from servicekit.outbox.sending.relay_rows import RelayRows
from servicekit.outbox.sending.relay_tasks import RelayTasks
from servicekit.outbox.sending.relay_watermark import RelayWatermark
from servicekit.runtime import crash_points
from servicekit.runtime.outages import log_failure

log = logging.getLogger(__name__)
# How long a batch waits for its next delivery report, and how long it may still take once the worker is stopping.
FLUSH_SECONDS = 30.0
STOP_FLUSH_SECONDS = 1.0
BACK_OFF_SECONDS = (0.1, 0.5, 1.0, 2.0)
DELIVERY_TIMEOUT_MS = 10_000
# How long a topic may be unknown before it counts as missing. This must be below the delivery timeout, or a missing topic would
# be mistaken for an outage.
MISSING_AFTER_MS = 2000
# Kept short, because the producer notices that a missing topic was created only when it refreshes its metadata.
METADATA_REFRESH_MS = 5000
# How long each batch waits for Celery's broker before the relay goes on with events.
TASK_WAIT_SECONDS = 0.2


def make_producer(overrides: Mapping[str, Any] | None = None) -> Producer:
    """Create an idempotent producer with acks=all, whose delivery timeout is short enough for /readyz to report an outage."""
    config = {
        "bootstrap.servers": bootstrap_servers(),
        "allow.auto.create.topics": outbox_creates_topics(),
        **kafka_options(),
        "client.id": f"{service_name()}-relay",
        "enable.idempotence": True,
        "acks": "all",
        "linger.ms": 1,
        "delivery.timeout.ms": DELIVERY_TIMEOUT_MS,
        "topic.metadata.refresh.interval.ms": METADATA_REFRESH_MS,
        "topic.metadata.propagation.max.ms": MISSING_AFTER_MS,
        "reconnect.backoff.max.ms": 1000,
        "error_cb": lambda error: log.warning("the broker: %s", error.str()),
        # All producers of a topic must put a key into the same partition. This is Java's default, but not librdkafka's.
        "partitioner": "murmur2_random",
        **kafka_config.for_producer(),
        **(overrides or {}),
    }
    return Producer(with_failover(client_log.with_logger(config)))


class Relay:
    """The component of a worker that sends the outbox of the database `using` (or the main one) while it holds the lease."""

    name = "relay"

    def __init__(self, producer_factory: Callable[[], Any] = make_producer, using: str | None = None) -> None:
        self._producer_factory = producer_factory
        self._producer: Any = None
        self._alias = using or databases.main()
        self._holder = uuid.uuid4()
        self._database = RelayDatabase(self._alias)
        self._rows = RelayRows(self._alias)
        self._tasks = RelayTasks(self._rows)
        self._positions = RelayPositions()
        # The settings of a caller's own producer are unknown, so it sends a key's rows one at a time.
        gapless_factory = partial(make_producer, GAPLESS_SETTINGS) if producer_factory is make_producer else None
        self._pipelining = Pipelining(gapless_factory, self._positions)
        self._watermark = RelayWatermark(self._alias)
        self._failing_topics = FailingTopics()
        self._problem: str | None = None
        self._failures = 0  # The number of batches in a row that have failed.
        self._is_idle = False  # Whether the last round held the lease and found the outbox empty.
        self._stop = threading.Event()

    def run(self, stop: threading.Event) -> None:
        """Send batches until `stop` is set, and then release the lease."""
        self._stop = stop
        pacing = RelayPacing(stop)
        while not stop.is_set():
            count = self._run_once(stop)
            self._pipelining.close_if_unused()
            pacing.wait(count, is_idle=self._is_idle, has_table=self._database.has_table, is_full=self._rows.is_batch_full)
        pacing.close()
        self._tasks.finish(STOP_FLUSH_SECONDS)
        if self._database.has_table:
            lease.release(self._holder, self._alias)
        self._database.close()

    def _run_once(self, stop: threading.Event) -> int:
        """Send one batch if this relay holds the lease, and return its number of rows. After an error, wait and return 0."""
        self._is_idle = False
        try:
            if not self._database.finds_table() or not lease.hold(self._holder, self._alias):
                self._stand_by()
                return 0
            count = self.drain_once(TASK_WAIT_SECONDS)
            self._watermark.advance_if_due(is_empty=not count and not self._rows.has_refused)
            self._rows.prune_if_due()
        except (Error, DeliveryFailed) as error:
            self._back_off(error, stop)
            return 0
        self._problem, self._failures = None, 0
        self._is_idle = not (count or self._rows.has_refused or self._tasks.is_busy)
        return count

    def drain(self) -> int:
        """Send batches until the outbox is empty, and return the number of rows. It is for tests, where no other relay runs."""
        try:
            return sum(iter(self.drain_once, 0))
        finally:
            lease.release(self._holder, self._alias)

    def drain_once(self, task_wait_seconds: float = 5.0) -> int:
        """Send one batch of unsent rows, mark them as sent or refused, and return how many were read.

        Tasks that take longer than `task_wait_seconds` to be sent are marked by a later call. Raises DeliveryFailed after a
        temporary error, a timeout or the loss of the lease; finished rows are marked nevertheless.
        """
        events, task_rows = self._rows.read_unsent(
            is_sending_tasks=self._tasks.is_busy, are_events_failing=self._failures > 0, failing_topics=self._failing_topics.names
        )
        if not (events or task_rows or self._tasks.is_busy):
            return 0
        crash_points.reach("outbox.before-send")  # A test can have the process killed here.
        self._positions.begin_batch()
        self._tasks.start(task_rows)
        delivery = self._send(events)
        unsent_count = len(events) - len(delivery.acknowledged)
        self._failing_topics.refuse_stuck_rows(events, delivery, self._producer, is_stopping=self._stop.is_set())
        self._tasks.collect(delivery, task_wait_seconds if task_rows else 0)
        self._rows.mark(delivery, self._positions)
        if delivery.errors:
            raise DeliveryFailed(delivery.errors[0], unsent_count) from delivery.cause
        return len(events) + len(task_rows)

    def _send(self, events: Sequence[OutboxEvent]) -> Delivery:
        """Produce the events, and wait until each is acknowledged, has failed, or is blocked by an older one that has failed."""
        if not self._failures and self._pipelining.suits(events):
            return self._pipelining.send(events, self._wait_for)
        delivery = Delivery(None, [])  # An empty delivery, which carries the error if the real one cannot be created.
        try:
            if self._producer is None and events:
                self._producer = self._producer_factory()
            delivery = self._positions.make_delivery(self._producer, events)
            self._wait_for(delivery)
        except (KafkaException, ImproperlyConfigured) as error:
            delivery.errors.append(str(error))
            delivery.cause = error.with_traceback(None)  # A reference cycle would keep the dropped producer alive.
        return delivery

    def _wait_for(self, delivery: Delivery, timeout_seconds: float | None = None) -> None:
        """Drive the delivery to its end. Give up on a timeout, soon after a stop, or when the lease is lost."""
        last_report_at, stop_at = time.monotonic(), math.inf
        self._tasks.schedule_poll()
        while not delivery.is_done():
            if time.monotonic() > min(last_report_at + (timeout_seconds or FLUSH_SECONDS), stop_at):
                delivery.errors.append("no acknowledgement within the time-out")
                break
            if delivery.advance():
                last_report_at = time.monotonic()
            if self._stop.is_set():
                # Records in flight get a moment to be acknowledged. The next relay sends the rest again.
                stop_at = min(stop_at, time.monotonic() + STOP_FLUSH_SECONDS)
            if not lease.hold(self._holder, self._alias):
                # Another relay sends these rows now. Records still in flight from here are duplicates at worst.
                delivery.errors.append("the lease was lost to another relay")
                break
            if not self._stop.is_set():
                self._tasks.poll_if_due()

    def _stand_by(self) -> None:
        """Another relay holds the lease, or this database has no outbox. Neither is a problem."""
        self._tasks.cancel()
        self._rows.forget_refused()
        self._problem, self._failures = None, 0

    def _back_off(self, error: Exception, stop: threading.Event) -> None:
        """Report the error, discard what it may have broken, and wait, longer after each failure in a row."""
        self._problem = str(error)
        log_failure(log, error, "the relay restarts at the oldest unsent event")
        self._drop_producer()
        if isinstance(error, Error):
            self._database.close()
        stop.wait(BACK_OFF_SECONDS[min(self._failures, len(BACK_OFF_SECONDS) - 1)])
        self._failures += 1

    def _drop_producer(self) -> None:
        """Discard the producer and its queue, so that no queued event overtakes the retry of a failed one."""
        producer, self._producer = self._producer, None
        if producer is not None:
            producer.purge()
            producer.flush(0)

    def problem(self) -> str | None:
        """Return why the worker is not ready: there is an outage, or a topic accepts no events at all."""
        return self._problem or self._rows.problem()

    def warning(self) -> str | None:
        """Return what needs an operator although the worker is ready: single refused events, or a missing outbox table."""
        return self._database.warning or self._rows.warning()


class DeliveryFailed(Exception):
    """The broker did not acknowledge an event."""

    def __init__(self, reason: str, count: int) -> None:
        super().__init__(f"{count} events wait: {reason}")


def _has_celery_app() -> bool:
    if find_spec("celery") is None:
        return False
    from servicekit.outbox import celery_apps  # noqa: PLC0415 - a project without tasks need not install Celery

    return celery_apps.of_project() is not None


def make_relay() -> Relay:
    """Create the main database's relay for the worker. Raises ImproperlyConfigured if Kafka's address is needed and missing."""
    # Fail at startup rather than at the first event. A project that only enqueues Celery tasks needs no Kafka.
    if hasattr(settings, "KAFKA_BOOTSTRAP_SERVERS") or not _has_celery_app():
        bootstrap_servers()
    return Relay()
