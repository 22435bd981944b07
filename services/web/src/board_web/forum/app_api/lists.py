"""The REST routes that give the popular posts and the results of a search ready to show, with the items of `/v1/home`."""

from contextlib import suppress
from http import HTTPStatus
from typing import Any

from board_rules.reading.lag import may_be_stale_field
from board_rules.search_query import MomentField, SearchCursorField
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from servicekit.rest.fields import IdField, StringField, TimeField
from servicekit.rest.pagination import PageQuery
from servicekit.rest.parsing import query_of
from servicekit.rest.problems import BadInput, Unavailable

from board_web.base import services_off
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.pages import home_output, list_items, rankings
from board_web.forum.pages.api import ReaderView
from board_web.forum.pages.guest_pages import LIST_GROUPS, share_with_guests
from board_web.forum.pages.views import search
from board_web.shared.clients import board
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Article, MarkedText, SearchHit, SearchPage
from board_web.shared.ui.people import picture_path
from board_web.shared.ui.reading import reader_of


class PopularListQuery(serializers.Serializer[Any]):
    period = serializers.ChoiceField(list(rankings.PERIODS), required=False, help_text="Default: the shortest that has posts.")


class PopularListView(ReaderView):
    @extend_schema(operation_id="lists_popular", parameters=[PopularListQuery], responses=home_output.RankingOutput)
    def get(self, request: Request) -> Response:
        """The ten best posts of a period, as the page `/popular` shows them.

        Those of people whom the caller has blocked are replaced by the next best.
        """
        period = query_of(request, PopularListQuery).get("period")
        user = reader_of(request._request)
        periods = [period] if period else list(rankings.PERIODS)
        ranking = rankings.with_list_items(request._request, user, ids_blocked_by(user), periods)
        return share_with_guests(request._request, Response(home_output.ranking_as_json(ranking)), *LIST_GROUPS)


class _ForwardedMomentField(MomentField):
    """A valid time as the caller has written it, for the search service."""

    def to_internal_value(self, data: Any) -> Any:
        super().to_internal_value(data)
        return data


class SearchListQuery(PageQuery):
    q = StringField(
        allow_blank=True, max_length=search.UNCOMPOSED_MAX, help_text="Words that must all occur; quotes make a phrase."
    )
    kind = serializers.ChoiceField(("article", "comment"), required=False, help_text="Omit it for both.")
    board_id = IdField(required=False)
    writer_id = IdField(required=False)
    since = _ForwardedMomentField(required=False, help_text="Written at this time or later.")
    until = _ForwardedMomentField(required=False, help_text="Written before this time.")
    sort = serializers.ChoiceField(list(search.SORTS), default="relevance")
    cursor = SearchCursorField()


class FoundTextOutput(serializers.Serializer[Any]):
    text = serializers.CharField(allow_blank=True, help_text="Plain text, not HTML.")
    marks = serializers.ListField(
        child=serializers.ListField(child=serializers.IntegerField(), min_length=2, max_length=2),
        help_text="The matches, as half-open ranges of code points, counted from 0.",
    )
    struck = serializers.ListField(
        child=serializers.ListField(child=serializers.IntegerField(), min_length=2, max_length=2),
        help_text="What the writer has struck through, as such ranges. Show it so, or the text may say the opposite.",
    )


class FoundItemOutput(serializers.Serializer[Any]):
    article_id = IdField()
    comment_id = IdField(allow_null=True, help_text="Null if the post itself was found.")
    writer_id = IdField(help_text="The writer of the found post or comment.")
    writer_name = serializers.CharField(help_text="Plain text. An imported text has its author's name too.")
    writer_picture = serializers.CharField(allow_null=True, help_text="The path of the writer's profile picture.")
    writer_is_staff = serializers.BooleanField()
    created_at = TimeField()
    title = FoundTextOutput(help_text="The post's title, or a placeholder if it is emptied or its writer is blocked.")
    excerpt = FoundTextOutput()
    article = home_output.HomeArticleOutput(
        allow_null=True, help_text="The post. Null if the caller has blocked its writer, and during an outage."
    )


class FoundListOutput(serializers.Serializer[Any]):
    items = FoundItemOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True, help_text="Also a page with few or no items may have one.")
    count = serializers.IntegerField(help_text="The total. It may include results on other pages that are left out.")
    has_more = serializers.BooleanField(help_text="Whether there are, or may be, more than `count`.")
    query = serializers.CharField(allow_blank=True, help_text="The query that was used: `q`, or else its words' stems.")
    is_complete = serializers.BooleanField(help_text="False while the index lags or is being built, so results may be missing.")
    may_be_stale = may_be_stale_field()


class SearchListView(ReaderView):
    @extend_schema(operation_id="lists_search", parameters=[SearchListQuery], responses=FoundListOutput)
    def get(self, request: Request) -> Response:
        """The results of `/v1/search` as the page shows them, with names and with each result's post.

        Those of people whom the caller has blocked are left out.
        """
        services_off.require_on("search")
        user = reader_of(request._request)
        results = _search(dict(query_of(request, SearchListQuery)))
        blocked = ids_blocked_by(user)
        hits = search.for_visitor(results["items"], blocked)
        posts: list[Article] = []
        may_be_stale = results.get("may_be_stale", False)
        if hits:
            with suppress(Unavailable):  # Search works without read-view.
                page = board.page_by_id(sorted({hit["article_id"] for hit in hits}))
                posts = list_items.prepare(page["items"], user, blocked)
                may_be_stale |= page.get("may_be_stale", False)
        articles = {post["id"]: home_output.article_as_json(post) for post in posts}
        body = {
            "items": [_found(hit, articles.get(hit["article_id"])) for hit in hits],
            "next_cursor": results["next_cursor"],
            "count": search.count_of(results, hits),
            "has_more": results["has_more"],
            "query": results["query"],
            "is_complete": results["index"]["state"] == "current",
            "may_be_stale": may_be_stale,
        }
        return Response(body)


def _search(query: Json) -> SearchPage:
    """Ask the search service. Raises BadInput with its words if it rejects a parameter."""
    try:
        return board.search(query)
    except Refused as refusal:
        if refusal.status != HTTPStatus.BAD_REQUEST or not refusal.fields:
            raise
        error = refusal.problem["errors"][0]
        raise BadInput(error["field"], error["problem"], error["code"]) from refusal


def _found(hit: SearchHit, article: Json | None) -> Json:
    return {
        "article_id": hit["article_id"],
        "comment_id": hit["comment_id"],
        "writer_id": hit["writer_id"],
        "writer_name": hit["writer"],
        "writer_picture": picture_path(hit["writer_id"], hit["picture_hash"]),
        "writer_is_staff": hit["by_staff"],
        "created_at": hit["created_at"],
        "title": _found_text(hit["title"]),
        "excerpt": _found_text(hit["excerpt"]),
        "article": article,
    }


def _found_text(part: MarkedText) -> Json:
    return {"text": part["text"], "marks": part["marks"], "struck": part.get("struck", [])}
