"""The REST API that lists and removes the comments of one person."""

from board_rules.decisions.api import ReasonInput, RemovalOutput
from board_rules.reading.routes import credentials_of, scope_of
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.exceptions import NotAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import service_key
from servicekit.rest.fields import ID, ContainingField
from servicekit.rest.identity import HandOverInput, caller_of, reader_of
from servicekit.rest.pagination import CursorField, PageQuery, listed, page
from servicekit.rest.parsing import body_of, query_of

from comment import moderation, selectors
from comment.api.serializers import CommentListOutput, for_caller
from comment.articles import articles
from comment.upkeep import importing

READABLE, ALL = SCOPES = ("readable", "all")  # The query parameter `scope`. It is unrelated to `scope_of`, the caller's boards.


class WriterQuery(PageQuery):
    cursor = CursorField(ID, int)
    containing = ContainingField()
    scope = serializers.ChoiceField(
        SCOPES, default=READABLE, help_text="`all`: also those of deleted and hidden articles. For that person and staff."
    )


class CommentsView(APIView):
    @extend_schema(operation_id="writers_comments_list", parameters=[WriterQuery], responses=CommentListOutput)
    def get(self, request: Request, writer_id: int) -> Response:
        """The comments of a person that are not deleted, and that the caller may read, newest first."""
        query, reader = query_of(request, WriterQuery), reader_of(request)
        before_id, size, containing = query["cursor"], query["page_size"], query["containing"]
        if query["scope"] == ALL:
            if reader is None:
                raise NotAuthenticated
            selectors.require_all_of(writer_id, reader)  # Raises PermissionDenied unless the reader is that writer or staff.
            comments = selectors.comments_by(writer_id=writer_id, before_id=before_id, limit=size + 1, containing=containing)
            items, next_cursor = page(comments, size, lambda comment: str(comment.id))
        else:
            items, last_id = selectors.readable_comments_by(
                writer_id=writer_id,
                before_id=before_id,
                size=size,
                readable=lambda article_ids: articles.readable(article_ids, credentials_of(request), scope_of(request)),
                reader=reader,
                containing=containing,
            )
            next_cursor = None if last_id is None else str(last_id)
        return Response(for_caller(request, CommentListOutput, listed(items, next_cursor)))

    @extend_schema(parameters=[ReasonInput], responses={200: RemovalOutput})
    def delete(self, request: Request, writer_id: int) -> Response:
        """Delete a batch of a person's comments. For that person and staff."""
        query = query_of(request, ReasonInput)
        removed, remaining = moderation.comments_remove(writer_id=writer_id, by=caller_of(request), **query)
        return Response({"removed": removed, "remaining": remaining})

    @extend_schema(request=HandOverInput, responses={200: RemovalOutput})
    def patch(self, request: Request, writer_id: int) -> Response:
        """Give a batch of an imported author's comments to an account. It needs the author's token, which only web can sign."""
        body = body_of(request, HandOverInput)
        by_service = service_key.is_valid(request.META.get(service_key.META_NAME, ""))
        removed, remaining = importing.comments_hand_over(
            author_id=writer_id, by=caller_of(request), by_service=by_service, **body
        )
        return Response({"removed": removed, "remaining": remaining})
