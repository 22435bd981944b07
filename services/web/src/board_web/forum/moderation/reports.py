"""Members' reports about posts and comments: creating one with a copy of the text, the queue, and closing them (ADR 0079)."""

import math
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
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
from servicekit.outbox.idling import wake_after_commit
from servicekit.outbox.publishing import publish, unit_of_work

from board_web.accounts.limits import TooMany
from board_web.accounts.models import User
from board_web.forum.moderation.models import COPY_RETENTION, Kind, Reason, Report, ReportedPicture, ReportedText
from board_web.forum.pictures.models import Picture
from board_web.shared.markup import picture_addresses

WINDOW = timedelta(days=1)
PER_WINDOW = 30  # The rate limit: a member's reports within WINDOW.
# A case shows this many of its reports, and this many versions of its text. Further reports are only counted.
SHOWN_MAX = 10
REQUEST_TIME = timedelta(seconds=5)  # A request to another service has ended after this time.
REMOVED_KINDS = {"remove_articles": Kind.ARTICLE, "remove_comments": Kind.COMMENT}  # By the action of a decision about a user.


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
        reasons = [report.reason for report in self.reports if report.reason != Reason.OTHER]
        return Reason(max(reasons, key=reasons.count, default=Reason.OTHER))

    @property
    def suggested_reason(self) -> str:
        """The default reason for the public moderation log. It is never a reporter's note, which only staff may read."""
        return "" if self.reason == Reason.OTHER else str(self.reason.label)


def may_report(user: User, subject: Mapping[str, Any]) -> bool:
    """Members cannot report their own texts."""
    return int(subject["writer_id"]) != user.id


def lacks_note(reason: str | None, note: str) -> bool:
    """The reason OTHER tells staff nothing without a note."""
    return reason == Reason.OTHER and not note


def has_reported(user: User, kind: Kind, subject_id: int, subject: Mapping[str, Any] | None = None) -> bool:
    """Return whether the member has an open report about this item; with `subject`, about that version of its text."""
    own_reports = _open().filter(reporter=user, kind=kind, subject_id=subject_id)
    return (own_reports if subject is None else _with_wording(own_reports, subject)).exists()


def wording_of(subject: Mapping[str, Any]) -> tuple[str, str]:
    """Return a post's or comment's wording: the `title` and `content` of its copy. `title` joins all other text fields."""
    others = (subject.get(name) for name in dict.fromkeys(POST_TEXTS + COMMENT_TEXTS) if name != "content")
    return " / ".join(filter(None, others)), subject["content"]


def _with_wording(reports: QuerySet[Report], subject: Mapping[str, Any]) -> QuerySet[Report]:
    title, content = wording_of(subject)
    return reports.filter(text__title=title, text__content=content)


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
        raise TooMany(math.ceil((recent["first"] + WINDOW - now).total_seconds()))  # Seconds until the oldest stops counting.
    Report.objects.create(
        reporter=user,
        kind=kind,
        subject_id=subject_id,
        article_id=subject.get("article_id") if subject is not None else None,
        article_writer_id=subject.get("article_writer_id") if subject is not None else None,
        writer=User.objects.filter(id=writer_id).first(),
        text=_copy(kind, subject_id, subject) if subject is not None else None,
        reason=reason,
        note=note,
        created_at=now,
        closable_from=now,
    )


def _copy(kind: Kind, subject_id: int, subject: Mapping[str, Any]) -> ReportedText | None:
    """Store a copy of the text, or reuse an open report's. Others' pictures are left out, or a link could expose or keep them."""
    if earlier_report := _with_wording(_open().filter(kind=kind, subject_id=subject_id), subject).first():
        return earlier_report.text
    title, content = wording_of(subject)
    # Staff may have deleted the text since the member's form read it, and then the copy must go too.
    text = ReportedText.objects.create(title=title, content=content, erasable_from=subject.get("read_at") or timezone.now())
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


def _cases(reports: QuerySet[Report], page: slice) -> list[Case]:
    """Group these reports into cases, oldest first, and load the slice `page` with the first SHOWN_MAX reports of each."""
    subjects = reports.values_list("kind", "subject_id").annotate(count=Count("id"), first=Min("id"), last=Max("id"))
    case_by_subject = {
        (kind, subject_id): Case(kind, subject_id, count, last_id)
        for kind, subject_id, count, _first_id, last_id in subjects.order_by("first")[page]
    }
    reports = reports.filter(subject_id__in=[subject_id for _, subject_id in case_by_subject])
    place = Window(RowNumber(), partition_by=(F("kind"), F("subject_id")), order_by="id")  # A report's rank within its case.
    for row in reports.annotate(place=place).filter(place__lte=SHOWN_MAX).select_related("reporter", "writer").order_by("id"):
        if case := case_by_subject.get((row.kind, row.subject_id)):
            case.reports.append(row)
    _add_texts(case_by_subject, reports)
    return list(case_by_subject.values())


def _add_texts(case_by_subject: dict[tuple[str, int], Case], reports: QuerySet[Report]) -> None:
    """Load up to SHOWN_MAX versions of each case's text. If there are more, lower `last_id`, so that their reports stay open."""
    versions = reports.exclude(text=None).values_list("kind", "subject_id", "text_id").annotate(first=Min("id"))
    text_ids: dict[tuple[str, int], list[int]] = {key: [] for key in case_by_subject}
    for kind, subject_id, text_id, first_report_id in versions.order_by("first"):
        if (key := (kind, subject_id)) not in case_by_subject:  # `reports` is filtered by id only, not by kind.
            continue
        if len(text_ids[key]) < SHOWN_MAX:
            text_ids[key].append(text_id)
        else:
            case_by_subject[key].last_id = min(case_by_subject[key].last_id, first_report_id - 1)
    texts = ReportedText.objects.in_bulk([text_id for ids in text_ids.values() for text_id in ids])
    for key, ids in text_ids.items():
        case_by_subject[key].texts = [texts[text_id] for text_id in ids]


def recently_closed() -> QuerySet[Report]:
    """Return the closed reports whose copy still exists, most recently closed first."""
    return Report.objects.filter(closed_at__gt=timezone.now() - COPY_RETENTION, text__is_erased=False).order_by(
        "-closed_at", "-id"
    )


def expired_texts() -> QuerySet[ReportedText]:
    """Return the copies that no open or recently closed report needs, including those already erased."""
    retaining = Report.objects.filter(Q(is_open=True) | Q(closed_at__gt=timezone.now() - COPY_RETENTION), text__isnull=False)
    return ReportedText.objects.exclude(id__in=retaining.values("text_id"))


def about(kind: str, subject_id: int, *, up_to: int | None = None) -> Q:
    """Match the reports about a post or comment, open or closed, up to the `last_id` that staff saw."""
    return Q(kind=kind, subject_id=subject_id) & (Q() if up_to is None else Q(id__lte=up_to))


def deleted_with(kind: str, subject_id: int) -> Q:
    """Match the reports about a text that staff delete, and for a post also those about its comments."""
    return about(kind, subject_id) | (Q(article_id=subject_id) if kind == Kind.ARTICLE else Q())


def removed_with(writer_id: int) -> Q:
    """Match the reports about all texts of a user, and about the comments on their posts."""
    return Q(writer_id=writer_id) | Q(article_writer_id=writer_id)


def deleted_by(action: str, kind: str, subject_id: int) -> Q | None:
    """Match the reports about the texts that a decision has deleted. Return None for any other decision."""
    match action:
        case "delete":
            return deleted_with(kind, subject_id)
        case "remove_articles":
            return Q(kind=Kind.ARTICLE, writer_id=subject_id) | Q(article_writer_id=subject_id)
        case "remove_comments":
            return Q(kind=Kind.COMMENT, writer_id=subject_id)
    return None


def dismiss(kind: Kind, subject_id: int, *, by: User, up_to: int | None = None) -> None:
    """Close the reports without changing the post or comment. If any was open, add a decision to the moderation log."""
    decision = log.draft("dismiss", kind, subject_id, staff_id=by.id, article_id=subject_id if kind == Kind.ARTICLE else None)
    event = types.DECIDED.event(decision.as_data(), source=types.SOURCE, aggregate=(types.DECISION, 1))
    with unit_of_work():  # One transaction for the rows and the outbox event.
        if close(kind, subject_id, up_to=up_to):
            decision.save(force_insert=True)
            publish(event, time=decision.created_at)


def close(kind: Kind, subject_id: int, *, up_to: int | None = None) -> int:
    """Close the reports about a post or comment, up to the `last_id` that staff saw. Return how many were open."""
    return close_all(about(kind, subject_id, up_to=up_to))


@contextmanager
def deciding(kind: Kind, subject_id: int, *, up_to: int | None = None) -> Iterator[None]:
    """Wrap the request for a page's decision. If it succeeds, `close` the reports, and keep `close_for` from the rest."""
    unseen = _open().none() if up_to is None else _open().filter(kind=kind, subject_id=subject_id, id__gt=up_to)
    unseen.update(closable_from=timezone.now() + REQUEST_TIME)  # The worker may read the decision before the response is here.
    yield
    unseen.update(closable_from=timezone.now())
    close(kind, subject_id, up_to=up_to)


def close_for(decision: Mapping[str, Any]) -> None:
    """Close the reports that preceded a decision of another service: about its subject, or about the texts that it removed."""
    if decision["action"] == "edit":  # Staff who correct a typo may not have seen the reports.
        return
    if decision["action"] in REMOVED_KINDS:
        condition = Q(kind=REMOVED_KINDS[decision["action"]], writer_id=decision["subject_id"])
    else:
        condition = Q(kind=decision["kind"], subject_id=decision["subject_id"])
    condition &= Q(closable_from__lte=decision["created_at"])
    if _open().filter(condition).exists():  # Most decisions close nothing, and need no write.
        close_all(condition)


def close_about(writer: User) -> None:
    close_all(Q(writer=writer))


def close_without_copy(writer: User) -> None:
    """Close the reports about this user that have no copy, which leave nothing to review once the account is deleted."""
    close_all(Q(writer=writer, text=None))


def close_all(condition: Q) -> int:
    """Close the reports that match, and return how many were open."""
    count = _open().filter(condition).update(is_open=False, note="", closed_at=timezone.now())
    wake_after_commit()  # The worker withdraws the staff's notifications about these reports.
    return count


def _open() -> QuerySet[Report]:
    return Report.objects.filter(is_open=True)


def owner_ids_of_picture(picture_id: str) -> list[int]:
    """Return who owned this picture when a text with it was reported, beginning with the oldest report."""
    rows = ReportedPicture.objects.filter(picture_id=picture_id).order_by("id")
    return list(rows.values_list("owner_id", flat=True))
