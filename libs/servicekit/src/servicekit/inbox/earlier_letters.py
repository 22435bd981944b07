"""Imports the open dead letters of releases before 2.0, which kept them only in the topics `TOPIC.GROUP.dlt`, into the table.

Those releases closed a letter with a `ClosedLetter` row. The import adds that row in the transaction that stores the letter, so
it takes each letter once, however many processes run it. `LetterTopic` remembers how far a topic has been read.
"""

import hashlib
import re
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition
from django.conf import settings
from django.db import connections, transaction
from django.db.migrations.recorder import MigrationRecorder
from django.utils import timezone
from tinykraft_wire.client.closing import closing_consumer

from servicekit.config.project import bootstrap_servers
from servicekit.consuming import replaying
from servicekit.consuming.dead_letters import IS_STORED, REASON_MAX, Failure, dead_letter_topic
from servicekit.consuming.log_ends import POLL_SECONDS, is_end, reader
from servicekit.consuming.positions import DependencyDown, Partition, StartRefused
from servicekit.consuming.records import Record
from servicekit.consuming.runner import read
from servicekit.consuming.subscriptions import is_pattern
from servicekit.consuming.topics import Topics
from servicekit.db.sqlite_lock import write_lock
from servicekit.inbox import letter_rows, stored_groups
from servicekit.inbox.handling import declared_groups, make_inbox
from servicekit.inbox.models import ClosedLetter, LetterTopic, database
from servicekit.inbox.outages import guarded

READ_TIMEOUT_SECONDS = 15.0
_DENIED = (KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.GROUP_AUTHORIZATION_FAILED)
_MIGRATION = {"app": "servicekit_inbox", "name": "0006_dead_letters"}


class EarlierLetters:
    """One run of the import. It ends early when `stop` is set, and the next run continues there."""

    def __init__(self, bootstrap_servers: str, stop: threading.Event | None = None) -> None:
        self._bootstrap_servers, self._stop = bootstrap_servers, stop or threading.Event()
        self._cluster = Topics(bootstrap_servers, "dead-letters")

    def run(self) -> str | None:
        """Import what is new. Return a warning if ACLs hide earlier letters. Raises DependencyDown in an outage."""
        with guarded():
            try:
                hidden = [topic.name for topic in _letter_topics() if not self._stop.is_set() and not self._import_topic(topic)]
            except KafkaException as error:
                raise DependencyDown(
                    f"the dead letters of earlier releases cannot be read from {self._bootstrap_servers}: {error.args[0].str()}"
                ) from error
        if not hidden:
            return None
        return (
            f"dead letters of an earlier release may expire in {', '.join(hidden)}; run `manage.py dead_letters` once with the "
            "ACLs Read on these topics and Describe on the group board-reader"
        )

    def _import_topic(self, topic: LetterTopic) -> bool:
        """Return False if the topic has unread records from before the upgrade, and this client may not read them."""
        unread: dict[Partition, range] = {}
        try:
            unread = self._unread(topic)
            for partition, offsets in unread.items():
                for messages, position in self._read(partition, offsets):
                    self._store(topic, messages, partition[1], position)
        except KafkaException as error:
            if error.args[0].code() not in _DENIED:
                raise
            # A worker needs only Write on the topic. That allows a search by time, which tells earlier letters from new copies.
            firsts_of_new = self._cluster.offsets_at(unread, _upgraded_at()) if unread else {}
            return all(firsts_of_new.get(partition, offsets.stop) <= offsets.start for partition, offsets in unread.items())
        return True

    def _unread(self, topic: LetterTopic) -> dict[Partition, range]:
        described = self._cluster.describe([topic.name]).get(topic.name)
        if described is None:  # A topic may not exist before its first letter.
            return {}
        if topic.topic_id != described.id:
            topic.topic_id, topic.positions = described.id, {}
        unread = {}
        partitions = [(topic.name, number) for number in range(described.partitions)]
        for partition, offsets in self._cluster.committed_ranges(partitions).items():
            position = topic.positions.get(str(partition[1]), 0)
            # A position beyond the end belongs to a log that has gone back.
            start = position if offsets.start <= position <= offsets.stop else offsets.start
            if start < offsets.stop:
                unread[partition] = range(start, offsets.stop)
        return unread

    def _read(self, partition: Partition, offsets: range) -> Iterator[tuple[list[Message], int]]:
        """Yield batches of records, each with the offset after it."""
        with closing_consumer(reader(self._bootstrap_servers, "dead-letters", tells_end=True, is_quiet=True)) as consumer:
            consumer.assign([TopicPartition(*partition, offsets.start)])
            position, received_at = offsets.start, time.monotonic()
            while position < offsets.stop and not self._stop.is_set():
                if not (messages := read(consumer, POLL_SECONDS)):
                    if time.monotonic() - received_at > READ_TIMEOUT_SECONDS:
                        raise DependencyDown(f"{partition[0]}-{partition[1]} sent nothing for {READ_TIMEOUT_SECONDS:g} s")
                    continue
                for message in messages:
                    if message.error() is not None and not is_end(message):
                        raise KafkaException(message.error())
                    position = int(message.offset() or 0) + (0 if is_end(message) else 1)
                yield [message for message in messages if not is_end(message)], position
                received_at = time.monotonic()

    def _store(self, topic: LetterTopic, messages: Sequence[Message], partition: int, position: int) -> None:
        copies = {_digest(copy): copy for copy in map(Record.of, messages) if IS_STORED not in copy.headers}
        closed_letters = ClosedLetter.objects.using(database())
        closed = set(closed_letters.filter(digest__in=copies).values_list("digest", flat=True))
        originals = {digest: self._original(copy, topic.topic) for digest, copy in copies.items() if digest not in closed}
        topic.positions[str(partition)] = position
        with write_lock(database()), transaction.atomic(using=database()):
            # This comes first, because it makes two imports of one topic take turns.
            LetterTopic.objects.using(database()).bulk_create(
                [topic], update_conflicts=True, unique_fields=["name"], update_fields=["topic_id", "positions"]
            )
            for digest, (record, is_whole) in originals.items():
                if closed_letters.get_or_create(digest=digest)[1]:
                    copy = copies[digest]
                    failure = Failure((copy.header("dlt.reason") or "no reason is given")[:REASON_MAX])
                    letter_rows.store(topic.group_id, record, failure, failed_at=_failed_at(copy), is_whole=is_whole)

    def _original(self, copy: Record, topic: str) -> tuple[Record, bool]:
        """Return the record that has failed, and whether it is whole. One that somebody else wrote here keeps its own place."""
        record = replace(
            copy,
            topic=topic,
            partition=_number(copy, "dlt.partition", copy.partition),
            offset=_number(copy, "dlt.offset", copy.offset),
            timestamp_ms=_number(copy, "dlt.timestamp", copy.timestamp_ms),
            headers={name: value for name, value in copy.headers.items() if not name.startswith("dlt.")},
        )
        if "dlt.value" not in copy.headers:
            return record, True
        # The record was too large for its copy, so it is taken from its own topic while that still has it.
        timestamp_ms = _number(copy, "dlt.timestamp", -1)
        with suppress(replaying.NoRecord, DependencyDown):
            place = topic, record.partition, record.offset
            expected_ms = None if timestamp_ms < 0 else timestamp_ms
            return Record.of(replaying.read_record(self._bootstrap_servers, *place, timestamp_ms=expected_ms)), True
        return replace(record, timestamp_ms=timestamp_ms), False


def import_or_warn() -> str | None:
    """Run the import for a command, and return a warning if it is incomplete. The letters in the table need no Kafka."""
    try:
        return EarlierLetters(bootstrap_servers()).run()
    except DependencyDown as error:
        return str(error)


def _letter_topics() -> list[LetterTopic]:
    """Return the dead letter topics of the groups' present names, and those that are stored, which may have a former name."""
    with stored_groups.changing():  # This gives the positions of an earlier release their group.
        # A handler may name a regular expression. The stored positions tell which topics it has matched.
        consumed = set(stored_groups.positions().values_list("group_id", "group__name", "topic"))
    for inbox in map(make_inbox, declared_groups()):
        with suppress(StartRefused):  # The group has not read anything yet.
            consumed |= {(inbox.group_id, inbox.group, topic) for topic in inbox.topics}
    present = [
        LetterTopic(name=dead_letter_topic(topic, group), group_id=group_id, topic=topic)
        for group_id, group, topic in sorted(consumed)
        if not is_pattern(topic)
    ]
    return list({topic.name: topic for topic in (*present, *LetterTopic.objects.using(database()))}.values())


def _upgraded_at() -> datetime:
    """Return when the table of letters was created. Every copy from before then is a letter of an earlier release."""
    migration = MigrationRecorder(connections[database()]).migration_qs.filter(**_MIGRATION).first()
    return timezone.now() if migration is None else migration.applied


def _digest(copy: Record) -> str:
    """The key of `ClosedLetter`. The timestamp distinguishes a letter from one at the same offset of a recreated topic."""
    return hashlib.sha256(repr((copy.topic, copy.partition, copy.offset, copy.timestamp_ms)).encode()).hexdigest()


def _number(copy: Record, header: str, default: int) -> int:
    text = copy.header(header) or ""
    return int(text) if re.fullmatch("-1|[0-9]{1,18}" if header == "dlt.timestamp" else "[0-9]{1,18}", text) else default


def _failed_at(copy: Record) -> datetime | None:
    try:
        failed_at = datetime.fromisoformat(copy.header("dlt.time") or "").astimezone(UTC)
        return failed_at if settings.USE_TZ else timezone.make_naive(failed_at)
    except (ValueError, OverflowError):
        return None
