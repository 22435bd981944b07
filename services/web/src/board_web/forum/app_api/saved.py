"""The REST routes for a member's saved posts (bookmarks)."""

from http import HTTPStatus
from typing import Any

from board_rules.reading.lag import may_be_stale_field
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from servicekit.rest.fields import ID, IdField, TimeField
from servicekit.rest.pagination import CursorField, PageQuery, listed, page
from servicekit.rest.parsing import query_of
from servicekit.rest.problems import FieldConflict

from board_web.forum.app_api.member_view import MemberView, member_of
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.pages.home_output import HomeArticleOutput
from board_web.forum.saved import posts
from board_web.shared.clients import board


class SavedQuery(PageQuery):
    cursor = CursorField(ID, int)


class SavedPostOutput(serializers.Serializer[Any]):
    article_id = IdField()
    saved_at = TimeField()
    article = HomeArticleOutput(
        allow_null=True, help_text="Null while it is deleted, hidden, private, blocked or not listed yet."
    )


class SavedListOutput(serializers.Serializer[Any]):
    items = SavedPostOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)
    may_be_stale = may_be_stale_field()


class SavedListView(MemberView):
    @extend_schema(operation_id="saved_list", parameters=[SavedQuery], responses=SavedListOutput)
    def get(self, request: Request) -> Response:
        """The caller's saved posts, the last saved first."""
        user = member_of(request)
        query = query_of(request, SavedQuery)
        found = posts.saved_by(user, before_id=query["cursor"], limit=query["page_size"] + 1)
        bookmarks, next_cursor = page(found, query["page_size"], lambda bookmark: str(bookmark.id))
        if not bookmarks:
            return Response(listed([], None) | {"may_be_stale": False})
        projected = board.page_by_id([str(bookmark.article_id) for bookmark in bookmarks])
        shown = posts.shown_by_id(projected["items"], ids_blocked_by(user), user)
        items = [
            {"article_id": bookmark.article_id, "saved_at": bookmark.created_at, "article": shown.get(str(bookmark.article_id))}
            for bookmark in bookmarks
        ]
        body = listed(items, next_cursor) | {"may_be_stale": projected.get("may_be_stale", False)}
        return Response(SavedListOutput(body).data)


class SavedPostView(MemberView):
    @extend_schema(operation_id="saved_add", request=None, responses={204: None})
    def put(self, request: Request, article_id: int) -> Response:
        """Save a post. 409 when too many are saved."""
        try:
            posts.save_readable(member_of(request), article_id)
        except posts.TooManySaved as error:
            problem = f"at most {posts.SAVED_MAX} posts can be saved; remove some first"
            raise FieldConflict("article_id", problem, "too_many_saved") from error
        return Response(status=HTTPStatus.NO_CONTENT)

    @extend_schema(operation_id="saved_remove", responses={204: None})
    def delete(self, request: Request, article_id: int) -> Response:
        """Remove a post from the saved ones. The request is idempotent."""
        posts.remove(member_of(request), article_id)
        return Response(status=HTTPStatus.NO_CONTENT)
