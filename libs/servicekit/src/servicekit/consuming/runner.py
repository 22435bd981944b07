"""The consumer loop of one group: it polls Kafka, applies each event to a projection (read model), and then commits the offset.

The position (next offset) in the projection's store decides where reading continues. Kafka's committed offset only follows it, so
that tools can show the lag: at once after a quiet time, a seek or a rebalance, and otherwise at an interval (ADR 0145). It also
follows backwards, if the store was emptied, rebuilt or restored. A record is done when its effect, or its dead letter, is stored.
A `Step` is a compare-and-set of one position, and `store.skip` makes one without an effect. `crash_points.reach` does nothing,
except in tests that kill the process there.

Failures are handled by kind:

- While the store is down, all partitions are paused, and the consumer stays in its group.
- An unreadable record becomes a dead letter at once.
- A record whose effect fails pauses its partition, and becomes a dead letter when its `RetryPolicy` allows no more tries.
- Rather than send more than DEAD_IN_A_ROW_MAX dead letters in a row, the consumer stops: it is probably at fault itself.
- At an event with a newer data version the consumer leaves its group, so that a worker of a newer release can take over.
"""

import logging
import math
import threading
import time
from collections.abc import Container, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Protocol

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from django.conf import settings
from tinykraft_wire.client import failover
from tinykraft_wire.client.closing import close_consumer

from servicekit.consuming.batches import apply_batch
from servicekit.consuming.continuity import Continuity, PositionsWithIds, StartsOver, TopicChanged, offsets_of
from servicekit.consuming.dead_letters import DeadLetterFailed, DeadLetters
from servicekit.consuming.group_protocol import GroupProtocol
from servicekit.consuming.log_ends import is_end
from servicekit.consuming.missing_topics import MissingTopics, without_unmatched_patterns
from servicekit.consuming.positions import (
    DependencyDown,
    KeepsProgress,
    NewerShape,
    Partition,
    PositionMoved,
    Positions,
    Progress,
    Step,
)
from servicekit.consuming.projecting import configured_projection, live_store
from servicekit.consuming.records import open_record
from servicekit.consuming.redundant import RedundantRecords, header_of
from servicekit.consuming.retries import Retries, RetryLater, RetryPolicy
from servicekit.consuming.stalls import StallWatch
from servicekit.consuming.topics import Topics
from servicekit.correlation import correlated
from servicekit.envelope import BadEvent, Envelope, NewerVersion, UnknownType
from servicekit.runtime import crash_points, debug_mode, kafka_config
from servicekit.runtime.linger import Linger
from servicekit.runtime.project import bootstrap_servers, commit_interval_ms, consumer_stall_seconds, fetch_wait_ms, kafka_options
from servicekit.telemetry.events import processed_batch, processing

log = logging.getLogger(__name__)
BATCH = 200
POLL_SECONDS = 0.2
# How often the consumer reports its progress and, when idle, compares its positions with the stored ones.
CHECK_SECONDS = 1.0
# After this many seconds without a record, a poll waits until the next check or commit, to save CPU time. A record ends it.
QUIET_SECONDS = 0.1
# A check may run this much too early, because librdkafka counts whole milliseconds and so may end a poll before its timeout.
EARLY_SECONDS = 0.01
METADATA_REFRESH_MS = failover.METADATA_REFRESH_MS  # How soon new partitions of a topic are found.
DEBUG_POLL_INTERVAL_MS = 3_600_000
DEAD_IN_A_ROW_MAX = 20
DEFAULT_RETRIES = RetryPolicy()
TRIES_MAX = len(DEFAULT_RETRIES.delays) + 1
BACK_OFF_SECONDS = (0.1, 0.3, 1.0, 2.0)
_NOT_STARTED = "it has not started yet"


class Projection(Protocol):
    """What a `GroupConsumer` applies events to. Implement it to keep the effects of events in a store of your own."""

    @property
    def store(self) -> Positions:
        """The store of the projection's positions."""

    types: Container[str]  # Events of other types are skipped, whatever their contents.

    def apply(self, step: Step, envelope: Envelope) -> None:
        """Apply the event, and move the position from `step.expected` to `step.next`, in one transaction.

        Raises PositionMoved if another position is stored, and DependencyDown if the store is not available. Any other exception
        counts as a failure of this event, which the consumer retries.
        """


def read(consumer: Consumer, timeout_seconds: float) -> list[Message]:
    """Return up to BATCH messages as soon as one is available, or an empty list after the timeout."""
    # With a timeout, consume() waits for a full batch, so it first asks for one message. poll() would wake five times a second.
    first = consumer.consume(1, timeout_seconds)
    return [*first, *consumer.consume(BATCH - 1, timeout=0)] if first else []


def _partition_of(message: Message) -> Partition:
    return str(message.topic()), int(message.partition() or 0)


def _known_ends(consumer: Consumer, messages: Sequence[Message]) -> dict[Partition, int]:
    """Return the end offsets of these records' partitions, as the client has cached them from its last fetch."""
    partitions = {_partition_of(message) for message in messages if message.error() is None}
    return {partition: consumer.get_watermark_offsets(TopicPartition(*partition), cached=True)[1] for partition in partitions}


class TooManyDeadLetters(Exception):
    """DEAD_IN_A_ROW_MAX records in a row became dead letters, so the consumer stops until its process is restarted."""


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
        self._bootstrap_servers, self._group, self._topics = bootstrap_servers, group, list(topics)
        self._overrides = dict(overrides or {})
        self._projection = projection
        # Helpers: `_protocol` picks the rebalance protocol, and `_continuity` detects recreated or truncated topics.
        self._protocol = GroupProtocol(group)
        self._dead_letters = DeadLetters(bootstrap_servers, group)
        store = projection.store
        self._continuity = Continuity(bootstrap_servers, group, store) if isinstance(store, PositionsWithIds) else None
        self._missing = None if needs_all_topics else MissingTopics(Topics(bootstrap_servers, group), self._topics)
        skips_redundant = getattr(settings, "SKIPS_REDUNDANT_EVENTS", False)
        self._redundant = RedundantRecords(bootstrap_servers, group) if skips_redundant else None
        self._subscribed = self._topics
        self._retries = Retries(retries)
        self._stalls = StallWatch(consumer_stall_seconds())
        # The partitions that the client has paused because a record of theirs waits for a retry.
        self._paused: set[Partition] = set()
        self._dead_in_a_row = 0
        self._failures = 0  # Consecutive failures, for the backoff.
        self._problem: str | None = _NOT_STARTED
        self.skipped_unknown = 0  # Counts the records whose type has no handler.
        self._next: dict[Partition, int] = {}  # The expected offset of the next record in each assigned partition.
        self._uncommitted: set[Partition] = set()  # Partitions whose position is not committed yet.
        # Whether an asynchronous commit is in flight. Only one is allowed: while the coordinator moves, librdkafka would queue
        # the commits and send them half a second apart, with outdated positions.
        self._committing = False
        self._commit_seconds = commit_interval_ms() / 1000
        self._commit_at = 0.0  # The earliest time of the next asynchronous commit.
        self._gaps: dict[Partition, int] = {}  # The offset that was last read instead of the expected one, for `_check_gap`.
        self._lost_the_store = False  # Whether the store was down during an assignment, so that `_next` has placeholders.
        self._checked_at = 0.0
        self._linger = Linger(BATCH // 2)  # Pauses briefly under steady traffic, so that batches get larger.
        self._read_at = time.monotonic()
        # The partitions that were read to their end, and whether a broker error has made that uncertain.
        self._at_end: set[Partition] = set()
        self._ends_are_uncertain = False
        # Under steady traffic librdkafka reports no ends. These partitions have reached their known end since the last check.
        self._caught_up: set[Partition] = set()

    def subscription(self) -> tuple[str, Sequence[str]]:
        """Return the group and its topics, for the worker's check of ACLs."""
        return self._group, self._topics

    def problem(self) -> str | None:
        """Return why the consumer is not ready, or None. The health server's thread calls this."""
        # A known cause says more than the stall that follows from it.
        if self._problem not in (None, _NOT_STARTED):
            return self._problem
        return self._stalls.problem() or self._problem or (self._continuity.problem() if self._continuity is not None else None)

    def warning(self) -> str | None:
        """Return which records wait for a retry and which topics are missing, or None."""
        warnings = self._retries.describe(), self._missing.warning() if self._missing is not None else None
        return "; ".join(filter(None, warnings)) or None

    def run(self, stop: threading.Event) -> None:
        """Consume until `stop` is set. After a temporary error, leave the group and join it again with backoff."""
        while not stop.is_set():
            try:
                self._consume(stop)
            except (TooManyDeadLetters, NewerVersion, NewerShape) as error:
                self._problem = str(error)
                log.critical("%s", error)
                stop.wait()
            except (DependencyDown, DeadLetterFailed, TopicChanged, KafkaException) as error:
                self._problem = str(error)
                log.warning("%s restarts: %s", self.name, error)
                stop.wait(self._back_off())

    def _back_off(self) -> float:
        self._failures += 1
        return BACK_OFF_SECONDS[min(self._failures, len(BACK_OFF_SECONDS)) - 1]

    def _consume(self, stop: threading.Event) -> None:
        """Join the group with a new client, and poll until the worker stops or the group protocol should change."""
        # Check the store before joining. Without it, this member would only hold partitions that another one could read.
        self._projection.store.adopt()  # Raises if the store is down, or was built by a newer release.
        options = {"bootstrap.servers": self._bootstrap_servers, **kafka_options()}
        overrides = {**self._overrides, **kafka_config.for_consumer()}
        config = {
            **options,
            "group.id": self._group,
            "client.id": self._group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            **self._protocol.choose(options | overrides),
            "fetch.wait.max.ms": fetch_wait_ms(),
            "reconnect.backoff.max.ms": 1000,
            "on_commit": self._on_commit,
            "error_cb": self._on_error,
            **overrides,
        }
        if debug_mode.is_on():  # A consumer that stands at a breakpoint keeps its partitions.
            config.setdefault("max.poll.interval.ms", DEBUG_POLL_INTERVAL_MS)
        consumer = Consumer(failover.with_failover(config))
        self._next, self._uncommitted, self._gaps, self._at_end = {}, set(), {}, set()
        self._committing = self._lost_the_store = False
        self._retries.waiting, self._paused = {}, set()
        try:
            if self._missing is not None:
                self._missing.find(consumer, stop)
            self._subscribe(consumer)
            while not stop.is_set() and not self._protocol.is_outdated():
                if self._missing is not None and self._missing.have_appeared():
                    self._subscribe(consumer)
                self._protocol.check_topics(consumer, set(self._subscribed) - {topic for topic, _ in self._next}, stop)
                self._poll_once(consumer, stop)
        finally:
            close_consumer(consumer, is_static="group.instance.id" in config)

    def _subscribe(self, consumer: Consumer) -> None:
        self._subscribed = self._topics if self._missing is None else self._missing.existing()
        if self._subscribed:
            consumer.subscribe(self._subscribed, on_assign=self._assigned, on_revoke=self._revoked, on_lost=self._lost)

    def _assigned(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: start each new partition at the projection's position, and not at the committed offset."""
        self._protocol.assigned()
        if self._continuity is not None:
            self._continuity.assigned()
        try:
            positions = self._projection.store.begin([(p.topic, p.partition) for p in partitions])
            self._commit_at_once(positions)
        except DependencyDown as error:
            log.warning("no positions: %s", error)
            # The assignment has to be accepted anyway. `_poll_once` then drops what was read, and waits for the store.
            self._lost_the_store = True
            positions = {(p.topic, p.partition): 0 for p in partitions}
        for partition in partitions:
            partition.offset = positions[partition.topic, partition.partition]
        self._next |= positions
        consumer.incremental_assign(partitions)
        log.info("assigned %s", ", ".join(f"{t}-{p} from {offset}" for (t, p), offset in positions.items()) or "nothing")

    def _revoked(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: commit the positions while this member still owns the partitions, and then forget them."""
        self._commit(consumer, [(p.topic, p.partition) for p in partitions], asynchronous=False)
        self._lost(consumer, partitions)

    def _lost(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: forget partitions that may already belong to another member."""
        self._protocol.revoked()
        for partition in partitions:
            self._next.pop((partition.topic, partition.partition), None)
            self._uncommitted.discard((partition.topic, partition.partition))
            self._at_end.discard((partition.topic, partition.partition))
            self._retries.waiting.pop((partition.topic, partition.partition), None)
        # Resume the lost partitions, or librdkafka would keep them paused when they are assigned again.
        if lost_while_paused := self._paused - self._next.keys():
            self._paused -= lost_while_paused
            consumer.resume([TopicPartition(*partition) for partition in lost_while_paused])

    def _commit_at_once(self, partitions: Iterable[Partition]) -> None:
        """Have this poll commit these partitions, without waiting for the interval."""
        self._uncommitted.update(partitions)
        self._commit_at = 0.0

    def _commit(self, consumer: Consumer, partitions: Iterable[Partition], *, asynchronous: bool) -> None:
        """Commit the uncommitted positions of these partitions. An asynchronous commit waits for the last one, and its turn."""
        pending, now = self._uncommitted & set(partitions) & self._next.keys(), time.monotonic()
        if not pending or (asynchronous and (self._committing or now < self._commit_at - EARLY_SECONDS)):
            return
        # The intervals of all groups on a machine end together, so that their commits wake the brokers only once.
        self._commit_at = ((now + EARLY_SECONDS) // self._commit_seconds + 1) * self._commit_seconds
        offsets = [TopicPartition(*partition, self._next[partition]) for partition in sorted(pending)]
        self._uncommitted -= pending
        try:
            if asynchronous:
                self._committing = True
                consumer.commit(offsets=offsets, asynchronous=True)
            else:
                consumer.commit(offsets=offsets, asynchronous=False)
        except KafkaException as error:
            self._on_commit(error.args[0], offsets)

    def _on_commit(self, error: KafkaError | None, partitions: list[TopicPartition]) -> None:
        """Receive the result of a commit. Partitions whose commit has failed are committed again later."""
        self._committing = False
        failed = {(p.topic, p.partition): error or p.error for p in partitions if error is not None or p.error is not None}
        if failed:
            log.warning("the offsets were not committed: %s", next(iter(failed.values())))
            self._commit_at_once(failed.keys() & self._next.keys())

    def _poll_once(self, consumer: Consumer, stop: threading.Event) -> None:
        """Poll, process the messages and due retries, and commit. Recovers from a moved position and from a store's outage."""
        due_at = min(self._checked_at + CHECK_SECONDS, self._commit_at if self._uncommitted else math.inf)
        is_quiet = time.monotonic() - self._read_at > QUIET_SECONDS
        timeout_seconds = max(POLL_SECONDS, due_at - time.monotonic() if is_quiet else 0)
        messages = read(consumer, min(timeout_seconds, self._retries.seconds_until_due()))
        self._protocol.check_fatal(messages)
        if self._missing is not None:
            messages = without_unmatched_patterns(messages)
        if messages:
            self._read_at = time.monotonic()
        # Take the ends before applying the records, because the client keeps fetching meanwhile and learns of later ends.
        ends = _known_ends(consumer, messages)
        # After a rebalance, start committing the projection's position before any new effect, even if it is lower.
        self._commit(consumer, self._next, asynchronous=True)
        try:
            if self._lost_the_store:
                raise DependencyDown("the store was not available when partitions were assigned")
            if self._continuity is not None:
                # A store that starts over can afford to notice a recreated topic late, if no jump of the offsets reveals it.
                first_offsets = {_partition_of(message): message.offset() for message in reversed(messages)}
                can_wait = first_offsets.items() <= self._next.items() and isinstance(self._projection.store, StartsOver)
                self._continuity.check_ids(consumer, list(self._next), is_idle=can_wait or not messages)
            self._process_or_skip(consumer, messages, stop)
            self._retry_due(consumer, stop)
            # The client reports an unknown end as a negative offset.
            reached = {partition for partition, end in ends.items() if 0 <= end <= self._next.get(partition, -1)}
            self._caught_up |= reached
            self._at_end |= reached  # librdkafka says so only with the next response, which a long poll delays.
            self._check_progress(consumer, is_idle=not messages)
        except PositionMoved as error:
            log.warning("the projection has another position: %s", error)
            self._reposition(consumer)
        except DependencyDown as error:
            self._pause_until_recovered(consumer, error, stop)
        else:
            self._problem, self._failures = None, 0
        self._update_pauses(consumer)
        self._commit(consumer, self._next, asynchronous=not stop.is_set())
        if pause := self._linger.pause_seconds(sum(message.error() is None for message in messages)):
            stop.wait(pause)

    def _process_or_skip(self, consumer: Consumer, messages: Sequence[Message], stop: threading.Event) -> None:
        """Skip each run of redundant records (republished copies of applied ones) in one write, and process the rest."""
        if self._redundant is None or not any(map(header_of, messages)):
            self._process_all(consumer, messages, stop)
            return
        for (partition, header), group in groupby(messages, lambda message: (_partition_of(message), header_of(message))):
            if stop.is_set():
                return
            run = list(group)
            is_ready = partition in self._next and partition not in self._retries.waiting
            if header and is_ready and (step := self._redundant.step_over(partition, self._next[partition], run)):
                self._projection.store.skip(step)
                self._advance(partition, step.next)
                self._at_end.discard(partition)
            else:
                self._process_all(consumer, run, stop)

    def _process_all(self, consumer: Consumer, messages: Sequence[Message], stop: threading.Event) -> None:
        for message in messages[self._process_batch(messages) :]:
            if stop.is_set():
                return
            # Drop the records after one that waits for a retry. They are fetched again when that one is done.
            if _partition_of(message) not in self._retries.waiting:
                self._check_range(consumer, message)
                self._pass_markers(consumer, message)
                self._process(message)

    def _retry_due(self, consumer: Consumer, stop: threading.Event) -> None:
        for partition in self._retries.due():
            if stop.is_set():
                return
            # Pause the partition first if it is not paused yet, because only the resume fetches the dropped records again.
            self._update_pauses(consumer)
            self._process(self._retries.waiting.pop(partition).message)

    def _update_pauses(self, consumer: Consumer) -> None:
        """Pause the partitions in which a record waits for its retry, and resume the others at their positions."""
        waiting = set(self._retries.waiting)
        if newly_waiting := waiting - self._paused:
            consumer.pause([TopicPartition(*partition) for partition in newly_waiting])
        for partition in self._paused - waiting:
            consumer.seek(TopicPartition(*partition, self._next[partition]))
            consumer.resume([TopicPartition(*partition)])
            self._commit_at_once([partition])  # `_reposition` explains why a seek needs a commit.
        self._paused = waiting

    def _advance(self, partition: Partition, position: int) -> None:
        """Note that the store now has this position, so that it is committed to Kafka as well."""
        self._next[partition] = position
        self._uncommitted.add(partition)
        self._stalls.advanced(partition)

    def _check_progress(self, consumer: Consumer, *, is_idle: bool) -> None:
        """About once a second, report the progress to the store and to the stall detector.

        An idle consumer writes no position, so it would not notice that its store was emptied or swapped. It therefore compares
        the positions here, and raises PositionMoved if they differ.
        """
        if time.monotonic() - self._checked_at < CHECK_SECONDS - EARLY_SECONDS:
            return
        self._checked_at = time.monotonic()
        if is_idle:
            for (topic, number), stored in self._projection.store.positions(list(self._next)).items():
                if stored != self._next[topic, number]:
                    raise PositionMoved(f"{topic}-{number}: stored {stored}, expected {self._next[topic, number]}")
        if self._ends_are_uncertain:
            # After a broker error, the known ends may be outdated. librdkafka reports an end only once, but a seek makes it
            # report the end again as soon as the leader responds.
            for topic, number in self._at_end:
                consumer.seek(TopicPartition(topic, number, self._next[topic, number]))
            self._commit_at_once(self._at_end)  # `_reposition` explains why a seek needs a commit.
            self._at_end, self._ends_are_uncertain = set(), False
        store = self._projection.store
        finished = self._at_end | (self._caught_up & self._next.keys())
        store.mark_ends(finished)
        ends = {key: consumer.get_watermark_offsets(TopicPartition(*key), cached=True)[1] for key in self._next}
        if not self._subscribed or not self._protocol.is_joining():  # Time spent on joining the group counts towards a stall.
            # A partition that was read to its end has no lag, even if an open transaction keeps its log end further on.
            lagging = {key for key, offset in self._next.items() if offset < ends[key]} - self._at_end
            self._stalls.observe(self._next, has_lag=bool(lagging))
        if isinstance(store, KeepsProgress):
            progress = {key: Progress(offset, max(offset, ends[key]), key in finished) for key, offset in self._next.items()}
            store.note_progress(progress)
        self._caught_up.clear()

    def _on_error(self, error: KafkaError) -> None:
        log.warning("the broker: %s", error.str())
        self._ends_are_uncertain = True

    def _check_range(self, consumer: Consumer, message: Message) -> None:
        """If a record or a partition's end has an unexpected offset, check whether records were deleted unread."""
        partition, error = _partition_of(message), message.error()
        has_offset = error is None or error.code() == KafkaError._PARTITION_EOF
        if self._continuity is not None and has_offset and self._next.get(partition) not in (None, message.offset()):
            self._continuity.check_range(consumer, partition, self._next[partition])

    def _pass_markers(self, consumer: Consumer, message: Message) -> None:
        """At the end of a partition, advance the position past transaction markers and aborted records.

        They take up offsets but are never delivered, so the position would otherwise stay below the end and look like lag.
        """
        if not is_end(message):
            return
        partition, end = _partition_of(message), int(message.offset() or 0)
        position = self._next.get(partition, end)
        # If the log begins after the position, the gap has deleted records, which must not be passed as markers.
        if position < end and offsets_of(consumer, partition).start <= position:
            self._check_gap(partition, end)
            del self._gaps[partition]
            self._projection.store.skip(Step(*partition, position, end))
            self._advance(partition, end)

    def _process_batch(self, messages: Sequence[Message]) -> int:
        """Apply the leading records in one transaction if the projection supports that, and return how many they were."""
        positions = {partition: offset for partition, offset in self._next.items() if partition not in self._retries.waiting}
        start_ns = time.time_ns()
        batch = apply_batch(self._projection, messages, positions)
        if batch:
            for partition, position in batch.positions.items():
                self._advance(partition, position)
            self._at_end -= batch.positions.keys()
            self.skipped_unknown += len(batch.skipped)
            if batch.envelopes:
                processed_batch(self._group, batch.envelopes, start_ns)  # Tracing and metrics.
                self._dead_in_a_row = 0
            crash_points.reach("consumer.after-effect-before-commit")
        return len(batch)

    def _process(self, message: Message) -> None:
        """Process one message from the client, which is a record, the end of a partition, or an error."""
        topic, number, offset = message.topic(), message.partition(), message.offset()
        error = message.error()
        if error is not None and error.code() != KafkaError._PARTITION_EOF:
            raise KafkaException(error)
        assert topic is not None and number is not None and offset is not None
        partition = (topic, number)
        if partition not in self._next:  # The partition was revoked after this message was fetched.
            return
        if error is not None:  # The end of the partition.
            self._at_end.add(partition)
            return
        self._at_end.discard(partition)
        self._check_gap(partition, offset)
        self._stalls.trying(partition, self._next[partition])
        self._handle(message, Step(topic, number, self._next[partition], offset + 1))
        if partition not in self._retries.waiting:
            self._advance(partition, offset + 1)
            crash_points.reach("consumer.after-effect-before-commit")

    def _check_gap(self, partition: Partition, offset: int) -> None:
        """Raise PositionMoved the first time that `offset` is read instead of the expected one.

        The record may have been fetched before a seek, so the consumer seeks and reads again. If the same offset comes again, the
        gap is real and is accepted: records were deleted or compacted, or the log ends before the position.
        """
        if offset != self._next[partition] and self._gaps.get(partition) != offset:
            self._gaps[partition] = offset
            raise PositionMoved(f"{partition[0]}-{partition[1]}: expected {self._next[partition]}, read {offset}")

    def _handle(self, message: Message, step: Step) -> None:
        """Apply one record, schedule its retry, or send its dead letter."""
        try:
            envelope = open_record(message, self._projection.types)
        except UnknownType as unknown:
            self.skipped_unknown += 1
            log.debug("skipped: %s", unknown)
            self._projection.store.skip(step)
            return
        except BadEvent as bad:
            self._dead_letter(message, step, str(bad))
            return
        with correlated(envelope.correlationid):
            crash_points.reach("consumer.before-effect")
            try:
                with processing(self._group, envelope):  # Tracing and metrics.
                    self._projection.apply(step, envelope)
            except (PositionMoved, DependencyDown):
                raise
            except Exception as error:  # noqa: BLE001 - it is logged with the time of its retry
                self._retry_or_dead_letter(message, step, envelope, error)
            else:
                self._dead_in_a_row = 0

    def _retry_or_dead_letter(self, message: Message, step: Step, envelope: Envelope, error: Exception) -> None:
        partition = (step.topic, step.partition)
        delay = self._retries.schedule(partition, message, envelope.id, error)
        outlook = "it has no try left" if delay is None else f"the next try is in {delay:g} s"
        if isinstance(error, RetryLater):
            log.warning("event %s of type %s is postponed by %r; %s", envelope.id, envelope.type, error, outlook)
        else:
            log.error("event %s of type %s has no effect; %s", envelope.id, envelope.type, outlook, exc_info=error)
        if delay is None:
            self._dead_letter(message, step, f"the effect failed {self._retries.count(partition)} times: {error!r}")

    def _dead_letter(self, message: Message, step: Step, reason: str) -> None:
        """Send the dead letter, and then advance the position. A crash in between repeats the dead letter, but never loses it."""
        if self._dead_in_a_row >= DEAD_IN_A_ROW_MAX:
            raise TooManyDeadLetters(
                f"{DEAD_IN_A_ROW_MAX} records in a row became dead letters, and the next would too, at "
                f"{step.topic}-{step.partition} offset {step.expected}: {reason}. "
                "Consuming stopped until this process is restarted"
            )
        self._dead_letters.send(message, reason)
        crash_points.reach("consumer.after-dead-letter-before-commit")
        self._projection.store.skip(step)
        self._dead_in_a_row += 1

    def _reposition(self, consumer: Consumer) -> None:
        """Seek to the projection's position in every partition. Raises DependencyDown if the store is not available."""
        stored = self._projection.store.begin(self._next)
        # Commit even unchanged positions. A seek waits for the pending Fetch, and a commit makes our broker end it (ADR 0060).
        self._commit_at_once(stored)
        self._retries.waiting = {key: waiting for key, waiting in self._retries.waiting.items() if stored[key] == self._next[key]}
        self._next, self._lost_the_store = stored, False
        self._at_end, self._caught_up = set(), set()
        for (topic, number), offset in self._next.items():
            consumer.seek(TopicPartition(topic, number, offset))

    def _pause_until_recovered(self, consumer: Consumer, error: DependencyDown, stop: threading.Event) -> None:
        """Pause all partitions until the store responds again, and keep polling to stay a member of the group."""
        self._problem = str(error)
        log.warning("paused: %s", error)
        # librdkafka keeps a partition paused even if it is revoked and assigned again, so collect all that are paused here.
        paused: set[Partition] = set()
        while not stop.is_set():
            # Paused partitions return no records; rebalances are still handled, and may assign other partitions.
            paused |= self._next.keys()
            consumer.pause([TopicPartition(*partition) for partition in self._next])
            self._protocol.check_fatal(read(consumer, self._back_off()))
            try:
                self._reposition(consumer)
            except DependencyDown as still:
                self._problem = str(still)
                continue
            consumer.resume([TopicPartition(*partition) for partition in paused - self._paused])
            log.info("resumed")
            return


def make_consumer() -> GroupConsumer:
    projection = configured_projection()
    return GroupConsumer(bootstrap_servers(), settings.GROUP, projection.topics, projection.into(live_store()))
