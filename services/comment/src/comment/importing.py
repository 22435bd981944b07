"""Comments from elsewhere, with the ids and times that they had there.

The same rows and events as if they had been written here at those times; only `manage.py import_comments` may do that.
"""

from collections.abc import Iterable
from typing import Any

from rest_framework import serializers
from servicekit.outbox.publishing import publish, unit_of_work
from servicekit.rest.fields import IdField

from comment import events
from comment.models import CONTENT_MAX, DEPTH_MAX, PATH_PART, Comment, Thread


class CommentInput(serializers.Serializer[Any]):
    """One comment. Its id has to be larger than those of older comments: threads are in the order of ids."""

    id = IdField()
    article_id = IdField()
    parent_id = IdField(required=False, allow_null=True, default=None)
    content = serializers.CharField(max_length=CONTENT_MAX)
    writer_id = IdField()
    created_at = serializers.DateTimeField()


def comments_import(records: Iterable[dict[str, Any]]) -> int:
    """All of them or none; how many. Parents come first. ValidationError; IntegrityError for a thread that is known."""
    comments: dict[int, Comment] = {}
    threads: dict[int, Thread] = {}
    with unit_of_work():
        for record in records:
            serializer = CommentInput(data=record)
            serializer.is_valid(raise_exception=True)
            comment = Comment(**serializer.validated_data)
            parent = comments.get(comment.parent_id) if comment.parent_id is not None else None
            if comment.parent_id is not None and (parent is None or parent.depth >= DEPTH_MAX):
                raise serializers.ValidationError(f"comment {comment.id}: parent {comment.parent_id} is not there, or too deep")
            comment.path = f"{parent.path if parent is not None else ''}{comment.id:0{PATH_PART}x}"
            thread = threads.setdefault(comment.article_id, Thread(article_id=comment.article_id))
            thread.grow(comment.created_at)
            publish(events.created(comment, thread), time=comment.created_at)
            comments[comment.id] = comment
        Thread.objects.bulk_create(threads.values())
        Comment.objects.bulk_create(comments.values())
    return len(comments)
