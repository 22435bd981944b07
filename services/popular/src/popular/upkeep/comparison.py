"""The rules of the reconciliation job, which compares each article's document in Valkey with the article and comment services.

Those services return current counts, whereas a document has the counts of the article's day of creation. So a count is compared
only if it has not changed since that day. Views are not compared, because they exist only in events.
"""

from collections.abc import Callable
from datetime import date
from typing import Any, cast
from zoneinfo import ZoneInfo

from servicekit.consuming.comparing import OwnerResponses
from servicekit.consuming.store import Change

from popular import projection
from popular.documents import CountedPart, Document
from popular.projection import NO_COUNT


class Rules:
    """Computes the expected document from the services' responses. It implements `servicekit.consuming.comparing.Rules`."""

    def __init__(self, zone: ZoneInfo, today: Callable[[], date]) -> None:
        self._zone, self._today = zone, today  # `today` is called after the requests, so no response is from a later day.

    def expected(self, document: Document | None, answers: OwnerResponses) -> Document:
        """Return what the document should be. `answers["article"]` is None if the article is deleted or hidden."""
        article, comments = answers["article"], answers["comments"]
        stored: Document = document or {}
        assert comments is not None, "the comment service has a count for every id"
        counts = cast("Document", {part: stored[part] for part in projection.COUNTED if part in stored})
        if article is not None:
            expected = projection.take_content(counts, article, self._zone, deleted=False)
            expected = self._with_count(expected, "likes", article["like_version"], article["like_count"])
        elif projection.is_shown(stored):
            # The document still shows a deleted article. Mark it deleted, with the lowest version that the deletion can have.
            content = stored["content"].copy()
            content.pop("title", None)
            content.pop("writer_id", None)
            expected = {**counts, "content": {**content, "deleted": True, "version": content["version"] + 1}}
        else:
            expected = stored
        # The comment service withholds the count of a deleted or hidden article, so the stored count stays.
        if not comments.get("withheld"):
            expected = self._with_count(expected, "comments", comments["comment_version"], comments["comment_count"])
        # An expired document is not repaired: it has been pruned, or soon will be.
        return stored if projection.is_over(expected, projection.first_day(self._today())) else expected

    def _with_count(self, document: Document, part: CountedPart, version: int, count: int) -> Document:
        """Return the document with the current count, stored under the day that has this version, or else under today."""
        days = document.get(part, {})
        day = next((day for day, (day_version, _) in days.items() if day_version == version), self._today().isoformat())
        older_days = {day: [day_version, number] for day, (day_version, number) in days.items() if day_version < version}
        expected = document.copy()
        expected.pop(part, None)
        if older_days:
            expected[part] = older_days
        # `take_count` ignores days after the day of creation, so a count that has changed since then is not compared.
        return projection.take_count(expected, part, date.fromisoformat(day), version, count)

    def version(self, part: Any) -> int:  # The version of the content, or the highest version among the days of a count.
        if part is None:
            return 0
        return int(part["version"] if "version" in part else max(part.values(), default=NO_COUNT)[0])

    def is_known(self, document: Document | None) -> bool:
        return document is not None and "content" in document

    def ends_before(self, item: dict[str, Any]) -> bool:
        """Whether the comparison can stop at this article. The list is newest first, so all further ones have expired too."""
        expected = projection.take_content({}, item, self._zone, deleted=False)
        return projection.is_over(expected, projection.first_day(self._today()))

    def change(self, document: Document) -> Change:  # The document together with its score in the day's ranking.
        return projection.change(document)
