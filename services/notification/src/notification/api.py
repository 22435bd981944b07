"""The REST API with which members read their own notifications, and follow, mute and block: DRF serializers and views.

A notification's cause is the article, comment or decision behind it. It is seen once it was listed, and read once it was opened.
An entry groups ("folds") the notifications of one kind about one article. The rules are in `services` and `selectors`.
"The worker" is this service's Kafka consumer. A `Text` is its copy of an article (or post) or comment, with the title as excerpt.
`scope_of` returns the boards that the caller may read. `page` cuts off a page and makes its cursor; `listed` makes its JSON.
"""

from collections.abc import Sequence
from typing import Any

from board_rules.reading.lag import may_be_stale_field
from board_rules.reading.routes import scope_of
from django.db.models import Q
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.exceptions import PermissionDenied
from rest_framework.permissions import IsAdminUser, IsAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import service_key
from servicekit.rest.fields import ID, BooleanField, IdField, IdInputField, StringField, TimeField
from servicekit.rest.identity import caller_of
from servicekit.rest.pagination import CursorField, PageQuery, listed, page
from servicekit.rest.parsing import body_of, query_of
from servicekit.rest.problems import Unavailable

from notification import badges, selectors, services
from notification.confirming import confirm, has_outdated
from notification.freshness import freshness
from notification.models import ARTICLE, KEY_MAX, Kind, Notification, Text

Json = dict[str, Any]
SELECTED_MAX = 1000  # The most ids or causes in one request.
MAIL_ENTRIES_MAX = 50


class ArticleOutput(serializers.Serializer[Any]):
    article_id = IdField(allow_null=True, help_text="Null for a decision about all texts of the caller.")
    title = serializers.CharField(
        allow_null=True, help_text="Empty if it is deleted or hidden, or its writer has left or is blocked; null while `delayed`."
    )
    article_shown = serializers.BooleanField(help_text="False if the article is deleted or hidden.")
    article_blocked = serializers.BooleanField(help_text="Whether the caller has blocked the writer of the article.")
    article_emptied = serializers.BooleanField(help_text="Whether its writer has deleted it or left, while its comments stay.")
    muted = serializers.BooleanField(help_text="Whether the caller has muted the article.")
    may_be_stale = may_be_stale_field()


class NotificationOutput(ArticleOutput):
    id = IdField()
    kind = serializers.ChoiceField(Kind.values)
    created_at = TimeField(help_text="The time of its cause.")
    comment_id = IdField(allow_null=True, help_text="Null if it is about the article itself.")
    actor_id = IdField(allow_null=True, help_text="The writer of the article or comment; null for a decision.")
    excerpt = serializers.CharField(
        allow_null=True, help_text="The beginning of the comment, in Markdown; empty if it cannot be read; null while `delayed`."
    )
    action = serializers.CharField(help_text="Of a decision, as in the log of decisions; else empty.")
    reason = serializers.CharField(help_text="Of a decision; else empty.")
    seen = serializers.BooleanField(help_text="Whether it was in a list that the caller opened.")
    read = serializers.BooleanField(help_text="Whether the caller has opened it.")


class EntryOutput(NotificationOutput):
    """A group of notifications of one kind about one article. The inherited fields are those of the newest."""

    cause = serializers.CharField(help_text="The key of what happened, such as `comment:17`.")
    count = serializers.IntegerField(help_text="The number of notifications in the group.")
    actor_count = serializers.IntegerField(help_text="How many people wrote them.")
    first_comment_id = IdField(allow_null=True, help_text="The `comment_id` of the earliest.")


class CountsOutput(serializers.Serializer[Any]):
    unseen = serializers.IntegerField(help_text="The number in the header. Each folded notification counts.")
    unread = serializers.IntegerField()
    up_to = IdField(allow_null=True, help_text="The highest id; null without notifications.")


class EntryListOutput(CountsOutput):
    items = EntryOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)
    may_be_stale = may_be_stale_field()
    delayed = serializers.BooleanField(help_text="Whether the worker lags, and so may have missed a deletion.")


class CauseListOutput(serializers.Serializer[Any]):
    items = NotificationOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)
    may_be_stale = may_be_stale_field()


class MuteListOutput(serializers.Serializer[Any]):
    items = ArticleOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)
    may_be_stale = may_be_stale_field()


class EntryQuery(PageQuery):
    cursor = CursorField(selectors.POSITION)


class IdQuery(PageQuery):
    cursor = CursorField(ID, int)


class MarkInput(serializers.Serializer[Any]):
    up_to = IdInputField(allow_null=True, default=None, help_text="`up_to` of the list that was shown; null for all.")


class BlocksInput(serializers.Serializer[Any]):
    user_ids = serializers.ListField(child=IdInputField(), max_length=services.BLOCKS_MAX)


class ThreadInput(serializers.Serializer[Any]):
    comment_ids = serializers.ListField(
        child=IdInputField(),
        max_length=SELECTED_MAX,
        allow_null=True,
        default=None,
        help_text="Those that were read; null for all.",
    )


class SelectionInput(serializers.Serializer[Any]):
    causes = serializers.ListField(child=StringField(f"[a-z0-9.:-]{{1,{KEY_MAX}}}"), max_length=SELECTED_MAX)
    folded = BooleanField(default=True, help_text="If false, each cause is an item of its own, the earliest first.")


class FollowingOutput(serializers.Serializer[Any]):
    following = serializers.BooleanField()


class FollowOutput(ArticleOutput, FollowingOutput):
    board_id = IdField(allow_null=True, help_text="Either this or `article_id` is null.")
    since = TimeField()


class FollowListOutput(serializers.Serializer[Any]):
    items = FollowOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)
    may_be_stale = may_be_stale_field()


class NoticeOutput(serializers.Serializer[Any]):
    announced = serializers.BooleanField(help_text="False again when members can read it who could not when it was announced.")


def _readable(request: Request, among: Q = selectors.EVERYTHING) -> Q:
    """Narrow the filter `among` to the caller's notifications about articles on boards that the caller may read."""
    return among & selectors.readable(scope_of(request), lambda: selectors.post_ids_of(caller_of(request).id, among))


def _article_fields(article_id: int | None, article: Text | None, blocked_ids: set[int], *, is_muted: bool) -> Json:
    """Return the fields of `ArticleOutput`. `blocked_ids` are the users whom the caller has blocked."""
    title, is_shown = (article.excerpt, article.is_shown) if article is not None else ("", False)
    is_blocked = article is not None and article.writer_id in blocked_ids
    state: Json = {"article_shown": is_shown, "article_blocked": is_blocked, "muted": is_muted}
    state["article_emptied"] = article is not None and article.is_emptied
    state["article_version"] = article.version if article is not None else 0  # Only `confirming` reads the versions.
    return {"article_id": article_id, "title": "" if is_blocked else title, **state}


def _comment_id(notification: Notification) -> int | None:
    return notification.text.subject_id if notification.text is not None and notification.text.is_comment else None


def _notification_items(member_id: int, rows: Sequence[Notification]) -> list[Json]:
    muted_ids = selectors.muted_among(member_id, {row.text.article_id for row in rows if row.text is not None})
    blocked_ids = selectors.blocked_by(member_id)
    items = []
    for row in rows:
        article_id = row.text.article_id if row.text is not None else None
        item = _article_fields(article_id, row.article, blocked_ids, is_muted=article_id in muted_ids)
        excerpt = row.text.excerpt if row.text is not None and row.text.is_comment and item["article_shown"] else ""
        item |= {
            "comment_id": _comment_id(row),
            "excerpt": excerpt,
            "text_version": row.text.version if row.text is not None else 0,
            "created_at": row.at,
            "seen": row.is_seen,
            "read": row.is_read,
        }
        items.append(item | {name: getattr(row, name) for name in ("id", "kind", "cause", "actor_id", "action", "reason")})
    return items


def _entry_items(member_id: int, entries: Sequence[selectors.Entry]) -> list[Json]:
    newest = _notification_items(member_id, [entry.newest for entry in entries])
    return [
        item
        | {"count": entry.count, "actor_count": entry.actors, "first_comment_id": _comment_id(entry.first), "seen": entry.is_seen}
        for item, entry in zip(newest, entries, strict=True)
    ]


class OwnView(APIView):  # The base of the views that serve only the signed-in caller's own data.
    permission_classes = (IsAuthenticated,)

    def respond(self, output: type[serializers.Serializer[Any]], body: Json, *, is_for_mail: bool = False) -> Response:
        """Serialize `body` without the texts of private articles. While events are late, the texts are confirmed first.

        All texts are null if the response is `delayed`.
        """
        items = body.get("items", [body])  # A body without `items` is one item.
        readable_ids = scope_of(self.request).readable(item["article_id"] for item in items if item["article_id"])
        for item in items:
            if item["article_id"] not in readable_ids:
                item.update(title="", excerpt="", article_shown=False, article_blocked=False, article_emptied=False)
        is_delayed, may_be_stale = badges.is_delayed(), False
        if is_delayed or freshness.is_behind() or has_outdated(items):
            stored_items = items
            try:
                items, may_be_stale = confirm(stored_items)
            except Unavailable:  # Any of the texts may have been removed.
                is_delayed = may_be_stale = True
            # A mail cannot be taken back, so it waits until its texts, groups and counts are right.
            if is_for_mail and (may_be_stale or items != stored_items):
                is_delayed = True
        for item in items:
            item["may_be_stale"] = may_be_stale
            if is_delayed:
                item["title"] = item["excerpt"] = None
        if "items" in body:
            kept_items = [item for item in items if not item.get("is_gone")]
            body |= {"items": kept_items, "delayed": is_delayed, "may_be_stale": may_be_stale}
        else:
            (body,) = items
        return Response(output(body).data)


class NotificationsView(OwnView):
    @extend_schema(operation_id="notifications_list", parameters=[EntryQuery], responses=EntryListOutput)
    def get(self, request: Request) -> Response:
        """List the caller's notifications, grouped by article and kind: unread first, then newest. Nothing is marked as seen."""
        query, member_id = query_of(request, EntryQuery), caller_of(request).id
        # This comes before all other reads, so that `up_to` covers no notification that one of them has missed.
        arrived = selectors.arrived(member_id)
        readable = arrived & _readable(request)
        counts = selectors.counts(member_id, readable)
        candidates = selectors.entries(member_id, after=query["cursor"], limit=query["page_size"] + 1, only=readable)
        entries, next_cursor = page(candidates, query["page_size"], lambda entry: entry.position)
        body = listed(_entry_items(member_id, entries), next_cursor) | counts
        return self.respond(EntryListOutput, body)


class CausesView(OwnView):
    @extend_schema(operation_id="notifications_all", parameters=[IdQuery], responses=CauseListOutput)
    def get(self, request: Request) -> Response:
        """List notifications ungrouped, newest first, including muted and blocked ones. Reports and applicants are left out."""
        query, member_id = query_of(request, IdQuery), caller_of(request).id
        rows = selectors.causes(member_id, before_id=query["cursor"], limit=query["page_size"] + 1, only=_readable(request))
        items, next_cursor = page(rows, query["page_size"], lambda notification: str(notification.id))
        return self.respond(CauseListOutput, listed(_notification_items(member_id, items), next_cursor))


class CountsView(OwnView):
    @extend_schema(responses=CountsOutput)
    def get(self, request: Request) -> Response:
        """Return the numbers of unseen and of unread notifications."""
        return Response(CountsOutput(selectors.counts(caller_of(request).id, _readable(request))).data)


class MarkView(OwnView):
    as_read = False  # One route marks as seen, and another one sets this to mark as read.

    @extend_schema(request=MarkInput, responses=CountsOutput)
    def post(self, request: Request) -> Response:
        """Mark all notifications up to an id as seen, or as read. Marking as read also marks as seen."""
        member_id = caller_of(request).id
        services.mark(member_id, as_read=self.as_read, only=_readable(request), **body_of(request, MarkInput))
        return Response(CountsOutput(selectors.counts(member_id, _readable(request))).data)


class ReadView(OwnView):
    @extend_schema(operation_id="notification_read", request=None, responses=EntryOutput)
    def put(self, request: Request, notification_id: int) -> Response:
        """Mark a notification as read, together with the earlier ones of its group."""
        member_id = caller_of(request).id
        (entry,) = _entry_items(member_id, [services.read(member_id, notification_id, _readable(request))])
        return self.respond(EntryOutput, entry | {"seen": True, "read": True})


class MutesView(OwnView):
    @extend_schema(operation_id="mutes_list", parameters=[IdQuery], responses=MuteListOutput)
    def get(self, request: Request) -> Response:
        """The muted articles, the newest first."""
        query = query_of(request, IdQuery)
        rows = selectors.mutes(caller_of(request).id, before_id=query["cursor"], limit=query["page_size"] + 1)
        ids, next_cursor = page([mute.article_id for mute in rows], query["page_size"], str)
        articles, blocked = selectors.articles(ids), selectors.blocked_by(caller_of(request).id)
        items = [_article_fields(article_id, articles.get(article_id), blocked, is_muted=True) for article_id in ids]
        return self.respond(MuteListOutput, listed(items, next_cursor))


class MuteView(OwnView):
    """Whether the caller has muted an article."""

    @extend_schema(responses=ArticleOutput)
    def get(self, request: Request, article_id: int) -> Response:
        is_muted = bool(selectors.muted_among(caller_of(request).id, [article_id]))
        article, blocked = selectors.articles([article_id]).get(article_id), selectors.blocked_by(caller_of(request).id)
        return self.respond(ArticleOutput, _article_fields(article_id, article, blocked, is_muted=is_muted))

    @extend_schema(request=None, responses=ArticleOutput)
    def put(self, request: Request, article_id: int) -> Response:
        """Mute new comments, replies and mentions. Decisions of staff are still delivered. 409 when too many are muted."""
        services.mute_set(caller_of(request).id, article_id, is_muted=True)
        return self.get(request, article_id)

    @extend_schema(responses={200: ArticleOutput})
    def delete(self, request: Request, article_id: int) -> Response:
        """Unmute the article. What was written while it was muted causes no notifications."""
        services.mute_set(caller_of(request).id, article_id, is_muted=False)
        return self.get(request, article_id)


class BlocksView(OwnView):
    @extend_schema(request=BlocksInput, responses={204: None})
    def put(self, request: Request) -> Response:
        """Replace this service's copy of the caller's blocked users. Only the web service, which owns the blocks, calls this."""
        # Any key will do, because a caller changes only their own copy, and web's key may not match while Valkey is down.
        if service_key.META_NAME not in request.META:
            raise PermissionDenied("the web service owns the blocks; send PUT /v1/blocks to the board's address")
        services.blocks_set(caller_of(request).id, set(body_of(request, BlocksInput)["user_ids"]))
        return Response(status=204)


class ThreadReadView(OwnView):
    @extend_schema(operation_id="thread_read", request=ThreadInput, responses={200: CountsOutput, 204: None})
    def put(self, request: Request, article_id: int) -> Response:
        """Mark the notifications of an article and its comments as read, except decisions of staff.

        With `Prefer: return=minimal`, the response is a 204 without counts if none of them was unread.
        """
        member_id = caller_of(request).id
        has_marked = services.read_thread(member_id, article_id, **body_of(request, ThreadInput))
        if not has_marked and "return=minimal" in request.headers.get("Prefer", ""):
            return Response(status=204)
        return Response(CountsOutput(selectors.counts(member_id, _readable(request))).data)


class SelectionView(OwnView):
    @extend_schema(operation_id="notifications_select", request=SelectionInput, responses=EntryListOutput)
    def post(self, request: Request) -> Response:
        """Return the entries for a mail: those of the given causes that are still unread and readable. Nothing is changed."""
        member_id, body = caller_of(request).id, body_of(request, SelectionInput)
        only = _readable(request, Q(cause__in=body["causes"], is_read=False))
        if body["folded"]:
            entries = selectors.entries(member_id, after=None, limit=MAIL_ENTRIES_MAX, only=only)
        else:
            entries = selectors.unfolded(member_id, limit=MAIL_ENTRIES_MAX, only=only)
        selection = listed(_entry_items(member_id, entries), None) | selectors.counts(member_id, only)
        return self.respond(EntryListOutput, selection, is_for_mail=True)


class FollowsView(OwnView):
    @extend_schema(operation_id="follows_list", parameters=[IdQuery], responses=FollowListOutput)
    def get(self, request: Request) -> Response:
        """What the caller has chosen to follow or not to follow, the latest first. Automatic follows are not listed."""
        query, member_id = query_of(request, IdQuery), caller_of(request).id
        rows = selectors.follows(member_id, before_id=query["cursor"], limit=query["page_size"] + 1)
        follows, next_cursor = page(rows, query["page_size"], lambda follow: str(follow.id))
        ids = [follow.article_id for follow in follows if follow.article_id]
        articles, muted, blocked = selectors.articles(ids), selectors.muted_among(member_id, ids), selectors.blocked_by(member_id)
        items = [  # The follow of a board has no article. No article has the id 0, so its article fields are empty.
            _article_fields(follow.article_id, articles.get(follow.article_id or 0), blocked, is_muted=follow.article_id in muted)
            | {"board_id": follow.board_id, "following": follow.is_following, "since": follow.since}
            for follow in follows
        ]
        return self.respond(FollowListOutput, listed(items, next_cursor))


class FollowView(OwnView):
    """Whether the caller follows an article (all of its comments) or a board (all of its new posts)."""

    kind = ARTICLE  # The route for boards overrides this.

    @extend_schema(responses=FollowingOutput)
    def get(self, request: Request, subject_id: int) -> Response:
        return Response({"following": selectors.is_following(caller_of(request).id, self.kind, subject_id)})

    @extend_schema(request=None, responses=FollowingOutput)
    def put(self, request: Request, subject_id: int) -> Response:
        """Follow the article or board from now on. 409 when too many are followed."""
        services.follow_set(caller_of(request).id, self.kind, subject_id, is_following=True)
        return self.get(request, subject_id)

    @extend_schema(responses={200: FollowingOutput})
    def delete(self, request: Request, subject_id: int) -> Response:
        """Stop following the article or board. Replies and mentions are still delivered."""
        services.follow_set(caller_of(request).id, self.kind, subject_id, is_following=False)
        return self.get(request, subject_id)


class NoticeView(APIView):
    """Whether an article has been announced to everybody. For staff."""

    permission_classes = (IsAdminUser,)

    @extend_schema(responses=NoticeOutput)
    def get(self, request: Request, article_id: int) -> Response:
        return Response({"announced": services.has_reached_all(article_id)})

    @extend_schema(request=None, responses=NoticeOutput)
    def put(self, request: Request, article_id: int) -> Response:
        """Notify all members who may read the article and were not notified yet. 409 if it is hidden, deleted or unknown."""
        services.announce_notice(caller_of(request).id, article_id)
        return self.get(request, article_id)
