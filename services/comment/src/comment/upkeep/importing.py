"""Imports comments from another site, with the ids and times that they had there.

The rows and events are the same as if they had been written here at those times. An account can later take over their authorship.
"""

from collections.abc import Iterable
from typing import Any

from django.core.exceptions import PermissionDenied
from rest_framework import serializers
from servicekit.ids import is_imported
from servicekit.outbox import publish, publish_all, unit_of_work
from servicekit.rest.fields import IdField
from servicekit.rest.identity import Caller

from comment import events
from comment.models import CONTENT_MAX, DEPTH_MAX, PATH_PART, Comment, Thread, Tombstone
from comment.moderation import BATCH
from comment.upkeep.republishing import lock_threads


class CommentInput(serializers.Serializer[Any]):
    """One comment of an import. Threads are sorted by id, so a newer comment needs a larger id."""

    id = IdField()
    article_id = IdField()
    parent_id = IdField(required=False, allow_null=True, default=None)
    content = serializers.CharField(max_length=CONTENT_MAX, trim_whitespace=False)
    writer_id = IdField()
    created_at = serializers.DateTimeField()


def comments_import(records: Iterable[dict[str, Any]]) -> int:
    """Import all records in one transaction, and return their number. A parent must come before its replies.

    Raises ValidationError for an invalid record, and IntegrityError if an id is taken. An id of `./board import` is skipped if
    its comment exists or was deleted, and its reply moves up if the parent was deleted or is too deep.
    """
    serializer = CommentInput(data=list(records), many=True)
    serializer.is_valid(raise_exception=True)
    comments = [Comment(**fields) for fields in serializer.validated_data]
    with unit_of_work():  # A transaction, in which `publish_all` saves the events to the outbox table.
        threads = lock_threads({comment.article_id for comment in comments})
        ids = {key for comment in comments for key in (comment.id, comment.parent_id) if key and is_imported(key)}
        paths = dict(Comment.objects.filter(id__in=ids).values_list("id", "path"))
        paths |= dict.fromkeys(Tombstone.objects.in_bulk(ids), "")
        comments = [comment for comment in comments if comment.id not in paths]
        new_events = []
        for comment in comments:
            above = paths.get(comment.parent_id or 0, "")[: PATH_PART * (DEPTH_MAX - 1)]
            parent_id = int(above[-PATH_PART:], 16) if above else None
            if parent_id != comment.parent_id and not is_imported(comment.id):
                raise serializers.ValidationError(f"comment {comment.id}: parent {comment.parent_id} is not there, or too deep")
            comment.parent_id = parent_id
            comment.path = paths[comment.id] = f"{above}{comment.id:0{PATH_PART}x}"  # Sorts it below its parent.
            threads[comment.article_id].grow(comment.created_at)  # Count the comment, and raise the thread's version.
            new_events.append((events.created(comment, threads[comment.article_id]), comment.created_at))
        publish_all(new_events)
        # This upsert saves the threads. `bulk_update` would build an expression for each value, which takes far longer.
        changed_fields = ["comment_count", "comment_version", "last_comment_at"]
        Thread.objects.bulk_create(threads.values(), update_conflicts=True, unique_fields=["pk"], update_fields=changed_fields)
        Comment.objects.bulk_create(comments)
    return len(comments)


def comments_hand_over(*, author_id: int, writer_id: int, by: Caller, by_service: bool = False) -> tuple[int, int]:
    """Give a batch of an imported author's comments to an account. Returns how many were given, and how many remain.

    A service may also give an account's comments back to an imported author.
    """
    is_return = by_service and is_imported(writer_id)
    if by.id != author_id or not (is_imported(author_id) or is_return):
        raise PermissionDenied("only an imported author may hand comments over")
    comments = Comment.objects.filter(writer_id=author_id, deleted=False)
    with unit_of_work():
        article_by_comment = dict(comments.values_list("id", "article_id")[:BATCH])
        threads = lock_threads(set(article_by_comment.values()))
        for comment in (batch := list(comments.filter(id__in=article_by_comment))):  # Read again, now under the locks.
            comment.writer_id, thread = writer_id, threads[comment.article_id]
            comment.save(update_fields=["writer_id"])
            thread.change()
            thread.save()
            publish(events.created(comment, thread))  # `comment.updated` has no writer.
    return len(batch), comments.count()
