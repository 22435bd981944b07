"""Corrects the comments of an earlier `./board import`, unless members or staff have changed them.

The import decides from a listing that may be minutes old, so each condition is checked again under the thread's row lock.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from rest_framework import serializers
from servicekit.ids import is_imported
from servicekit.outbox import publish, unit_of_work
from servicekit.rest.problems import NotFound
from servicekit.upkeep.importing import BATCH, RepairSerializer, StoredText, has_imported_id

from comment import events
from comment.models import CONTENT_MAX, Comment, Thread
from comment.services import comment_for_update, erase


class RepairInput(RepairSerializer):
    """The right values of a comment, or `remove` for one that has been imported again into another thread."""

    content = serializers.CharField(max_length=CONTENT_MAX, trim_whitespace=False, required=False)


def imported_texts() -> Iterator[StoredText]:
    """Yield all comments on imported articles, including those that members have written."""
    for comment in Comment.objects.filter(has_imported_id("article_id")).iterator(BATCH):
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
    """Apply the records, and return how many comments were corrected, without the removed ones. Raises ValidationError."""
    serializer = RepairInput(data=list(records), many=True)
    serializer.is_valid(raise_exception=True)
    corrected_count = 0
    for fields in serializer.validated_data:
        with unit_of_work():
            try:
                thread, comment = comment_for_update(fields.pop("id"))
            except NotFound:
                continue
            if comment.modified_at is not None:  # Its author has edited it.
                continue
            if fields.pop("remove"):
                _remove(comment, thread)
            elif any(getattr(comment, name) != value for name, value in fields.items()):
                _correct(comment, thread, fields)
                corrected_count += 1
    return corrected_count


def _remove(comment: Comment, thread: Thread) -> None:
    """Erase the comment, unless staff have hidden it or a member has answered below it."""
    below = Comment.objects.filter(article_id=comment.article_id, path__startswith=comment.path)
    if not comment.hidden_reason and not below.exclude(has_imported_id("id")).exists():
        erase(comment, thread)


def _correct(comment: Comment, thread: Thread, fields: dict[str, Any]) -> None:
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
