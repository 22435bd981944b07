"""Corrects the entries of `people`, for the periodic comparison. Unlike a handler's, its documents have all their entries."""

from collections import Counter
from collections.abc import Mapping

from popular.documents import CommentEntry, Document, LikeEntry, current_of
from popular.people import author_of, take_author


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
    return take_author(result, author_of(result))
