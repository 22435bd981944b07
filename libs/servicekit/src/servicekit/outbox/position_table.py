"""What a database remembers of the log: where its events went, and whether the two have stopped agreeing.

Each record names the database and the row that it comes from, and the database notes where the last one was put. So each of the
two is a witness of the other, and `servicekit.upkeep.republishing` can tell which was lost or replaced by an older copy.
A fault stays until a republish has ended. Only services with the setting REPUBLISH keep this table.
"""

import hashlib
import re
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple, Self

from django.conf import settings
from django.db import transaction
from django.db.models import F, Max, QuerySet
from django.utils import timezone

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.faults import AGREES, NOT_EXAMINED, Fault
from servicekit.outbox.models import LogPosition, LogStanding, OutboxEvent
from servicekit.runtime.project import service_name

HEADER = "outbox"
_HEADER_VALUE = re.compile(r"(.+)/([0-9a-f]{32})/([0-9]{1,18})")
Partition = tuple[str, int]


_CAUSES = {
    Fault.CUT_LOG: "the beginning of the log was deleted",
    Fault.OLDER_LOG: "the log lacks its newest events",
    Fault.OLDER_DATABASE: "the database is older than the log",
    Fault.LOST_LOG: "the log was lost",
    Fault.LOST_DATABASE: "the database was lost",
}
_REMEDY = "Run `board republish`"
_REMEDIES = {
    Fault.OLDER_DATABASE: f"{_REMEDY}, which deletes what only the log has",
    Fault.LOST_DATABASE: "Restore it from a backup, then run `board republish`. "
    "To go on without it, and delete what only the log has, run `board republish --accept-loss`",
}


class SourceHeader(NamedTuple):
    """Where a record comes from; its header HEADER says it."""

    service: str
    database: str
    row_id: int

    @classmethod
    def of(cls, headers: Iterable[tuple[str, bytes | str | None]]) -> Self | None:
        value = dict(headers).get(HEADER)
        found = _HEADER_VALUE.fullmatch(value.decode(errors="replace")) if isinstance(value, bytes) else None
        return cls(found[1], found[2], int(found[3])) if found is not None else None


def is_enabled() -> bool:
    return bool(getattr(settings, "REPUBLISH", None))


def digest(value: bytes | None) -> str:
    return hashlib.blake2b(value or b"", digest_size=16).hexdigest()


def standing() -> LogStanding:
    found = LogStanding.objects.first()
    if found is None:
        with write_lock():
            LogStanding.objects.bulk_create(
                [LogStanding(database=uuid.uuid4(), created_at=timezone.now())], ignore_conflicts=True
            )
        found = LogStanding.objects.get()
    return found


def positions() -> dict[Partition, LogPosition]:
    return {(one.topic, one.partition): one for one in LogPosition.objects.all()}


def state() -> str:
    """One of `faults.STATES`."""
    found = LogStanding.objects.first() or LogStanding()
    return found.fault or (AGREES if found.is_examined else NOT_EXAMINED)


def cause(found: LogStanding) -> str:
    """The fault in words."""
    return f"{_CAUSES[Fault(found.fault)]} ({found.evidence})"


def describe(found: LogStanding) -> str | None:
    """The fault with its remedy; None without one."""
    return f"{cause(found)}. {_REMEDIES.get(Fault(found.fault), _REMEDY)}" if found.fault else None


class Sending:
    """One batch of the relay. Make it before anything is sent: all that is sent later has higher offsets."""

    def __init__(self) -> None:
        self._standing, self._before = standing(), positions()

    def headers(self, row: OutboxEvent) -> list[tuple[str, str]]:
        return [(HEADER, f"{service_name()}/{self._standing.database.hex}/{row.id}")]

    def record(self, row_ids: Sequence[int], placed: Sequence[tuple[OutboxEvent, int, int]]) -> None:
        """In the transaction that marks the rows as sent. `placed`: with partition and offset, in the order of the log."""
        highest = max(row_ids, default=0)
        LogStanding.objects.filter(highest_sent__lt=highest).update(highest_sent=highest)
        first = {(row.topic, number): offset for row, number, offset in reversed(placed)}
        for partition, (row, offset) in {(row.topic, number): (row, offset) for row, number, offset in placed}.items():
            before = self._before.get(partition)
            stored = _position(partition, exists=before is not None)
            if before is not None and first[partition] < before.sent:
                evidence = f"{row.topic}-{partition[1]} had reached offset {before.sent}, and went on at {first[partition]}"
                notice(self._standing, Fault.OLDER_LOG, evidence, is_new=True)
                stored = stored.filter(sent=before.sent)
            else:
                stored = stored.filter(sent__lte=offset)
            stored.update(sent=offset + 1, digest=digest(bytes(row.value)))


def _position(partition: Partition, *, exists: bool = False) -> QuerySet[LogPosition]:
    if not exists:
        LogPosition.objects.bulk_create([LogPosition(topic=partition[0], partition=partition[1])], ignore_conflicts=True)
    return LogPosition.objects.filter(topic=partition[0], partition=partition[1])


@contextmanager
def _locked() -> Iterator[LogStanding]:
    with write_lock(), transaction.atomic():
        yield LogStanding.objects.select_for_update().get()


def notice(seen: LogStanding, fault: Fault, evidence: str, *, is_new: bool = False) -> None:
    """Record a fault, unless a repair has begun since `seen` was read. `is_new`: it cannot be one that was found before."""
    is_worse = not seen.fault or list(Fault).index(fault) > list(Fault).index(Fault(seen.fault))
    if is_worse or is_new:
        named = {"fault": fault, "evidence": evidence} if is_worse else {}
        with write_lock():
            same = LogStanding.objects.filter(revision=seen.revision)
            same.update(**named, noticed_at=timezone.now(), revision=F("revision") + 1)


def note_examined(seen: LogStanding) -> None:
    if not seen.is_examined:
        with write_lock():
            LogStanding.objects.update(is_examined=True)


def move(seen: LogStanding, partition: Partition, **fields: Any) -> None:
    """Change a position, unless a repair has begun since `seen` was read."""
    with _locked() as present:
        if present.revision == seen.revision:
            _position(partition).update(**fields)


def start_over(topic_ids: Mapping[Partition, str], begins: Mapping[Partition, int]) -> LogStanding:
    """A repair begins at these offsets: forget the log before them. The fault stays until `clear`."""
    with _locked() as present:
        for partition, offset in begins.items():
            _position(partition).update(topic_id=topic_ids[partition], sent=0, digest="", examined=offset, covered=0)
        present.revision += 1
        # In a restored database the ids may begin again.
        present.highest_sent = OutboxEvent.objects.filter(sent_at__isnull=False).aggregate(last=Max("id"))["last"] or 0
        present.save(update_fields=["revision", "highest_sent"])
    return present


def cover(begins: Mapping[Partition, int]) -> None:
    """The whole state has been sent behind these offsets."""
    with _locked():
        for partition, offset in begins.items():
            _position(partition).filter(covered__lt=offset).update(covered=offset)


def clear(seen: LogStanding) -> None:
    """A republish has ended, and nothing was noticed since `seen` was read."""
    with write_lock():
        faulty = LogStanding.objects.filter(revision=seen.revision).exclude(fault="")
        faulty.update(fault="", evidence="", noticed_at=None, revision=F("revision") + 1)
