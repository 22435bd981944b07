"""Members' reports about posts and comments: creating one with a copy of the text, the queue, and closing them (ADR 0079)."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from board_events import user as types
from board_events.fields import COMMENT_TEXTS, POST_TEXTS
from board_rules.decisions import log
from django.db import transaction
from django.db.models import Count, F, Max, Min, Q, QuerySet, Window
from django.db.models.functions import RowNumber
from django.utils import timezone
from servicekit.outbox.publishing import NewEvent, publish, unit_of_work

from board_web.accounts.limits import TooMany
from board_web.accounts.models import User
from board_web.markup import picture_addresses
from board_web.moderation.models import COPY_RETENTION, Kind, Reason, Report, ReportedPicture, ReportedText
from board_web.pictures.models import Picture

WINDOW = timedelta(days=1)
PER_WINDOW = 30  # The rate limit: a member's reports within WINDOW.
# A case shows this many of its reports, and this many versions of its text. Further reports are only counted.
SHOWN_MAX = 10


@dataclass
class Case:
    """All open reports about one post or comment (the subject). `texts` are its reported versions, oldest first."""

    kind: str
    subject_id: int
    count: int
    # The newest report that this case accounts for. A decision leaves later ones open, because staff have not seen them.
    last_id: int = 0
    reports: list[Report] = field(default_factory=list)
    texts: list[ReportedText] = field(default_factory=list)

    @property
    def reason(self) -> Reason:
        """The most frequent reason among the shown reports. It is `OTHER` only if they give no other reason."""
        given = [report.reason for report in self.reports if report.reason != Reason.OTHER]
        return Reason(max(given, key=given.count, default=Reason.OTHER))

    @property
    def suggested_reason(self) -> str:
        """The default reason for the public moderation log. It is never a reporter's note, which only staff may read."""
        return "" if self.reason == Reason.OTHER else str(self.reason.label)


def has_reported(user: User, kind: Kind, subject_id: int, subject: Mapping[str, Any] | None = None) -> bool:
    """Return whether the member has an open report about this item; with `subject`, about that version of its text."""
    found = _open().filter(reporter=user, kind=kind, subject_id=subject_id)
    return (found if subject is None else _with_wording(found, subject)).exists()


def wording_of(subject: Mapping[str, Any]) -> tuple[str, str]:
    """Return a post's or comment's wording: the `title` and `content` of its copy. `title` joins all other text fields."""
    others = (subject.get(name) for name in dict.fromkeys(POST_TEXTS + COMMENT_TEXTS) if name != "content")
    return " / ".join(filter(None, others)), subject["content"]


def _with_wording(among: QuerySet[Report], subject: Mapping[str, Any]) -> QuerySet[Report]:
    title, content = wording_of(subject)
    return among.filter(text__title=title, text__content=content)


@transaction.atomic
def report(
    user: User, kind: Kind, subject_id: int, *, writer_id: int, reason: str, note: str, subject: Mapping[str, Any] | None = None
) -> None:
    """Create a report with a copy of `subject`, the text as the member saw it. Raises TooMany at the rate limit.

    Repeating an open report changes nothing.
    """
    # The row lock serializes this member's requests, so that they cannot exceed the limit.
    User.objects.select_for_update(no_key=True).filter(id=user.id).first()
    if has_reported(user, kind, subject_id, subject):
        return
    now = timezone.now()
    recent = Report.objects.filter(reporter=user, created_at__gt=now - WINDOW).aggregate(n=Count("id"), first=Min("created_at"))
    if recent["n"] >= PER_WINDOW:
        raise TooMany(math.ceil((recent["first"] + WINDOW - now).total_seconds()))
    Report.objects.create(
        reporter=user,
        kind=kind,
        subject_id=subject_id,
        writer=User.objects.filter(id=writer_id).first(),
        text=_copy(kind, subject_id, subject) if subject is not None else None,
        reason=reason,
        note=note,
        created_at=now,
    )


def _copy(kind: Kind, subject_id: int, subject: Mapping[str, Any]) -> ReportedText | None:
    """Return a stored copy of the text. It keeps only the author's pictures, so a link cannot expose or preserve others'."""
    if same := _with_wording(_open().filter(kind=kind, subject_id=subject_id), subject).first():
        return same.text
    title, content = wording_of(subject)
    text = ReportedText.objects.create(title=title, content=content)
    ids = {address.id for address in picture_addresses.find(text.content)}
    pictures = Picture.objects.filter(owner_id=subject["writer_id"], id__in=ids)
    rows = (ReportedPicture(text=text, picture_id=picture.id, owner_id=picture.owner_id) for picture in pictures)
    ReportedPicture.objects.bulk_create(rows)
    return text


def count_cases() -> int:
    return _open().values("kind", "subject_id").distinct().count()


def cases(*, skip: int, limit: int) -> list[Case]:
    """Return a page of the queue, oldest case first."""
    return _cases(_open(), slice(skip, skip + limit))


def case_of(kind: Kind, subject_id: int) -> Case | None:
    return next(iter(_cases(_open().filter(kind=kind, subject_id=subject_id), slice(1))), None)


def _cases(among: QuerySet[Report], part: slice) -> list[Case]:
    """Group these reports into cases, oldest first, and load the slice `part` with the first SHOWN_MAX reports of each."""
    subjects = among.values_list("kind", "subject_id").annotate(count=Count("id"), first=Min("id"), last=Max("id"))
    found = {(kind, key): Case(kind, key, count, last) for kind, key, count, _, last in subjects.order_by("first")[part]}
    among = among.filter(subject_id__in=[subject_id for _, subject_id in found])
    place = Window(RowNumber(), partition_by=(F("kind"), F("subject_id")), order_by="id")  # A report's rank within its case.
    for row in among.annotate(place=place).filter(place__lte=SHOWN_MAX).select_related("reporter", "writer").order_by("id"):
        if case := found.get((row.kind, row.subject_id)):
            case.reports.append(row)
    _add_texts(found, among)
    return list(found.values())


def _add_texts(found: dict[tuple[str, int], Case], among: QuerySet[Report]) -> None:
    """Load each case's texts. Reports about versions beyond SHOWN_MAX stay open for the next decision."""
    wordings = among.exclude(text=None).values_list("kind", "subject_id", "text_id").annotate(first=Min("id"))
    shown: dict[tuple[str, int], list[int]] = {key: [] for key in found}
    for kind, subject_id, text_id, first in wordings.order_by("first"):
        if (key := (kind, subject_id)) not in found:
            continue
        if len(shown[key]) < SHOWN_MAX:
            shown[key].append(text_id)
        else:
            found[key].last_id = min(found[key].last_id, first - 1)  # Just before the first report about an unshown version.
    texts = ReportedText.objects.in_bulk([text_id for ids in shown.values() for text_id in ids])
    for key, ids in shown.items():
        found[key].texts = [texts[text_id] for text_id in ids]


def recently_closed() -> QuerySet[Report]:
    """Return the closed reports whose copy still exists, most recently closed first."""
    return Report.objects.filter(closed_at__gt=timezone.now() - COPY_RETENTION, text__is_erased=False).order_by(
        "-closed_at", "-id"
    )


def expired_texts() -> QuerySet[ReportedText]:
    """Return the copies that no open or recently closed report needs, including those already erased."""
    needing = Report.objects.filter(Q(is_open=True) | Q(closed_at__gt=timezone.now() - COPY_RETENTION), text__isnull=False)
    return ReportedText.objects.exclude(id__in=needing.values("text_id"))


def dismiss(kind: Kind, subject_id: int, *, by: User, up_to: int | None = None) -> None:
    """Close the reports without changing the post or comment. If any was open, log that as a decision."""
    decision = log.draft("dismiss", kind, subject_id, staff_id=by.id, article_id=subject_id if kind == Kind.ARTICLE else None)
    event = NewEvent(types.DECIDED, decision.id, decision.as_data(), source=types.SOURCE, aggregate=(types.DECISION, 1))
    with unit_of_work():
        if close(kind, subject_id, up_to=up_to):
            decision.save(force_insert=True)
            publish(event, time=decision.created_at)


def close(kind: Kind, subject_id: int, *, up_to: int | None = None) -> int:
    """Close the reports about a post or comment, up to the `last_id` that staff saw. Return how many were open."""
    return _close(Q(kind=kind, subject_id=subject_id) & (Q() if up_to is None else Q(id__lte=up_to)))


def close_about(writer: User) -> None:
    """Close the reports about everything that this user wrote."""
    _close(Q(writer=writer))


def close_without_copy(writer: User) -> None:
    """Close the reports about this user that have no copy, which leave nothing to review once the account is deleted."""
    _close(Q(writer=writer, text=None))


def _close(which: Q) -> int:
    return _open().filter(which).update(is_open=False, note="", closed_at=timezone.now())


def _open() -> QuerySet[Report]:
    return Report.objects.filter(is_open=True)
