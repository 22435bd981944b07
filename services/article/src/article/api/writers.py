"""The REST API that lists and removes the articles, likes and votes of one person."""

from typing import Any

from board_rules.decisions.api import ReasonInput, RemovalOutput
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.permissions import IsAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import service_key
from servicekit.rest.fields import ID_MAX, ContainingField, IdField, TimeField
from servicekit.rest.identity import HandOverInput, caller_of, require_own_id
from servicekit.rest.pagination import listed, page
from servicekit.rest.parsing import body_of, query_of

from article import withdrawing, writers
from article.api.serializers import ArticlePageQuery, StateListOutput
from article.models import Like, Vote


class WriterQuery(ArticlePageQuery):
    containing = ContainingField()


class LikeItemOutput(serializers.Serializer[Like]):
    article_id = IdField()
    created_at = TimeField()


class LikeListOutput(serializers.Serializer[Any]):
    items = LikeItemOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)


class VoteItemOutput(serializers.Serializer[Vote]):
    article_id = IdField()
    options = serializers.ListField(child=serializers.CharField())


class VoteListOutput(LikeListOutput):
    items = VoteItemOutput(many=True)  # type: ignore[assignment]  # replaces the inherited field


class ArticlesView(APIView):
    permission_classes = (IsAuthenticated,)

    @extend_schema(operation_id="writers_articles_list", parameters=[WriterQuery], responses=StateListOutput)
    def get(self, request: Request, writer_id: int) -> Response:
        """The articles of a person, hidden ones too, newest first. For that person and staff."""
        query = query_of(request, WriterQuery)
        size = query["page_size"]
        articles = writers.articles_by(
            writer_id=writer_id, by=caller_of(request), before_id=query["cursor"], limit=size + 1, containing=query["containing"]
        )
        return Response(StateListOutput(listed(*page(articles, size, lambda article: str(article.id)))).data)

    @extend_schema(parameters=[ReasonInput], responses={200: RemovalOutput})
    def delete(self, request: Request, writer_id: int) -> Response:
        """Delete a batch of a person's articles. For that person and staff.

        The person's own request only empties the articles on which others have commented, and counts them as removed. Staff
        delete somebody else's articles with all their comments.
        """
        query = query_of(request, ReasonInput)
        removed, remaining = withdrawing.articles_remove(writer_id=writer_id, by=caller_of(request), **query)
        return Response({"removed": removed, "remaining": remaining})

    @extend_schema(request=HandOverInput, responses={200: RemovalOutput})
    def patch(self, request: Request, writer_id: int) -> Response:
        """Give a batch of an imported author's articles to an account. It needs the author's token, which only web can sign."""
        body = body_of(request, HandOverInput)
        by_service = service_key.is_valid(request.META.get(service_key.META_NAME, ""))
        removed, remaining = writers.articles_hand_over(author_id=writer_id, by=caller_of(request), by_service=by_service, **body)
        return Response({"removed": removed, "remaining": remaining})


class LikesView(APIView):
    permission_classes = (IsAuthenticated,)

    @extend_schema(operation_id="writers_likes_list", parameters=[ArticlePageQuery], responses=LikeListOutput)
    def get(self, request: Request, writer_id: int) -> Response:
        """The likes of a person, those of the newest articles first. For that person and staff."""
        query = query_of(request, ArticlePageQuery)
        size = query["page_size"]
        likes = writers.likes_by(writer_id=writer_id, by=caller_of(request), before_id=query["cursor"], limit=size + 1)
        return Response(LikeListOutput(listed(*page(likes, size, lambda like: str(like.article_id)))).data)

    @extend_schema(parameters=[ReasonInput], responses={200: RemovalOutput})
    def delete(self, request: Request, writer_id: int) -> Response:
        """Remove a batch of a person's likes. For that person and staff."""
        removed, remaining = writers.likes_withdraw(writer_id=writer_id, by=caller_of(request), **query_of(request, ReasonInput))
        return Response({"removed": removed, "remaining": remaining})


class VotesView(APIView):
    permission_classes = (IsAuthenticated,)

    @extend_schema(operation_id="writers_votes_list", parameters=[ArticlePageQuery], responses=VoteListOutput)
    def get(self, request: Request, writer_id: int) -> Response:
        """The votes of a person, those of the newest articles first. Not for staff, because a poll may hide its names."""
        require_own_id(request, "writer_id", writer_id)
        query = query_of(request, ArticlePageQuery)
        votes = Vote.objects.filter(user_id=writer_id, article_id__lt=query["cursor"] or ID_MAX).order_by("-article_id")
        size = query["page_size"]
        return Response(VoteListOutput(listed(*page(list(votes[: size + 1]), size, lambda vote: str(vote.article_id)))).data)

    @extend_schema(parameters=[ReasonInput], responses={200: RemovalOutput})
    def delete(self, request: Request, writer_id: int) -> Response:
        """Remove a batch of a person's votes. For that person, whose votes stay in the totals of closed polls, and staff."""
        removed, remaining = writers.votes_remove(writer_id=writer_id, by=caller_of(request), **query_of(request, ReasonInput))
        return Response({"removed": removed, "remaining": remaining})
