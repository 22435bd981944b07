"""Imports comments from another site, with the ids and times that they had there.

The rows and events are the same as if they had been written here at those times. Only `manage.py import_comments` calls this.
"""

from collections.abc import Iterable
from typing import Any

from rest_framework import serializers
from servicekit.outbox.publishing import publish, unit_of_work
from servicekit.rest.fields import IdField

from comment import events
from comment.models import CONTENT_MAX, DEPTH_MAX, PATH_PART, Comment, Thread


class CommentInput(serializers.Serializer[Any]):
    """One comment of an import. Threads are sorted by id, so a newer comment needs a larger id."""

    id = IdField()
    article_id = IdField()
    parent_id = IdField(required=False, allow_null=True, default=None)
    content = serializers.CharField(max_length=CONTENT_MAX)
    writer_id = IdField()
    created_at = serializers.DateTimeField()


def comments_import(records: Iterable[dict[str, Any]]) -> int:
    """Import all records in one transaction, and return their number. A parent must come before its replies.

    Raises ValidationError for an invalid record, and IntegrityError if an article already has a thread.
    """
    comments: dict[int, Comment] = {}
    threads: dict[int, Thread] = {}
    with unit_of_work():  # A transaction, in which `publish` saves each event to the outbox table.
        for record in records:
            serializer = CommentInput(data=record)
            serializer.is_valid(raise_exception=True)
            comment = Comment(**serializer.validated_data)
            parent = comments.get(comment.parent_id) if comment.parent_id is not None else None
            if comment.parent_id is not None and (parent is None or parent.depth >= DEPTH_MAX):
                raise serializers.ValidationError(f"comment {comment.id}: parent {comment.parent_id} is not there, or too deep")
            comment.path = f"{parent.path if parent is not None else ''}{comment.id:0{PATH_PART}x}"  # Sorts it below its parent.
            thread = threads.setdefault(comment.article_id, Thread(article_id=comment.article_id))
            thread.grow(comment.created_at)  # Count the comment, and raise the thread's version.
            publish(events.created(comment, thread), time=comment.created_at)
            comments[comment.id] = comment
        Thread.objects.bulk_create(threads.values())
        Comment.objects.bulk_create(comments.values())
    return len(comments)
