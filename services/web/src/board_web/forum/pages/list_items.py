"""Turns the services' posts into the items of a list as one reader sees them, for the pages and for the API.

Which posts a list has, and in which order, is up to its view.
"""

from collections.abc import Sequence

from board_web.accounts.models import User
from board_web.forum.pages import new_comments
from board_web.forum.pages.read_counts import add_views
from board_web.forum.pictures import thumbnails
from board_web.shared.clients import board
from board_web.shared.clients.schemas import Article, PopularArticle
from board_web.shared.ui import people


def prepare(
    articles: Sequence[Article],
    reader: User | None,
    blocked: frozenset[str],
    *,
    has_checked_pictures: bool = False,
    beside: Sequence[PopularArticle] = (),
) -> list[Article]:
    """Return the posts that are not by `blocked` writers, after adding to each what a list shows.

    That is the writer's name and picture, the board, `is_emptied`, the view count, and the reader's `is_unread` and
    `new_comments`. The number of queries does not depend on the number of posts. `has_checked_pictures` says that the posts have
    passed `thumbnails.drop_unavailable` already. `beside` are the entries of a ranking next to the list, which get their names
    from the same query.
    """
    items = [article for article in articles if article["writer_id"] not in blocked]
    named: list[Article | PopularArticle] = [*items, *beside]
    people.add_names(named, reader)
    boards_by_id = {readable["id"]: readable for readable in board.boards.all()}
    for item in named:
        item["board"] = boards_by_id.get(item["board_id"])
    if not has_checked_pictures:
        thumbnails.drop_unavailable(items)
    add_views(items, reader)
    new_comments.count_exactly(blocked, items, reader)
    return items
