"""The JSON of a thread, and its description for OpenAPI.

The serializers of the texts only name and describe the fields. Their values are JSON already, and passing a hundred comments
through DRF's fields would cost more than the whole HTML page.
"""

from collections.abc import Mapping
from typing import Any

from rest_framework import serializers
from servicekit.rest.fields import IdField, TimeField

from board_web.forum.pages.home_output import HomeBoardOutput, board_as_json
from board_web.forum.pages.templatetags.board import thread_contents
from board_web.forum.pages.thread_reading import Thread
from board_web.shared.clients import board
from board_web.shared.clients.board import Json
from board_web.shared.clients.schemas import Comment
from board_web.shared.ui.people import picture_path


class ThreadVoterOutput(serializers.Serializer[Any]):
    id = IdField(source="writer_id", allow_null=True, help_text="Null for a deleted account.")
    name = serializers.CharField(source="writer")


class ThreadPollResultOutput(serializers.Serializer[Any]):
    text = serializers.CharField()
    count = serializers.IntegerField()
    is_chosen = serializers.BooleanField(help_text="Whether the caller chose it.")
    voters = ThreadVoterOutput(many=True, help_text="Empty if names are hidden.")


class ThreadPollOutput(serializers.Serializer[Any]):
    question = serializers.CharField()
    multiple = serializers.BooleanField(help_text="Whether a voter may choose several options.")
    names_shown = serializers.BooleanField()
    closes_at = serializers.DateTimeField(allow_null=True)
    is_open = serializers.BooleanField()
    version = serializers.IntegerField(help_text="A vote must send this.")
    voter_count = serializers.IntegerField()
    results = ThreadPollResultOutput(many=True, help_text="One for each option. A vote sends positions in this list, from 0.")


class ThreadTextFields(serializers.Serializer[Any]):
    """What posts and comments have in common."""

    id = IdField()
    writer_id = IdField(allow_null=True, help_text="Null for a deleted comment.")
    writer_name = serializers.CharField(allow_null=True, help_text="Plain text. Null for a deleted or blocked comment.")
    writer_picture = serializers.CharField(allow_null=True, help_text="The path of the writer's profile picture.")
    writer_is_staff = serializers.BooleanField()
    content = serializers.CharField(help_text="Markdown. Empty for a comment that is deleted, blocked or hidden from the caller.")
    content_html = serializers.CharField(help_text="Sanitized HTML. Paths in it are relative to the board's address.")
    version = serializers.IntegerField()
    created_at = TimeField()
    edited_by_staff = serializers.BooleanField()
    hidden_reason = serializers.CharField(help_text="Why staff have hidden it; empty if they have not.")
    is_blocked = serializers.BooleanField(help_text="Whether the caller has blocked its writer.")


class ThreadArticleOutput(ThreadTextFields):
    title = serializers.CharField(help_text="Plain text.")
    board_id = IdField()
    board = HomeBoardOutput(allow_null=True, help_text="Null while the board is too new to be known here.")
    modified_at = TimeField(help_text="Equal to `created_at` if it was never edited.")
    like_count = serializers.IntegerField()
    view_count = serializers.IntegerField()
    comment_count = serializers.IntegerField(allow_null=True, help_text="Of the whole thread. Null if `comments` is.")
    locked = serializers.BooleanField()
    pinned = serializers.BooleanField()
    is_emptied = serializers.BooleanField(help_text="Whether its author has deleted it or left, while its comments stay.")
    is_closed = serializers.BooleanField(help_text="Whether it is hidden, or locked for the caller, and so takes no comment.")
    is_liked = serializers.BooleanField(allow_null=True, help_text="False for a guest. Null if an outage leaves it unknown.")
    is_saved = serializers.BooleanField()
    has_poll = serializers.BooleanField()
    poll = ThreadPollOutput(allow_null=True, help_text="Null without a poll, and during an outage.")


class ThreadCommentOutput(ThreadTextFields):
    parent_id = IdField(allow_null=True)
    depth = serializers.IntegerField(help_text="1 for a comment on the post itself.")
    modified_at = TimeField(allow_null=True, help_text="Null if it was never edited.")
    deleted = serializers.BooleanField(help_text="A deleted comment keeps its place while it has replies.")
    is_new = serializers.BooleanField(help_text="Whether it counts in a list's `new_comments`. Marking it as read clears that.")


class ThreadPageOutput(serializers.Serializer[Any]):
    article = ThreadArticleOutput()
    comments = ThreadCommentOutput(many=True, allow_null=True, help_text="Null while the comment service is down.")
    next_cursor = serializers.CharField(allow_null=True, help_text="Null on the last page.")
    may_be_stale = serializers.BooleanField(help_text="True while the article service is down, so that the post is a copy.")


_ARTICLE_FIELDS = tuple(ThreadArticleOutput().fields)
_COMMENT_FIELDS = tuple(ThreadCommentOutput().fields)


def as_json(thread: Thread, poll: Json | None) -> Json:
    """Return the thread in the shape of `ThreadPageOutput`."""
    page = thread.comments
    comments = page["items"] if page is not None else []
    article_html, *comments_html = thread_contents(thread.article, comments)
    items = [_comment(comment, html) for comment, html in zip(comments, comments_html, strict=True)]
    return {
        "article": _article(thread, article_html, poll),
        "comments": items if page is not None else None,
        "next_cursor": page["next_cursor"] if page is not None else None,
        "may_be_stale": "event" in thread.article,  # Only read-view's copy has this key.
    }


def _text(text: Mapping[str, Any], html: str, field_names: tuple[str, ...]) -> Json:
    fields = {name: text.get(name) for name in field_names}
    fields["content_html"] = html
    fields["writer_name"] = text["writer"]
    fields["writer_is_staff"] = text["by_staff"]
    if not text["is_blocked"]:
        fields["writer_picture"] = picture_path(text["writer_id"], text["picture_hash"])
    return fields


def _article(thread: Thread, html: str, poll: Json | None) -> Json:
    article = thread.article
    return _text(article, html, _ARTICLE_FIELDS) | {
        "board": board_as_json(board.boards.by_id(article["board_id"])),
        "comment_count": thread.comments["comment_count"] if thread.comments is not None else None,
        "hidden_reason": article.get("hidden_reason", ""),
        "is_emptied": article.get("is_emptied", False),
        "is_closed": thread.is_closed,
        "is_liked": article["liked"],
        "is_saved": thread.is_saved,
        "poll": ThreadPollOutput(poll).data if poll is not None else None,
    }


def _comment(comment: Comment, html: str) -> Json:
    fields = _text(comment, html, _COMMENT_FIELDS)
    fields["is_new"] = comment.get("is_new", False)
    if comment["deleted"] or comment["is_blocked"]:
        fields.update(writer_name=None, writer_picture=None, writer_is_staff=False, hidden_reason="")
    if comment["deleted"]:
        fields["writer_id"] = None
    return fields
