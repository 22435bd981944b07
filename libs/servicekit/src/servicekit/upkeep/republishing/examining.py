"""Detects that the Kafka log or the database has lost data, by comparing the log with the offsets that the outbox has stored.

The outbox's `position_table` has one `LogStanding` row (the database's id and any recorded fault), and a `LogPosition` for each
partition: `sent` is the offset after the last sent event, `examined` how far the log was checked, and records before `covered`
may be deleted, since their state was published again. A fault needs proof: a broker that is unreachable or lags raises no alarm.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from itertools import islice

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import close_consumer

from servicekit.config.project import bootstrap_servers, service_name
from servicekit.consuming.log_ends import TIMEOUT_SECONDS, TopicMissing, reader
from servicekit.consuming.positions import Partition
from servicekit.consuming.records import headers_of
from servicekit.consuming.topics import Topics
from servicekit.envelope import BadEvent, parse_object
from servicekit.outbox import position_table
from servicekit.outbox.faults import Fault
from servicekit.outbox.models import LogPosition, LogStanding, OutboxEvent
from servicekit.outbox.position_table import Sent
from servicekit.outbox.records import ATTRIBUTE_PREFIX
from servicekit.upkeep.republishing.reading import Records, records
from servicekit.upkeep.republishing.tables import Publisher

BATCH = 200
RETRY_TIMEOUT_SECONDS = 20.0  # How long a command retries. This is longer than a leader election.
RETRY_SECONDS = 0.5


class Found(Exception):
    """Raised when a check finds a fault. The message is the evidence."""

    def __init__(self, fault: Fault, evidence: str) -> None:
        super().__init__(evidence)
        self.fault = fault


class _Predecessors:
    """Each record names the last event of the batch before its own. This collects those that were not just seen in the log."""

    def __init__(self, standing: LogStanding) -> None:
        self._database = standing.database.hex
        self._last_seen: dict[Partition, Sent] = {}
        self._last_named: dict[Partition, Sent | None] = {}
        self.unseen: set[tuple[Partition, Sent]] = set()

    def take(self, partition: Partition, message: Message) -> None:
        header = position_table.SourceHeader.of(headers_of(message))
        if header is None or header.database != self._database:
            return
        named = Sent.before(headers_of(message))
        if named is not None and named not in (self._last_seen.get(partition), self._last_named.get(partition)):
            self.unseen.add((partition, named))
        self._last_seen[partition], self._last_named[partition] = _as_sent(message), named


class Examiner:
    """Compares the log with the database incrementally, and keeps its Kafka connections between two examinations."""

    def __init__(self, publisher: Publisher) -> None:
        self._publisher = publisher  # this service's topics and its `source` name in events
        self._topics = Topics(bootstrap_servers(), f"{service_name()}-log-watch")
        self._reader: Consumer | None = None
        # Each partition's end offset and `sent` when `_check_last_event` last passed. While both are the same, it is skipped.
        self._confirmed: dict[Partition, tuple[int, int]] = {}
        self.topic_ids: dict[Partition, str] = {}  # The id of each partition's topic at the last examination.
        self.ranges: dict[Partition, range] = {}  # The range of each partition's offsets at the last examination.
        # Whether the last examination has seen every sent event. If a broker lags, it finds no fault but proves nothing.
        self.has_seen_all = False

    @property
    def _consumer(self) -> Consumer:
        if self._reader is None:
            self._reader = reader(bootstrap_servers(), f"{service_name()}-log-watch", tells_end=True, is_quiet=True)
        return self._reader

    def close(self) -> None:
        """Close the consumer, whose threads wake every second. A later examination makes a new one if the log has changed."""
        if self._reader is not None:
            close_consumer(self._reader)
            self._reader = None

    def examine(self, seconds: float | None = None) -> bool:
        """Check the log and record any fault. Return False if `seconds` did not suffice; the next call then continues.

        Raises TopicMissing if a topic does not exist, and KafkaException or DatabaseError in an outage.
        """
        self.has_seen_all = False
        # Read the positions before the log, so that an intact log has everything that they refer to.
        standing, positions = position_table.standing(), position_table.positions()
        try:
            self.ranges = ranges = self._ranges()
            for partition in ranges:
                position = positions.setdefault(partition, LogPosition(topic=partition[0], partition=partition[1]))
                self._check_topic(standing, position, self.topic_ids[partition])
            for partition, offsets in ranges.items():
                self._check_last_event(positions[partition], offsets)
            if not self._check_new_records(standing, positions, ranges, seconds):
                return False
            # The log must begin at or before `covered`. If it does not, reread the positions: a republish may have just ended.
            if any(offsets.start > positions[partition].covered for partition, offsets in ranges.items()):
                positions |= position_table.positions()
            for (topic, number), offsets in ranges.items():
                if offsets.start > positions[topic, number].covered:
                    raise Found(Fault.CUT_LOG, f"{topic}-{number} begins at offset {offsets.start}")
            self.has_seen_all = all(positions[partition].sent <= offsets.stop for partition, offsets in ranges.items())
        except Found as found:
            position_table.notice(standing, found.fault, str(found))
        position_table.note_examined(standing)
        return True

    def is_only_short(self, check: Callable[[], None]) -> bool:
        """Return whether the database knows all of this service's events in a log that was just examined. If not, record that.

        `examine` stops at the first fault, and its offsets mean nothing in a log that has changed. So this reads everything since
        the last republish, which has overridden the events before it. `check` is called often, and may raise to end the reading.
        """
        standing, positions = position_table.standing(), position_table.positions()
        ranges = dict(self.ranges)
        for partition, offsets in self.ranges.items():
            position = positions.get(partition)
            if position is not None and position.topic_id == self.topic_ids[partition] and position.covered in offsets:
                ranges[partition] = range(position.covered, offsets.stop)
        try:
            with closing(self._read(ranges)) as log_records:
                while batch := list(islice(log_records, BATCH)):
                    self._check_sources(standing, [message for _, message in batch])
                    check()
        except Found as found:
            # The events of another board's cluster may be older than this database, which is not lost for that reason.
            fault = found.fault if self.has_same_topic() else Fault.OLDER_DATABASE
            position_table.notice(position_table.standing(), fault, str(found))
            return False
        return True

    def examine_with_retries(self) -> None:
        """Examine to the end, and retry for RETRY_TIMEOUT_SECONDS while a broker fails. Raises the errors of `examine`."""
        deadline = time.monotonic() + RETRY_TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            with suppress(KafkaException):
                self.examine()
                return
            time.sleep(RETRY_SECONDS)
        self.examine()

    def has_same_topic(self) -> bool:
        """Return whether any topic still had the id that the database has stored, at the last examination."""
        positions = position_table.positions()
        return any(self.topic_ids.get(partition) == position.topic_id for partition, position in positions.items())

    def _ranges(self) -> dict[Partition, range]:
        topics = self._topics.describe(self._publisher.topics)
        if missing := sorted(set(self._publisher.topics) - topics.keys()):
            raise TopicMissing(f"there is no topic {missing[0]}")
        self.topic_ids = {(name, number): topic.id for name, topic in topics.items() for number in range(topic.partitions)}
        if self._reader is None and self.ranges and self._topics.committed_ranges(self.topic_ids) == self.ranges:
            return self.ranges
        return {partition: self._offsets(partition) for partition in self.topic_ids}

    def _offsets(self, partition: Partition) -> range:
        watermarks = self._consumer.get_watermark_offsets(TopicPartition(*partition), timeout=TIMEOUT_SECONDS)
        if watermarks is None:
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        return range(*watermarks)

    def _check_topic(self, standing: LogStanding, position: LogPosition, topic_id: str) -> None:
        if not position.topic_id:  # The partition is new, so store its topic's id. Another id later shows a recreated topic.
            position_table.move(standing, (position.topic, position.partition), topic_id=topic_id)
        elif position.topic_id != topic_id:
            raise Found(Fault.LOST_LOG, f"{position.topic} had the id {position.topic_id} and has {topic_id}")

    def _check_last_event(self, position: LogPosition, offsets: range) -> None:
        """Check that the last event that the relay has sent is still at the offset that the broker acknowledged."""
        partition = (position.topic, position.partition)
        if self._confirmed.get(partition) != (offsets.stop, position.sent):
            self._check_event(partition, Sent(position.sent, position.digest), offsets)
            if position.sent <= offsets.stop:
                self._confirmed[partition] = (offsets.stop, position.sent)

    def _check_event(self, partition: Partition, sent: Sent, offsets: range) -> None:
        """Raise Found if the log, which has these offsets, has lost an event that it had acknowledged."""
        topic, number = partition
        if sent.end <= offsets.start:
            return  # Nothing was sent, or the event was deleted with the log's beginning.
        if sent.end > offsets.stop:
            if self._is_out_of_range(partition, sent.end):
                raise Found(Fault.OLDER_LOG, f"{topic}-{number} ends at offset {offsets.stop}, and had reached {sent.end}")
            return
        found = [_as_sent(message) for _, message in self._read({partition: range(sent.end - 1, sent.end)})]
        # Compaction leaves a gap where it has removed a record, but never puts another record at that offset.
        was_compacted = not found and self._topics.is_compacted(topic)
        if found != [sent] and not was_compacted:
            raise Found(Fault.OLDER_LOG, f"{topic}-{number} has another record at offset {sent.end - 1} than was sent")

    def _is_out_of_range(self, partition: Partition, offset: int) -> bool:
        """Return whether a Fetch at this offset is rejected. A new leader's high watermark may lag, and so proves nothing."""
        self._consumer.assign([TopicPartition(*partition, offset)])
        message = self._consumer.poll(TIMEOUT_SECONDS)
        self._consumer.unassign()
        error = message.error() if message is not None else None
        return error is not None and error.code() == KafkaError._AUTO_OFFSET_RESET

    def _read(self, ranges: Mapping[Partition, range]) -> Records:
        return records(self._consumer, ranges, TIMEOUT_SECONDS)

    def _check_new_records(
        self,
        standing: LogStanding,
        positions: Mapping[Partition, LogPosition],
        ranges: Mapping[Partition, range],
        seconds: float | None,
    ) -> bool:
        """Check that this service's unexamined events come from this database, and that those sent before them are there.

        Return whether all were read in time.
        """
        began = time.monotonic()
        new_ranges = {
            partition: range(max(offsets.start, positions[partition].examined), offsets.stop)
            for partition, offsets in ranges.items()
        }
        if not any(new_ranges.values()):
            return True
        next_offsets: dict[Partition, int] = {}
        predecessors = _Predecessors(standing)
        is_done = True
        with closing(self._read(new_ranges)) as log_records:
            while batch := list(islice(log_records, BATCH)):
                self._check_sources(standing, [message for _, message in batch])
                for partition, message in batch:
                    predecessors.take(partition, message)
                next_offsets |= {partition: int(message.offset() or 0) + 1 for partition, message in batch}
                if seconds is not None and time.monotonic() - began > seconds:
                    is_done = False
                    break
        for partition, sent in predecessors.unseen:
            self._check_event(partition, sent, ranges[partition])
        for partition, offset in next_offsets.items():
            position_table.move(standing, partition, examined=offset)
        return is_done

    def _check_sources(self, standing: LogStanding, messages: Sequence[Message]) -> None:
        """Raise Found if an event of this service is unknown to this database. A header names each one's database and row."""
        own_records: list[tuple[int, Message]] = []  # The records that name this database, with their outbox rows' ids.
        for message in messages:
            header = position_table.SourceHeader.of(headers_of(message))
            if header is not None and header.service != service_name():
                continue
            if header is not None and header.database == standing.database.hex:
                own_records.append((header.row_id, message))
            elif _predates_database(message, standing) and (header is not None or self._is_of_source(message)):
                raise Found(Fault.LOST_DATABASE, f"the event at {_address(message)} is older than the database")
            elif header is not None:
                raise Found(Fault.OLDER_DATABASE, f"the event at {_address(message)} is from another database")
        if not own_records:
            return
        rows = OutboxEvent.objects.only("topic", "key", "value").in_bulk([row_id for row_id, _ in own_records])
        # An event must equal its outbox row. A row that is gone must have been sent and pruned, so its id must be at most
        # `highest_sent`. Read that after the rows, so that it covers a row that was sent and pruned in between.
        highest_sent = position_table.standing().highest_sent
        for row_id, message in own_records:
            is_known = _is_record_of(rows[row_id], message) if row_id in rows else row_id <= highest_sent
            if not is_known:
                raise Found(Fault.OLDER_DATABASE, f"it knows nothing of its event at {_address(message)}")

    def _is_of_source(self, message: Message) -> bool:
        """Return whether this service has published a record, for records that were sent without the `outbox` header."""
        if (source := dict(headers_of(message)).get(f"{ATTRIBUTE_PREFIX}source")) is not None:  # The value is not the event.
            return source == self._publisher.source.encode()
        with suppress(BadEvent):
            return parse_object(message.value()).get("source") == self._publisher.source
        return False


def _as_sent(message: Message) -> Sent:
    return Sent(int(message.offset() or 0) + 1, position_table.digest(message.value(), headers_of(message)))


def _is_record_of(row: OutboxEvent, message: Message) -> bool:
    if bytes(row.value) == message.value():  # An ordinary event is sent as it is stored, and so is any by a relay up to 1.3.0.
        return True
    return position_table.digest_of_row(row) == position_table.digest(message.value(), headers_of(message))


def _predates_database(message: Message, standing: LogStanding) -> bool:
    _, timestamp_ms = message.timestamp()  # Not positive if the record has no time.
    return standing.created_at is not None and 0 < timestamp_ms < standing.created_at.timestamp() * 1000


def _address(message: Message) -> str:
    return f"{message.topic()}-{message.partition()} offset {message.offset()}"
