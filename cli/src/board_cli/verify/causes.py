"""Collects from the event log, for `board verify`, what can cause a notification: posts, comments, accounts and moderation."""

import hashlib
import re
import unicodedata
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

TEXT_TYPES = (
    *("article.created", "article.updated", "article.hidden", "article.deleted"),
    *("comment.created", "comment.updated", "comment.deleted"),
)
BEGINNING_LENGTH_MAX = 100
IMPORT_MARK = 0xFFFE  # The last 16 bits of the ids of `./board import`, as in `servicekit.ids`.
Key = tuple[str, str]  # "article" or "comment", and an id.


def is_imported(text_id: str) -> bool:
    return int(text_id) & 0xFFFF == IMPORT_MARK


def fold(text: str) -> str:
    """Normalise a text for comparing user names: NFKC, no case, a straight apostrophe, and a plain i for the Turkish İ."""
    return unicodedata.normalize("NFKC", text).casefold().replace("’", "'").replace("i\u0307", "i")


def hash_name(folded_name: str) -> str:
    """Hash a name as `past_names` in `user.created` does."""
    return hashlib.sha256(folded_name.encode()).hexdigest()


@dataclass(slots=True)
class Text:
    """A post or a comment. `content` is kept only if it has an `@`, and so may mention a user.

    `beginning` is the title or the first words, and None if the text is deleted or hidden.
    """

    article_id: str
    version: int = 0
    writer_id: str | None = None
    parent_id: str | None = None
    created_at: datetime | None = None
    beginning: str | None = None
    content: str = ""
    edited_by_staff: bool = False
    is_emptied: bool = False


@dataclass
class Causes:
    """`members` maps user ids to the folded name and when it was taken. `left` maps deleted accounts to their last version."""

    texts: dict[Key, Text] = field(default_factory=dict)
    members: dict[str, tuple[str, datetime]] = field(default_factory=dict)
    left: dict[str, int] = field(default_factory=dict)
    decisions: dict[tuple[str, str], dict[str, Any]] = field(default_factory=dict)  # Keyed by event type and decision id.
    renamed: set[str] = field(default_factory=set)  # The ids of those who have had another name.
    name_hashes: set[str] = field(default_factory=set)  # Of every name that anybody has or had.

    def take(self, event: dict[str, Any]) -> None:
        """Apply one event. Other types are ignored, and so are malformed events, which become dead letters."""
        try:
            kind, data = event["type"], event["data"]
            if kind in TEXT_TYPES:
                self._take_text(kind.partition(".")[0], int(event["aggregateversion"]), data)
            elif kind in ("article.decided", "comment.decided"):
                self.decisions[kind, data["decision_id"]] = data
            elif kind == "user.created" and data["version"] > self.left.get(data["user_id"], 0):
                self._take_member(data)
            elif kind == "user.deleted":
                self.left[data["user_id"]] = data["version"]
                self.members.pop(data["user_id"], None)
        except (ValueError, KeyError, TypeError, AttributeError):
            return

    def _take_member(self, data: dict[str, Any]) -> None:
        named_at = datetime.fromisoformat(data.get("renamed_at", data["created_at"]))
        self.members[data["user_id"]] = fold(data["name"]), named_at
        self.name_hashes.add(hash_name(fold(data["name"])))
        self.name_hashes.update(past["name_hash"] for past in data.get("past_names", ()))
        self.left.pop(data["user_id"], None)
        if "renamed_at" in data:
            self.renamed.add(data["user_id"])

    def _take_text(self, kind: str, version: int, data: dict[str, Any]) -> None:
        text = self.texts.setdefault((kind, data[f"{kind}_id"]), Text(data["article_id"]))
        if "writer_id" in data and "content" in data:  # Not every event type has the writer.
            text.created_at = datetime.fromisoformat(data["created_at"])
            text.writer_id, text.parent_id = data["writer_id"], data.get("parent_id")
        elif text.writer_id and version > text.version:  # An imported text may be handed over while it is hidden.
            text.writer_id = data.get("writer_id", text.writer_id)
        if version >= text.version:
            content = data.get("content")
            text.version = version
            text.edited_by_staff = data.get("edited_by_staff", False)
            text.is_emptied = data.get("is_emptied", False)
            text.beginning = None if content is None else data.get("title") or " ".join(content[:BEGINNING_LENGTH_MAX].split())
            whole = f"{data.get('title', '')}\n{content or ''}"
            text.content = whole if re.search("[@＠]", whole) else ""
