"""The serializers of comments: request bodies (`Input`), query parameters (`Query`) and responses (`Output`)."""

from typing import Any

from board_rules.decisions.api import ReasonInput
from board_rules.thread_query import ThreadQuery
from rest_framework import serializers
from rest_framework.request import Request
from servicekit.rest.fields import ID_MAX, IdField, IdInputField, IdsField, TextField, TimeField
from servicekit.rest.identity import EditInput, NewTextInput, reader_of
from servicekit.rest.pagination import CursorField, PageQuery
from servicekit.rest.parsing import shared

from comment import selectors
from comment.models import CONTENT_MAX, DEPTH_MAX, PATH_PART, Comment

PATH = f"([0-9a-f]{{{PATH_PART}}}){{1,{DEPTH_MAX}}}"  # A cursor is a comment's path: its ancestors' ids and its own, in hex.
# The `writer_id` of a deleted comment. No account has this id. Null would break the clients that rely on the field's type.
NO_WRITER = str(ID_MAX)


class CommentOutput(serializers.Serializer[Comment]):
    id = IdField()
    article_id = IdField()
    parent_id = IdField(allow_null=True)
    content = serializers.SerializerMethodField(help_text="Empty if it is deleted, or hidden from the caller.")
    writer_id = IdField(help_text=f"A deleted comment has `{NO_WRITER}`, which is nobody's id.")
    created_at = TimeField()
    modified_at = TimeField(allow_null=True, help_text="The time of its last edit; null if it was never edited.")
    edited_by_staff = serializers.BooleanField(help_text="Whether its last edit was by staff, and not by its author.")
    version = serializers.IntegerField()
    depth = serializers.IntegerField()
    deleted = serializers.BooleanField()
    hidden_reason = serializers.CharField(help_text="Why staff have hidden it; empty if it is public.")

    def to_representation(self, instance: Comment) -> dict[str, Any]:
        fields = super().to_representation(instance)
        if instance.deleted:
            fields["writer_id"] = NO_WRITER
        return fields

    def get_content(self, comment: Comment) -> str:
        return comment.content if selectors.may_read(comment, self.context.get("reader")) else ""


class CommentInput(serializers.Serializer[Any]):
    # Whitespace is not trimmed, so that code keeps its indentation.
    content = TextField(max_length=CONTENT_MAX, trim_whitespace=False)


class CommentUpdateInput(CommentInput, EditInput, ReasonInput):
    version = serializers.IntegerField(
        min_value=1, required=False, help_text="The expected version; the change fails if it differs."
    )


class CommentCreateInput(CommentInput, NewTextInput):
    article_id = IdInputField()
    parent_id = IdInputField(required=False, allow_null=True, default=None)


class CountOutput(serializers.Serializer[Any]):
    article_id = IdField()
    comment_count = serializers.IntegerField()
    comment_version = serializers.IntegerField()
    last_comment_at = TimeField(allow_null=True, help_text="The time of the newest comment that is neither deleted nor hidden.")
    withheld = serializers.BooleanField(required=False, help_text="Only in a list, and only when true: the zeros are no counts.")


class CommentListOutput(serializers.Serializer[Any]):
    items = CommentOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)


class ThreadOutput(CommentListOutput):
    comment_count = serializers.IntegerField()
    comment_version = serializers.IntegerField()


class PlaceOutput(serializers.Serializer[Any]):
    article_id = IdField()
    cursor = serializers.CharField(allow_null=True, help_text="The cursor of the page with the comment; null for the first page.")


class LastOutput(serializers.Serializer[Any]):
    article_id = IdField()
    comment_id = IdField(allow_null=True, help_text="Null when the article has no comments.")


class FirstOutput(PlaceOutput):
    comment_id = IdField(allow_null=True, help_text="Null when there is none.")


class FirstQuery(PageQuery):
    since = serializers.IntegerField(min_value=0, max_value=10**14, default=0, help_text="Milliseconds since 1970.")
    cursor = CursorField(PATH)


class CountListOutput(serializers.Serializer[Any]):
    items = CountOutput(many=True)


class CommentListQuery(ThreadQuery):
    article_id = IdField()


class StatesQuery(serializers.Serializer[Any]):
    ids = IdsField(help_text="Comma-separated ids of comments.")


class StateListOutput(serializers.Serializer[Any]):
    items = CommentOutput(many=True)


class CountsQuery(serializers.Serializer[Any]):
    ids = IdsField(help_text="Comma-separated ids of articles.")


def for_caller(request: Request, output: type[serializers.Serializer[Any]], found: Any) -> Any:
    """Serialize comments as this caller may see them."""
    if isinstance(found, Comment) and not found.hidden_reason:  # It looks the same to everybody, so it needs no context.
        return shared(output).to_representation(found)
    return output(found, context={"reader": reader_of(request)}).data
