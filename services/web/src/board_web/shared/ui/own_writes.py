"""Read-your-writes consistency: visitors see their own changes at once, although lists are built from events and lag behind.

A visitor's session stores their writes for TTL_SECONDS, and they are merged into the posts and lists shown to that visitor: a new
post is on top and marked `on_its_way`, an edited one has its new title, a deleted one is left out, a like counts, and staff see
their moderation. The `complete*` methods merge, by version number. The popular list is not adjusted, as events decide its order.
"""

import time
from collections.abc import Mapping
from datetime import datetime
from typing import Any, cast

from board_events.fields import POST_HEADINGS
from django.contrib.sessions.backends.base import SessionBase

from board_web.shared.clients import reader
from board_web.shared.clients.schemas import Article, Likes

Json = dict[str, Any]
KEY = "writes"  # The session entry with the writes, by post id.
TTL_SECONDS = 60
# After this time the author is told that their event is delayed.
LATE_SECONDS = 5
WRITES_MAX = 20
LIKES = ("like_count", "like_version", "liked")
# A post (`Article` in the code) as a list shows it is called a row. These are its fields.
ROW = ("id", "board_id", *POST_HEADINGS, "writer_id", "created_at", "version", "is_emptied", "like_count", "like_version")
# The fields that moderation changes without a new version of the post.
MODERATION = ("locked", "pinned", "moderation_version")


def _row(article: Mapping[str, Any]) -> Json:
    row = {name: article[name] for name in (*ROW, *MODERATION) if name in article}
    return row | {"is_hidden": bool(article.get("hidden_reason"))}


def row_of(article: Article) -> Article:
    """Return the fields of a post that a list shows."""
    return cast("Article", _row(article))


def _all_of(writer_id: int | str) -> str:
    """Return the key that stands for all posts of an author, in place of a post's id."""
    return f"writer {writer_id}"


class OwnWrites:
    """This visitor's writes of the last minute. For each post it holds the list row, the likes, or a deletion marker."""

    def __init__(self, session: SessionBase) -> None:
        self._session = session
        oldest = time.time() - TTL_SECONDS
        self._writes: dict[str, Json] = {
            article_id: write for article_id, write in session.get(KEY, {}).items() if write["at"] > oldest
        }

    def wrote(self, article: Article) -> None:
        """Record a new or edited post, as the article service returned it."""
        self._note(article["id"], row=_row(article))

    def decided(self, article: Article) -> None:
        """Record a post that this member of staff has hidden, restored, locked, pinned or moved."""
        self._note(article["id"], row=_row(article), is_decision=True)

    def removed_all_of(self, writer_id: int) -> None:
        """Record that this member of staff has removed all posts of a writer."""
        self._note(_all_of(writer_id), is_deleted=True)

    def deleted(self, article_id: int) -> None:
        self._note(str(article_id), row=None, is_deleted=True)

    def liked(self, likes: Likes) -> None:
        """Record the article service's response to a like or unlike."""
        self._note(likes["article_id"], likes={name: likes.get(name) for name in LIKES})

    def _note(self, article_id: str, **fields: Any) -> None:
        earlier_write = self._writes.pop(article_id, {})
        self._writes[article_id] = earlier_write | fields | {"at": time.time()}
        self._session[KEY] = dict(list(self._writes.items())[-WRITES_MAX:])  # The `pop` above keeps the newest writes last.

    def has_deleted(self, article_id: int) -> bool:
        return bool(self._writes.get(str(article_id), {}).get("is_deleted"))

    def version_of(self, article_id: int, name: str = "version") -> int | None:
        """Return a post's version after this visitor's last write, or None. `name` may also be "moderation_version"."""
        row = self._writes.get(str(article_id), {}).get("row") or {}
        return row.get(name) or None

    def is_late(self, article_id: int) -> bool:
        """Return whether the visitor wrote this post more than LATE_SECONDS ago. Moderation does not count."""
        write = self._writes.get(str(article_id))
        return write is not None and not write.get("is_decision") and time.time() - write["at"] > LATE_SECONDS

    def is_old(self, article_id: int) -> bool:
        """Like `is_late`, but moderation counts too: the change is old enough for its event to have arrived."""
        write = self._writes.get(str(article_id))
        return write is not None and time.time() - write["at"] > LATE_SECONDS

    def complete(self, item: Article) -> Article:
        """Return a post with this visitor's newer changes merged in."""
        write = self._writes.get(item["id"], {})
        row, likes = write.get("row"), write.get("likes")
        if row and row["version"] > item["version"]:
            item = item | cast("Article", {name: row.get(name) for name in (*POST_HEADINGS, "board_id", "version", "is_hidden")})
            item["is_emptied"] = row.get("is_emptied", False)
            if item["is_emptied"] and "excerpt" in item:
                item["excerpt"] = ""
        if row and row.get("moderation_version", 0) > item.get("moderation_version", 0):
            item = item | cast("Article", {name: row[name] for name in MODERATION})
        if row and "event" in item and item["event"] is None:
            # The post was fetched directly from the article service, as its Kafka event has not reached the lists yet.
            item = item | {"on_its_way": True}
        if likes and likes["like_version"] > item["like_version"]:
            item = item | likes
        if likes and "liked" in item and item["liked"] is None:  # The response could not say whether this visitor likes it.
            item = item | {"liked": likes["liked"]}
        return item

    def complete_list(self, items: list[Article], board_id: str | None) -> list[Article]:
        """Merge the writes into a list of newest posts. Posts that it lacks come first, marked `on_its_way`."""
        # Ids grow with time. A post older than the last row belongs to another page, and is not added.
        oldest_id = min((int(item["id"]) for item in items), default=0)
        new_rows = [row for row in self._missing_from(items) if int(row["id"]) > oldest_id]
        return self.complete_items(new_rows + items, board_id)

    def complete_pinned(self, items: list[Article], board_id: str | None) -> list[Article]:
        """Return the board's pinned posts among these and those that this visitor changed, without duplicates."""
        pinned = self.complete_items(items + self._missing_from(items), board_id)
        return list({item["id"]: item for item in pinned if item.get("pinned")}.values())

    def _missing_from(self, items: list[Article]) -> list[Article]:
        """Return the posts that this visitor changed and the list lacks, most recently changed first."""
        listed_ids = {item["id"] for item in items}
        rows = [write["row"] for write in reversed(self._writes.values()) if write.get("row")]
        rows = [row for row in rows if not row.get("is_emptied")]  # Only read-view knows whether such a post is listed.
        missing = reader.scope().readable(row["id"] for row in rows if row["id"] not in listed_ids)  # Drops ids now off limits.
        return [row | {"comment_count": 0, "on_its_way": True} for row in rows if row["id"] in missing]

    def complete_items(self, items: list[Article], board_id: str | None = None) -> list[Article]:
        """Merge the writes into any list, leaving out posts that this visitor deleted, hid, or moved off its board."""
        posts = [self.complete(item) for item in items if not self.has_deleted(int(item["id"])) and not self._was_removed(item)]
        return [item for item in posts if not item.get("is_hidden") and board_id in (None, item["board_id"])]

    def _was_removed(self, item: Article) -> bool:
        """Return whether `removed_all_of` covers this post. It does not cover posts that were written after the removal."""
        removal = self._writes.get(_all_of(item["writer_id"]))
        return removal is not None and datetime.fromisoformat(item["created_at"]).timestamp() <= removal["at"]

    def any_late(self, items: list[Article]) -> bool:
        """Return whether the event of any of these posts is delayed enough to tell its author."""
        return any(self.is_late(int(item["id"])) for item in items if item.get("on_its_way"))
