"""The serializers of articles and likes: request bodies (`Input`), query parameters (`Query`) and responses (`Output`).

The `help_text` of fields is published in the OpenAPI document.
"""

from typing import Any

from board_events.fields import POST_ATTRIBUTES, POST_TEXTS
from board_rules.decisions.api import ReasonInput
from board_rules.excerpts import excerpt
from drf_spectacular.extensions import OpenApiSerializerExtension
from rest_framework import serializers
from servicekit.rest.fields import ID, IdField, IdInputField, IdsField, TextField, TimeField
from servicekit.rest.identity import EditInput, NewTextInput
from servicekit.rest.pagination import CursorField, PageQuery, ViewField

from article.api.polls import PollFields
from article.models import CONTENT_MAX, TITLE_MAX, Article

EDITABLE = (*POST_TEXTS, *POST_ATTRIBUTES, "poll")
PAGE_MAX = 1000  # A page by number costs as much as the ids of all pages before it. A cursor has no such cost.


class ArticleFields(serializers.Serializer[Article]):
    """What lists and single articles have in common."""

    id = IdField()
    board_id = IdField()
    title = serializers.CharField()
    writer_id = IdField()
    created_at = TimeField()
    modified_at = TimeField()
    edited_by_staff = serializers.BooleanField(help_text="Whether its last edit was by staff, and not by its author.")
    is_emptied = serializers.BooleanField(help_text="Whether its author has deleted it or left, while its comments stay.")
    version = serializers.IntegerField()
    like_count = serializers.IntegerField()
    like_version = serializers.IntegerField()
    locked = serializers.BooleanField(help_text="Whether members can no longer comment, or edit it and its comments.")
    pinned = serializers.BooleanField()
    moderation_version = serializers.IntegerField(help_text="Counts the changes of `locked` and `pinned`.")
    has_poll = serializers.BooleanField()


class ArticleOutput(ArticleFields):
    content = serializers.CharField()
    hidden_reason = serializers.CharField(help_text="Why staff have hidden it; empty if it is public.")
    poll = PollFields(allow_null=True)
    vote_version = serializers.IntegerField()


class ShortItemOutput(ArticleFields):
    excerpt = serializers.SerializerMethodField()

    def get_excerpt(self, article: Article) -> str:
        return excerpt(article.beginning)  # type: ignore[attr-defined]  # annotated by the selector


class ArticleItemOutput(ShortItemOutput):
    content = serializers.CharField(required=False, help_text="Left out with `view=short`.")


class ArticleCreateInput(NewTextInput):
    board_id = IdInputField()
    title = TextField(max_length=TITLE_MAX)
    content = TextField(max_length=CONTENT_MAX, allow_blank=True, trim_whitespace=False)
    poll = PollFields(allow_null=True, required=False)


class ArticleUpdateInput(EditInput, ReasonInput):
    title = TextField(max_length=TITLE_MAX, required=False)
    content = TextField(max_length=CONTENT_MAX, allow_blank=True, trim_whitespace=False, required=False)
    poll = PollFields(allow_null=True, required=False, help_text="Replaces the whole poll; null removes it.")
    version = serializers.IntegerField(
        min_value=1, required=False, help_text="The expected version; the change fails if it differs."
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if attrs.keys().isdisjoint(EDITABLE):
            raise serializers.ValidationError(f"{' or '.join(EDITABLE)} is needed", "required")
        return attrs


class ArticleUpdateScheme(OpenApiSerializerExtension):  # type: ignore[no-untyped-call]
    """Adds the rule of `ArticleUpdateInput.validate` to the OpenAPI document: a change needs one of EDITABLE (title, ...)."""

    target_class = ArticleUpdateInput

    def map_serializer(self, auto_schema: Any, direction: str) -> dict[str, Any]:
        schema = auto_schema._map_serializer(self.target, direction, bypass_extensions=True)
        has_a_change = {"anyOf": [{"required": [name]} for name in EDITABLE]}
        # Generators of clients take `anyOf` for a union of types, and would leave the body untyped. They skip a `not`.
        return {**schema, "not": {"not": has_a_change}}


class TextQuery(serializers.Serializer[Any]):
    keep = serializers.ChoiceField(("always", "if_commented"), default="always", help_text="Whether the empty article stays.")


class LikesOutput(serializers.Serializer[Any]):
    article_id = IdField(source="id")
    like_count = serializers.IntegerField()
    like_version = serializers.IntegerField()


class LikeOutput(LikesOutput):
    user_id = IdField()
    liked = serializers.BooleanField()


class ArticleListOutput(serializers.Serializer[Any]):
    items = ArticleItemOutput(many=True)
    pinned = ArticleItemOutput(many=True, required=False, help_text="With the first page: the pinned articles.")
    next_cursor = serializers.CharField(allow_null=True)


class StateListOutput(serializers.Serializer[Any]):
    items = ArticleOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)


class ArticlePageQuery(PageQuery):
    cursor = CursorField(ID, int)


class ArticleListQuery(ArticlePageQuery):
    board_id = IdField(required=False, help_text="Omit it for all boards.")
    page = serializers.IntegerField(
        min_value=1,
        max_value=PAGE_MAX,
        default=1,
        help_text="The number of the page, counted from the cursor. Use cursors for further pages.",
        error_messages={"max_value": "at most {max_value}; for further pages, send `next_cursor` as `cursor`"},
    )
    view = ViewField()


class StatesQuery(ArticlePageQuery):
    ids = IdsField(required=False, help_text="Comma-separated ids: these articles instead of a page.")


class AccessQuery(serializers.Serializer[Any]):
    ids = IdsField(help_text="Comma-separated ids of articles.")


class AccessOutput(serializers.Serializer[Any]):
    id = IdField()
    hidden = serializers.BooleanField()
    locked = serializers.BooleanField()
    readable = serializers.BooleanField(help_text="Whether the caller may read it.")
    private = serializers.BooleanField(
        required=False, help_text="Only when true: it is closed to the caller, for whom it is `hidden`, or never existed."
    )


class AccessListOutput(serializers.Serializer[Any]):
    items = AccessOutput(many=True)
