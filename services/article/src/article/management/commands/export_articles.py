"""`manage.py export_articles` prints the boards and the articles for `./board export`, without hidden texts or hidden voters."""

from collections.abc import Iterator
from typing import Any

from board_events.fields import post_attributes, post_texts
from servicekit.upkeep.exporting import ROWS_IN_MEMORY, ExportCommand

from article import audiences, polls
from article.models import Article, Board

BOARD_FIELDS = "id", "slug", "name_ko", "name_en", "description", "staff_only", "listed"


class Command(ExportCommand):
    help = "Print the boards and their articles as JSON lines, for the board's export command."

    def records(self) -> Iterator[dict[str, Any]]:
        policy = audiences.policy()
        for board in Board.objects.order_by("position", "id").values(*BOARD_FIELDS):
            yield {"kind": "board", **board, "readers": policy.audience_of_board(board["id"]), "site_readers": policy.site}
        for article in Article.objects.order_by("id").iterator(ROWS_IN_MEMORY):
            yield _record(article)


def _record(article: Article) -> dict[str, Any]:
    if article.hidden_reason:
        return {"kind": "hidden post"}
    return {
        "kind": "post",
        "id": article.id,
        "board_id": article.board_id,
        "writer_id": article.writer_id,
        "created_at": article.created_at.isoformat(),
        **post_texts(vars(article)),
        **post_attributes(vars(article)),
        "is_emptied": article.is_emptied,
        "poll": polls.results(article, reader_id=None) if article.has_poll else None,
    }
