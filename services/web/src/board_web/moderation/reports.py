"""Reports: making one with a copy of the reported text, the queue of those that are open, and closing them (ADR 0079)."""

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
PER_WINDOW = 30
# Of the reports about one subject, the first ones are shown and the others counted. So many of its wordings are shown, too.
SHOWN_MAX = 10


@dataclass
class Case:
    """The open reports about one post or comment. `texts` are its reported wordings, the oldest first."""

    kind: str
    subject_id: int
    count: int
    # The newest report that this case accounts for. A decision leaves later ones open, because staff have not seen them.
    last_id: int = 0
    reports: list[Report] = field(default_factory=list)
    texts: list[ReportedText] = field(default_factory=list)

    @property
    def reason(self) -> Reason:
        """The reason that most of the shown reports give. `OTHER` counts only if they give none else."""
        given = [one.reason for one in self.reports if one.reason != Reason.OTHER]
        return Reason(max(given, key=given.count, default=Reason.OTHER))

    @property
    def suggested_reason(self) -> str:
        """For the moderation log. It is never a reporter's note, which only staff may read."""
        return "" if self.reason == Reason.OTHER else str(self.reason.label)


def has_reported(user: User, kind: Kind, subject_id: int, subject: Mapping[str, Any] | None = None) -> bool:
    """Whether this member has an open report about it; with `subject`, about that wording."""
    found = _open().filter(reporter=user, kind=kind, subject_id=subject_id)
    return (found if subject is None else _with_wording(found, subject)).exists()


def wording_of(subject: Mapping[str, Any]) -> tuple[str, str]:
    """Return the `title` and the `content` of a post's or comment's copy. The title has all its texts besides the content."""
    others = (subject.get(name) for name in dict.fromkeys(POST_TEXTS + COMMENT_TEXTS) if name != "content")
    return " / ".join(filter(None, others)), subject["content"]


def _with_wording(among: QuerySet[Report], subject: Mapping[str, Any]) -> QuerySet[Report]:
    title, content = wording_of(subject)
    return among.filter(text__title=title, text__content=content)


@transaction.atomic
def report(
    user: User, kind: Kind, subject_id: int, *, writer_id: int, reason: str, note: str, subject: Mapping[str, Any] | None = None
) -> None:
    """Keeps a copy of `subject`, the text as the member saw it. Repeating a report that is open changes nothing.

    Raises TooMany if a rate limit is reached.
    """
    # The lock lets requests of one member count one after the other.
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
    """Only the writer's own pictures are kept: a link to another's picture must not reveal it or keep it from deletion."""
    if same := _with_wording(_open().filter(kind=kind, subject_id=subject_id), subject).first():
        return same.text
    title, content = wording_of(subject)
    text = ReportedText.objects.create(title=title, content=content)
    ids = {address.id for address in picture_addresses.find(text.content)}
    pictures = Picture.objects.filter(owner_id=subject["writer_id"], id__in=ids)
    ReportedPicture.objects.bulk_create(ReportedPicture(text=text, picture_id=one.id, owner_id=one.owner_id) for one in pictures)
    return text


def count_cases() -> int:
    return _open().values("kind", "subject_id").distinct().count()


def cases(*, skip: int, limit: int) -> list[Case]:
    """A page of the queue: what has waited longest comes first."""
    return _cases(_open(), slice(skip, skip + limit))


def case_of(kind: Kind, subject_id: int) -> Case | None:
    return next(iter(_cases(_open().filter(kind=kind, subject_id=subject_id), slice(1))), None)


def _cases(among: QuerySet[Report], part: slice) -> list[Case]:
    subjects = among.values_list("kind", "subject_id").annotate(count=Count("id"), first=Min("id"), last=Max("id"))
    found = {(kind, key): Case(kind, key, count, last) for kind, key, count, _, last in subjects.order_by("first")[part]}
    among = among.filter(subject_id__in=[subject_id for _, subject_id in found])
    place = Window(RowNumber(), partition_by=(F("kind"), F("subject_id")), order_by="id")
    for one in among.annotate(place=place).filter(place__lte=SHOWN_MAX).select_related("reporter", "writer").order_by("id"):
        if case := found.get((one.kind, one.subject_id)):
            case.reports.append(one)
    _add_texts(found, among)
    return list(found.values())


def _add_texts(found: dict[tuple[str, int], Case], among: QuerySet[Report]) -> None:
    """Where a case has more wordings than are shown, the reports about the others stay open for the next decision."""
    wordings = among.exclude(text=None).values_list("kind", "subject_id", "text_id").annotate(first=Min("id"))
    shown: dict[tuple[str, int], list[int]] = {key: [] for key in found}
    for kind, subject_id, text_id, first in wordings.order_by("first"):
        if (key := (kind, subject_id)) not in found:
            continue
        if len(shown[key]) < SHOWN_MAX:
            shown[key].append(text_id)
        else:
            found[key].last_id = min(found[key].last_id, first - 1)
    texts = ReportedText.objects.in_bulk([text_id for ids in shown.values() for text_id in ids])
    for key, ids in shown.items():
        found[key].texts = [texts[text_id] for text_id in ids]


def recently_closed() -> QuerySet[Report]:
    """Closed reports whose copy is still kept, the last closed first."""
    return Report.objects.filter(closed_at__gt=timezone.now() - COPY_RETENTION, text__is_erased=False).order_by(
        "-closed_at", "-id"
    )


def expired_texts() -> QuerySet[ReportedText]:
    """Copies that no open or recently closed report needs, whether they are erased already or not."""
    needing = Report.objects.filter(Q(is_open=True) | Q(closed_at__gt=timezone.now() - COPY_RETENTION), text__isnull=False)
    return ReportedText.objects.exclude(id__in=needing.values("text_id"))


def dismiss(kind: Kind, subject_id: int, *, by: User, up_to: int | None = None) -> None:
    """As `close`, and leave the post or comment as it is. It is a decision unless none was open."""
    decision = log.draft("dismiss", kind, subject_id, staff_id=by.id, article_id=subject_id if kind == Kind.ARTICLE else None)
    event = NewEvent(types.DECIDED, decision.id, decision.as_data(), source=types.SOURCE, aggregate=(types.DECISION, 1))
    with unit_of_work():
        if close(kind, subject_id, up_to=up_to):
            decision.save(force_insert=True)
            publish(event, time=decision.created_at)


def close(kind: Kind, subject_id: int, *, up_to: int | None = None) -> int:
    """Those about a post or a comment, up to the `last_id` of the case that staff saw. Returns how many were open."""
    return _close(Q(kind=kind, subject_id=subject_id) & (Q() if up_to is None else Q(id__lte=up_to)))


def close_about(writer: User) -> None:
    """Those about all that a person wrote."""
    _close(Q(writer=writer))


def close_without_copy(writer: User) -> None:
    """Those about a person that have no copy. When the account is deleted, they leave staff nothing to look at."""
    _close(Q(writer=writer, text=None))


def _close(which: Q) -> int:
    return _open().filter(which).update(is_open=False, note="", closed_at=timezone.now())


def _open() -> QuerySet[Report]:
    return Report.objects.filter(is_open=True)
