"""The relay: sends what the outbox holds, oldest first, and marks what the broker has acknowledged.

Invariants: it reads *unsent* rows, never "newer than the last" (an id is taken before its commit, so a lower one can appear
later); one relay per service, by lease; a row is marked only after the acknowledgement of acks=all, and sent only when all older
rows of its topic and key are acknowledged. A row that Kafka refuses holds back no others than those (`refusals`). After any
other error the producer is discarded with its queue, and the relay starts again at the oldest unsent row: an event can be sent
twice, but is never lost. Rows that are Celery tasks go to the service's queue (`tasks`).
"""

import logging
import math
import threading
import time
import uuid
from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any

from confluent_kafka import KafkaException, Producer
from django.db import Error, close_old_connections, connection, transaction
from django.utils import timezone

from servicekit import crash_points, kafka_config, plain_sql
from servicekit.gathering import Gathering
from servicekit.outbox import ledger, refusals, tasks
from servicekit.outbox.delivery import Delivery
from servicekit.outbox.lease import RENEW_AFTER_MS, hold, release
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.waking import RelayBell, wake_relay
from servicekit.project import bootstrap_servers, kafka_options, outbox_creates_topics, service_name
from servicekit.pruning import Pruning
from servicekit.sqlite_turns import turn

log = logging.getLogger(__name__)
BATCH_ROWS = 500
POLL_SECONDS = 0.5
# When the outbox has been empty for a while and the bell works, the relay wakes only to renew its lease.
IDLE_AFTER_SECONDS, IDLE_POLL_SECONDS = 10.0, RENEW_AFTER_MS / 1000
FLUSH_SECONDS = 30.0
STOP_FLUSH_SECONDS = 1.0
BACK_OFF_SECONDS = (0.1, 0.5, 1.0, 2.0)
# How long sent events and idempotency keys are kept.
KEEP = KEEP_SENT = timedelta(days=1)
DELIVERY_TIMEOUT_MS = 10_000
# How long a topic may be unknown before it counts as missing. Beyond the delivery time-out it would look like an outage.
MISSING_AFTER_MS = 2000
# The producer refuses the events of a missing topic until it has asked again.
METADATA_REFRESH_MS = 5000


def make_producer() -> Producer:
    """An idempotent producer with acks=all; it gives up on a record early enough for the relay to report it."""
    return Producer(
        {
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
            # librdkafka's own partitioner differs from Java's; every producer of these topics must agree.
            "partitioner": "murmur2_random",
            **kafka_config.for_producer(),
        }
    )


class Relay:
    """See the module."""

    name = "relay"

    def __init__(self, producer_factory: Callable[[], Any] = make_producer) -> None:
        self._producer_factory = producer_factory
        self._producer: Any = None
        self._holder = uuid.uuid4()
        self._problem: str | None = None
        self._refused: list[refusals.Refused] = []
        self._failures = 0
        # Since when it has held the lease, and found the outbox empty.
        self._idle_since = math.inf
        self._pruning = Pruning(KEEP, {OutboxEvent: "sent_at", IdempotencyKey: "created_at"})
        self._stop = threading.Event()

    def problem(self) -> str | None:
        """An outage, or topics that take no event at all."""
        return self._problem or _describe([one for one in self._refused if one.error in refusals.OF_TOPIC])

    def warning(self) -> str | None:
        """Single events that are refused, while all others are sent."""
        return _describe([one for one in self._refused if one.error not in refusals.OF_TOPIC])

    def run(self, stop: threading.Event) -> None:
        self._stop = stop
        bell, gathering = RelayBell(), Gathering(BATCH_ROWS)
        threading.Thread(target=_wake_at, args=(stop,), name="relay stop", daemon=True).start()
        while not stop.is_set():
            if count := self._turn(stop):
                stop.wait(gathering.pause_seconds(count))
            else:
                is_idle = time.monotonic() - self._idle_since > IDLE_AFTER_SECONDS
                bell.wait(IDLE_POLL_SECONDS if is_idle and bell.is_reliable else POLL_SECONDS)
        bell.close()
        release(self._holder)
        connection.close()

    def _turn(self, stop: threading.Event) -> int:
        """Send one batch; the number of rows read. Errors are reported, and retried after a pause."""
        idle_since, self._idle_since = min(self._idle_since, time.monotonic()), math.inf
        try:
            close_old_connections()
            if not hold(self._holder):
                # Another relay sends; this one has nothing to do and no problem.
                self._problem, self._refused, self._failures = None, [], 0
                return 0
            count = self.drain_once()
            self._pruning.turn()
        except (KafkaException, Error, DeliveryFailed) as error:
            self._problem = str(error)
            log.warning("the relay restarts at the oldest unsent event: %s", error)
            self._drop_producer()
            stop.wait(BACK_OFF_SECONDS[min(self._failures, len(BACK_OFF_SECONDS) - 1)])
            self._failures += 1
            return 0
        self._problem, self._failures = None, 0
        if not count and not self._refused:
            self._idle_since = idle_since
        return count

    def drain_once(self) -> int:
        """Send one batch of unsent events, and mark the acknowledged and the refused ones; returns how many were read.

        DeliveryFailed when one was neither; the others are marked nevertheless.
        """
        if not plain_sql.rows("SELECT id FROM outbox_event WHERE sent_at IS NULL LIMIT 1"):
            self._refused = []
            return 0
        rows = refusals.sendable(BATCH_ROWS)
        if not rows:
            self._refused = refusals.summary()
            return 0
        crash_points.reach("outbox.before-send")
        sending = ledger.Sending() if ledger.is_kept() else None
        delivery = self._send([row for row in rows if row.topic != tasks.QUEUE], sending)
        if not delivery.errors and (enqueued := [row for row in rows if row.topic == tasks.QUEUE]):
            tasks.send(enqueued, delivery)
        if delivery.acknowledged:
            crash_points.reach("outbox.after-send-before-mark")
        with turn(), transaction.atomic():
            OutboxEvent.objects.filter(id__in=delivery.acknowledged).update(sent_at=timezone.now(), refusal="", retry_at=None)
            refusals.mark(delivery.refused)
            if sending is not None:
                sending.record(delivery.acknowledged, delivery.placed)
        if delivery.refused or self._refused:
            self._refused = refusals.summary()
        if delivery.errors:
            raise DeliveryFailed(delivery.errors[0], len(rows) - len(delivery.acknowledged))
        return len(rows)

    def _send(self, rows: Sequence[OutboxEvent], sending: ledger.Sending | None) -> Delivery:
        """Until each row is acknowledged, has failed, or is behind one that has."""
        if self._producer is None and rows:
            self._producer = self._producer_factory()
        delivery = Delivery(self._producer, rows, sending.headers) if sending is not None else Delivery(self._producer, rows)
        heard_at, stop_at = time.monotonic(), math.inf
        while not delivery.is_done():
            if time.monotonic() > min(heard_at + FLUSH_SECONDS, stop_at):
                delivery.errors.append("no acknowledgement within the time-out")
                break
            if delivery.advance():
                heard_at = time.monotonic()
            if self._stop.is_set():
                # What is on its way may still arrive; what does not is sent again by the next relay.
                stop_at = min(stop_at, time.monotonic() + STOP_FLUSH_SECONDS)
            if not hold(self._holder):
                # Another relay sends these rows now; what is on its way from here is a duplicate at worst.
                delivery.errors.append("the lease was lost to another relay")
                break
        return delivery

    def _drop_producer(self) -> None:
        """Discard the producer and its queue: events after a failed one must not overtake its retry."""
        producer, self._producer = self._producer, None
        if producer is not None:
            producer.purge()
            producer.flush(0)


def _wake_at(stop: threading.Event) -> None:
    stop.wait()
    wake_relay()


def _describe(refused: Sequence[refusals.Refused]) -> str | None:
    return f"events wait, see `manage.py outbox`. {'. '.join(map(str, refused))}" if refused else None


class DeliveryFailed(Exception):
    """The broker did not acknowledge an event."""

    def __init__(self, reason: str, count: int) -> None:
        super().__init__(f"{count} events wait: {reason}")


def make_relay() -> Relay:
    """For the worker. ImproperlyConfigured."""
    bootstrap_servers()  # Better to know now than with the first event.
    return Relay()
