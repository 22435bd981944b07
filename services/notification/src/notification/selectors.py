"""The read queries of the notification service: which notifications a member sees, and how they are grouped.

Notifications of one kind about one article are grouped ("folded") into an `Entry`. The parameter `only` is a further filter,
usually from `readable`. Functions that need the reading policy (who may read which board) raise Unavailable if it is unknown.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from operator import attrgetter
from typing import Any, Self

from board_rules.reading.lease import lease
from board_rules.reading.policy import MEMBERS, STAFF, Scope
from django.db.models import Case, Count, Exists, F, Max, Min, OuterRef, Q, QuerySet, Value, When, Window
from django.db.models.functions import RowNumber
from servicekit.db import plain_sql
from servicekit.db.long_lists import long_list
from servicekit.rest.problems import NotFound

from notification import locking
from notification.caching import cached_by_version
from notification.models import (
    ARTICLE,
    INDEPENDENT_KINDS,
    OF_STAFF,
    Block,
    Broadcast,
    Follow,
    Kind,
    Mute,
    Notification,
    Staff,
    Text,
    key_of,
)

POSITION = "[01]-[0-9]{1,14}-[0-9]{1,18}"  # The cursor `Entry.position`: is read, time in ms, id of the newest notification.
EVERYTHING = Q()
_INDEPENDENT_OF_POST = Q(kind__in=INDEPENDENT_KINDS)
# Every change of a badge runs these two queries, which the ORM would take ten times as long to build. The second repeats the
# conditions of `shown`, and a test holds the two together.
_WITH_BACKLOG = """SELECT id FROM member WHERE id IN ({})
    AND EXISTS (SELECT 1 FROM notification WHERE recipient_id = member.id AND NOT is_read LIMIT 1 OFFSET %s)"""
# The texts are looked up in subqueries, because for a join PostgreSQL may read all of them.
_UNREAD_TOTALS = """
    SELECT recipient_id, kind, (SELECT article_id FROM "text" WHERE "key" = n.article_id),
        recipient_id IN (SELECT id FROM staff), COUNT(*) FILTER (WHERE NOT is_seen)
    FROM (SELECT *, kind IN ({kinds}) AS is_independent FROM notification WHERE {condition}) n
    WHERE NOT is_read AND NOT is_withdrawn AND NOT is_muted
        AND (is_independent OR (SELECT is_shown FROM "text" WHERE "key" = n.text_id))
        AND NOT EXISTS (SELECT 1 FROM block WHERE member_id = recipient_id AND blocked_id = actor_id)
    GROUP BY recipient_id, kind, is_independent, n.article_id
    HAVING is_independent OR (SELECT is_shown FROM "text" WHERE "key" = n.article_id)"""
_EPOCH, _MILLISECOND = datetime.fromtimestamp(0, UTC), timedelta(milliseconds=1)


@dataclass(frozen=True)
class Entry:
    """One line of a member's list: a group of `count` notifications from `actors` people, with its `newest` and its `first`."""

    newest: Notification
    first: Notification
    at: datetime
    count: int
    actors: int
    is_seen: bool

    @classmethod
    def alone(cls, notification: Notification) -> Self:  # An entry of a single notification.
        return cls(notification, notification, notification.at, 1, int(notification.actor_id is not None), notification.is_seen)

    @property
    def position(self) -> str:
        return f"{self.newest.is_read:d}-{(self.at - _EPOCH) // _MILLISECOND}-{self.newest.id}"


def _existing() -> QuerySet[Notification]:
    """Return the notifications whose text is still visible, and all moderation decisions, which may report a text's deletion."""
    return Notification.objects.filter(_INDEPENDENT_OF_POST | Q(text__is_shown=True, article__is_shown=True), is_withdrawn=False)


def shown() -> QuerySet[Notification]:
    """Return the notifications that their recipients see, which excludes muted and blocked ones."""
    is_blocked = Exists(Block.objects.filter(member_id=OuterRef("recipient_id"), blocked_id=OuterRef("actor_id")))
    return _existing().filter(~is_blocked, is_muted=False)


def arrived(member_id: int) -> Q:
    """Return a filter for the member's notifications up to the newest one. None that is committed later can match it."""
    # Without `+ 0`, PostgreSQL may search the primary key backwards, through all other members' notifications.
    [(newest_id,)] = plain_sql.rows("SELECT COALESCE(MAX(id + 0), 0) FROM notification WHERE recipient_id = %s", member_id)
    locking.wait_for_notifiers(member_id)  # An open transaction may have drawn a lower id.
    return Q(id__lte=newest_id)


def post_ids(notifications: QuerySet[Notification]) -> list[int]:
    """Return the ids of the shown posts that these notifications are about."""
    return list(notifications.filter(article__is_shown=True).values_list("article__article_id", flat=True).distinct())


@cached_by_version
def post_ids_of(member_id: int, among: Q) -> list[int]:
    return post_ids(Notification.objects.filter(among, recipient_id=member_id))


def readable(scope: Scope, find_post_ids: Callable[[], list[int]]) -> Q:
    """Return a filter that limits notifications to those about the found posts that the scope may read."""
    condition = EVERYTHING if scope.audience == STAFF else ~Q(kind__in=OF_STAFF)
    if scope.sees_all:
        return condition
    # An allowlist, so that a notification that arrives after this query is left out rather than shown unchecked.
    keys = [key_of(ARTICLE, article_id) for article_id in sorted(scope.readable(find_post_ids()))]
    return condition & (_INDEPENDENT_OF_POST | Q(article__in=long_list(keys)))


def unread(member_ids: Iterable[int] | None = None, only: Q = EVERYTHING) -> QuerySet[Notification]:
    """Return the unread notifications that these members (None: all) may see. `lease` has the cached reading policy."""
    rows = shown().filter(only, is_read=False)
    if member_ids is not None:
        rows = rows.filter(recipient_id__in=member_ids)
    for_members = readable(lease.scope(MEMBERS), lambda: post_ids(rows))
    return rows.filter(for_members | Q(recipient_id__in=Staff.objects.values("id")))  # Staff see all.


def with_backlog(member_ids: Iterable[int], size: int) -> set[int]:
    """Return those of the members who have more than `size` unread notifications, without counting all of these."""
    ids = list(member_ids)
    return {member_id for (member_id,) in plain_sql.rows(_WITH_BACKLOG.format(plain_sql.places(ids)), *ids, size)}


def unread_totals(member_ids: list[int]) -> list[tuple[int, int | None, int]]:
    """Return the notifications of `unread` in groups: the recipient, the post's id if they are about it, and the unseen count."""
    if not member_ids:
        return []
    return _totals_where(f"recipient_id IN ({plain_sql.places(member_ids)})", *member_ids)


def _totals_where(condition: str, *values: int) -> list[tuple[int, int | None, int]]:
    scope = lease.scope(MEMBERS)
    query = _UNREAD_TOTALS.format(kinds=plain_sql.places(INDEPENDENT_KINDS), condition=condition)
    groups = plain_sql.rows(query, *map(str, INDEPENDENT_KINDS), *values)
    readable_ids = scope.readable(article_id for _, kind, article_id, _, _ in groups if kind not in INDEPENDENT_KINDS)
    totals = []
    for member_id, kind, article_id, is_staff, unseen in groups:
        is_always_shown = is_staff or (kind in INDEPENDENT_KINDS and kind not in OF_STAFF)
        is_readable_by_members = kind not in OF_STAFF and article_id in readable_ids
        if is_always_shown or is_readable_by_members:
            post_id = None if kind in INDEPENDENT_KINDS else article_id
            totals.append((member_id, post_id, unseen))
    return totals


def unseen_count_up_to(member_id: int, limit: int) -> int:
    """Return the member's count of unseen notifications, capped at `limit`."""
    # Some unseen rows are invisible, so sample 1.5 times `limit`. If `limit` of those are visible, the full count is not needed.
    sample = _totals_where("recipient_id = %s AND NOT is_seen LIMIT %s", member_id, limit + limit // 2)
    if sum(unseen for _, _, unseen in sample) >= limit:
        return limit
    totals = _totals_where("recipient_id = %s AND NOT is_seen", member_id)
    return min(limit, sum(unseen for _, _, unseen in totals))


@cached_by_version
def counts(member_id: int, only: Q = EVERYTHING) -> dict[str, int]:
    """Return the member's counts `unseen` and `unread`, and the highest id as `up_to`."""
    visible = shown().filter(only, recipient_id=member_id)
    return visible.aggregate(unseen=Count("id", Q(is_seen=False)), unread=Count("id", Q(is_read=False)), up_to=Max("id"))


def folded_with(notification: Notification) -> QuerySet[Notification]:
    """Return the notification and the earlier ones of its group. A decision is never grouped."""
    if notification.kind == Kind.DECISION:
        return Notification.objects.filter(id=notification.id)
    earlier = shown().filter(recipient_id=notification.recipient_id, id__lte=notification.id)
    return earlier.filter(article=notification.article_id, kind=notification.kind, is_read=notification.is_read)


def notification_get(member_id: int, notification_id: int, only: Q = EVERYTHING) -> Notification:
    notification = shown().filter(only, recipient_id=member_id, id=notification_id).select_related("text", "article").first()
    if notification is None:
        raise NotFound(f"notification not found: {notification_id}")
    return notification


def entry_of(notification: Notification) -> Entry:  # The group whose newest notification is this one.
    return _entries(_folds(folded_with(notification)))[0]


def entries(member_id: int, *, after: str | None, limit: int, only: Q = EVERYTHING) -> list[Entry]:
    """Return a page of groups, unread ones first and then the newest. `after` is the `Entry.position` to continue from."""
    return _entries(_page_of_folds(member_id, after, limit, only))


@cached_by_version  # A fold has only ids and numbers, so no text is cached.
def _page_of_folds(member_id: int, after: str | None, limit: int, only: Q) -> list[dict[str, Any]]:
    groups = _folds(shown().filter(only, recipient_id=member_id))
    if after is not None:
        is_read, milliseconds, last_id = map(int, after.split("-"))
        at = _EPOCH + milliseconds * _MILLISECOND
        is_older = Q(last_at__lt=at) | Q(last_at=at, last_id__lt=last_id)
        # After a read group come only older read ones. After an unread group come the older unread ones, and all read ones.
        groups = groups.filter((Q(is_read=True) & is_older) if is_read else (Q(is_read=True) | is_older))
    return list(groups.order_by("is_read", "-last_at", "-last_id")[:limit])


def unfolded(member_id: int, *, limit: int, only: Q) -> list[Entry]:
    """Return an entry for each notification, oldest first. To fit `limit`, drop the latest ones of the largest groups."""
    place = Window(RowNumber(), partition_by=("article", "kind"), order_by=("at", "id"))  # Its rank in its group.
    rows = shown().filter(only, recipient_id=member_id).select_related("text", "article").annotate(place=place)
    kept_rows = rows.order_by("place", "-at", "-id")[:limit]
    return [Entry.alone(notification) for notification in sorted(kept_rows, key=attrgetter("at", "id"))]


def _folds(rows: QuerySet[Notification]) -> QuerySet[Any, Any]:  # A fold is a dict with the totals of one group.
    apart = Case(When(kind=Kind.DECISION, then=F("cause")), default=Value(""))  # Gives each decision a group of its own.
    return rows.values("is_read", "article", "kind", apart=apart).annotate(  # GROUP BY these four columns.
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
        if fold["first_id"] in rows and fold["last_id"] in rows  # A row may have been deleted since the groups were read.
    ]


def causes(member_id: int, *, before_id: int | None, limit: int, only: Q = EVERYTHING) -> list[Notification]:
    """Return a page of ungrouped notifications, newest first, including muted and blocked ones."""
    # Abuse reports and applicants (OF_STAFF) go to all staff, and are not part of one member's history.
    rows = _existing().filter(only, recipient_id=member_id).exclude(kind__in=OF_STAFF).select_related("text", "article")
    return list((rows if before_id is None else rows.filter(id__lt=before_id)).order_by("-id")[:limit])


def mutes(member_id: int, *, before_id: int | None, limit: int) -> list[Mute]:
    """Return a page of the member's mutes, newest article first. `before_id` is an article's id."""
    rows = Mute.objects.filter(member_id=member_id)
    return list((rows if before_id is None else rows.filter(article_id__lt=before_id)).order_by("-article_id")[:limit])


def muted_among(member_id: int, article_ids: Iterable[int]) -> set[int]:
    return set(Mute.objects.filter(member_id=member_id, article_id__in=article_ids).values_list("article_id", flat=True))


def has_written_in(member_id: int, article_id: int) -> bool:
    return Text.objects.filter(article_id=article_id, writer_id=member_id).exists()


def is_following(member_id: int, kind: str, subject_id: int) -> bool:
    """Whether the member follows an ARTICLE or a BOARD, by choice or automatically."""
    choice = Follow.objects.filter(member_id=member_id, subject=key_of(kind, subject_id)).first()
    return choice.is_following if choice is not None else kind == ARTICLE and has_written_in(member_id, subject_id)


def follows(member_id: int, *, before_id: int | None, limit: int) -> list[Follow]:
    rows = Follow.objects.filter(member_id=member_id)
    return list((rows if before_id is None else rows.filter(id__lt=before_id)).order_by("-id")[:limit])


def is_announced(article_id: int) -> bool:
    return Broadcast.objects.filter(cause=key_of(Kind.NOTICE, article_id)).exists()


def blocked_by(member_id: int) -> set[int]:  # The ids of the users whom this member has blocked.
    return set(Block.objects.filter(member_id=member_id).values_list("blocked_id", flat=True))


def articles(article_ids: Iterable[int]) -> dict[int, Text]:
    keys = [key_of(ARTICLE, article_id) for article_id in article_ids]
    return {article.article_id: article for article in Text.objects.filter(key__in=keys)}
