"""A worker component that detects when the Kafka log or the database has been lost, truncated or restored to an older state.

It repairs a log that lacks events, by a republish. A database that lacks events is left to a person (ADR 0048).

Such a fault is only a warning in /readyz: the worker stays ready, and writes go on. An INCOMPLETE mark (a special record) is also
written to every partition, so that no consumer rebuilds its read model from that Kafka log. The `Examiner` does the comparison
and records the fault in the database. The worker calls `run` in a thread, and `problem` and `warning` for each /readyz request.

A read model that has seen the log go back asks for an examination through `log_checks`, and is answered once there is no fault.
"""

import logging
import threading
import time
from collections.abc import Mapping
from contextlib import closing

from confluent_kafka import KafkaException
from django.db import Error, close_old_connections

from servicekit.consuming import marks
from servicekit.consuming.log_ends import TopicMissing
from servicekit.outbox import log_checks, position_table, repair_lease, tasks
from servicekit.outbox.faults import SHORT_LOG, Fault
from servicekit.outbox.sending.relay import make_producer
from servicekit.runtime.outages import is_permanent, log_failure
from servicekit.upkeep.republishing.examining import Examiner
from servicekit.upkeep.republishing.run import RepublishFailed, repair_short_log
from servicekit.upkeep.republishing.tables import Publisher, configured_publisher

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 5.0
# The interval while no fault is known and nobody checks /readyz. An examination costs two requests for each partition, and the
# relay itself notices at once if its events land at offsets that were taken.
IDLE_INTERVAL_SECONDS = 30.0
# The time limit of one examination, so that the worker can stop promptly.
READING_SECONDS = 1.0
# The pause after a repair has failed. With it, the attempts of a day outlast brokers that are unstable for some minutes.
RETRY_SECONDS = 30.0


class LogWatch:
    """Compares the log with the database periodically, reports a fault as a warning and with a mark, and repairs a short log."""

    name = "log watch"

    def __init__(self, publisher: Publisher) -> None:
        self._publisher = publisher
        self._problem: str | None = None
        self._warning: str | None = None
        # The (time of the fault, topic ids) for which this process last wrote the mark, so that it is written only once.
        self._marked: object = None
        self._health_was_checked = False
        self._retry_at = 0.0

    def problem(self) -> str | None:
        """Return the permanent error that prevents the comparison. Another component, the outbox relay, reports outages."""
        return self._problem

    def warning(self) -> str | None:
        self._health_was_checked = True
        return self._warning

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            try:
                doubts = log_checks.pending(self._publisher.source)
                # After an error or a new doubt, use new Kafka clients. The old ones may know leaders and epochs of a lost log.
                with closing(Examiner(self._publisher)) as examiner:
                    while not stop.is_set():
                        close_old_connections()
                        previous_ranges = examiner.ranges  # the offsets that each partition had
                        if self.check(examiner):  # an unfinished examination continues without a pause
                            if self._warning is not None and self.repair(stop):
                                break  # The next examination ends the warning at once, with new clients.
                            if self._warning is None and examiner.has_seen_all:
                                log_checks.answer(self._publisher.source, doubts)
                            if examiner.ranges == previous_ranges and self._warning is None:
                                examiner.close()
                            if self._pause(stop, doubts, is_idle=self._warning is None):
                                break
            except (KafkaException, TopicMissing, Error) as error:
                log_failure(log, error, "the log was not compared with the database", level=logging.DEBUG)
                self._problem = str(error) if is_permanent(error) else None
                stop.wait(INTERVAL_SECONDS)

    def _pause(self, stop: threading.Event, doubts: Mapping[str, str], *, is_idle: bool) -> bool:
        """Wait for INTERVAL_SECONDS. If idle, wait on until /readyz is requested or IDLE_INTERVAL_SECONDS have passed.

        A doubt that is not among `doubts` ends the wait too. Return whether there is one.
        """
        until = time.monotonic() + IDLE_INTERVAL_SECONDS
        while not stop.wait(INTERVAL_SECONDS):
            if log_checks.pending(self._publisher.source).items() - doubts.items():
                return True
            if not is_idle or self._health_was_checked or time.monotonic() >= until:
                break
        self._health_was_checked = False
        return False

    def repair(self, stop: threading.Event) -> bool:
        """Republish if the recorded fault is a short log and no other process is repairing it. Return whether that was tried."""
        is_due = time.monotonic() >= self._retry_at and position_table.standing().fault in SHORT_LOG
        if not (is_due and repair_lease.is_available()):
            return False

        def raise_if_stopped() -> None:
            if stop.is_set():
                raise RepublishFailed("the worker is stopping")

        try:
            result = repair_short_log(self._publisher, raise_if_stopped)
        except RepublishFailed as error:
            log.warning("the repair of the log has not ended: %s", error)
            # The examinations go on meanwhile, so the warning ends as soon as a command that took over has repaired the log.
            self._retry_at = time.monotonic() + RETRY_SECONDS
            return True
        if result is not None:
            log.info("repaired the log (%s): republished %d events", result.fault, result.events)
            tasks.renew_lost()  # Celery's queues are in the same cluster.
        return True

    def check(self, examiner: Examiner) -> bool:
        """Examine the log, and return whether its end was reached. Raises the errors of `Examiner.examine`."""
        try:
            is_done = examiner.examine(READING_SECONDS)
        finally:  # a recorded fault is reported even while Kafka is unreachable
            standing = position_table.standing()  # the database row in which the examiner records a fault
            warning = position_table.describe(standing)
            if warning is not None and warning != self._warning:
                log.error("%s", warning)
            self._warning = warning
        # A lost database gets no mark, because the log is then the only copy, and rebuilds should use it.
        if standing.noticed_at is not None and standing.fault != Fault.LOST_DATABASE:  # `noticed_at` is set during a fault
            incident = (standing.noticed_at, examiner.topic_ids)
            if incident != self._marked:
                mark = marks.make(
                    marks.INCOMPLETE, self._publisher.source, standing.noticed_at, reason=position_table.cause(standing)
                )
                marks.write(make_producer(marks.WITHOUT_PRODUCER_ID), examiner.topic_ids, mark)
                self._marked = incident
        self._problem = None
        return is_done


def make_log_watch() -> LogWatch | None:
    """Create the component for the worker, or return None without the setting REPUBLISH."""
    publisher = configured_publisher()
    return LogWatch(publisher) if publisher is not None else None
