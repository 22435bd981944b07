"""The consumer loop of one group: it polls Kafka, applies each event to a projection (read model), and then commits the offset.

The position (next offset) in the projection's store decides where reading continues, and Kafka's committed offset only follows
it. While the store is down, all partitions are paused, and the consumer stays in its group. At an event with a newer data version
the consumer leaves its group, so that a worker of a newer release can take over.

Each duty of the loop has a module: `membership` joins the group, `assignment` keeps the positions, `overlap` notices a log that
went back, `applying` processes the records, `failures` retries them or sends dead letters, `progress` reports the lag, and
`commits` commits the offsets. `applying` calls the projection, which is an `Inbox` of `servicekit.inbox.handling` or a
`Projecting` of `servicekit.projections`.
"""

import logging
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial

from confluent_kafka import Consumer, KafkaException, Message, TopicPartition
from django.conf import settings

from servicekit.consuming.applying import RecordProcessor
from servicekit.consuming.assignment import Assignment
from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.continuity import Continuity, PositionsWithIds, TopicChanged
from servicekit.consuming.dead_letters import DeadLetterFailed, DeadLetters
from servicekit.consuming.failures import FailedRecords, TooManyDeadLetters
from servicekit.consuming.group_protocol import JoinRefused
from servicekit.consuming.membership import Membership
from servicekit.consuming.overlap import Overlap
from servicekit.consuming.positions import (
    DependencyDown,
    NamesClient,
    NewerShape,
    Partition,
    PositionMoved,
    Projection,
    StartRefused,
    StoreBroken,
)
from servicekit.consuming.progress import ReadingProgress, known_ends
from servicekit.consuming.redundant import RedundantRecords
from servicekit.consuming.retries import Retries, RetryPolicy
from servicekit.consuming.subscriptions import is_unwanted_dead_letter_topic
from servicekit.envelope import NewerVersion
from servicekit.runtime.outages import log_failure
from servicekit.worker.linger import Linger

log = logging.getLogger(__name__)
BATCH = 200
POLL_SECONDS = 0.2
# After this many seconds without a record, a poll waits until the next report or commit, to save CPU time. A record ends it.
QUIET_SECONDS = 0.1
DEFAULT_RETRIES = RetryPolicy()
BACK_OFF_SECONDS = (0.1, 0.3, 1.0, 2.0)
_NOT_STARTED = "it has not started yet"


def read(consumer: Consumer, timeout_seconds: float) -> list[Message]:
    """Return up to BATCH messages as soon as one is available, or an empty list after the timeout."""
    # With a timeout, consume() waits for a full batch, so it first asks for one message. poll() would wake five times a second.
    first = consumer.consume(1, timeout_seconds)
    return [*first, *consumer.consume(BATCH - 1, timeout=0)] if first else []


class GroupConsumer:
    """The component of a worker that reads `topics` as a member of `group`, and applies their events to `projection`.

    Return one from a function that an app lists in `worker_components`. `overrides` are settings of librdkafka that replace the
    defaults of this class, and `retries` says how failed events are retried. With `needs_all_topics`, nothing is read while a
    topic is missing. Without it, the other topics are read, and /readyz has a warning.
    """

    def __init__(
        self,
        bootstrap_servers: str,
        group: str,
        topics: Sequence[str],
        projection: Projection,
        overrides: Mapping[str, str | int] | None = None,
        *,
        retries: RetryPolicy = DEFAULT_RETRIES,
        needs_all_topics: bool = True,
    ) -> None:
        self.name = f"consumer of {group}"
        self._group, self._topics, self._projection = group, list(topics), projection
        store = projection.store
        continuity = Continuity(bootstrap_servers, group, store) if isinstance(store, PositionsWithIds) else None
        self._dead_letters = dead_letters = DeadLetters(bootstrap_servers, group)
        redundant = RedundantRecords(bootstrap_servers, group) if getattr(settings, "SKIPS_REDUNDANT_EVENTS", False) else None
        positions: dict[Partition, int] = {}  # All parts read it, and only the assignment changes it.
        self._overlap = overlap = Overlap(bootstrap_servers, group, store, positions)
        self._commits = OffsetCommits(positions, overlap.last_records)
        self._progress = progress = ReadingProgress(projection, positions, overlap, self._commits)
        failed = FailedRecords(projection, positions, self._commits, Retries(retries), dead_letters, overlap=overlap)
        self._failed = failed
        is_ignored = partial(is_unwanted_dead_letter_topic, group=group, subscription=self._topics)
        self._assignment = Assignment(
            projection, positions, self._commits, progress, failed, overlap=overlap, continuity=continuity, is_ignored=is_ignored
        )
        self._records = RecordProcessor(
            group, projection, self._assignment, progress, failed, overlap=overlap, redundant=redundant
        )
        self._membership = Membership(
            bootstrap_servers, group, topics, self._assignment, dict(overrides or {}), needs_all_topics=needs_all_topics
        )
        self._linger = Linger(BATCH // 2)  # Pauses briefly under steady traffic, so that batches get larger.
        self._read_at = time.monotonic()
        self._is_drained = False  # Whether the last poll has emptied the client's queue.
        self._errors_in_a_row = 0
        self._problem: str | None = _NOT_STARTED

    def run(self, stop: threading.Event) -> None:
        """Consume until `stop` is set. After a temporary error, leave the group and join it again with backoff."""
        while not stop.is_set():
            try:
                self.consume(stop)
            except (TooManyDeadLetters, NewerVersion, NewerShape, StartRefused, StoreBroken) as error:
                self._problem = str(error)
                log.critical("%s", error, exc_info=isinstance(error, StoreBroken))
                stop.wait()
            except (DependencyDown, DeadLetterFailed, TopicChanged, JoinRefused, KafkaException) as error:
                self._problem = str(error)
                log_failure(log, error, "%s restarts", self.name)
                stop.wait(self._back_off())

    def consume(self, stop: threading.Event, is_done: Callable[[], bool] = lambda: False) -> None:
        """Join the group with a new client, and poll until `stop` is set, `is_done`, or another client is needed."""
        # Check the store before joining. Without it, this member would only hold partitions that another one could read.
        store = self._projection.store
        store.adopt()
        client_id = store.client_id() if isinstance(store, NamesClient) else self._group
        callbacks = {"on_commit": self._commits.on_commit, "error_cb": self._assignment.on_error}
        with closing(self._dead_letters), self._membership.join(stop, client_id, callbacks) as consumer:
            while not stop.is_set() and not is_done() and not self._needs_new_client():
                self._membership.check_topics(consumer, stop)
                self._poll_once(consumer, stop)

    def _needs_new_client(self) -> bool:
        if self._is_drained and self._overlap.is_stuck(self._failed.paused):
            log.info("joining again with a new client, because this one gets nothing from the partitions' leaders")
            return True
        return self._membership.should_rejoin()

    def _poll_once(self, consumer: Consumer, stop: threading.Event) -> None:
        """Read a batch of records, apply them to the projection, and commit the new offsets to Kafka."""
        messages = self._read(consumer)
        ends = known_ends(consumer, messages)  # Taken now, because the client goes on fetching and learns of later ends.
        self._commits.commit(consumer)  # After a rebalance, Kafka gets the stored positions before any new effect.
        try:
            messages = self._assignment.check(consumer, messages)
            self._records.process(consumer, messages, stop)
            self._records.retry_due(consumer, stop)
            self._progress.compare_with(ends)
            self._progress.report_if_due(consumer, is_idle=not messages, is_joining=self._membership.is_joining())
        except PositionMoved as error:
            log.warning("the projection has another position: %s", error)
            self._assignment.reposition(consumer)
        except DependencyDown as error:
            self._pause_until_recovered(consumer, error, stop)
        else:
            self._problem, self._errors_in_a_row = None, 0
        self._failed.update_pauses(consumer)
        self._commits.commit(consumer, asynchronous=not stop.is_set())
        record_count = sum(message.error() is None for message in messages)
        if pause_seconds := self._linger.pause_seconds(record_count):
            stop.wait(pause_seconds)

    def _read(self, consumer: Consumer) -> list[Message]:
        """Wait for messages, at most until a report, a commit or a retry is due."""
        now = time.monotonic()
        timeout_seconds = POLL_SECONDS
        if now - self._read_at > QUIET_SECONDS:
            due_at = min(self._progress.due_at(), self._commits.due_at())
            timeout_seconds = max(POLL_SECONDS, due_at - now)
        messages = self._membership.check_messages(read(consumer, min(timeout_seconds, self._failed.seconds_until_due())))
        if messages:
            self._read_at = time.monotonic()
        self._is_drained = len(messages) < BATCH
        return messages

    def _pause_until_recovered(self, consumer: Consumer, error: DependencyDown, stop: threading.Event) -> None:
        """Pause all partitions until the store responds again, and keep polling to stay a member of the group."""
        self._problem = str(error)
        log_failure(log, error, "paused")
        # librdkafka keeps a partition paused even if it is revoked and assigned again, so collect all that are paused here.
        paused: set[Partition] = set()
        while not stop.is_set():
            # Paused partitions return no records; rebalances are still handled, and may assign other partitions.
            paused |= self._assignment.positions.keys()
            consumer.pause([TopicPartition(*partition) for partition in self._assignment.positions])
            self._membership.check_messages(read(consumer, self._back_off()))
            try:
                self._assignment.reposition(consumer)
            except DependencyDown as still:
                self._problem = str(still)
                continue
            consumer.resume([TopicPartition(*partition) for partition in paused - self._failed.paused])
            log.info("resumed")
            return

    def _back_off(self) -> float:
        self._errors_in_a_row += 1
        return BACK_OFF_SECONDS[min(self._errors_in_a_row, len(BACK_OFF_SECONDS)) - 1]

    def subscription(self) -> tuple[str, Sequence[str]]:
        """Return the group and its topics, for the worker's check of ACLs."""
        return self._group, self._topics

    def problem(self) -> str | None:
        """Return why the consumer is not ready, or None. The health server's thread calls this."""
        # A known cause says more than the stall that follows from it.
        if self._problem not in (None, _NOT_STARTED):
            return self._problem
        return self._progress.stalls.problem() or self._problem or self._assignment.problem()

    def warning(self) -> str | None:
        """Return which records wait for a retry and which topics are missing, or None."""
        return "; ".join(filter(None, (self._failed.warning(), self._membership.warning()))) or None
