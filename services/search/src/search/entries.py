"""The table of entries, which has the search index's copy of each article and comment.

An entry's `place` is its document number in the full-text engine (see `engines`), and sorts by creation time. Invariant: an entry
has terms in the engine if and only if it has a `board_id`. Hidden and deleted texts have neither. `plain_sql.places` is unrelated
to an entry's place: it makes SQL placeholders.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from board_events.fields import OPTIONAL_COMMENT_TEXTS, OPTIONAL_POST_TEXTS
from board_rules.reading.policy import Scope
from servicekit.db import advisory_locks, plain_sql

from search import markdown, text
from search.engines import run
from search.tables import Generation

ARTICLE = 0  # The `comment_id` of an article.
# A place is the creation time in milliseconds, followed by these bits for a sequence number. Ids cannot be used, because an
# article and a comment may have the same id.
SEQUENCE_BITS = 12
PLACE_MAX = 2**63 - 1
PERMISSION_BATCH_SIZE = 100
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class Entry(NamedTuple):
    """An indexed article or comment. A comment has the `board_id` of its article.

    A deleted text keeps only its version, so that an older event cannot bring it back.
    """

    article_id: int
    comment_id: int
    version: int = 0
    is_deleted: bool = False
    place: int | None = None
    board_id: int | None = None
    writer_id: int | None = None
    created_at: str | None = None
    title: str | None = None
    content: str | None = None
    poll_text: str | None = None
    is_emptied: bool = False

    def poll_lines(self) -> list[str]:
        """Return the question and the options of an article's poll. They are plain text."""
        return (self.poll_text or "").splitlines()

    def optional_texts(self) -> list[str]:
        """Return the texts besides title and content that are not empty. They are plain text, and searched like the content."""
        names = OPTIONAL_POST_TEXTS if self.comment_id == ARTICLE else OPTIONAL_COMMENT_TEXTS
        return [value for name in names if (value := getattr(self, name))]


class Heading(NamedTuple):
    """What a result shows of its article, also if the result is a comment."""

    title: str
    writer_id: int
    is_emptied: bool
    version: int = 0  # Only a heading from the index has one.


_COLUMNS = ", ".join(Entry._fields)
# The SET clause of the upsert: all columns but the two of the primary key.
_REPLACED = ", ".join(f"{name} = excluded.{name}" for name in Entry._fields[2:])


def first_place(time: datetime) -> int:
    """Return the lowest place that a text created at this time can have."""
    return max(0, (time - _EPOCH) // timedelta(milliseconds=1)) << SEQUENCE_BITS


def filter_terms(kind: str | None, board_id: int | None, writer_id: int | None) -> list[str]:
    """Encode the filters as index terms, `:KIND` and `:BOARD:WRITER`. The ids share a term, since each term slows a query."""
    id_terms = [f":{board_id or ''}:{writer_id or ''}"] if board_id or writer_id else []
    return [f":{kind}", *id_terms] if kind else id_terms


def in_title(terms: Sequence[str]) -> list[str]:
    """Return the terms with the prefix for titles. A title is indexed with and without it, so titles can be searched alone."""
    return [f"^{term}" for term in terms]


def _terms(entry: Entry) -> list[str]:
    """Return what the engine indexes: a term for each filter that selects the entry, and then its normalized words."""
    title = text.terms(text.fold(text.composed(entry.title or "")))
    kind = "article" if entry.comment_id == ARTICLE else "comment"
    filters = filter_terms(kind, entry.board_id, entry.writer_id)
    filters += filter_terms(None, entry.board_id, None) + filter_terms(None, None, entry.writer_id)
    # The term "|" keeps a phrase from matching across the end of one text and the beginning of the next.
    optional = []
    for value in entry.optional_texts() + entry.poll_lines():
        optional += [*text.terms(text.fold(text.composed(value))), "|"]
    content = text.terms(text.fold(markdown.to_plain_text(entry.content or "")))
    return [*filters, *in_title(title), *title, "|", *optional, *content]


class Entries:
    """The entries of one copy of the index. Change them only in `Engine.writing`, or in `Engine.writing_rows` after `lock`."""

    def __init__(self, generation: Generation) -> None:
        self._table, self._engine = generation.entries, generation.engine

    def lock(self, article_ids: Iterable[int], creation_times: Iterable[str]) -> None:
        """Lock these articles with their comments, and the places of these times. Call it once in a transaction.

        Another worker may have the partition with an article's comments, or need a new place in the same millisecond.
        """
        articles = (f"{self._table} article {article_id}" for article_id in article_ids)
        places = (f"{self._table} place {first_place(datetime.fromisoformat(time))}" for time in creation_times)
        advisory_locks.lock([*articles, *places])

    def _where(self, condition: str, values: Sequence[int]) -> list[Entry]:
        return [Entry(*row) for row in run(f"SELECT {_COLUMNS} FROM {self._table} WHERE {condition}", values)]  # noqa: S608 - a fixed table; values are parameters

    def get(self, article_id: int, comment_id: int) -> Entry:
        entries = self._where("article_id = %s AND comment_id = %s", [article_id, comment_id])
        return entries[0] if entries else Entry(article_id, comment_id)

    def comments(self, article_id: int) -> list[Entry]:
        return self._where("article_id = %s AND comment_id > %s ORDER BY place", [article_id, ARTICLE])

    def board_of(self, article_id: int) -> tuple[int | None, bool]:
        rows = run(f"SELECT board_id, is_deleted FROM {self._table} WHERE article_id = %s AND comment_id = 0", [article_id])  # noqa: S608 - fixed names
        return rows[0] if rows else (None, False)

    def at(self, places: Sequence[int]) -> list[Entry]:
        """Return the visible entries at these places, in the same order."""
        visible = self._where(f"board_id IS NOT NULL AND place IN ({plain_sql.places(places)})", places)
        by_place = {entry.place: entry for entry in visible}
        return [by_place[place] for place in places if place in by_place]

    def within(self, scope: Scope, places: Sequence[int]) -> Iterator[int]:
        """Yield the places that a reader with this scope may read. Both the indexed and the current board must be readable."""
        for start in range(0, len(places), PERMISSION_BATCH_SIZE):
            batch = places[start : start + PERMISSION_BATCH_SIZE]
            rows = run(f"SELECT place, article_id, board_id FROM {self._table} WHERE place IN ({plain_sql.places(batch)})", batch)  # noqa: S608 - fixed names
            articles = {place: article_id for place, article_id, board_id in rows if board_id and scope.may_read_board(board_id)}
            readable = scope.readable(articles.values())
            yield from (place for place in batch if articles.get(place) in readable)

    def below(self, place: int, limit: int) -> list[Entry]:
        """Return the visible entries before a place, newest first."""
        return self._where("board_id IS NOT NULL AND place < %s ORDER BY place DESC LIMIT %s", [place, limit])

    def beginnings(self, places: Sequence[int], length: int) -> list[tuple[int, str, str]]:
        """Return the place, the title and the first `length` characters of the content of each entry, in any order."""
        columns = f"place, coalesce(title, ''), coalesce(substr(content, 1, {length:d}), '')"
        return run(f"SELECT {columns} FROM {self._table} WHERE place IN ({plain_sql.places(places)})", places)  # noqa: S608 - fixed names and a number

    def headings(self, article_ids: Sequence[int]) -> dict[int, Heading]:
        condition = f"comment_id = 0 AND board_id IS NOT NULL AND article_id IN ({plain_sql.places(article_ids)})"
        rows = run(f"SELECT article_id, title, writer_id, is_emptied, version FROM {self._table} WHERE {condition}", article_ids)  # noqa: S608 - a fixed table; values are parameters
        return {key: Heading(title, writer_id, bool(is_emptied), version) for key, title, writer_id, is_emptied, version in rows}

    def new_place(self, created_at: str) -> int:
        """Return the next free place in this millisecond, or in a later one if all its sequence numbers are taken."""
        place, size = first_place(datetime.fromisoformat(created_at)), 1 << SEQUENCE_BITS
        while True:
            ((highest,),) = run(f"SELECT max(place) FROM {self._table} WHERE place BETWEEN %s AND %s", [place, place + size - 1])  # noqa: S608 - fixed names
            if highest != place + size - 1:
                return place if highest is None else int(highest) + 1
            place += size

    def replace(self, before: Entry, after: Entry) -> None:
        """Store `after` in place of `before`. The terms are left alone if only the version differs, as in a republished event."""
        if before == after:
            return
        insert = f"INSERT INTO {self._table} ({_COLUMNS}) VALUES ({plain_sql.places(after)})"  # noqa: S608 - fixed names
        run(f"{insert} ON CONFLICT (article_id, comment_id) DO UPDATE SET {_REPLACED}", after)
        if before._replace(version=after.version) == after:
            return
        if before.board_id is not None and before.place is not None:
            self._engine.remove(before.place, _terms(before))
        if after.board_id is not None and after.place is not None:
            self._engine.add(after.place, _terms(after))
