"""The REST route that marks a thread as read. Web keeps the visit, and the notification service keeps the notifications."""

from contextlib import suppress
from typing import Any

from board_rules.thread_query import NEWEST
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from servicekit.rest.fields import IdField, IdInputField
from servicekit.rest.parsing import body_of
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.app_api.member_view import MemberView
from board_web.clients import board
from board_web.clients.http import Refused
from board_web.notifications import service
from board_web.pages import new_comments
from board_web.pages.read_counts import seen_by
from board_web.ui.reading import reader_of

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
        thread at this moment, its `is_unread` and `new_comments` in `/v1/home` are cleared too.
        """
        comment_ids = body_of(request, ThreadInput)["comment_ids"]
        user = reader_of(request._request)
        if user is not None:
            # The notifications of a post that is deleted or unavailable can still be marked.
            with suppress(Refused, Unavailable):
                _record_visit(user, article_id)
        body = {"comment_ids": None if comment_ids is None else [str(comment_id) for comment_id in comment_ids]}
        return Response(service.put_with_token(request.headers["Authorization"], f"threads/{article_id}/read", body))


def _record_visit(user: User, article_id: int) -> None:
    article = board.article(article_id, user=user)
    article["seen"] = seen_by(user, article_id)
    # The post's `last_comment_at` may lag, so the time of the newest comment comes from the comment service.
    newest = board.comments(article_id, page_size=1, cursor=None, user=user, order=NEWEST)
    new_comments.record_visit(user, article, newest)
