"""Applies the Kafka events of articles and comments to the search index, which has an `Entry` for each text.

Only a higher version is applied, so duplicates and late events are harmless. The two topics have no common order, so a comment
may be stored before its article is known. A comment is searchable only while its article is visible.

An entry is searchable only if it has a `board_id`. Its `place` is its number in the full-text index, which sorts by creation
time, and its `comment_id` is ARTICLE if it is an article. A `Step` advances the stored Kafka offset of one partition.
"""

from collections.abc import Callable, Container, Sequence
from typing import Any

from board_events import article as article_types
from board_events import comment as comment_types
from board_events.fields import COMMENT_TEXTS, POST_TEXTS
from servicekit.consuming.positions import Step
from servicekit.envelope import Envelope

from search.entries import ARTICLE, Entries, Entry
from search.positions import IndexPositions
from search.tables import LIVE, TOPICS, Generation

Data = dict[str, Any]


def article_written(entries: Entries, data: Data) -> None:
    """Index an article that was created, edited, moved or restored."""
    before = entries.get(int(data["article_id"]), ARTICLE)
    place = entries.new_place(data["created_at"]) if before.place is None else before.place
    texts: Data = {name: data.get(name) for name in ("created_at", "poll_text", *POST_TEXTS)}
    board_id, writer_id = int(data["board_id"]), int(data["writer_id"])
    after = Entry(before.article_id, ARTICLE, data["version"], place=place, board_id=board_id, writer_id=writer_id, **texts)
    _replace_article(entries, before, after)


def article_hidden(entries: Entries, data: Data) -> None:
    """Remove an article from search. Its comments keep their texts, because no event repeats them when it is restored."""
    before = entries.get(int(data["article_id"]), ARTICLE)
    _replace_article(entries, before, Entry(before.article_id, ARTICLE, data["version"]))


def article_deleted(entries: Entries, data: Data) -> None:
    before = entries.get(int(data["article_id"]), ARTICLE)
    _replace_article(entries, before, Entry(before.article_id, ARTICLE, data["version"], is_deleted=True))


def _supersedes(after: Entry, before: Entry) -> bool:
    if after.version != before.version:
        return after.version > before.version
    # A poll that is older than the field `poll_text` is published again with it, in the same version.
    return after.poll_text is not None and after._replace(poll_text=None) == before


def _replace_article(entries: Entries, before: Entry, after: Entry) -> None:
    if not _supersedes(after, before):
        return
    entries.replace(before, after)
    if after.board_id != before.board_id or after.is_deleted:
        for comment in entries.comments(after.article_id):
            entries.replace(comment, _with_article_state(comment, after.board_id, after.is_deleted))


def comment_written(entries: Entries, data: Data) -> None:
    """Index a new, edited or restored comment. An edit's event lacks the writer and time, and may precede the creation's."""
    before = after = entries.get(int(data["article_id"]), int(data["comment_id"]))
    if data["comment_version"] > before.version:
        texts: Data = {name: data.get(name) for name in COMMENT_TEXTS}
        after = before._replace(version=data["comment_version"], is_deleted=False, **texts)
        if "writer_id" in data:  # It changes when an account takes over an imported comment.
            after = after._replace(writer_id=int(data["writer_id"]))
    if "created_at" in data and after.place is None and not after.is_deleted:
        place = entries.new_place(data["created_at"])
        after = after._replace(place=place, writer_id=int(data["writer_id"]), created_at=data["created_at"])
    entries.replace(before, _with_article_state(after, *entries.board_of(after.article_id)))


def comment_deleted(entries: Entries, data: Data) -> None:
    """Remove a comment that was deleted or hidden."""
    before = entries.get(int(data["article_id"]), int(data["comment_id"]))
    if data["comment_version"] > before.version:
        entries.replace(before, Entry(before.article_id, before.comment_id, data["comment_version"], is_deleted=True))


def _with_article_state(comment: Entry, board_id: int | None, is_article_deleted: bool) -> Entry:
    """Give the comment its article's board (None for a hidden or unknown article), or erase it if the article is deleted."""
    if is_article_deleted:
        return Entry(comment.article_id, comment.comment_id, comment.version, is_deleted=True)
    return comment._replace(board_id=board_id if comment.place is not None else None)


HANDLERS: dict[str, Callable[[Entries, Data], None]] = {
    article_types.CREATED: article_written,
    article_types.UPDATED: article_written,
    article_types.HIDDEN: article_hidden,
    article_types.DELETED: article_deleted,
    comment_types.CREATED: comment_written,
    comment_types.UPDATED: comment_written,
    comment_types.DELETED: comment_deleted,
}


class Indexing:
    """Writes events to one copy of the index. It implements `Projection` and `TakesBatches` of `servicekit.consuming`."""

    topics = TOPICS
    types: Container[str] = HANDLERS.keys()

    def __init__(self, generation: Generation = LIVE) -> None:
        self.store = IndexPositions(generation)
        self._entries = Entries(generation)

    def apply(self, step: Step, envelope: Envelope) -> None:
        self.apply_all([] if step.is_repeated else [step], [envelope])  # The replay of a failed record moves no offset.

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        with self.store.writing():
            for step in sorted(steps, key=lambda step: (step.topic, step.partition)):  # A fixed order prevents deadlocks.
                self.store.take(step)  # Stores the new offset in the same transaction as the entries.
            self._entries.lock(
                (int(envelope.data["article_id"]) for envelope in envelopes),
                (envelope.data["created_at"] for envelope in envelopes if "created_at" in envelope.data),
            )
            for envelope in envelopes:
                HANDLERS[envelope.type](self._entries, envelope.data)
