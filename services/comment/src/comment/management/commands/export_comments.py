"""`manage.py export_comments` prints the comments for `./board export`. Deleted and hidden ones have no text and no writer."""

from collections.abc import Iterator
from typing import Any

from board_events.fields import comment_texts
from servicekit.upkeep.exporting import ROWS_IN_MEMORY, ExportCommand

from comment.models import Comment


class Command(ExportCommand):
    help = "Print the comments in thread order as JSON lines, for the board's export command."

    def records(self) -> Iterator[dict[str, Any]]:
        for comment in Comment.objects.order_by("article_id", "path").iterator(ROWS_IN_MEMORY):
            yield _record(comment)


def _record(comment: Comment) -> dict[str, Any]:
    place = {
        "kind": "comment",
        "id": comment.id,
        "article_id": comment.article_id,
        "parent_id": comment.parent_id,
        "created_at": comment.created_at.isoformat(),
    }
    if comment.deleted:
        return place
    if comment.hidden_reason:
        return place | {"is_hidden": True}
    return place | {"writer_id": comment.writer_id, **comment_texts(vars(comment))}
