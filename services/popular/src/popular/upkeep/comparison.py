"""The rules of the reconciliation job, which compares each article's document in Valkey with the article and comment services.

Those services return current counts, which the periods rank by. A daily list has the counts of the article's day of creation, so
those are compared only if they have not changed since. Views and viewers are not compared, because only events have them.
"""

from collections.abc import Callable
from datetime import date
from typing import Any
from zoneinfo import ZoneInfo

from servicekit.projections import Change
from servicekit.projections.comparing import OwnerResponses

from popular import daily, projection
from popular.documents import CountedPart, DailyCount, Document, Total, current_of, is_shown
from popular.upkeep import recounting

# Takes an article's id and its thread's version, like `threads.fetch_writers`.
_FetchWriters = Callable[[str, int], dict[str, str] | None]
_THREADS_MAX = 100  # One run fetches at most this many threads, because all active ones differ while the worker is stopped.


class Rules:
    """Computes the expected document from the services' responses. It implements `servicekit.projections.comparing.Rules`."""

    def __init__(self, zone: ZoneInfo, today: Callable[[], date], fetch_writers: _FetchWriters | None = None) -> None:
        self._fetch_writers = fetch_writers
        self._fetches_left = _THREADS_MAX
        self._zone, self._today = zone, today  # `today` is called after the requests, so no response is from a later day.

    def expected(self, document: Document | None, answers: OwnerResponses) -> Document:
        """Return what the document should be. `answers["article"]` is None if the article is deleted or hidden."""
        article, comments = answers["article"], answers["comments"]
        stored: Document = document or {}
        assert comments is not None, "the comment service has a count for every id"
        counts = stored.copy()
        counts.pop("content", None)
        if article is not None:
            expected = projection.take_content(counts, article, self._zone, deleted=False)
            expected = self._with_count(expected, "likes", article["like_version"], article["like_count"])
            if (liked := article.get("liked_by_writer")) is not None:  # An older article service does not say.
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
            expected = self._with_count(expected, "comments", comments["comment_version"], comments["comment_count"])
        # An expired document is not repaired: it has been pruned, or soon will be.
        if projection.is_over(expected, projection.first_day(self._today())):
            return stored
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

    def _with_count(self, document: Document, part: CountedPart, version: int, count: int) -> Document:
        """Return the document with the current count, also stored under the day that has this version, or else under today."""
        current = current_of(document)
        current["totals"] = {name: total for name, total in current["totals"].items() if name != part}
        if version > 0:
            current["totals"][part] = Total(version=version, count=count)
        days = daily.days_of(document, part)
        day = next((day for day in days if DailyCount(*days[day]).version == version), self._today().isoformat())
        older_days = {day: days[day] for day in days if DailyCount(*days[day]).version < version}
        expected = daily.with_days({**document, "current": current}, part, older_days)
        # `take_count` ignores days after the day of creation, so a count that has changed since then is not compared.
        return daily.take_count(expected, part, date.fromisoformat(day), version, count)

    def version(self, part: Any) -> int:
        """Return a number that grows with each event that changes this part of a document."""
        if part is None:
            return 0
        if "version" in part:  # The content.
            return int(part["version"])
        if "totals" in part:  # The present counts.
            return sum(int(total["version"]) for total in part["totals"].values())
        if all(isinstance(value, list) for value in part.values()):  # A count by day.
            return max((DailyCount(*count).version for count in part.values()), default=0)
        return 0  # The entries need no version, because their events also change the present counts.

    def is_known(self, document: Document | None) -> bool:
        return document is not None and "content" in document

    def ends_before(self, item: dict[str, Any]) -> bool:
        """Whether the comparison can stop at this article. The list is newest first, so all further ones have expired too."""
        expected = projection.take_content({}, item, self._zone, deleted=False)
        return projection.is_over(expected, projection.first_day(self._today()))

    def change(self, document: Document) -> Change:
        """Return the document together with its scores in the rankings."""
        # An event may overtake the repair of one of these two parts, and they must agree all the same.
        if "entries" in document and "current" in document:
            document = recounting.recounted(document)
        return projection.change(document)
