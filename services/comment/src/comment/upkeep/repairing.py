"""Corrects the comments of an earlier `./board import`, unless members or staff have changed them.

The import decides from a listing that may be minutes old, so each condition is checked again under the thread's row lock.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from django.db.models import F
from rest_framework import serializers
from servicekit.ids import IMPORT_MARK, IMPORT_STEP, is_imported
from servicekit.outbox import publish, unit_of_work
from servicekit.rest.fields import IdField
from servicekit.rest.problems import NotFound
from servicekit.upkeep.importing import BATCH, StoredText

from comment import events
from comment.models import CONTENT_MAX, Comment, Thread
from comment.services import comment_for_update, erase


class RepairInput(serializers.Serializer[Any]):
    """The right values of a comment, or `remove` for one that has been imported again into another thread."""

    id = IdField()
    remove = serializers.BooleanField(default=False)
    content = serializers.CharField(max_length=CONTENT_MAX, trim_whitespace=False, required=False)
    writer_id = IdField(required=False)


def imported_texts() -> Iterator[StoredText]:
    """Yield all comments on imported articles, including those that members have written."""
    comments = Comment.objects.alias(mark=F("article_id").bitand(IMPORT_STEP - 1)).filter(mark=IMPORT_MARK)
    for comment in comments.iterator(BATCH):
        yield StoredText(
            id=comment.id,
            writer_id=comment.writer_id,
            content=comment.content if is_imported(comment.id) else "",
            above_id=comment.parent_id or comment.article_id,
            is_edited=comment.modified_at is not None,
            is_moderated=bool(comment.hidden_reason),
            is_deleted=comment.deleted,
        )


def comments_repair(records: Iterable[dict[str, Any]]) -> int:
    """Apply the records, and return how many comments were corrected. Raises ValidationError."""
    serializer = RepairInput(data=list(records), many=True)
    serializer.is_valid(raise_exception=True)
    return sum(_repair(fields) for fields in serializer.validated_data)


def _repair(fields: dict[str, Any]) -> bool:
    comment_id = fields.pop("id")
    if not is_imported(comment_id):
        raise serializers.ValidationError(f"comment {comment_id} was not imported from an archive")
    with unit_of_work():
        try:
            thread, comment = comment_for_update(comment_id)
        except NotFound:
            return False
        if comment.modified_at is not None:
            return False
        if not fields.pop("remove"):
            return _correct(comment, thread, fields)
        if not comment.hidden_reason and not _has_answer_of_member(comment):
            erase(comment, thread)
    return False


def _has_answer_of_member(comment: Comment) -> bool:
    below = Comment.objects.filter(article_id=comment.article_id, path__startswith=comment.path)
    return not all(map(is_imported, below.values_list("id", flat=True)))


def _correct(comment: Comment, thread: Thread, fields: dict[str, Any]) -> bool:
    if all(getattr(comment, name) == value for name, value in fields.items()):
        return False
    for name, value in fields.items():
        setattr(comment, name, value)
    comment.version += 1
    comment.save()
    # Only `comment.created` has the writer, and only `comment.updated` makes the periodic purge erase the earlier text.
    # The latter needs a time of change. It is not saved, because a repair is not its author's edit.
    comment.modified_at = comment.created_at
    for make_event in (events.created, events.updated):
        thread.change()
        publish(make_event(comment, thread))
    thread.save()
    return True
