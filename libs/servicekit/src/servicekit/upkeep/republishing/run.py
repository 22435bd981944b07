"""Republishes a service's database: its current state goes to Kafka as events, between a begin mark and an end mark.

A republish repairs a fault: the Kafka log and the database disagree, as the `Examiner` finds out. It is also the first step of a
purge, which then deletes the older log to erase deleted data. A mark is a special record that is written to every partition.

The begin mark is written before any row is read, so every change is either in the rows or after the mark. Rows are read under
their locks and published through the outbox table, which the relay sends to Kafka, so each key keeps its order during concurrent
writes. A killed run needs no cleanup: a begin mark without an end mark is ignored, and the next run starts over.
"""

import sqlite3
import time
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime

from confluent_kafka import KafkaException
from django.db import Error, OperationalError
from django.db.models import Max, Model
from tinykraft_wire.client.closing import closing_consumer

from servicekit.config.project import bootstrap_servers, service_name
from servicekit.consuming import marks
from servicekit.consuming.log_ends import TopicMissing, log_ranges, reader
from servicekit.consuming.positions import Partition
from servicekit.consuming.records import open_record
from servicekit.correlation import correlated, require_id
from servicekit.db.sqlite_lock import write_lock
from servicekit.envelope import BadEvent, NewerVersion, UnknownType, format_time, parse_object
from servicekit.outbox import position_table
from servicekit.outbox.faults import SHORT_LOG, Fault
from servicekit.outbox.models import LogStanding, OutboxEvent
from servicekit.outbox.publishing import now, outbox_row, unit_of_work
from servicekit.outbox.repair_lease import LeaseLost, RepairLease
from servicekit.outbox.sending.relay import make_producer
from servicekit.outbox.waking import wake_relay
from servicekit.upkeep.republishing import bulk
from servicekit.upkeep.republishing.examining import Examiner
from servicekit.upkeep.republishing.reading import TIMEOUT_SECONDS, records
from servicekit.upkeep.republishing.summary import Summary
from servicekit.upkeep.republishing.tables import Publisher, Table, configured_publisher

# The number of rows in one transaction. A concurrent request waits for at most one such batch.
BATCH_ROWS = 50
# A transaction may lose a deadlock, or wait too long for a lock.
TRIES_MAX = 3
# The run fails if the relay sends nothing for this time. It outlasts a leader election, and the takeover from a killed relay.
RELAY_SECONDS = 60.0
POLL_SECONDS = 0.02
# A callback that gets the number of finished records and rows, and their total.
Progress = Callable[[int, int], None]


class RepublishFailed(Exception):
    """The republish has not ended; the message says why. It can be run again."""


@dataclass
class Result:
    """The result of a republish. `run` is its start time, `begins` the begin mark's offsets, and `fault` what was repaired.

    `raised` counts the rows that differed in the log and got a higher version, and `deleted` those that only the log had.
    """

    source: str
    run: datetime
    begins: dict[Partition, int] = field(default_factory=dict)
    fault: str = ""
    events: int = 0
    raised: int = 0
    deleted: int = 0


def republish(
    *,
    routine: bool = False,
    accept_loss: bool = False,
    progress: Progress = lambda done, total: None,
    consumed: bulk.Consumed | None = None,
    partitions: Container[Partition] | None = None,
) -> Result:
    """Republish this service. Raises RepublishFailed if it is refused or cannot finish. `progress` may raise to abort it.

    A `routine` run is one for a purge, and refuses to repair a fault. If it is given `consumed` (how far consumers have read),
    events that consumers have already applied bypass the outbox, which is faster (see `bulk`). If it is given `partitions`, only
    they get marks, and only the rows that their events mention are published. After the database was lost, a republish would
    delete the rows that only the log still has, so it is refused without `accept_loss`.
    """
    publisher = configured_publisher()
    if publisher is None:
        raise RepublishFailed(f"{service_name()} has no setting REPUBLISH")
    with _examined(publisher) as (examiner, summary, lease):
        standing = position_table.standing()  # the database row in which the examiner records a fault
        is_only_copy = standing.fault == Fault.LOST_DATABASE and examiner.has_same_topic()
        if (standing.fault and routine) or (is_only_copy and not accept_loss):
            raise RepublishFailed(f"nothing was published: {position_table.describe(standing)}")
        if standing.fault:
            lease.seize()
            return _Run(publisher, examiner, summary, progress, lease=lease).run(standing, None)
        run = _Run(publisher, examiner, summary, progress, only=partitions if routine else None)
        return run.run(standing, consumed if routine else None)


def repair_short_log(publisher: Publisher, check: Callable[[], None]) -> Result | None:
    """Republish if the log lacks events, and has none that the database lacks. Nothing is lost by that, so nobody is asked.

    Returns None if that is not so, or if `RepairLease` allows no attempt now. `check` is called often, and may raise to abort the
    repair. Raises RepublishFailed if it cannot finish.
    """
    with _examined(publisher) as (examiner, summary, lease):

        def go_on() -> None:
            check()
            lease.renew_if_due()

        if position_table.standing().fault not in SHORT_LOG or not lease.acquire():
            return None
        # Read the fault again under the lease, because another process may just have repaired it.
        standing = position_table.standing()
        if standing.fault not in SHORT_LOG or not examiner.is_only_short(go_on):
            return None
        return _Run(publisher, examiner, summary, lambda done, total: check(), lease=lease).run(standing, None)


@contextmanager
def _examined(publisher: Publisher) -> Iterator[tuple[Examiner, Summary, RepairLease]]:
    """Examine the log, and yield what a run needs. The errors of the stores become RepublishFailed."""
    try:
        with (
            correlated(require_id()),
            closing(Examiner(publisher)) as examiner,
            closing(Summary(publisher.tables)) as summary,
            closing(RepairLease()) as lease,
        ):
            examiner.examine_with_retries()
            yield examiner, summary, lease
    except KafkaException as error:
        raise RepublishFailed(f"the brokers at {bootstrap_servers()}: {error.args[0].str()}") from error
    except sqlite3.Error as error:
        raise RepublishFailed(f"the summary of the log in the directory for temporary files (TMPDIR): {error}") from error
    except (TopicMissing, NewerVersion, BadEvent, LeaseLost, Error) as error:
        raise RepublishFailed(str(error)) from error


class _Run:
    def __init__(
        self,
        publisher: Publisher,
        examiner: Examiner,
        summary: Summary,
        progress: Progress,
        *,
        only: Container[Partition] | None = None,
        lease: RepairLease | None = None,
    ) -> None:
        self._publisher, self._examiner, self._summary, self._progress = publisher, examiner, summary, progress
        self._only = only  # the partitions to republish, or None for all
        self._lease = lease  # held if the run repairs a fault
        self._result = Result(publisher.source, now())
        self._producer = make_producer() if lease is None else make_producer(marks.WITHOUT_PRODUCER_ID)
        self._done = self._total = 0

    def run(self, standing: LogStanding, consumed: bulk.Consumed | None) -> Result:
        """Write the begin mark, publish every row, and write the end mark. `standing` has the recorded fault, if any."""
        # Unsent events may contain text that was deleted since. Wait for them, so that they land in the log that a purge deletes.
        self._wait_until_sent(OutboxEvent.objects.aggregate(last=Max("id"))["last"] or 0)
        self._result.run = now()
        self._result.fault = standing.fault
        self._result.begins = self._mark(marks.BEGAN)
        if self._lease is not None:  # the offsets that the database has stored are unreliable, so reset them to the begin mark
            standing = self._start_over(self._lease)
        starts = self._read_log(consumed)  # fills `_summary` with the log's newest version of each row
        if self._result.fault in SHORT_LOG:
            self._resend()
        if consumed is None:
            for table in self._publisher.tables:
                self._publish_table(table)
        else:
            self._publish_in_bulk(bulk.BulkSender(self._producer, starts))
        position_table.cover(self._result.begins)  # records that the log before the begin mark may be deleted
        self._examiner.examine_with_retries()
        if position_table.standing().revision != standing.revision:  # every new fault or repair increments the revision
            raise RepublishFailed("the log or the database was replaced meanwhile; run it again")
        self._mark(marks.ENDED)
        position_table.clear(standing)  # the fault is repaired
        self._progress(self._total, self._total)
        return self._result

    def _start_over(self, lease: RepairLease) -> LogStanding:
        with unit_of_work():
            lease.renew()  # A run that was taken over must not reset the positions of its successor.
            standing = position_table.start_over(self._examiner.topic_ids, self._result.begins)
            if self._result.fault in SHORT_LOG and standing.fault not in (*SHORT_LOG, ""):
                raise RepublishFailed(f"nothing was published: {position_table.describe(standing)}")
        return standing

    def _mark(self, mark_type: str) -> dict[Partition, int]:
        fault_field = {"fault": self._result.fault} if self._result.fault else {}
        mark = marks.make(mark_type, self._publisher.source, now(), run=format_time(self._result.run), **fault_field)
        partitions = [partition for partition in self._examiner.topic_ids if self._only is None or partition in self._only]
        return marks.write(self._producer, partitions, mark)

    def _models(self, table: Table) -> Sequence[type[Model]]:
        """Return the models whose rows are all published. Single partitions need only the rows that their events mention."""
        return table.models if self._only is None else ()

    def _advance(self, count: int) -> None:
        if self._lease is not None:
            self._lease.renew_if_due()
        self._done += count
        self._progress(min(self._done, self._total), self._total)

    def _read_log(self, consumed: bulk.Consumed | None) -> dict[Partition, int]:
        """Summarize the log, and return the offsets at which it begins."""
        with closing_consumer(reader(bootstrap_servers(), "republish", tells_end=True, is_quiet=True)) as consumer:
            ranges = log_ranges(consumer, self._publisher.topics, TIMEOUT_SECONDS)
            # A newly elected leader may report an end offset that is too low, so read at least up to the begin mark.
            ranges = {
                partition: range(ranges[partition].start, max(ranges[partition].stop, begin))
                for partition, begin in self._result.begins.items()
            }
            rows = sum(model._default_manager.count() for table in self._publisher.tables for model in self._models(table))
            self._total = rows + sum(map(len, ranges.values()))
            with closing(records(consumer, ranges)) as log_records:
                for partition, message in log_records:
                    is_applied = consumed is None or consumed.has(partition, int(message.offset() or 0))
                    with suppress(UnknownType, BadEvent):  # `_summary` also serves as the set of event types to accept
                        self._summary.take(open_record(message, self._summary), is_applied=is_applied)
                    self._advance(1)
        return {partition: offsets.start for partition, offsets in ranges.items()}

    def _resend(self) -> None:
        """Send the outbox's events of `resent_types` again. The tables follow, so each row's present state still comes last."""
        sent = OutboxEvent.objects.filter(sent_at__isnull=False, topic__in=self._publisher.topics).order_by("id")
        last_id, end_id = 0, sent.aggregate(last=Max("id"))["last"] or 0
        while rows := list(sent.filter(id__gt=last_id, id__lte=end_id)[:BATCH_ROWS]):
            last_id = rows[-1].id
            copies = [
                OutboxEvent(topic=row.topic, key=row.key, value=row.value)
                for row in rows
                if parse_object(bytes(row.value)).get("type") in self._publisher.resent_types
            ]
            if copies:
                with unit_of_work():
                    OutboxEvent.objects.bulk_create(copies)
                wake_relay()
                self._remove_when_sent([copy.id for copy in copies])
            self._advance(0)

    def _publish_in_bulk(self, sender: bulk.BulkSender) -> None:
        for table in self._publisher.tables:
            for ids in self._batches(table, bulk.BATCH_ROWS):
                sender.prepare()
                self._remove_when_sent(self._publish_batch(table, ids, sender))
                if not sender.confirm():  # waits for Kafka's acknowledgements
                    # An event failed or came late. Repeat the batch through the outbox, so that each row's newest state is last.
                    self._remove_when_sent(self._publish_batch(table, ids))
                self._advance(len(ids))
        sender.record_positions()  # stores the last offsets in the database, as the relay does

    def _publish_table(self, table: Table) -> None:
        """Publish a table in batches. At most two are in the outbox at a time, so that they hardly delay live events."""
        previous_rows: list[int] = []
        for ids in self._batches(table, BATCH_ROWS):
            new_rows = self._publish_batch(table, ids)
            self._remove_when_sent(previous_rows)
            previous_rows = new_rows
            self._advance(len(ids))
        self._remove_when_sent(previous_rows)

    def _batches(self, table: Table, size: int) -> Iterator[list[int]]:
        """Yield all row ids that the database or the log has, in ascending batches."""
        last_id = 0
        while True:
            candidates = set(self._summary.ids(table, last_id, size))
            for model in self._models(table):
                candidates.update(
                    model._default_manager.filter(pk__gt=last_id).order_by("pk").values_list("pk", flat=True)[:size]
                )
            ids = sorted(candidates)[:size]
            if ids:
                yield ids
            if len(ids) < size:
                return
            last_id = ids[-1]

    def _publish_batch(self, table: Table, ids: Sequence[int], sender: bulk.BulkSender | None = None) -> list[int]:
        """Publish these rows, with retries after a deadlock or lock timeout. Return the ids of the new outbox rows."""
        for _ in range(TRIES_MAX - 1):
            with suppress(OperationalError):
                return self._try_batch(table, ids, sender)
        return self._try_batch(table, ids, sender)

    def _try_batch(self, table: Table, ids: Sequence[int], sender: bulk.BulkSender | None) -> list[int]:
        """Publish the rows in one transaction. `sender` takes the events that only repeat the log, and the outbox the rest."""
        logged = self._summary.logged(table, ids)  # each row's state in the log; `restate` flags those that differ
        run = self._result.run
        with unit_of_work():  # a database transaction
            restated = list(table.restate(logged))  # locks the rows, and returns their state as events
            present = now()
            rows = [outbox_row(event, present, republished=run) for event in restated]
            if sender is not None:
                changed = {row.key for row, new in zip(rows, restated, strict=True) if not bulk.is_redundant(table, logged, new)}
                rows = sender.send(rows, changed)
            OutboxEvent.objects.bulk_create(rows)
        if rows:
            wake_relay()
        self._result.events += len(restated)
        self._result.deleted += sum(in_log.is_gone for in_log in logged.values())
        self._result.raised += sum(in_log.is_corrected and not in_log.is_gone for in_log in logged.values())
        return [row.id for row in rows]

    def _remove_when_sent(self, row_ids: Sequence[int]) -> None:
        """Delete these outbox rows once they are sent. Sent rows are normally kept for a day, and would double the database."""
        if row_ids:
            self._wait_until_sent(max(row_ids))
            with write_lock():
                # After a failover of the database, new rows can have these ids.
                OutboxEvent.objects.filter(id__in=row_ids, sent_at__isnull=False).delete()

    def _wait_until_sent(self, last_id: int) -> None:
        unsent = OutboxEvent.objects.filter(sent_at__isnull=True, id__lte=last_id)
        last_count, changed_at = None, time.monotonic()
        while count := unsent.count():
            if count != last_count:
                last_count, changed_at = count, time.monotonic()
            elif time.monotonic() - changed_at > RELAY_SECONDS:
                raise RepublishFailed(
                    f"{count} events were not sent within {RELAY_SECONDS:g} s. "
                    f"The worker of {service_name()} must run, and `manage.py outbox` shows what Kafka refuses"
                )
            self._advance(0)  # gives the progress callback a chance to abort
            time.sleep(POLL_SECONDS)
