"""How the handlers in `consumers` replace an entry of the search index, and keep an article and its comments consistent.

The two topics have no common order, so a comment may be stored before its article is known. An entry is searchable only if it has
a `board_id`, and a comment has that of its article. So it is searchable only while its article is visible.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from search.entries import Entries, Entry


def pick(data: Mapping[str, object], names: Sequence[str]) -> dict[str, Any]:
    """Return these texts of an event as fields of an `Entry`. An optional text that the event lacks is None."""
    return {name: data.get(name) for name in names}


def _supersedes(after: Entry, before: Entry) -> bool:
    if after.version != before.version:
        return after.version > before.version
    # A poll that is older than the field `poll_text` is published again with it, in the same version.
    return after.poll_text is not None and after._replace(poll_text=None) == before


def replace_article(entries: Entries, before: Entry, after: Entry) -> None:
    """Store the article unless it is outdated, and move, hide or erase its comments with it."""
    if not _supersedes(after, before):
        return
    entries.replace(before, after)
    if after.board_id != before.board_id or after.is_deleted:
        for comment in entries.comments(after.article_id):
            entries.replace(comment, _with_article_state(comment, after.board_id, after.is_deleted))


def replace_comment(entries: Entries, before: Entry, after: Entry) -> None:
    entries.replace(before, _with_article_state(after, *entries.board_of(after.article_id)))


def _with_article_state(comment: Entry, board_id: int | None, is_article_deleted: bool) -> Entry:
    """Give the comment its article's board (None for a hidden or unknown article), or erase it if the article is deleted."""
    if is_article_deleted:
        return Entry(comment.article_id, comment.comment_id, comment.version, is_deleted=True)
    return comment._replace(board_id=board_id if comment.place is not None else None)
