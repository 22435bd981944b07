"""The rules of the reconciliation job, which compares each article's document in Valkey with the article and comment services.

Views and viewers are not compared, because only events have them.
"""

from collections.abc import Callable
from datetime import datetime
from typing import Any

from servicekit.projections import Change
from servicekit.projections.comparing import OwnerResponses

from popular import projection, ranking
from popular.documents import CountedPart, Document, Total, current_of, is_shown
from popular.upkeep import recounting

# Takes an article's id and its thread's version, like `threads.fetch_writers`.
_FetchWriters = Callable[[str, int], dict[str, str] | None]
_THREADS_MAX = 100  # One run fetches at most this many threads, because all active ones differ while the worker is stopped.


class Rules:
    """Computes the expected document from the services' responses. It implements `servicekit.projections.comparing.Rules`."""

    def __init__(self, now: datetime, fetch_writers: _FetchWriters | None = None) -> None:
        self._fetch_writers = fetch_writers
        self._fetches_left = _THREADS_MAX
        self._now = now

    def expected(self, document: Document | None, answers: OwnerResponses) -> Document:
        """Return what the document should be. `answers["article"]` is None if the article is deleted or hidden."""
        article, comments = answers["article"], answers["comments"]
        stored: Document = document or {}
        assert comments is not None, "the comment service has a count for every id"
        if projection.is_expired(comments["article_id"], self._now):  # It has been pruned, or soon will be.
            return stored
        counts = stored.copy()
        counts.pop("content", None)
        if article is not None:
            expected = projection.take_response(counts, article)
            expected = _with_count(expected, "likes", article["like_version"], article["like_count"])
            if (liked := article.get("liked_by_writer")) is not None:  # It is missing if the service key was not accepted.
                expected = recounting.with_like(expected, article["writer_id"], article["like_version"], liked=liked)
        elif is_shown(stored):
            # The document still shows a deleted article. Mark it deleted, with the lowest version that the deletion can have.
            content = stored["content"].copy()
            content.pop("title", None)
            content.pop("writer_id", None)
            content.pop("emptied", None)
            expected = {**counts, "content": {**content, "deleted": True, "version": content["version"] + 1}}
        else:
            expected = stored
        # The comment service withholds the count of a deleted or hidden article, so the stored count stays.
        if not comments.get("withheld"):
            expected = _with_count(expected, "comments", comments["comment_version"], comments["comment_count"])
        if article is not None and not comments.get("withheld"):
            expected = self._with_writers(expected, stored, comments)
        return recounting.recounted(expected)

    def _with_writers(self, expected: Document, stored: Document, thread: dict[str, Any]) -> Document:
        """Correct who has commented. The comments are fetched only if their number or version shows that an event is missing."""
        version = thread["comment_version"]
        stored_total = current_of(stored)["totals"].get("comments", Total(version=0, count=0))
        is_complete = stored_total["version"] == version and len(recounting.comment_writers(stored)) == thread["comment_count"]
        if is_complete or self._fetch_writers is None or self._fetches_left == 0:
            return expected
        self._fetches_left -= 1
        writers = self._fetch_writers(thread["article_id"], version)
        return expected if writers is None else recounting.with_comments(expected, writers, version)

    def version(self, part: Any) -> int:
        """Return a number that grows with each event that changes this part of a document."""
        if part is None:
            return 0
        if "version" in part:  # The content.
            return int(part["version"])
        if "totals" in part:  # The present counts.
            return sum(int(total["version"]) for total in part["totals"].values())
        return 0  # The entries need no version, because their events also change the present counts.

    def is_known(self, document: Document | None) -> bool:
        return document is not None and "content" in document

    def ends_before(self, item: dict[str, Any]) -> bool:
        """Whether the comparison can stop at this article. The list is newest first, so all further ones have expired too."""
        return projection.is_expired(item["id"], self._now)

    def change(self, document: Document) -> Change:
        """Return the document together with its score in its sorted sets."""
        # An event may overtake the repair of one of these two parts, and they must agree all the same.
        if "entries" in document and "current" in document:
            document = recounting.recounted(document)
        return ranking.change(document)


def _with_count(document: Document, part: CountedPart, version: int, count: int) -> Document:
    """Return the document with this total, whichever version is stored. Version 0 has had no event, and so no total."""
    current = current_of(document)
    current["totals"] = {name: total for name, total in current["totals"].items() if name != part}
    if version > 0:
        current["totals"][part] = Total(version=version, count=count)
    return {**document, "current": current}
