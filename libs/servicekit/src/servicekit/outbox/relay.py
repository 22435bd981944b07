"""The relay polls the outbox table, sends unsent rows to Kafka, oldest first, and marks those that were acknowledged.

Delivery is at least once: an event can be sent more than once, but is never lost. These rules make it so:

- The relay selects rows that are *unsent*, never rows with an id above the last one sent. An id is assigned before its
  transaction commits, so a lower id can become visible later.
- Only the holder of the lease sends from an outbox. One that has stalled and lost it can still cause duplicates (`lease`).
- A row is marked as sent only after all in-sync replicas have it (acks=all).
- A row is sent only when all older rows of its topic and key are acknowledged (`delivery`).
- A row that Kafka refuses blocks only later rows of its topic and key (`refusals`).
- After any other error the producer is discarded with its queue, and the relay starts again at the oldest unsent row.

Rows that hold Celery tasks are handed to Celery instead (`task_sender`).
"""

import logging
import math
import threading
import time
import uuid
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import timedelta
from importlib.util import find_spec
from typing import Any

from confluent_kafka import KafkaException, Producer
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import Error, connections, transaction
from django.utils import timezone
from tinykraft_wire.client.failover import with_failover

from servicekit.db import plain_sql
from servicekit.db.pruning import Pruning
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases, position_table, refusals, tasks
from servicekit.outbox.delivery import Delivery
from servicekit.outbox.lease import LEASE_MS, hold, release
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.partitioning import HistoryMissing, Partitioner
from servicekit.outbox.task_sender import TaskSender
from servicekit.outbox.waking import WakeupListener, wake_relay
from servicekit.runtime import crash_points, kafka_config
from servicekit.runtime.linger import Linger
from servicekit.runtime.project import bootstrap_servers, kafka_options, outbox_creates_topics, service_name

log = logging.getLogger(__name__)
BATCH_ROWS = 500
POLL_SECONDS = 0.5
# If writers can wake it through Valkey, a relay that has been idle for IDLE_AFTER_SECONDS polls only to renew its lease in time.
IDLE_AFTER_SECONDS, IDLE_POLL_SECONDS = 10.0, LEASE_MS / 2 / 1000
# How long a batch waits for its next delivery report, and how long it may still take once the worker is stopping.
FLUSH_SECONDS = 30.0
STOP_FLUSH_SECONDS = 1.0
BACK_OFF_SECONDS = (0.1, 0.5, 1.0, 2.0)
KEEP = timedelta(days=1)  # How long sent events and idempotency keys are kept.
DELIVERY_TIMEOUT_MS = 10_000
# How long a topic may be unknown before it counts as missing. This must be below the delivery timeout, or a missing topic would
# be mistaken for an outage.
MISSING_AFTER_MS = 2000
# Kept short, because the producer notices that a missing topic was created only when it refreshes its metadata.
METADATA_REFRESH_MS = 5000
METADATA_TIMEOUT_SECONDS = 2.0
# Longer than a leader election. A topic that fails for this long has a problem of its own, and its rows count as refused.
FAILING_SECONDS = 20.0
# How long each batch waits for Celery's broker before the relay goes on with events.
TASK_WAIT_SECONDS = 0.2
# How long the relay keeps a database connection whose CONN_MAX_AGE is 0.
CONNECTION_SECONDS = 300.0
# With several databases: how often the relay checks whether a missing outbox table has been migrated since.
TABLE_POLL_SECONDS = 5.0
_ANY_UNSENT_ROW = "SELECT id FROM outbox_event WHERE sent_at IS NULL LIMIT 1"
_MARK_AS_SENT = "UPDATE outbox_event SET sent_at = %s, refusal = '', retry_at = NULL WHERE id IN ({})"


def make_producer() -> Producer:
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
    }
    return Producer(with_failover(config))


class Relay:
    """The component of a worker that sends the outbox of the database `using` (or the main one) while it holds the lease."""

    name = "relay"

    def __init__(self, producer_factory: Callable[[], Any] = make_producer, using: str | None = None) -> None:
        self._producer_factory = producer_factory
        self._producer: Any = None
        self._alias = using or databases.main()
        self._holder = uuid.uuid4()
        self._sender = TaskSender()
        self._partitioner = Partitioner()
        self._problem: str | None = None
        self._refused: list[refusals.Refused] = []
        self._failures = 0  # The number of batches in a row that have failed.
        # For each topic, since when its deliveries have been failing with errors that are usually temporary.
        self._failing_since: dict[str, float] = {}
        self._idle_since = math.inf  # Since when this relay has held the lease and found the outbox empty; inf if not idle.
        self._connection_checked_at = time.monotonic()
        # With several databases, some may lack the outbox's tables, so the relay has to check first.
        self._has_table = len(databases.aliases()) == 1
        # A warning for /readyz: the check for the tables has failed, or they are missing where they should be.
        self._table_warning: str | None = None
        self._pruning = Pruning(KEEP, {OutboxEvent: "sent_at", IdempotencyKey: "created_at"}, self._alias)
        self._stop = threading.Event()

    def problem(self) -> str | None:
        """Return why the worker is not ready: there is an outage, or a topic accepts no events at all."""
        return self._problem or _describe([refusal for refusal in self._refused if refusal.error in refusals.OF_TOPIC])

    def warning(self) -> str | None:
        """Return what needs an operator although the worker is ready: single refused events, or a missing outbox table."""
        return self._table_warning or _describe([refusal for refusal in self._refused if refusal.error not in refusals.OF_TOPIC])

    def run(self, stop: threading.Event) -> None:
        """Send batches until `stop` is set, and then release the lease."""
        self._stop = stop
        listener = WakeupListener()  # Writers send a wake-up after each commit, which ends a wait early.
        linger = Linger(BATCH_ROWS)  # Under load it asks for short pauses, so that batches get larger.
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
        """Send one batch if this relay holds the lease, and return its number of rows. After an error, wait and return 0."""
        idle_since = min(self._idle_since, time.monotonic())
        self._idle_since = math.inf  # Not idle, unless the end of this call finds that there was nothing to do.
        try:
            if not self._finds_table() or not self._hold_lease():
                # Another relay holds the lease, or this database has no outbox. Standing by is not a problem.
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
        """Return whether the outbox table exists.

        A "presumed" database is listed only because Django's routers write to it, and may have no outbox. So until its table has
        been found, its errors are only warnings.
        """
        try:
            self._prepare_connection()
            self._has_table = self._has_table or databases.has_table(self._alias)
        except Exception as error:
            if self._has_table or not databases.is_presumed(self._alias):
                raise
            if self._table_warning is None:
                log.warning("the database %s cannot be searched for an outbox: %r", self._alias, error)
            self._table_warning = f"{type(error).__name__} in the search for an outbox; if it has none, set {databases.SETTING}"
            connections[self._alias].close()
        else:
            self._warn_if_unmigrated()
        return self._has_table

    def _warn_if_unmigrated(self) -> None:
        """Warn about missing tables, unless the database is only presumed to have an outbox."""
        warning = None
        if not self._has_table and not databases.is_presumed(self._alias):
            warning = f"the outbox's tables are missing: run `manage.py migrate --database {self._alias}`"
            if warning != self._table_warning:
                log.warning("database %s: %s", self._alias, warning)
        self._table_warning = warning

    def _hold_lease(self) -> bool:
        return hold(self._holder) if self._alias == databases.main() else hold(self._holder, self._alias)

    def _prepare_connection(self) -> None:
        """Replace an obsolete database connection, as Django does between requests, and turn autocommit on.

        With Django's default CONN_MAX_AGE of 0 it is kept for CONNECTION_SECONDS, or the relay would reconnect at every poll.
        """
        connection, now = connections[self._alias], time.monotonic()
        has_autocommit = connection.settings_dict["AUTOCOMMIT"]
        # Django's check also closes a connection whose autocommit differs from the setting, so it runs rarely in that case too.
        can_check_often = has_autocommit and connection.settings_dict["CONN_MAX_AGE"] != 0
        if can_check_often or now - self._connection_checked_at > CONNECTION_SECONDS:
            connection.close_if_unusable_or_obsolete()
            self._connection_checked_at = now
        if not has_autocommit and not connection.get_autocommit():
            connection.set_autocommit(True)

    def drain_once(self, task_wait_seconds: float = 5.0) -> int:
        """Send one batch of unsent rows, mark them as sent or refused, and return how many were read.

        Tasks that take longer than `task_wait_seconds` to be sent are marked by a later call. Raises DeliveryFailed after a
        temporary error, a timeout or the loss of the lease; finished rows are marked nevertheless.
        """
        is_sending_tasks = self._sender.is_busy
        # An idle relay runs only this query, which is much cheaper without the ORM.
        if not is_sending_tasks and not plain_sql.rows(_ANY_UNSENT_ROW, using=self._alias):
            self._refused = []
            return 0
        events, task_rows = self._read()
        if not (events or task_rows or is_sending_tasks):
            self._refused = refusals.summary(self._alias)  # All unsent rows are refused, or blocked by a refused one.
            return 0
        crash_points.reach("outbox.before-send")  # A test can have the process killed here.
        # `sending` tags the records and stores their offsets, by which a lost Kafka log or database is detected later.
        sending = position_table.Sending() if position_table.is_enabled() else None
        if task_rows:
            self._sender.start(task_rows)
        delivery = self._send(events, sending)
        unsent_count = len(events) - len(delivery.acknowledged)
        self._refuse_failing(events, delivery)
        self._sender.collect(delivery, task_wait_seconds if task_rows else 0)
        self._mark(delivery, sending)
        if delivery.errors:
            raise DeliveryFailed(delivery.errors[0], unsent_count)
        return len(events) + len(task_rows)

    def _read(self) -> tuple[list[OutboxEvent], list[OutboxEvent]]:
        """Return the next events and the next tasks. While one kind is stuck, it must not crowd the other out of the batch."""
        if self._sender.is_busy:  # The previous tasks are still being sent, so read only events.
            return refusals.sendable(BATCH_ROWS, self._alias, tasks=False), []
        if self._failures:  # Events are failing and may pile up, so tasks get a limit of their own.
            return refusals.sendable(BATCH_ROWS, self._alias, tasks=False), refusals.sendable(BATCH_ROWS, self._alias, tasks=True)
        rows = refusals.sendable(BATCH_ROWS, self._alias)
        return [row for row in rows if row.topic != tasks.QUEUE], [row for row in rows if row.topic == tasks.QUEUE]

    def _mark(self, delivery: Delivery, sending: position_table.Sending | None) -> None:
        """Record the outcome of a delivery in one transaction. If the process dies before this, the rows are sent again."""
        if delivery.acknowledged:
            crash_points.reach("outbox.after-send-before-mark")
        if delivery.acknowledged or delivery.refused:
            with write_lock(self._alias), transaction.atomic(self._alias):
                now, ids = connections[self._alias].ops.adapt_datetimefield_value(timezone.now()), delivery.acknowledged
                plain_sql.execute(_MARK_AS_SENT.format(plain_sql.places(ids)), now, *ids, using=self._alias)
                refusals.mark(delivery.refused, self._alias)
                if sending is not None:
                    sending.record(delivery.acknowledged, delivery.placed)
        if delivery.refused or self._refused:
            self._refused = refusals.summary(self._alias)

    def _send(self, rows: Sequence[OutboxEvent], sending: position_table.Sending | None) -> Delivery:
        """Produce the rows, and wait until each is acknowledged, has failed, or is blocked by an older one that has failed."""
        delivery = Delivery(None, [])  # An empty delivery, which carries the error if the real one cannot be created.
        try:
            if self._producer is None and rows:
                self._producer = self._producer_factory()
            if sending is None:
                delivery = Delivery(self._producer, rows)
            else:
                # The partitioner needs the topics' past partition counts. If they are missing, `choose` refuses each such row.
                with suppress(HistoryMissing):
                    self._partitioner.refresh(self._producer, {row.topic for row in rows})
                delivery = Delivery(self._producer, rows, sending.headers, self._partitioner.choose)
            self._wait_for(delivery)
        except (KafkaException, ImproperlyConfigured) as error:
            delivery.errors.append(str(error))
        return delivery

    def _wait_for(self, delivery: Delivery) -> None:
        """Drive the delivery to its end. Give up on a timeout, soon after a stop, or when the lease is lost."""
        last_report_at, stop_at = time.monotonic(), math.inf
        tasks_due_at = last_report_at + POLL_SECONDS
        while not delivery.is_done():
            if time.monotonic() > min(last_report_at + FLUSH_SECONDS, stop_at):
                delivery.errors.append("no acknowledgement within the time-out")
                break
            if delivery.advance():
                last_report_at = time.monotonic()
            if self._stop.is_set():
                # Records in flight get a moment to be acknowledged. The next relay sends the rest again.
                stop_at = min(stop_at, time.monotonic() + STOP_FLUSH_SECONDS)
            if not self._hold_lease():
                # Another relay sends these rows now. Records still in flight from here are duplicates at worst.
                delivery.errors.append("the lease was lost to another relay")
                break
            if time.monotonic() >= tasks_due_at and not self._stop.is_set():
                self._send_tasks_meanwhile()
                tasks_due_at = time.monotonic() + POLL_SECONDS

    def _send_tasks_meanwhile(self) -> None:
        """Mark finished tasks and start new ones while events are in flight, so that tasks do not wait for Kafka's timeout."""
        outcomes = Delivery(None, [])  # An empty delivery, which only collects the outcomes of tasks.
        self._sender.collect(outcomes, 0)
        self._mark(outcomes, None)
        if not self._sender.is_busy and (task_rows := refusals.sendable(BATCH_ROWS, self._alias, tasks=True)):
            self._sender.start(task_rows)

    def _refuse_failing(self, events: Sequence[OutboxEvent], delivery: Delivery) -> None:
        """Treat rows as refused if their topic keeps failing while the cluster is up.

        Otherwise they would stay the oldest unsent rows and fill every batch (head-of-line blocking).
        """
        now = time.monotonic()
        for topic in {row.topic for row in events} - {row.topic for row in delivery.failed}:  # These topics work (again).
            self._failing_since.pop(topic, None)
        stuck_rows = [row for row in delivery.failed if now - self._failing_since.setdefault(row.topic, now) > FAILING_SECONDS]
        if stuck_rows and not self._stop.is_set() and (delivery.acknowledged or self._is_cluster_up()):
            delivery.refused |= dict.fromkeys(stuck_rows, refusals.NOT_ACKNOWLEDGED)

    def _is_cluster_up(self) -> bool:
        try:
            self._producer.list_topics(timeout=METADATA_TIMEOUT_SECONDS)
        except KafkaException:
            return False
        return True

    def _finish_tasks(self) -> None:
        """At shutdown, mark the tasks that were sent since the last batch, so that the next relay does not repeat them."""
        self._sender.close()
        if self._sender.is_busy:
            delivery = Delivery(None, [])
            self._sender.collect(delivery, STOP_FLUSH_SECONDS)
            try:
                self._mark(delivery, None)
            except Error as error:
                log.warning("%d tasks were sent, and will be sent again: %s", len(delivery.acknowledged), error)

    def _drop_producer(self) -> None:
        """Discard the producer and its queue, so that no queued event overtakes the retry of a failed one."""
        producer, self._producer = self._producer, None
        if producer is not None:
            producer.purge()
            producer.flush(0)


def _wake_at(stop: threading.Event) -> None:
    """Wake the relay at shutdown, because its wait for a wake-up does not watch `stop`."""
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
    """Create the main database's relay for the worker. Raises ImproperlyConfigured if Kafka's address is needed and missing."""
    # Fail at startup rather than at the first event. A project that only enqueues Celery tasks needs no Kafka.
    if hasattr(settings, "KAFKA_BOOTSTRAP_SERVERS") or not _has_celery_app():
        bootstrap_servers()
    return Relay()
