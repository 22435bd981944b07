"""The REST route that marks a thread as read. Web keeps the visit, and the notification service keeps the notifications."""

from contextlib import suppress
from typing import Any

from board_rules.thread_query import NEWEST
from django.conf import settings
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from servicekit.rest.fields import IdField, IdInputField
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.parsing import body_of
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.app_api.member_view import MemberView
from board_web.forum.notifications import service
from board_web.forum.pages import new_comments
from board_web.forum.pages.read_counts import seen_by
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Comment
from board_web.shared.ui.reading import reader_of

_COMMENT_IDS_MAX = 1000


# Both serializers must equal the notification service's, so that the joined OpenAPI document has each type once.
class ThreadInput(serializers.Serializer[Any]):
    comment_ids = serializers.ListField(
        child=IdInputField(),
        max_length=_COMMENT_IDS_MAX,
        allow_null=True,
        default=None,
        help_text="Those that were read; null for all.",
    )


class CountsOutput(serializers.Serializer[Any]):
    unseen = serializers.IntegerField(help_text="The number in the header. Each folded notification counts.")
    unread = serializers.IntegerField()
    up_to = IdField(allow_null=True, help_text="The highest id; null without notifications.")


class ThreadReadView(MemberView):
    @extend_schema(operation_id="thread_read", request=ThreadInput, responses=CountsOutput)
    def put(self, request: Request, article_id: int) -> Response:
        """Mark a thread as read, as opening its page does.

        The notifications of the post and of `comment_ids` become read, except decisions of staff. If the caller can read the
        thread at this moment, its `is_unread` in the lists is cleared too, and only comments after the newest of `comment_ids`
        stay new.
        """
        comment_ids = body_of(request, ThreadInput)["comment_ids"]
        user = reader_of(request._request)
        if user is not None:
            # The notifications of a post that is deleted or unavailable can still be marked.
            with suppress(Refused, Unavailable):
                _record_visit(user, article_id, comment_ids)
        if "notification" in settings.SERVICES_OFF:
            return Response({"unseen": 0, "unread": 0, "up_to": None})
        body = {"comment_ids": None if comment_ids is None else [str(comment_id) for comment_id in comment_ids]}
        return Response(service.put_with_token(request.headers["Authorization"], f"threads/{article_id}/read", body))


def _record_visit(user: User, article_id: int, comment_ids: list[int] | None) -> None:
    article = board.article(article_id, user=user)
    article["seen"] = seen_by(user, article_id)
    # The post's `last_comment_at` may lag, so the time of the newest comment comes from the comment service.
    shown = board.comments(article_id, page_size=1, cursor=None, user=user, order=NEWEST)
    if comment_ids is not None and not all(int(newest["id"]) in comment_ids for newest in shown["items"]):
        shown["items"] = _newest_among(comment_ids, article_id, user)
    new_comments.record_visit(user, article, new_comments.seen_up_to(article, shown["items"], shown["comment_count"]))


def _newest_among(comment_ids: list[int], article_id: int, user: User) -> list[Comment]:
    """Fetch those with the highest ids, which grow with time. Deleted comments and those of other posts are left out."""
    highest_ids = [str(comment_id) for comment_id in sorted(set(comment_ids))[-PAGE_SIZE_MAX:]]
    comments = board.comment_states(highest_ids, user) if highest_ids else []
    return [comment for comment in comments if comment["article_id"] == str(article_id)]
