"""Finds out how many different people, other than its author, like an article and have commented on it.

`comment.deleted` names no writer, and a comment may arrive before its article names the author. So each comment and like is
remembered as an entry. The entries are stored beside the document, and an event loads only those that `entry_keys` names.

- `comment:ID` is a `CommentEntry`.
- `writer:ID` is the number of a person's visible comments, if there are any.
- `like:ID` is a person's `LikeEntry`.

An event replaces an entry of the same version too, because a republish can correct it without raising the version.
"""

from collections import Counter
from collections.abc import Iterator, Mapping

from board_events import article, comment
from servicekit.envelope import Envelope

from popular.documents import CommentEntry, Document, LikeEntry, current_of


def entry_keys(document: Document, event: Envelope) -> Iterator[str]:
    """Yield the keys of the entries that the event's handler reads or writes."""
    data = event.data
    if event.type in (article.LIKED, article.UNLIKED):
        yield f"like:{data['user_id']}"
    elif event.type in (comment.CREATED, comment.DELETED):
        key = f"comment:{data['comment_id']}"
        yield key
        stored = document.get("entries", {}).get(key, {})
        for writer_id in (stored.get("writer_id"), data.get("writer_id")):
            if writer_id is not None:
                yield f"writer:{writer_id}"
    elif "writer_id" in data:  # The event names the article's author.
        yield f"like:{data['writer_id']}"
        yield f"writer:{data['writer_id']}"


def take_like(document: Document, event: Envelope) -> Document:
    """Note whether the person whom the event names likes the article, unless a newer event has said so."""
    data = event.data
    if event.type in (article.LIKED, article.UNLIKED):
        user_id, liked = data["user_id"], event.type == article.LIKED
    elif "writer_id" in data and "liked_by_writer" in data:  # A republish names only the author.
        user_id, liked = data["writer_id"], data["liked_by_writer"]
    else:
        return document
    version = data["like_version"]
    entries = document.get("entries", {})
    key = f"like:{user_id}"
    if key in entries and version < entries[key]["version"]:
        return document
    current = current_of(document)
    if user_id == _author_id(document):
        current["author_liked"] = liked
    return {**document, "current": current, "entries": {**entries, key: LikeEntry(version=version, liked=liked)}}


def take_comment(document: Document, event: Envelope) -> Document:
    """Note who wrote a comment, or that it is deleted or hidden, unless a newer event has said so."""
    if event.type not in (comment.CREATED, comment.DELETED):
        return document
    key = f"comment:{event.data['comment_id']}"
    version = event.data["comment_version"]
    writer_id = event.data["writer_id"] if event.type == comment.CREATED else None
    stored: CommentEntry = document.get("entries", {}).get(key, CommentEntry(version=0, writer_id=None))
    if version < stored["version"]:
        return document
    entries = {**document.get("entries", {}), key: CommentEntry(version=version, writer_id=writer_id)}
    result: Document = {**document, "current": current_of(document), "entries": entries}
    # The comment moves from its stored writer to its new one. For a duplicate event, the two steps cancel out.
    if stored["writer_id"] is not None:
        _add_comments(result, stored["writer_id"], -1)
    if writer_id is not None:
        _add_comments(result, writer_id, 1)
    return result


def _add_comments(document: Document, writer_id: str, difference: int) -> None:
    """Change the number of a person's visible comments, in place. Only their first and their last change the ranking."""
    key = f"writer:{writer_id}"
    before = document["entries"].pop(key, 0)
    after = before + difference
    if before > 0:
        document["current"]["commenters"] -= 1
    if after > 0:
        document["current"]["commenters"] += 1
        document["entries"][key] = after
    if writer_id == _author_id(document):
        document["current"]["author_commented"] = after > 0


def take_author(document: Document, author_id: str | None) -> Document:
    """Look up the author's own like and comments. Pass None for a removed article, which has no author."""
    if author_id != _author_id(document):  # The event is outdated.
        return document
    entries = document.get("entries", {})
    current = current_of(document)
    current["author_liked"] = entries.get(f"like:{author_id}", {}).get("liked", False)
    current["author_commented"] = f"writer:{author_id}" in entries
    return {**document, "current": current}


def _author_id(document: Document) -> str | None:
    return document["content"].get("writer_id") if "content" in document else None


# The functions below are for the periodic comparison, whose documents have all their entries.


def comment_writers(document: Document) -> dict[str, str]:
    """Return the writer's id of each visible comment, by the comment's id."""
    return {
        key.removeprefix("comment:"): entry["writer_id"]
        for key, entry in document.get("entries", {}).items()
        if key.startswith("comment:") and entry["writer_id"] is not None
    }


def with_comments(document: Document, writers: Mapping[str, str], version: int) -> Document:
    """Return the document with exactly these visible comments, whichever versions are stored. Call `recounted` afterwards."""
    result: Document = {**document, "entries": dict(document.get("entries", {}))}
    stored_writers = comment_writers(document)
    for comment_id in stored_writers.keys() | writers.keys():
        if stored_writers.get(comment_id) != writers.get(comment_id):
            result["entries"][f"comment:{comment_id}"] = CommentEntry(version=version, writer_id=writers.get(comment_id))
    return result


def with_like(document: Document, user_id: str, version: int, *, liked: bool) -> Document:
    """Return the document with this state of a like, whichever version is stored. Call `recounted` afterwards."""
    entries = document.get("entries", {})
    key = f"like:{user_id}"
    if entries.get(key, {}).get("liked", False) == liked:
        return document
    return {**document, "entries": {**entries, key: LikeEntry(version=version, liked=liked)}}


def recounted(document: Document) -> Document:
    """Compute anew everything that follows from the entries of the comments and likes."""
    comments_by_writer = Counter(comment_writers(document).values())
    entries = {key: entry for key, entry in document.get("entries", {}).items() if not key.startswith("writer:")}
    entries |= {f"writer:{writer_id}": count for writer_id, count in comments_by_writer.items()}
    result: Document = {**document, "current": {**current_of(document), "commenters": len(comments_by_writer)}}
    result.pop("entries", None)
    if entries:
        result["entries"] = entries
    return take_author(result, _author_id(result))
