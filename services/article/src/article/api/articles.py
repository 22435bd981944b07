"""The REST API for articles and likes. The shapes of its requests and responses are in `serializers.py`.

A view validates the request, calls `services` or `selectors`, and serializes the result. The business rules are in those modules.
The docstrings of views are published in the OpenAPI document. `scope_of(request)` says which boards the caller may read;
the others are "closed" or "private". Hiding is different: staff hide a single article.
A list fetches one row more than its page, from which `page` derives the next cursor. `listed` builds the response's body.
"""

from typing import Any

from board_rules.decisions.api import ReasonInput
from board_rules.posting import limits
from board_rules.reading.routes import scope_of
from drf_spectacular.utils import extend_schema
from rest_framework import status
from rest_framework.permissions import IsAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.outbox import idempotency
from servicekit.rest import etags, service_key
from servicekit.rest.caching import cacheable
from servicekit.rest.identity import caller_of, reader_of
from servicekit.rest.pagination import FULL, listed, page
from servicekit.rest.parsing import body_of, query_of, shared
from servicekit.rest.problems import Conflict
from servicekit.runtime import change_feed

from article import selectors, services, withdrawing
from article.api.serializers import (
    AccessListOutput,
    AccessQuery,
    ArticleCreateInput,
    ArticleItemOutput,
    ArticleListOutput,
    ArticleListQuery,
    ArticleOutput,
    ArticleUpdateInput,
    LikeOutput,
    LikesOutput,
    ShortItemOutput,
    StateListOutput,
    StatesQuery,
    TextQuery,
)
from article.models import Article


class ArticlesView(APIView):
    @extend_schema(
        request=ArticleCreateInput,
        parameters=[idempotency.PARAMETER, limits.RETRY_AFTER, etags.ETAG],
        responses={201: ArticleOutput, **limits.RESPONSES},
    )
    def post(self, request: Request) -> Response:
        """Write an article."""
        fields = body_of(request, ArticleCreateInput, reuse=True)
        article = services.article_create(by=caller_of(request), request_key=idempotency.key_of(request), **fields)
        return etags.respond(request, shared(ArticleOutput).to_representation(article), status.HTTP_201_CREATED)

    @extend_schema(operation_id="articles_list", parameters=[ArticleListQuery], responses=ArticleListOutput)
    def get(self, request: Request) -> Response:
        """The articles of a board, or of all boards, newest first.

        `/v1/home` also has the writers' names, and the counts of comments and views.
        """
        query = query_of(request, ArticleListQuery)
        size = query["page_size"]
        with_content = query["view"] == FULL
        scope = scope_of(request)
        articles = selectors.article_list(
            board_id=query.get("board_id"),
            before_id=query["cursor"],
            limit=size + 1,
            whole=with_content,
            scope=scope,
            skip=(query["page"] - 1) * size,
        )
        items, next_cursor = page(articles, size, lambda article: str(article.id))
        output = ArticleItemOutput if with_content else ShortItemOutput
        body = listed(output(items, many=True).data, next_cursor)  # type: ignore[arg-type]  # a list, with `many`
        if query["cursor"] is None and query["page"] == 1:
            pinned: Any = selectors.pinned_list(board_id=query.get("board_id"), whole=with_content, scope=scope)
            body["pinned"] = output(pinned, many=True).data
        return Response(body)


class StatesView(APIView):
    """Articles of all boards with their likes and versions: for services that keep copies, to compare them."""

    @extend_schema(operation_id="articles_states", parameters=[StatesQuery], responses=StateListOutput)
    def get(self, request: Request) -> Response:
        query = query_of(request, StatesQuery)
        if "ids" in query:
            return Response(_states(request, selectors.articles_by_id(query["ids"], scope_of(request))))
        size = query["page_size"]
        items, next_cursor = page(
            selectors.article_page(before_id=query["cursor"], limit=size + 1, scope=scope_of(request)),
            size,
            lambda article: str(article.id),
        )
        return Response(StateListOutput(listed(items, next_cursor)).data)


def _states(request: Request, articles: list[Article]) -> Any:
    """Serialize the articles. Who likes one is private, so only a service learns whether its author does."""
    body = StateListOutput(listed(articles, None)).data
    sent_key = request.META.get(service_key.META_NAME)
    if sent_key and service_key.is_valid(sent_key):
        self_liked_ids = selectors.liked_by_writer(articles)
        for item in body["items"]:
            item["liked_by_writer"] = int(item["id"]) in self_liked_ids
    return body


class AccessView(APIView):
    @extend_schema(operation_id="articles_access", parameters=[AccessQuery], responses=AccessListOutput)
    def get(self, request: Request) -> Response:
        """Return for each existing article whether it is hidden or locked, and whether the caller may read it.

        To a caller to whom any board is closed, an article that never existed looks like a private one.
        """
        ids = query_of(request, AccessQuery)["ids"]
        articles = selectors.articles_for_access(ids)
        scope = scope_of(request)
        ids_in_scope = {article.id for article in articles if scope.may_read_board(article.board_id)}
        ids_in_scope |= scope.readable(set(ids) - {article.id for article in articles})  # A deleted article has a board too.
        items = [_access(request, article) for article in articles if article.id in ids_in_scope]
        # Clients take a missing article for deleted, so a private one is listed, and is hidden for this caller.
        private_access = {"hidden": True, "locked": False, "readable": False, "private": True}
        items += [{"id": article_id, **private_access} for article_id in sorted(set(ids) - ids_in_scope)]
        return Response(shared(AccessListOutput).to_representation({"items": items}))


def _access(request: Request, article: Article) -> dict[str, Any]:
    readable = selectors.may_read(article, reader_of(request))
    return {"id": article.id, "hidden": bool(article.hidden_reason), "locked": article.locked, "readable": readable}


class ArticleView(APIView):
    @extend_schema(parameters=[etags.ETAG], responses=ArticleOutput)
    def get(self, request: Request, article_id: int) -> Response:
        """One article with its text. 304 when `If-None-Match` has the `ETag` of a response that is still right."""
        article = selectors.article_read(article_id, reader_of(request), scope_of(request))
        response = etags.respond(request, ArticleOutput(article).data)
        return cacheable(response, change_feed.of_subject(article_id), is_personal=bool(article.hidden_reason))

    @extend_schema(
        request=ArticleUpdateInput,
        parameters=[idempotency.PARAMETER, etags.IF_MATCH, etags.ETAG],
        responses={200: ArticleOutput, **etags.RESPONSES},
    )
    def patch(self, request: Request, article_id: int) -> Response:
        """Change an article. For its author and staff. Only an edit of somebody else's article is logged, with `reason`.

        403 for members while it is locked. 409 when `version` is given and is not the present one. A request that changes
        nothing, such as a retry, gets 200 whatever its `version` and `If-Match`, and does not mark the article as edited.
        """
        fields = ArticleUpdateInput.read(request)
        try:
            article = services.article_update(
                article_id=article_id,
                by=caller_of(request),
                if_match=etags.if_match_of(request),
                request_key=idempotency.key_of(request),
                **fields,
            )
        except services.VersionChanged as changed:
            raise Conflict(str(changed), current=ArticleOutput(changed.article).data) from changed
        return etags.respond(request, ArticleOutput(article).data)

    @extend_schema(parameters=[ReasonInput, etags.IF_MATCH], responses={204: None, **etags.RESPONSES})
    def delete(self, request: Request, article_id: int) -> Response:
        """Delete an article with its likes and votes. For its author and staff.

        The author's request only empties the article if others have commented, or if that cannot be checked: its texts are
        erased, `is_emptied` is true, and the comments stay. Staff delete somebody else's article with all its comments.
        """
        withdrawing.article_remove(
            article_id=article_id, by=caller_of(request), if_match=etags.if_match_of(request), **query_of(request, ReasonInput)
        )
        return Response(status=status.HTTP_204_NO_CONTENT)


class TextView(APIView):
    @extend_schema(parameters=[TextQuery, etags.IF_MATCH], responses={204: None, **etags.RESPONSES})
    def delete(self, request: Request, article_id: int) -> Response:
        """Erase the texts, leaving an article with the title `[deleted]` whose comments stay readable. For its author.

        With `keep=if_commented`, the whole article is deleted if it is certain that nobody else has commented.
        """
        caller = caller_of(request)
        if_match = etags.if_match_of(request)
        if query_of(request, TextQuery)["keep"] == "always":
            services.article_empty(article_id=article_id, by=caller, if_match=if_match)
        else:
            withdrawing.article_withdraw(article_id=article_id, by=caller, if_match=if_match)
        return Response(status=status.HTTP_204_NO_CONTENT)


class LikesView(APIView):
    """The number of likes of an article."""

    @extend_schema(operation_id="articles_likes_count", responses=LikesOutput)
    def get(self, request: Request, article_id: int) -> Response:
        return Response(LikesOutput(selectors.article_read(article_id, reader_of(request), scope_of(request))).data)


class MyLikeView(APIView):
    """Whether the caller likes an article."""

    permission_classes = (IsAuthenticated,)

    @extend_schema(responses=LikeOutput)
    def get(self, request: Request, article_id: int) -> Response:
        article = selectors.article_read(article_id, reader_of(request), scope_of(request))
        return _like(request, article, liked=selectors.is_liked(article_id=article_id, user_id=caller_of(request).id))

    @extend_schema(request=None, responses=LikeOutput)
    def put(self, request: Request, article_id: int) -> Response:
        """Like the article. The request is idempotent."""
        return self._set(request, article_id, liked=True)

    @extend_schema(responses={200: LikeOutput})
    def delete(self, request: Request, article_id: int) -> Response:
        """Remove the caller's like. The request is idempotent."""
        return self._set(request, article_id, liked=False)

    @staticmethod
    def _set(request: Request, article_id: int, *, liked: bool) -> Response:
        caller = caller_of(request)
        return _like(request, services.like_set(article_id=article_id, user_id=caller.id, liked=liked, by=caller), liked=liked)


def _like(request: Request, article: Article, *, liked: bool) -> Response:
    likes = shared(LikesOutput).to_representation(article)
    return Response({**likes, "user_id": str(caller_of(request).id), "liked": liked})
