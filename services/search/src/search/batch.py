"""Looks up the entries of a batch of events in one statement, instead of one or two for each event."""

from collections.abc import Collection
from itertools import chain

from search.engines import run
from search.entries import ARTICLE, Entries, Entry
from search.tables import Generation

Key = tuple[int, int]  # An entry's `article_id` and `comment_id`.
State = tuple[int | None, bool]  # Its `board_id` and `is_deleted`.


class BatchEntries(Entries):
    """The entries as one transaction sees them. It remembers which exist and on which board, but keeps no texts in memory."""

    def __init__(self, generation: Generation) -> None:
        super().__init__(generation)
        self._states: dict[Key, State | None] = {}  # None for an entry that does not exist.

    def prefetch(self, keys: Collection[Key]) -> None:
        """Look up these entries and their articles. Call this after `lock`, so that no other worker changes them."""
        wanted = {*keys, *((article_id, ARTICLE) for article_id, _ in keys)}
        if len(wanted) <= 1:  # This would save no statement.
            return
        pairs = ", ".join(["(%s, %s)"] * len(wanted))
        query = f"""SELECT article_id, comment_id, board_id, is_deleted FROM (VALUES {pairs}) AS wanted
            JOIN {self._table} ON article_id = wanted.column1 AND comment_id = wanted.column2"""  # noqa: S608 - fixed names
        self._states = dict.fromkeys(wanted)
        for article_id, comment_id, board_id, is_deleted in run(query, list(chain.from_iterable(wanted))):
            self._states[article_id, comment_id] = board_id, is_deleted

    def get(self, article_id: int, comment_id: int) -> Entry:
        key = article_id, comment_id
        if key in self._states and self._states[key] is None:
            return Entry(article_id, comment_id)
        return super().get(article_id, comment_id)

    def board_of(self, article_id: int) -> State:
        if (article_id, ARTICLE) in self._states:
            return self._states[article_id, ARTICLE] or (None, False)
        return super().board_of(article_id)

    def replace(self, before: Entry, after: Entry) -> None:
        super().replace(before, after)
        self._states[after.article_id, after.comment_id] = after.board_id, after.is_deleted
