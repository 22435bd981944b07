"""Reads from the comment service who wrote an article's comments, for the periodic comparison."""

from django.conf import settings
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import PAGE_SIZE_MAX

PAGES_MAX = 200


def fetch_writers(neighbours: Neighbours, article_id: str, version: int) -> dict[str, str] | None:
    """Return the writer's id of each visible comment, by the comment's id.

    Returns None if the thread has changed since `version`, or is too long. Raises Unavailable if the service does not respond.
    """
    writers: dict[str, str] = {}
    query: dict[str, str | int] = {"article_id": article_id, "page_size": PAGE_SIZE_MAX}
    for _ in range(PAGES_MAX):
        page = neighbours.get(f"{settings.COMMENT_URL}/v1/comments", authorization=None, **query)
        if page is None or page["comment_version"] != version:
            return None
        writers |= {item["id"]: item["writer_id"] for item in page["items"] if not item["deleted"] and not item["hidden_reason"]}
        if page["next_cursor"] is None:
            return writers
        query["cursor"] = page["next_cursor"]
    return None
