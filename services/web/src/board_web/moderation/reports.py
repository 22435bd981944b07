"""Reports: making one, the queue of those that are open, and closing them."""

import math
from dataclasses import dataclass, field
from datetime import timedelta

from django.db import transaction
from django.db.models import Count, F, Min, Q, QuerySet, Window
from django.db.models.functions import RowNumber
from django.utils import timezone
from events import user as types
from servicekit.decisions import log
from servicekit.outbox.publishing import NewEvent, publish, unit_of_work

from board_web.accounts.limits import TooMany
from board_web.accounts.models import User
from board_web.moderation.models import Kind, Report

WINDOW = timedelta(days=1)
PER_WINDOW = 30
# Of the reports about one subject, the first ones are shown and the others counted.
SHOWN_MAX = 10


@dataclass
class Case:
    """The open reports about one post or comment."""

    kind: str
    subject_id: int
    count: int
    reports: list[Report] = field(default_factory=list)


def has_reported(user: User, kind: Kind, subject_id: int) -> bool:
    return Report.objects.filter(reporter=user, kind=kind, subject_id=subject_id).exists()


@transaction.atomic
def report(user: User, kind: Kind, subject_id: int, *, writer_id: int, reason: str, note: str) -> None:
    """A second one about the same subject changes nothing. TooMany."""
    # The lock lets requests of one member count one after the other.
    User.objects.select_for_update(no_key=True).filter(id=user.id).first()
    if has_reported(user, kind, subject_id):
        return
    now = timezone.now()
    recent = Report.objects.filter(reporter=user, created_at__gt=now - WINDOW).aggregate(n=Count("id"), first=Min("created_at"))
    if recent["n"] >= PER_WINDOW:
        raise TooMany(math.ceil((recent["first"] + WINDOW - now).total_seconds()))
    writer = User.objects.filter(id=writer_id).first()
    Report.objects.create(
        reporter=user, kind=kind, subject_id=subject_id, writer=writer, reason=reason, note=note, created_at=now
    )


def count_cases() -> int:
    return _open().values("kind", "subject_id").distinct().count()


def cases(*, skip: int, limit: int) -> list[Case]:
    """A page of the queue: what has waited longest comes first."""
    return _cases(_open(), slice(skip, skip + limit))


def case_of(kind: Kind, subject_id: int) -> Case | None:
    return next(iter(_cases(_open().filter(kind=kind, subject_id=subject_id), slice(1))), None)


def _cases(among: QuerySet[Report], part: slice) -> list[Case]:
    subjects = among.values_list("kind", "subject_id").annotate(count=Count("id"), first=Min("id")).order_by("first")[part]
    found = {(kind, subject_id): Case(kind, subject_id, count) for kind, subject_id, count, _ in subjects}
    place = Window(RowNumber(), partition_by=(F("kind"), F("subject_id")), order_by="id")
    shown = among.filter(subject_id__in=[subject_id for _, subject_id in found]).annotate(place=place)
    for one in shown.filter(place__lte=SHOWN_MAX).select_related("reporter", "writer").order_by("id"):
        if case := found.get((one.kind, one.subject_id)):
            case.reports.append(one)
    return list(found.values())


def dismiss(kind: Kind, subject_id: int, *, by: User) -> None:
    """Close those about a post or a comment, and leave it as it is. It is a decision unless none was open."""
    decision = log.draft("dismiss", kind, subject_id, staff_id=by.id, article_id=subject_id if kind == Kind.ARTICLE else None)
    event = NewEvent(types.DECIDED, decision.id, decision.as_data(), source=types.SOURCE, aggregate=(types.DECISION, 1))
    with unit_of_work():
        if _close(Q(kind=kind, subject_id=subject_id)):
            decision.save(force_insert=True)
            publish(event, time=decision.created_at)


def close(kind: Kind, subject_id: int) -> None:
    """Those about a post or a comment."""
    _close(Q(kind=kind, subject_id=subject_id))


def close_about(writer: User) -> None:
    """Those about all that a person wrote."""
    _close(Q(writer=writer))


def _close(which: Q) -> int:
    return _open().filter(which).update(is_open=False, note="")


def _open() -> QuerySet[Report]:
    return Report.objects.filter(is_open=True)
