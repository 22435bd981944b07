"""Records the Kafka offsets at which the relay (the outbox's sender) has put its events, and whether log and database agree.

Each record has a header that names the database and the row that it comes from, and the database stores the offset after the last
record in each partition. By comparing the two, `servicekit.upkeep.republishing` can tell which of them was lost or replaced by an
older copy. Such a fault stays in the single `LogStanding` row until a republish (publishing the whole state again) has ended.
A second header repeats the position that the record replaces, so a loss shows even after newer records have filled its offsets.

`LogStanding.revision` is an optimistic lock. Functions that take `seen`, the row as the caller has read it, use it to discard a
finding that a later fault or repair has made obsolete. Only services with the setting REPUBLISH maintain these tables.
"""

import hashlib
import re
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple, Self

from django.db import transaction
from django.db.models import F, QuerySet
from django.utils import timezone

from servicekit.config.project import service_name, service_setting
from servicekit.db import plain_sql
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases, repair_lease
from servicekit.outbox.faults import AGREES, NOT_EXAMINED, SHORT_LOG, Fault
from servicekit.outbox.models import LogPosition, LogStanding, OutboxEvent
from servicekit.outbox.records import ATTRIBUTE_PREFIX, record_of

HEADER = "outbox"
_HEADER_VALUE = re.compile(r"(?P<service>.+)/(?P<database>[0-9a-f]{32})/(?P<row_id>[0-9]{1,18})")
PREVIOUS_HEADER = "outbox-previous"
_PREVIOUS_VALUE = re.compile(rb"([0-9]{1,18})/([0-9a-f]{32})")
Partition = tuple[str, int]  # The topic and the number of the partition.
# The statements of every batch are plain SQL, which costs a fraction of what the ORM needs to build them.
_POSITIONS = "SELECT p.topic, p.partition, p.sent, p.digest, p.examined FROM log_position p"
_MOVE = 'UPDATE log_position SET sent = %s, digest = %s WHERE topic = %s AND "partition" = %s AND sent BETWEEN %s AND %s'
_CAUSES = {
    Fault.CUT_LOG: "the beginning of the log was deleted",
    Fault.OLDER_LOG: "the log lacks its newest events",
    Fault.OLDER_DATABASE: "the database is older than the log",
    Fault.LOST_LOG: "the log was lost",
    Fault.LOST_DATABASE: "the database was lost",
}
_REPAIRING = "The service's worker is repairing it"
_GIVEN_UP = f"The service's worker has tried {repair_lease.ATTEMPTS_MAX} repairs in a day; see its log. Run `board republish`"
_REMEDIES = {
    Fault.OLDER_DATABASE: "Check that the board has the right database and cluster. "
    "Run `board republish`, which deletes what only the log has",
    Fault.LOST_DATABASE: "Restore it from a backup, then run `board republish`. "
    "To go on without it, and delete what only the log has, run `board republish --accept-loss`",
}


class SourceHeader(NamedTuple):
    """The value of a record's header `outbox`: the service, the database and the outbox row that the record comes from."""

    service: str
    database: str
    row_id: int

    @classmethod
    def of(cls, headers: Iterable[tuple[str, bytes | str | None]]) -> Self | None:
        """Parse the header. Return None if it is missing or malformed."""
        value = dict(headers).get(HEADER)
        match = _HEADER_VALUE.fullmatch(value.decode(errors="replace")) if isinstance(value, bytes) else None
        return cls(match["service"], match["database"], int(match["row_id"])) if match is not None else None


class Sent(NamedTuple):
    """An event that Kafka has acknowledged: the offset after it, and its `digest`."""

    end: int
    digest: str

    @classmethod
    def before(cls, headers: Iterable[tuple[str, bytes | str | None]]) -> Self | None:
        """Return the database's last event in the partition when the record with these headers was sent, if they name one."""
        value = dict(headers).get(PREVIOUS_HEADER)
        match = _PREVIOUS_VALUE.fullmatch(value) if isinstance(value, bytes) else None
        return cls(int(match[1]), match[2].decode()) if match is not None else None


def is_enabled() -> bool:
    return bool(service_setting("REPUBLISH"))


def digest(value: bytes | None, headers: Iterable[tuple[str, bytes | str | None]] = ()) -> str:
    """Return a hash that identifies a record's event. Bare events and tombstones can have equal values, so their id counts."""
    event_id = dict(headers).get(f"{ATTRIBUTE_PREFIX}id")
    prefix = event_id if isinstance(event_id, bytes) else b""
    return hashlib.blake2b(prefix + (value or b""), digest_size=16).hexdigest()


def digest_of_row(row: OutboxEvent) -> str:
    """Return the `digest` of the record that is sent for this row."""
    record = record_of(row)
    return digest(record.value, record.headers.items())


def standing() -> LogStanding:
    """Return the single `LogStanding` row. The first call creates it, with a new id for this database."""
    row = next(iter(LogStanding.objects.raw("SELECT * FROM log_standing")), None)
    if row is None:
        with write_lock():
            LogStanding.objects.bulk_create(
                [LogStanding(database=uuid.uuid4(), created_at=timezone.now())], ignore_conflicts=True
            )
        row = LogStanding.objects.get()
    return row


def positions() -> dict[Partition, LogPosition]:
    return {(row.topic, row.partition): row for row in LogPosition.objects.all()}


def state() -> str:
    """Return one of `faults.STATES`."""
    row = LogStanding.objects.first() or LogStanding()
    return row.fault or (AGREES if row.is_examined else NOT_EXAMINED)


def cause(found: LogStanding) -> str:
    return f"{_CAUSES[Fault(found.fault)]} ({found.evidence})"


def describe(found: LogStanding) -> str | None:
    """Describe the recorded fault with its remedy, or return None if there is no fault."""
    if found.fault in SHORT_LOG:
        return f"{cause(found)}. {_REPAIRING if repair_lease.has_attempts_left() else _GIVEN_UP}"
    return f"{cause(found)}. {_REMEDIES[Fault(found.fault)]}" if found.fault else None


class Sending:
    """Adds the headers to the records of one batch of the relay, and stores the offsets at which they were written.

    Create it before the batch is sent. It reads the stored positions then, so in an intact log the whole batch lands after them.
    """

    def __init__(self) -> None:
        self._standing, self._alias = standing(), databases.main()
        self._last_sent: dict[Partition, Sent] = {}
        self._old_ends: dict[Partition, int] = {}  # The log is known to have reached these offsets.
        for topic, number, sent, last_digest, examined in plain_sql.rows(_POSITIONS, using=self._alias):
            self._last_sent[topic, number] = Sent(sent, last_digest)
            self._old_ends[topic, number] = max(sent, examined)

    def headers(self, row: OutboxEvent, number: int | None = None) -> list[tuple[str, str]]:
        """Return the headers for a row that goes to the partition with this number, or to one that is not known."""
        headers = [(HEADER, f"{service_name()}/{self._standing.database.hex}/{row.id}")]
        previous = self._last_sent.get((row.topic, number)) if number is not None else None
        if previous is not None and previous.end:
            headers.append((PREVIOUS_HEADER, f"{previous.end}/{previous.digest}"))
        return headers

    def record(self, row_ids: Sequence[int], placed: Sequence[tuple[OutboxEvent, int, int]]) -> None:
        """Store the new positions. Call it in the transaction that marks the rows as sent.

        `placed` has the acknowledged rows with their partitions and offsets, in the order of the log.
        """
        highest = max(row_ids, default=0)
        plain_sql.execute(
            "UPDATE log_standing SET highest_sent = %s WHERE highest_sent < %s", highest, highest, using=self._alias
        )
        first_offsets = {(row.topic, number): offset for row, number, offset in reversed(placed)}  # The last entry wins.
        last_records = {(row.topic, number): (row, offset) for row, number, offset in placed}
        for (topic, number), (row, offset) in last_records.items():
            old_end, first_offset = self._old_ends.get((topic, number)), first_offsets[topic, number]
            replaced_ends = 0, offset  # Keep a position that another relay has advanced further.
            if old_end is None:
                _position((topic, number))
            elif first_offset < old_end:
                # The broker has reused an offset that it had already acknowledged, so the log has lost records.
                evidence = f"{topic}-{number} had reached offset {old_end}, and went on at {first_offset}"
                notice(self._standing, Fault.OLDER_LOG, evidence, is_new=True)
                last_end = self._last_sent[topic, number].end
                replaced_ends = last_end, last_end  # Move it back, unless it has changed meanwhile.
            plain_sql.execute(_MOVE, offset + 1, digest_of_row(row), topic, number, *replaced_ends, using=self._alias)


def _position(partition: Partition, *, exists: bool = False) -> QuerySet[LogPosition]:
    """Return a query for the partition's row. A missing row is created first, unless the caller knows that it `exists`."""
    if not exists:
        LogPosition.objects.bulk_create([LogPosition(topic=partition[0], partition=partition[1])], ignore_conflicts=True)
    return LogPosition.objects.filter(topic=partition[0], partition=partition[1])


@contextmanager
def _locked() -> Iterator[LogStanding]:
    with write_lock(), transaction.atomic():
        yield LogStanding.objects.select_for_update().get()


def notice(seen: LogStanding, fault: Fault, evidence: str, *, is_new: bool = False) -> None:
    """Record a fault if it is worse (later in `Fault`) than the known one, unless the revision has changed since `seen` was read.

    `is_new` means that the fault has only just occurred. Its time is then recorded even if it is not worse.
    """
    is_worse = not seen.fault or list(Fault).index(fault) > list(Fault).index(Fault(seen.fault))
    if is_worse or is_new:
        fault_fields = {"fault": fault, "evidence": evidence} if is_worse else {}
        with write_lock():
            unchanged_row = LogStanding.objects.filter(revision=seen.revision)
            unchanged_row.update(**fault_fields, noticed_at=timezone.now(), revision=F("revision") + 1)


def note_examined(seen: LogStanding) -> None:
    """Record that the log has been compared with this database up to its end."""
    if not seen.is_examined:
        with write_lock():
            LogStanding.objects.update(is_examined=True)


def move(seen: LogStanding, partition: Partition, **fields: Any) -> None:
    """Update fields of a partition's row, unless the revision has changed since `seen` was read."""
    with _locked() as locked_row:
        if locked_row.revision == seen.revision:
            _position(partition).update(**fields)


def start_over(topic_ids: Mapping[Partition, str], begins: Mapping[Partition, int]) -> LogStanding:
    """Reset the positions for a repair that begins at the offsets `begins`. The fault stays recorded until `clear`."""
    with _locked() as locked_row:
        # Delete the rows of partitions that only the former log had. They would suggest a loss once those are added again.
        for partition in positions().keys() - begins.keys():
            _position(partition, exists=True).delete()
        for partition, offset in begins.items():
            position = _position(partition)
            position.exclude(topic_id=topic_ids[partition], covered__lte=offset).update(covered=0)
            position.update(topic_id=topic_ids[partition], sent=0, digest="", examined=offset)
        locked_row.revision += 1
        # A database that was restored from a backup assigns the same row ids again, and those are not sent yet.
        probe = OutboxEvent.objects.create(topic="", key="", value=b"")
        locked_row.highest_sent = min(locked_row.highest_sent, probe.id)
        probe.delete()
        locked_row.save(update_fields=["revision", "highest_sent"])
    return locked_row


def cover(begins: Mapping[Partition, int]) -> None:
    """Record that the whole state has been republished after these offsets, so that older records may be deleted."""
    with _locked():
        for partition, offset in begins.items():
            _position(partition).filter(covered__lt=offset).update(covered=offset)


def clear(seen: LogStanding) -> None:
    """Remove the fault after a republish, unless another one was recorded since `seen` was read."""
    with write_lock():
        faulty_row = LogStanding.objects.filter(revision=seen.revision).exclude(fault="")
        faulty_row.update(fault="", evidence="", noticed_at=None, revision=F("revision") + 1)
