"""The REST API for comments. Its serializers are in `serializers`, and the business rules in `services` and `selectors`.

Comments are stored without their articles, so the views first check through `articles` that the caller may read the article.
`scope_of(request)` says which boards the caller may read. Thread order, by `Comment.path`, puts replies after their parent.
A `Thread` row has an article's comment count, and a `comment_version` that is 0 if the article never had a comment.
"""

import hashlib
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any

from board_rules.decisions.api import ReasonInput
from board_rules.posting import limits
from board_rules.reading.routes import credentials_of, scope_of
from django.core.exceptions import PermissionDenied
from django.http import HttpResponseBase, HttpResponseNotModified
from drf_spectacular.utils import extend_schema
from rest_framework import status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.outbox import idempotency
from servicekit.rest import etags
from servicekit.rest.caching import cacheable
from servicekit.rest.identity import caller_of, reader_of
from servicekit.rest.pagination import PageQuery, listed
from servicekit.rest.parsing import body_of, query_of
from servicekit.rest.problems import Conflict, NotFound
from servicekit.runtime import change_feed

from comment import paging, selectors, services
from comment.api.serializers import (
    CommentCreateInput,
    CommentListQuery,
    CommentOutput,
    CommentUpdateInput,
    CountListOutput,
    CountOutput,
    CountsQuery,
    FirstOutput,
    FirstQuery,
    LastOutput,
    PlaceOutput,
    StateListOutput,
    StatesQuery,
    ThreadOutput,
    for_caller,
)
from comment.articles import Access, ArticleGone, ArticleHidden, ArticleLocked, articles
from comment.models import Comment, Thread


class CommentsView(APIView):
    @extend_schema(
        request=CommentCreateInput,
        parameters=[idempotency.PARAMETER, limits.RETRY_AFTER, etags.ETAG],
        responses={201: CommentOutput, **limits.RESPONSES},
    )
    def post(self, request: Request) -> Response:
        """Write a comment, or a reply to the one that `parent_id` names.

        404 for an article that never existed, 410 for a deleted one, 403 for a hidden one, and for members also for a locked one.
        A retry returns the saved comment even if the article has been locked or hidden since.
        """
        fields = body_of(request, CommentCreateInput, reuse=True)
        caller = caller_of(request)
        request_key = idempotency.key_of(request)
        try:
            _require_writable(request, fields["article_id"], must_exist=True)
        except (ArticleLocked, ArticleHidden):
            comment = services.comment_of_retry(writer_id=caller.id, request_key=request_key, **fields)
            if comment is None:
                raise
        else:
            comment = services.comment_create(writer_id=caller.id, by=caller, request_key=request_key, **fields)
        return etags.respond(request, for_caller(request, CommentOutput, comment), status.HTTP_201_CREATED)

    @extend_schema(operation_id="comments_list", parameters=[CommentListQuery], responses=ThreadOutput)
    def get(self, request: Request) -> HttpResponseBase:
        """The comments of an article, each followed by its replies or newest first, and how many there are.

        410 when the article was deleted; 403 while it is hidden, except for its author and staff.
        304 when `If-None-Match` has the `ETag` of a response that is still right for this caller.
        """
        query = query_of(request, CommentListQuery)
        article_id = query["article_id"]
        access = articles.require(article_id, credentials_of(request), scope_of(request))
        group = change_feed.of_subject(article_id)
        # The ETags are computed before the comments are read, so that a concurrent change cannot tag an old page as new.
        shared_tag, caller_tag = _etags(request, article_id)
        if (client_tag := request.META.get("HTTP_IF_NONE_MATCH")) in (shared_tag, caller_tag):
            unchanged = HttpResponseNotModified(headers={"ETag": client_tag})
            return cacheable(unchanged, group, is_personal=client_tag == caller_tag or access == Access.READ_ONLY)
        items, next_cursor = paging.comment_page(**query)
        thread = selectors.thread_get(article_id)
        counts = {"comment_count": thread.comment_count, "comment_version": thread.comment_version}
        has_hidden_comment = any(comment.hidden_reason for comment in items)
        tag = caller_tag if has_hidden_comment else shared_tag
        response = Response(for_caller(request, ThreadOutput, listed(items, next_cursor) | counts), headers={"ETag": tag})
        is_personal = has_hidden_comment or access == Access.READ_ONLY  # Writers and staff see more of what is hidden.
        return cacheable(response, group, is_personal=is_personal)


def _etags(request: Request, article_id: int) -> tuple[str, str]:
    """Return two ETags of a page: a shared one, and a per-caller one for pages with hidden comments, which differ by reader."""
    reader = reader_of(request)
    state = f"{request.META['QUERY_STRING']} {selectors.thread_state(article_id)}"  # Changes whenever a comment changes.
    digest = hashlib.sha256(state.encode()).hexdigest()[:32]
    reader_suffix = f"{reader.id}-{reader.is_staff:d}" if reader is not None else "guest"
    return f'"{digest}"', f'"{digest}-{reader_suffix}"'


class StatesView(APIView):
    @extend_schema(operation_id="comments_states", parameters=[StatesQuery], responses=StateListOutput)
    def get(self, request: Request) -> Response:
        """Return the comments with these ids that are not deleted and that the caller may read."""
        comments = selectors.comments_by_id(query_of(request, StatesQuery)["ids"])
        reader = reader_of(request)
        readable_ids = articles.readable((comment.article_id for comment in comments), credentials_of(request), scope_of(request))
        items = [comment for comment in comments if comment.article_id in readable_ids and selectors.may_read(comment, reader)]
        return Response(for_caller(request, StateListOutput, {"items": items}))


class CommentView(APIView):
    """One comment."""

    @extend_schema(parameters=[etags.ETAG], responses=CommentOutput)
    def get(self, request: Request, comment_id: int) -> Response:
        return etags.respond(request, for_caller(request, CommentOutput, _accessible_comment(request, comment_id)))

    @extend_schema(
        request=CommentUpdateInput,
        parameters=[idempotency.PARAMETER, etags.IF_MATCH, etags.ETAG],
        responses={200: CommentOutput, **etags.RESPONSES},
    )
    def patch(self, request: Request, comment_id: int) -> Response:
        """Change the text of a comment. For its author and staff. Only an edit of somebody else's is logged, with `reason`.

        409 when `version` is given and is not the present one. A request that changes nothing, such as a retry, gets 200
        whatever its `version` and `If-Match`.
        """
        fields = CommentUpdateInput.read(request)
        caller, request_key = caller_of(request), idempotency.key_of(request)
        # The retry of a saved edit only reads the comment, so a later lock does not refuse it.
        is_retry = idempotency.is_edit_saved(request_key, caller_id=caller.id, object_id=comment_id, given=(fields["content"],))
        _accessible_comment(request, comment_id, to_write=not is_retry)
        try:
            comment = services.comment_update(
                comment_id=comment_id,
                by=caller,
                if_match=etags.if_match_of(request),
                request_key=request_key,
                **fields,
            )
        except services.VersionChanged as changed:
            raise Conflict(str(changed), current=for_caller(request, CommentOutput, changed.comment)) from changed
        return etags.respond(request, for_caller(request, CommentOutput, comment))

    @extend_schema(parameters=[ReasonInput, etags.IF_MATCH], responses={204: None, **etags.RESPONSES})
    def delete(self, request: Request, comment_id: int) -> Response:
        """Delete a comment. For its author and staff, even if the article is deleted, hidden or locked."""
        try:
            services.comment_delete(
                comment_id=comment_id,
                by=caller_of(request),
                if_match=etags.if_match_of(request),
                **query_of(request, ReasonInput),
            )
        except PermissionDenied:
            # A 403 would confirm that a private comment exists, so this check raises NotFound instead. Otherwise the 403 stands.
            with suppress(ArticleGone, ArticleHidden):
                _accessible_comment(request, comment_id)
            raise
        return Response(status=status.HTTP_204_NO_CONTENT)


def _require_writable(request: Request, article_id: int, *, must_exist: bool = False) -> None:
    by_staff = caller_of(request).is_staff
    articles.require(
        article_id, credentials_of(request), scope_of(request), to_write=True, by_staff=by_staff, must_exist=must_exist
    )


def _accessible_comment(request: Request, comment_id: int, *, to_write: bool = False) -> Comment:
    """Return the comment if the caller may access its article. A comment of a private article looks like a missing one."""
    comment = selectors.comment_get(comment_id)
    try:
        if to_write:
            _require_writable(request, comment.article_id)
        else:
            articles.require(comment.article_id, credentials_of(request), scope_of(request))
    except NotFound:
        raise NotFound(f"comment not found: {comment_id}") from None
    return comment


class PlaceView(APIView):
    """The cursor of the page that has a given comment."""

    @extend_schema(parameters=[PageQuery], responses=PlaceOutput)
    def get(self, request: Request, comment_id: int) -> Response:
        comment = _accessible_comment(request, comment_id)
        path = selectors.path_before_page_of(comment, query_of(request, PageQuery)["page_size"])
        return Response(PlaceOutput({"article_id": comment.article_id, "cursor": path}).data)


class FirstView(APIView):
    @extend_schema(parameters=[FirstQuery], responses=FirstOutput)
    def get(self, request: Request, article_id: int) -> Response:
        """Find the first new comment: the first in thread order after `cursor` that somebody else wrote after `since`."""
        query = query_of(request, FirstQuery)
        articles.require(article_id, credentials_of(request), scope_of(request))
        since = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=query["since"])
        comment = selectors.first_comment_since(article_id, since, after_path=query["cursor"], reader=reader_of(request))
        path = selectors.path_before_page_of(comment, query["page_size"]) if comment is not None else None
        comment_id = comment.id if comment is not None else None
        return Response(FirstOutput({"article_id": article_id, "comment_id": comment_id, "cursor": path}).data)


class LastView(APIView):
    """The last comment of an article in thread order."""

    @extend_schema(responses=LastOutput)
    def get(self, request: Request, article_id: int) -> Response:
        articles.require(article_id, credentials_of(request), scope_of(request))
        return Response(LastOutput({"article_id": article_id, "comment_id": selectors.last_comment_id(article_id)}).data)


class CountView(APIView):
    """How many comments an article has."""

    @extend_schema(responses=CountOutput)
    def get(self, request: Request, article_id: int) -> Response:
        articles.require(article_id, credentials_of(request), scope_of(request))
        thread = selectors.thread_get(article_id)
        return Response(CountOutput(thread).data)


class CountsView(APIView):
    """The comment counts of several articles. The count is withheld for an article that the caller may not read."""

    @extend_schema(operation_id="comment_counts", parameters=[CountsQuery], responses=CountListOutput)
    def get(self, request: Request) -> Response:
        threads = selectors.threads_get(query_of(request, CountsQuery)["ids"])
        scope = scope_of(request)
        # Empty threads need no check, unless the article may be private: then `withheld` must not depend on having comments.
        ids_to_check = [thread.article_id for thread in threads if thread.comment_version or not scope.sees_all]
        access = articles.access(ids_to_check, credentials_of(request), scope)
        items = [_count(thread, access.get(thread.article_id, Access.OPEN)) for thread in threads]
        return Response(CountListOutput({"items": items}).data)


def _count(thread: Thread, access: Access) -> Thread | dict[str, Any]:
    """Return the thread's counts, or zeros marked `withheld`. An empty thread has nothing to withhold unless it is private."""
    if access.may_read or (access != Access.PRIVATE and not thread.comment_version):
        return thread
    return {"article_id": thread.article_id, "comment_count": 0, "comment_version": 0, "last_comment_at": None, "withheld": True}
