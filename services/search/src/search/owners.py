"""Checks search results against the article and comment services while the index lags, so that no deleted text is shown."""

from collections.abc import Iterable, Sequence
from typing import Any

from board_events.fields import comment_texts, poll_text, post_texts
from django.conf import settings
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable
from servicekit.rest.server import WEB_THREADS

from search.entries import ARTICLE, Entry

# Two requests with this timeout still end before the web service's request to this service times out.
TIMEOUT_SECONDS = 1.2
_neighbours = Neighbours(WEB_THREADS, TIMEOUT_SECONDS, as_service=True)


def confirm(found: Sequence[Entry]) -> tuple[list[Entry], dict[int, tuple[str, int]]]:
    """Return the entries (indexed texts) that are unchanged and visible, and each article's current title and writer, by id.

    Raises Unavailable if a service does not respond.
    """
    articles = _states(f"{settings.ARTICLE_URL}/v1/articles/states", (entry.article_id for entry in found))
    comment_ids = (entry.comment_id for entry in found if entry.comment_id != ARTICLE and entry.article_id in articles)
    comments = _states(f"{settings.COMMENT_URL}/v1/comments/states", comment_ids)

    def is_unchanged(entry: Entry) -> bool:
        article = articles.get(entry.article_id)
        if article is None or int(article["board_id"]) != entry.board_id:
            return False
        if entry.comment_id == ARTICLE:  # The entry is an article, not a comment.
            if entry.poll_text and entry.poll_text != poll_text(article.get("poll")):
                return False
            return post_texts(article) == post_texts(entry._asdict())
        return entry.comment_id in comments and comment_texts(comments[entry.comment_id]) == comment_texts(entry._asdict())

    headings = {key: (article["title"], int(article["writer_id"])) for key, article in articles.items()}
    return list(filter(is_unchanged, found)), headings


def _states(url: str, ids: Iterable[int]) -> dict[int, dict[str, Any]]:
    """Fetch the current articles or comments by id. Deleted ones are missing from the result."""
    wanted = ",".join(map(str, sorted(set(ids))))
    if not wanted:
        return {}
    response = _neighbours.get(url, ids=wanted)
    if response is None:
        raise Unavailable(f"404 at {url}")
    return {int(item["id"]): item for item in response["items"]}
