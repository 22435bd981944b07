"""The JSON of `/v1/home` and of the items that all of web's lists share, and its description for OpenAPI.

The serializers only name and describe the fields. Their values are JSON already, and passing them through DRF's fields would cost
more than all the rest of a request.
"""

from collections.abc import Mapping
from typing import Any

from board_rules.reading.lag import may_be_stale_field
from rest_framework import serializers
from servicekit.rest.fields import IdField

from board_web.forum.pages.rankings import PERIODS, Ranking
from board_web.forum.pages.views.lists import HomeLists
from board_web.shared.clients.board import Json
from board_web.shared.ui.people import picture_path


class HomeBoardOutput(serializers.Serializer[Any]):
    id = IdField()
    slug = serializers.CharField()
    name_ko = serializers.CharField()
    name_en = serializers.CharField()


class HomeEntryFields(serializers.Serializer[Any]):
    """What posts and popular posts have in common."""

    title = serializers.CharField()
    board_id = IdField()
    board = HomeBoardOutput(allow_null=True, help_text="Null while the board is too new to be known here.")
    writer_id = IdField(allow_null=True)
    writer_name = serializers.CharField(source="writer", allow_null=True)
    like_count = serializers.IntegerField()
    comment_count = serializers.IntegerField()
    view_count = serializers.IntegerField()


class HomeArticleOutput(HomeEntryFields):
    id = IdField()
    excerpt = serializers.CharField(help_text="The beginning of the content, as Markdown.")
    picture = serializers.CharField(allow_null=True, help_text="The path of its first picture. Add /thumbnail for a small one.")
    writer_is_staff = serializers.BooleanField(source="by_staff")
    writer_picture = serializers.SerializerMethodField(help_text="The path of the writer's profile picture.")
    created_at = serializers.CharField()
    last_comment_at = serializers.CharField(allow_null=True)
    pinned = serializers.BooleanField(default=False)
    is_emptied = serializers.BooleanField(default=False, help_text="Whether its author has deleted it or left. Comments stay.")
    is_unread = serializers.BooleanField(default=False, help_text="Whether the caller has yet to open its page.")
    new_comments = serializers.IntegerField(
        default=0, help_text="Other people's visible comments after the last one that the caller was shown."
    )

    def get_writer_picture(self, article: dict[str, Any]) -> str | None:
        return picture_path(article["writer_id"], article["picture_hash"])


class HomePopularOutput(HomeEntryFields):
    article_id = IdField()
    score = serializers.FloatField()
    is_emptied = serializers.BooleanField(default=False, help_text="Always false, because emptied posts are left out.")


class RankedTermOutput(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="A count, such as `likes`, or `base` for points that every post gets.")
    count = serializers.IntegerField(allow_null=True, help_text="Different people other than the author. Null for `base`.")
    weight = serializers.FloatField(allow_null=True, help_text="The points for each; null if the score is not a weighted sum.")
    points = serializers.FloatField()


class RankedItemOutput(serializers.Serializer[Any]):
    score = serializers.FloatField()
    explanation = RankedTermOutput(many=True, help_text="Its `points` add up to `score`.")
    article = HomeArticleOutput()


class RankingOutput(serializers.Serializer[Any]):
    period = serializers.CharField(help_text=f"One of {', '.join(PERIODS)}: how old the posts are at most.")
    items = RankedItemOutput(many=True, help_text="The best first.")
    may_be_stale = may_be_stale_field()


class HomeOutput(serializers.Serializer[Any]):
    items = HomeArticleOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True, help_text="Null on the last page. Earlier ones may be short or empty.")
    sort = serializers.CharField(help_text="The order of the items: `new` until the requested one is available.")
    pinned = HomeArticleOutput(
        many=True, help_text="With the first page: the notices, or all pinned posts of `board_id`. They are in the list too."
    )
    popular = HomePopularOutput(
        many=True,
        allow_null=True,
        help_text="With the first page of all boards, unless `ranking` is requested: today's list. Null during an outage.",
    )
    ranking = RankingOutput(
        allow_null=True, help_text="If requested, with the first page of all boards: the home page's. Null during an outage."
    )
    boards = HomeBoardOutput(many=True, help_text="The boards of the menu.")
    behind_seconds = serializers.IntegerField(help_text="How long new posts have been waiting to be listed. Normally 0.")
    may_be_stale = may_be_stale_field()


_BOARD_FIELDS = tuple(HomeBoardOutput().fields)
_ARTICLE_FIELDS = tuple(HomeArticleOutput().fields)
_POPULAR_FIELDS = tuple(HomePopularOutput().fields)


def as_json(home: HomeLists) -> Json:
    """Return the lists in the shape of `HomeOutput`."""
    return {
        "items": [article_as_json(article) for article in home.items],
        "next_cursor": home.next_cursor,
        "sort": home.sort,
        "pinned": [article_as_json(article) for article in home.pinned],
        "popular": [_popular(article) for article in home.popular] if home.popular is not None else None,
        "ranking": ranking_as_json(home.ranking) if home.ranking is not None else None,
        "boards": [board_as_json(board) for board in home.boards],
        "behind_seconds": home.behind_seconds,
        "may_be_stale": home.may_be_stale,
    }


def ranking_as_json(ranking: Ranking) -> Json:
    """Return a ranking of `rankings.with_list_items` in the shape of `RankingOutput`."""
    items = [
        {
            "score": float(entry["score"]),
            "explanation": entry["explanation"],
            "article": article_as_json(entry["article"]),
        }
        for entry in ranking.items
    ]
    return {"period": ranking.period, "items": items, "may_be_stale": ranking.may_be_stale}


def board_as_json(board: Mapping[str, Any] | None) -> Json | None:
    """Return a board in the shape of `HomeBoardOutput`, or None for an unknown one."""
    return {name: board[name] for name in _BOARD_FIELDS} if board is not None else None


def _entry(item: Mapping[str, Any], field_names: tuple[str, ...]) -> Json:
    fields = {name: item.get(name) for name in field_names}
    fields["board"] = board_as_json(item["board"])
    fields["writer_name"] = item.get("writer")
    return fields


def article_as_json(article: Mapping[str, Any]) -> Json:
    """Return an item of `list_items.prepare` in the shape of `HomeArticleOutput`."""
    return _entry(article, _ARTICLE_FIELDS) | {
        "excerpt": article.get("excerpt", ""),
        "writer_is_staff": article.get("by_staff", False),
        "writer_picture": picture_path(article["writer_id"], article.get("picture_hash", "")),
        "pinned": article.get("pinned", False),
        "is_emptied": article.get("is_emptied", False),
        "is_unread": article.get("is_unread", False),
        "new_comments": article.get("new_comments", 0),
    }


def _popular(article: Mapping[str, Any]) -> Json:
    return _entry(article, _POPULAR_FIELDS) | {"score": float(article["score"]), "is_emptied": article.get("is_emptied", False)}
