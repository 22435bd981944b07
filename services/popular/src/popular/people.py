"""Counts how many different people have commented on an article, and notes whether its author has liked or commented.

`comment.deleted` names no writer, and a comment may arrive before its article names the author. So each comment and like is
remembered as an entry. The entries are stored beside the document, so that an event costs the same however many there are.

- `comment:ID` is a `CommentEntry`.
- `writer:ID` is the number of a person's visible comments, if there are any.
- `like:ID` is a person's `LikeEntry`.

An event replaces an entry of the same version too, because a republish can correct it without raising the version.
"""

from collections.abc import Iterator
from typing import Any

from servicekit.envelope import Envelope

from popular.documents import CommentEntry, Document, LikeEntry, current_of


def entry_keys(document: Document, event: Envelope) -> Iterator[str]:
    """Yield the keys of the entries about whatever the event names. Only these are loaded, and using another is an error."""
    data = event.data
    if "user_id" in data:  # Somebody's like.
        yield f"like:{data['user_id']}"
    elif "comment_id" in data:  # A comment, with its stored writer and its new one.
        key = f"comment:{data['comment_id']}"
        yield key
        for writer_id in (_entry(document, key, {}).get("writer_id"), data.get("writer_id")):
            if writer_id is not None:
                yield f"writer:{writer_id}"
    elif "writer_id" in data:  # The article's author.
        yield f"like:{data['writer_id']}"
        yield f"writer:{data['writer_id']}"


def take_liker(document: Document, user_id: str, version: int, *, liked: bool) -> Document:
    """Note whether this person likes the article, unless a newer event has said so."""
    key = f"like:{user_id}"
    stored: LikeEntry = _entry(document, key, LikeEntry(version=0, liked=False))
    if version < stored["version"]:
        return document
    current = current_of(document)
    if user_id == author_of(document):
        current["author_liked"] = liked
    return _with_entry({**document, "current": current}, key, LikeEntry(version=version, liked=liked))


def take_commenter(document: Document, comment_id: str, version: int, writer_id: str | None) -> Document:
    """Note who wrote a comment, unless a newer event has said so. Pass None for a comment that is deleted or hidden."""
    key = f"comment:{comment_id}"
    stored: CommentEntry = _entry(document, key, CommentEntry(version=0, writer_id=None))
    if version < stored["version"]:
        return document
    # The comment moves from its stored writer to its new one. For a duplicate event, the two steps cancel out.
    if stored["writer_id"] is not None:
        document = _with_comments_added(document, stored["writer_id"], -1)
    if writer_id is not None:
        document = _with_comments_added(document, writer_id, 1)
    return _with_entry(document, key, CommentEntry(version=version, writer_id=writer_id))


def _with_comments_added(document: Document, writer_id: str, difference: int) -> Document:
    """Change the number of a person's visible comments. Only their first and their last one change the ranking."""
    key = f"writer:{writer_id}"
    before = _entry(document, key, 0)
    after = max(0, before + difference)
    current = current_of(document)
    if before == 0 and after > 0:
        current["commenters"] += 1
    elif before > 0 and after == 0:
        current["commenters"] -= 1
    if writer_id == author_of(document):
        current["author_commented"] = after > 0
    return _with_entry({**document, "current": current}, key, after or None)


def take_author(document: Document, author_id: str | None) -> Document:
    """Look up the author's own like and comments. Pass None for a removed article, which has no author."""
    if author_id != author_of(document):  # The event is outdated.
        return document
    current = current_of(document)
    current["author_liked"] = author_id is not None and _entry(document, f"like:{author_id}", {}).get("liked", False)
    current["author_commented"] = author_id is not None and _entry(document, f"writer:{author_id}", 0) > 0
    return {**document, "current": current}


def author_of(document: Document) -> str | None:
    return document["content"].get("writer_id") if "content" in document else None


def _entry(document: Document, key: str, default: Any) -> Any:
    return document.get("entries", {}).get(key, default)


def _with_entry(document: Document, key: str, entry: Any) -> Document:
    """Replace an entry. None removes it."""
    entries = document.get("entries", {}).copy()
    if entry is None:
        entries.pop(key, None)
    else:
        entries[key] = entry
    return {**document, "entries": entries}
