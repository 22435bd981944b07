"""The relay: sends what the outbox holds, oldest first, and marks what the broker has acknowledged.

Invariants: it reads *unsent* rows, never "newer than the last" (an id is taken before its commit, so a lower one can appear
later); one relay per outbox, by lease; a row is marked only after the acknowledgement of acks=all, and sent only when all older
rows of its topic and key are acknowledged. A row that Kafka refuses holds back no others than those (`refusals`). After any
other error the producer is discarded with its queue, and the relay starts again at the oldest unsent row: an event can be sent
twice, but is never lost. Rows that are Celery tasks go to Celery (`task_sender`).
"""

import logging
import math
import threading
import time
import uuid
from collections.abc import Callable, Sequence
from datetime import timedelta
from importlib.util import find_spec
from typing import Any

from confluent_kafka import KafkaException, Producer
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import Error, connections, transaction
from django.utils import timezone

from servicekit.db import plain_sql
from servicekit.db.pruning import Pruning
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases, position_table, refusals, tasks
from servicekit.outbox.delivery import Delivery
from servicekit.outbox.lease import RENEW_AFTER_MS, hold, release
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.task_sender import TaskSender
from servicekit.outbox.waking import WakeupListener, wake_relay
from servicekit.runtime import crash_points, kafka_config
from servicekit.runtime.linger import Linger
from servicekit.runtime.project import bootstrap_servers, kafka_options, outbox_creates_topics, service_name

log = logging.getLogger(__name__)
BATCH_ROWS = 500
POLL_SECONDS = 0.5
# When the outbox has been empty for a while and the listener works, the relay wakes only to renew its lease.
IDLE_AFTER_SECONDS, IDLE_POLL_SECONDS = 10.0, RENEW_AFTER_MS / 1000
FLUSH_SECONDS = 30.0
STOP_FLUSH_SECONDS = 1.0
BACK_OFF_SECONDS = (0.1, 0.5, 1.0, 2.0)
# How long sent events and idempotency keys are kept.
KEEP = timedelta(days=1)
DELIVERY_TIMEOUT_MS = 10_000
# How long a topic may be unknown before it counts as missing. Beyond the delivery time-out it would look like an outage.
MISSING_AFTER_MS = 2000
# The producer refuses the events of a missing topic until it has asked again.
METADATA_REFRESH_MS = 5000
METADATA_TIMEOUT_SECONDS = 2.0
# A topic that fails for longer than an election of leaders takes has a problem of its own.
FAILING_SECONDS = 20.0
# How long events wait for Celery's broker in each batch.
TASK_WAIT_SECONDS = 0.2
# How long the relay keeps a database connection whose CONN_MAX_AGE is 0.
CONNECTION_SECONDS = 300.0
# Between two checks whether one of several databases has the outbox's tables by now.
TABLE_POLL_SECONDS = 5.0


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
    """See the module. `using`: the database whose outbox it sends, by default the main one."""

    name = "relay"

    def __init__(self, producer_factory: Callable[[], Any] = make_producer, using: str | None = None) -> None:
        self._producer_factory = producer_factory
        self._producer: Any = None
        self._alias = using or databases.main()
        self._holder = uuid.uuid4()
        self._sender = TaskSender()
        self._problem: str | None = None
        self._refused: list[refusals.Refused] = []
        self._failures = 0
        # By topic, since when each delivery has failed with an error that usually passes by itself.
        self._failing_since: dict[str, float] = {}
        # Since when it has held the lease, and found the outbox empty.
        self._idle_since = math.inf
        self._connection_checked_at = time.monotonic()
        # A project need not migrate the outbox's tables into each database that its routers write to.
        self._has_table = len(databases.aliases()) == 1
        # Why it is unknown whether this one has them, or that it lacks them although it should have them.
        self._doubt: str | None = None
        self._pruning = Pruning(KEEP, {OutboxEvent: "sent_at", IdempotencyKey: "created_at"}, self._alias)
        self._stop = threading.Event()

    def problem(self) -> str | None:
        """An outage, or topics that take no event at all."""
        return self._problem or _describe([one for one in self._refused if one.error in refusals.OF_TOPIC])

    def warning(self) -> str | None:
        """Single events that are refused while all others are sent, or a database whose outbox cannot be found."""
        return self._doubt or _describe([one for one in self._refused if one.error not in refusals.OF_TOPIC])

    def run(self, stop: threading.Event) -> None:
        self._stop = stop
        listener, linger = WakeupListener(), Linger(BATCH_ROWS)
        threading.Thread(target=_wake_at, args=(stop,), name="relay stop", daemon=True).start()
        while not stop.is_set():
            if count := self._run_once(stop):
                stop.wait(linger.pause_seconds(count))
            elif not self._has_table:
                stop.wait(TABLE_POLL_SECONDS)
            else:
                is_idle = time.monotonic() - self._idle_since > IDLE_AFTER_SECONDS
                listener.wait(IDLE_POLL_SECONDS if is_idle and listener.is_reliable else POLL_SECONDS)
        listener.close()
        self._finish_tasks()
        if self._has_table:
            release(self._holder, self._alias)
        connections[self._alias].close()

    def _run_once(self, stop: threading.Event) -> int:
        """Send one batch; the number of rows read. Errors are reported, and retried after a pause."""
        idle_since, self._idle_since = min(self._idle_since, time.monotonic()), math.inf
        try:
            if not self._finds_table() or not self._hold():
                # Another relay sends, or nothing can be published here; this one has nothing to do and no problem.
                self._sender.cancel()
                self._problem, self._refused, self._failures = None, [], 0
                return 0
            count = self.drain_once(TASK_WAIT_SECONDS)
            self._pruning.prune_if_due()
        except (Error, DeliveryFailed) as error:
            self._problem = str(error)
            log.warning("the relay restarts at the oldest unsent event: %s", error)
            self._drop_producer()
            if isinstance(error, Error):
                connections[self._alias].close()
            stop.wait(BACK_OFF_SECONDS[min(self._failures, len(BACK_OFF_SECONDS) - 1)])
            self._failures += 1
            return 0
        self._problem, self._failures = None, 0
        if not count and not self._refused and not self._sender.is_busy:
            self._idle_since = idle_since
        return count

    def _finds_table(self) -> bool:
        """A database that may never have had an outbox must not end the worker or make it unready, whatever it raises."""
        try:
            self._prepare_connection()
            self._has_table = self._has_table or databases.has_table(self._alias)
        except Exception as error:
            if self._has_table or not databases.is_presumed(self._alias):
                raise
            if self._doubt is None:
                log.warning("the database %s cannot be searched for an outbox: %r", self._alias, error)
            self._doubt = f"{type(error).__name__} in the search for an outbox; if it has none, set {databases.SETTING}"
            connections[self._alias].close()
        else:
            self._warn_if_unmigrated()
        return self._has_table

    def _warn_if_unmigrated(self) -> None:
        """A database that only the routers suggest may well have no outbox."""
        doubt = None
        if not self._has_table and not databases.is_presumed(self._alias):
            doubt = f"the outbox's tables are missing: run `manage.py migrate --database {self._alias}`"
            if doubt != self._doubt:
                log.warning("database %s: %s", self._alias, doubt)
        self._doubt = doubt

    def _hold(self) -> bool:
        return hold(self._holder) if self._alias == databases.main() else hold(self._holder, self._alias)

    def _prepare_connection(self) -> None:
        """Django's default CONN_MAX_AGE of 0 means one connection for each request. For the relay it would be two a second."""
        connection, now = connections[self._alias], time.monotonic()
        commits = connection.settings_dict["AUTOCOMMIT"]
        if (commits and connection.settings_dict["CONN_MAX_AGE"] != 0) or now - self._connection_checked_at > CONNECTION_SECONDS:
            connection.close_if_unusable_or_obsolete()
            self._connection_checked_at = now
        if not commits and not connection.get_autocommit():
            connection.set_autocommit(True)

    def drain_once(self, task_wait_seconds: float = 5.0) -> int:
        """Send one batch of unsent events, and mark the acknowledged and the refused ones; returns how many were read.

        Tasks that take longer than `task_wait_seconds` to be sent are marked by a later call.
        DeliveryFailed when an event was neither acknowledged nor refused; the others are marked nevertheless.
        """
        is_busy = self._sender.is_busy
        if not is_busy and not plain_sql.rows("SELECT id FROM outbox_event WHERE sent_at IS NULL LIMIT 1", using=self._alias):
            self._refused = []
            return 0
        events, enqueued = self._read()
        if not (events or enqueued or is_busy):
            self._refused = refusals.summary(self._alias)
            return 0
        crash_points.reach("outbox.before-send")
        sending = position_table.Sending() if position_table.is_enabled() else None
        if enqueued:
            self._sender.start(enqueued)
        delivery = self._send(events, sending)
        unsent = len(events) - len(delivery.acknowledged)
        self._refuse_failing(events, delivery)
        self._sender.collect(delivery, task_wait_seconds if enqueued else 0)
        self._mark(delivery, sending)
        if delivery.errors:
            raise DeliveryFailed(delivery.errors[0], unsent)
        return len(events) + len(enqueued)

    def _read(self) -> tuple[list[OutboxEvent], list[OutboxEvent]]:
        """The next events and the next tasks. While either kind is stuck it must not fill the other's batch."""
        if self._sender.is_busy:
            return refusals.sendable(BATCH_ROWS, self._alias, tasks=False), []
        if self._failures:
            return refusals.sendable(BATCH_ROWS, self._alias, tasks=False), refusals.sendable(BATCH_ROWS, self._alias, tasks=True)
        rows = refusals.sendable(BATCH_ROWS, self._alias)
        return [row for row in rows if row.topic != tasks.QUEUE], [row for row in rows if row.topic == tasks.QUEUE]

    def _mark(self, delivery: Delivery, sending: position_table.Sending | None) -> None:
        if delivery.acknowledged:
            crash_points.reach("outbox.after-send-before-mark")
        if delivery.acknowledged or delivery.refused:
            with write_lock(self._alias), transaction.atomic(self._alias):
                sent = OutboxEvent.objects.using(self._alias).filter(id__in=delivery.acknowledged)
                sent.update(sent_at=timezone.now(), refusal="", retry_at=None)
                refusals.mark(delivery.refused, self._alias)
                if sending is not None:
                    sending.record(delivery.acknowledged, delivery.placed)
        if delivery.refused or self._refused:
            self._refused = refusals.summary(self._alias)

    def _send(self, rows: Sequence[OutboxEvent], sending: position_table.Sending | None) -> Delivery:
        """Until each row is acknowledged, has failed, or is behind one that has."""
        delivery = Delivery(None, [])
        try:
            if self._producer is None and rows:
                self._producer = self._producer_factory()
            delivery = Delivery(self._producer, rows, sending.headers) if sending is not None else Delivery(self._producer, rows)
            self._wait_for(delivery)
        except (KafkaException, ImproperlyConfigured) as error:
            delivery.errors.append(str(error))
        return delivery

    def _wait_for(self, delivery: Delivery) -> None:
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
            if not self._hold():
                # Another relay sends these rows now; what is on its way from here is a duplicate at worst.
                delivery.errors.append("the lease was lost to another relay")
                break

    def _refuse_failing(self, events: Sequence[OutboxEvent], delivery: Delivery) -> None:
        """Count rows as refused whose topic keeps failing while the cluster is up. Otherwise they could fill every batch."""
        now, failing = time.monotonic(), {row.topic for row in delivery.failed}
        for topic in {row.topic for row in events} - failing:
            self._failing_since.pop(topic, None)
        stuck = [row for row in delivery.failed if now - self._failing_since.setdefault(row.topic, now) > FAILING_SECONDS]
        if stuck and not self._stop.is_set() and (delivery.acknowledged or self._is_cluster_up()):
            delivery.refused |= dict.fromkeys(stuck, refusals.NOT_ACKNOWLEDGED)

    def _is_cluster_up(self) -> bool:
        try:
            self._producer.list_topics(timeout=METADATA_TIMEOUT_SECONDS)
        except KafkaException:
            return False
        return True

    def _finish_tasks(self) -> None:
        """At a stop, mark the tasks that have been sent meanwhile, so that the next relay does not repeat them."""
        self._sender.close()
        if self._sender.is_busy:
            delivery = Delivery(None, [])
            self._sender.collect(delivery, STOP_FLUSH_SECONDS)
            try:
                self._mark(delivery, None)
            except Error as error:
                log.warning("%d tasks were sent, and will be sent again: %s", len(delivery.acknowledged), error)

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


def _has_celery_app() -> bool:
    if find_spec("celery") is None:
        return False
    from servicekit.outbox import celery_apps  # noqa: PLC0415 - a project without tasks need not install Celery

    return celery_apps.of_project() is not None


def make_relay() -> Relay:
    """For the worker. ImproperlyConfigured."""
    # Better to know now than with the first event. A project that only enqueues Celery tasks needs no Kafka.
    if hasattr(settings, "KAFKA_BOOTSTRAP_SERVERS") or not _has_celery_app():
        bootstrap_servers()
    return Relay()
