"""Reading: which notifications a member is shown, and how they are folded."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from operator import attrgetter
from typing import Any, Self

from board_rules.reading.lease import lease
from board_rules.reading.policy import MEMBERS, STAFF, Scope
from django.db.models import Case, Count, Exists, F, Max, Min, OuterRef, Q, QuerySet, Value, When, Window
from django.db.models.functions import RowNumber
from servicekit.rest.problems import NotFound

from notification.models import ARTICLE, OF_STAFF, Block, Broadcast, Follow, Kind, Member, Mute, Notification, Staff, Text, key_of

POSITION = "[01]-[0-9]{1,14}-[0-9]{1,18}"
EVERYTHING = Q()
# These say nothing of a post's content, so they do not depend on it.
_INDEPENDENT_OF_POST = Q(kind__in=(Kind.DECISION, *OF_STAFF))
_EPOCH, _MILLISECOND = datetime.fromtimestamp(0, UTC), timedelta(milliseconds=1)


@dataclass(frozen=True)
class Entry:
    """One line of a member's list. `newest` and `first` are of the `count` notifications in it, by `actors` people."""

    newest: Notification
    first: Notification
    at: datetime
    count: int
    actors: int
    is_seen: bool

    @classmethod
    def alone(cls, notification: Notification) -> Self:
        return cls(notification, notification, notification.at, 1, int(notification.actor_id is not None), notification.is_seen)

    @property
    def position(self) -> str:
        return f"{self.newest.is_read:d}-{(self.at - _EPOCH) // _MILLISECOND}-{self.newest.id}"


def _existing() -> QuerySet[Notification]:
    """A decision stays when its text is gone: that is what it tells."""
    return Notification.objects.filter(_INDEPENDENT_OF_POST | Q(text__is_shown=True, article__is_shown=True), is_withdrawn=False)


def shown() -> QuerySet[Notification]:
    """Those that their recipients get to see."""
    is_blocked = Exists(Block.objects.filter(member_id=OuterRef("recipient_id"), blocked_id=OuterRef("actor_id")))
    return _existing().filter(~is_blocked, is_muted=False)


def readable(scope: Scope, among: QuerySet[Notification]) -> Q:
    """Return the condition for those of these notifications that a reader may know of. Raises Unavailable in doubt."""
    condition = EVERYTHING if scope.audience == STAFF else ~Q(kind__in=OF_STAFF)
    if scope.sees_all:
        return condition
    # The condition lists what is allowed, so a notification that arrives in between is left out rather than shown unchecked.
    article_ids = among.filter(article__is_shown=True).values_list("article__article_id", flat=True).distinct()
    keys = [key_of(ARTICLE, article_id) for article_id in scope.readable(article_ids)]
    return condition & (_INDEPENDENT_OF_POST | Q(article__in=keys))


def unread(member_ids: Iterable[int] | None = None, only: Q = EVERYTHING) -> QuerySet[Notification]:
    """Return the unread notifications that these members, or all, may know of. Raises Unavailable in doubt."""
    found = shown().filter(only, is_read=False)
    if member_ids is not None:
        found = found.filter(recipient_id__in=member_ids)
    return found.filter(readable(lease.scope(MEMBERS), found) | Q(recipient_id__in=Staff.objects.values("id")))


def unseen_counts(member_ids: Iterable[int] | None = None) -> dict[int, int]:
    """Of these members, or of all; those without any are left out."""
    return dict(unread(member_ids, Q(is_seen=False)).values_list("recipient_id").annotate(Count("id")))


def with_backlog(member_ids: Iterable[int], size: int) -> set[int]:
    """Return those of the members who have more than `size` unread notifications, without counting all of these."""
    beyond = Notification.objects.filter(recipient_id=OuterRef("id"), is_read=False)[size:]
    return set(Member.objects.filter(Exists(beyond), id__in=member_ids).values_list("id", flat=True))


def unseen_count_up_to(member_id: int, limit: int) -> int:
    """Return the member's count of unseen notifications, or `limit` if it is higher. Usually a sample proves that."""
    sample = Notification.objects.filter(recipient_id=member_id, is_seen=False).values("id")[: limit + limit // 2]
    if unread(only=Q(id__in=sample)).count() >= limit:
        return limit
    return min(limit, unseen_counts([member_id]).get(member_id, 0))


def counts(member_id: int, only: Q = EVERYTHING) -> dict[str, int]:
    """`unseen`, `unread`, and `up_to`, the highest id."""
    visible = shown().filter(only, recipient_id=member_id)
    return visible.aggregate(unseen=Count("id", Q(is_seen=False)), unread=Count("id", Q(is_read=False)), up_to=Max("id"))


def folded_with(notification: Notification) -> QuerySet[Notification]:
    """Itself, and the earlier ones that are in one line with it."""
    if notification.kind == Kind.DECISION:
        return Notification.objects.filter(id=notification.id)
    earlier = shown().filter(recipient_id=notification.recipient_id, id__lte=notification.id)
    return earlier.filter(article=notification.article_id, kind=notification.kind, is_read=notification.is_read)


def notification_get(member_id: int, notification_id: int, only: Q = EVERYTHING) -> Notification:
    """NotFound, also for that of somebody else."""
    found = shown().filter(only, recipient_id=member_id, id=notification_id).select_related("text", "article").first()
    if found is None:
        raise NotFound(f"notification not found: {notification_id}")
    return found


def entry_of(notification: Notification) -> Entry:
    """The line that ends with this one."""
    return _entries(_folds(folded_with(notification)))[0]


def entries(member_id: int, *, after: str | None, limit: int, only: Q = EVERYTHING) -> list[Entry]:
    """Unread ones first, then the newest; behind this position. Those of one kind about one article are folded."""
    found = _folds(shown().filter(only, recipient_id=member_id))
    if after is not None:
        is_read, milliseconds, last_id = map(int, after.split("-"))
        at = _EPOCH + milliseconds * _MILLISECOND
        is_older = Q(last_at__lt=at) | Q(last_at=at, last_id__lt=last_id)
        found = found.filter(Q(is_read=True) & is_older if is_read else Q(is_read=True) | is_older)
    return _entries(found.order_by("is_read", "-last_at", "-last_id")[:limit])


def unfolded(member_id: int, *, limit: int, only: Q) -> list[Entry]:
    """Return an entry for each notification, the earliest first. Beyond `limit`, the posts with the most lose their latest."""
    place = Window(RowNumber(), partition_by=("article", "kind"), order_by=("at", "id"))
    found = shown().filter(only, recipient_id=member_id).select_related("text", "article").annotate(place=place)
    chosen = found.order_by("place", "-at", "-id")[:limit]
    return [Entry.alone(notification) for notification in sorted(chosen, key=attrgetter("at", "id"))]


def _folds(found: QuerySet[Notification]) -> QuerySet[Any, Any]:
    apart = Case(When(kind=Kind.DECISION, then=F("cause")), default=Value(""))
    return found.values("is_read", "article", "kind", apart=apart).annotate(
        last_at=Max("at"),
        first_id=Min("id"),
        last_id=Max("id"),
        count=Count("id"),
        actors=Count("actor_id", distinct=True),
        unseen=Count("id", Q(is_seen=False)),
    )


def _entries(folds: Iterable[dict[str, Any]]) -> list[Entry]:
    folds = list(folds)
    rows = Notification.objects.select_related("text", "article").in_bulk(
        {fold[name] for fold in folds for name in ("first_id", "last_id")}
    )
    return [
        Entry(rows[fold["last_id"]], rows[fold["first_id"]], fold["last_at"], fold["count"], fold["actors"], not fold["unseen"])
        for fold in folds
        if fold["first_id"] in rows and fold["last_id"] in rows
    ]


def causes(member_id: int, *, before_id: int | None, limit: int, only: Q = EVERYTHING) -> list[Notification]:
    """Each by itself, the last one first; also those that a mute or a block keeps from the member."""
    # The staff's shared queues are not part of one member's history.
    found = _existing().filter(only, recipient_id=member_id).exclude(kind__in=OF_STAFF).select_related("text", "article")
    return list((found if before_id is None else found.filter(id__lt=before_id)).order_by("-id")[:limit])


def mutes(member_id: int, *, before_id: int | None, limit: int) -> list[Mute]:
    """Those of the newest articles first, below `before_id`."""
    found = Mute.objects.filter(member_id=member_id)
    return list((found if before_id is None else found.filter(article_id__lt=before_id)).order_by("-article_id")[:limit])


def muted_among(member_id: int, article_ids: Iterable[int]) -> set[int]:
    return set(Mute.objects.filter(member_id=member_id, article_id__in=article_ids).values_list("article_id", flat=True))


def has_written_in(member_id: int, article_id: int) -> bool:
    return Text.objects.filter(article_id=article_id, writer_id=member_id).exists()


def is_following(member_id: int, kind: str, subject_id: int) -> bool:
    """Whether the member follows an ARTICLE or a BOARD, by choice or automatically."""
    choice = Follow.objects.filter(member_id=member_id, subject=key_of(kind, subject_id)).first()
    return choice.is_following if choice is not None else kind == ARTICLE and has_written_in(member_id, subject_id)


def follows(member_id: int, *, before_id: int | None, limit: int) -> list[Follow]:
    """Return the member's own choices, the latest first."""
    found = Follow.objects.filter(member_id=member_id)
    return list((found if before_id is None else found.filter(id__lt=before_id)).order_by("-id")[:limit])


def is_announced(article_id: int) -> bool:
    """Whether a post has been announced at all, to whomever could read it then."""
    return Broadcast.objects.filter(cause=key_of(Kind.NOTICE, article_id)).exists()


def blocked_by(member_id: int) -> set[int]:
    return set(Block.objects.filter(member_id=member_id).values_list("blocked_id", flat=True))


def articles(article_ids: Iterable[int]) -> dict[int, Text]:
    """Those of them that are known here."""
    keys = [key_of(ARTICLE, article_id) for article_id in article_ids]
    return {article.article_id: article for article in Text.objects.filter(key__in=keys)}
