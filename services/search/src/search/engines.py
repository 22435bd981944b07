"""The full-text indexes of SQLite and PostgreSQL behind one interface: terms under a number, found by phrases, highest first.

Neither engine reads words itself (`text` does), and neither ranks: both would look at every match for that (ADR 0057).
"""

import fcntl
import itertools
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from zlib import crc32

from django.db import OperationalError, connection, transaction
from servicekit.db.sqlite_lock import write_lock

from search.text import SYMBOLS

# Characters that no text has in its terms. They keep the terms of filters and titles apart from words.
RESERVED = ":^|"
# How much one transaction of a long task does, so that the consumer gets the write lock between two.
STEP_PAGES = 500
# FTS5's distance for terms that may stand anywhere in a text.
ANYWHERE = 100_000_000
NO_LIMIT = -1
# FTS5 may take so many times the steps for a phrase that it took for the phrase's candidates, and so many more.
STEPS_FACTOR, STEPS_SPARE = 2, 100
# On PostgreSQL, terms that so many of the newest texts have are looked for by reading at most WALK_MAX rows in order.
SAMPLE_HITS_MIN, SAMPLE_ROWS, WALK_MAX = 3, 500, 50_000
Terms = Sequence[str]


@dataclass(frozen=True)
class Match:
    """What has all `phrases`, unless it also has all of `without`, and a number from `lowest` to `highest`."""

    phrases: Sequence[Terms]
    without: Sequence[Terms]
    lowest: int
    highest: int
    # Yields those of some numbers that the reader may see, in their order. `scanning` applies it, and the engines do not.
    keep: Callable[[Sequence[int]], Iterator[int]] | None = None


def run(statement: str, values: Sequence[Any] | None = None) -> list[Any]:
    """The rows of one statement; unlike `servicekit.db.plain_sql.rows` also of one that returns none."""
    with connection.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.fetchall() if cursor.description else []


class Engine(ABC):
    """One index, in the table `name`."""

    def __init__(self, name: str) -> None:
        self._name = name

    @abstractmethod
    def create(self) -> None: ...

    @abstractmethod
    def add(self, number: int, terms: Terms) -> None: ...

    @abstractmethod
    def remove(self, number: int, terms: Terms) -> None:
        """`terms`: those that it was added with."""

    @abstractmethod
    def _select(self, match: Match) -> tuple[str, list[Any]]:
        """A statement for the numbers, and its values."""

    def find(self, match: Match, limit: int) -> list[int]:
        """The highest first."""
        statement, values = self._select(match)
        return [number for (number,) in run(f"{statement} ORDER BY 1 DESC LIMIT {limit:d}", values)]

    @abstractmethod
    def candidates(self, match: Match, limit: int) -> list[tuple[int, bool]]:
        """Return the highest numbers that have the terms of `match.phrases` in any order, and whether each is a match."""

    @abstractmethod
    @contextmanager
    def writing(self) -> Iterator[None]:
        """A transaction beside which nobody else writes this index."""

    @contextmanager
    def writing_rows(self) -> Iterator[None]:
        """Open a transaction that excludes `writing`, but may run beside others of its kind. The caller locks what it changes."""
        with self.writing():
            yield

    @abstractmethod
    @contextmanager
    def claimed(self) -> Iterator[bool]:
        """Whether this process alone has the name, until the block or the process ends."""

    @abstractmethod
    def forget_removed(self) -> None:
        """Until then the terms of what was removed may stay in the index. `manage.py purge` clears the files afterwards."""

    @abstractmethod
    def shrink(self) -> None:
        """Before the table is dropped: do in steps what would keep writers waiting then."""


class Fts5(Engine):
    """https://www.sqlite.org/fts5.html. The table has no content: the entries have the texts."""

    def create(self) -> None:
        tokenize = f"ascii tokenchars '{SYMBOLS}{RESERVED}'"
        run(f"""CREATE VIRTUAL TABLE {self._name} USING fts5(terms, content='', columnsize=0, tokenize="{tokenize}")""")

    def add(self, number: int, terms: Terms) -> None:
        run(f"INSERT INTO {self._name} (rowid, terms) VALUES (%s, %s)", [number, " ".join(terms)])  # noqa: S608 - fixed names

    def remove(self, number: int, terms: Terms) -> None:
        run(f"INSERT INTO {self._name} ({self._name}, rowid, terms) VALUES ('delete', %s, %s)", [number, " ".join(terms)])  # noqa: S608 - fixed names

    def _select(self, match: Match) -> tuple[str, list[Any]]:
        query = f"({self._all(match.phrases)}) NOT ({self._all(match.without)})" if match.without else self._all(match.phrases)
        statement = f"SELECT rowid FROM {self._name} WHERE {self._name} MATCH %s AND rowid BETWEEN %s AND %s"  # noqa: S608 - fixed names
        return statement, [query, match.lowest, match.highest]

    def candidates(self, match: Match, limit: int) -> list[tuple[int, bool]]:
        """FTS5 tests a bound on the rowid only at a match, so a phrase without one would be looked for in the whole index.

        A NEAR group reads the same index pages whether its terms form phrases or not. So when the query for the phrases has
        taken more steps than the query for the candidates, it has passed the last of them, and is interrupted.
        """
        numbers, steps = self._near(replace(match, phrases=[[term] for terms in match.phrases for term in terms]), limit)
        if not numbers:
            return []
        match = replace(match, lowest=numbers[-1])
        matches = set(self._near(match, NO_LIMIT, STEPS_FACTOR * steps + STEPS_SPARE)[0])
        if matches and match.without:
            unwanted = Match([*match.phrases, *match.without], (), min(matches), max(matches))
            matches -= {number for number, is_match in self.candidates(unwanted, limit) if is_match}
        return [(number, number in matches) for number in numbers]

    def _near(self, match: Match, limit: int, steps_max: float = float("inf")) -> tuple[list[int], int]:
        """Return the highest numbers with `match.phrases` that SQLite finds within `steps_max`, and the steps that it took."""
        numbers, steps = list[int](), itertools.count()
        phrases = " ".join(f'"{" ".join(terms)}"' for terms in match.phrases)
        rows = f"SELECT keep(rowid) AS kept FROM {self._name} WHERE {self._name} MATCH counted(%s) AND rowid BETWEEN %s AND %s"  # noqa: S608 - fixed names
        statement = f"SELECT count(kept) FROM ({rows} ORDER BY rowid DESC LIMIT {limit:d})"  # noqa: S608 - fixed names

        def counted(query: str) -> str:
            # A handler that is set while a statement runs sees only the nested statements, with which FTS5 reads its pages.
            connection.connection.set_progress_handler(lambda: next(steps) > steps_max, 1)
            return query

        connection.ensure_connection()
        connection.connection.create_function("counted", 1, counted)
        # A function collects the rows, because an interrupted statement returns none.
        connection.connection.create_function("keep", 1, numbers.append)
        try:
            run(statement, [f"NEAR({phrases}, {ANYWHERE})", match.lowest, match.highest])
        except OperationalError:
            if next(steps) <= steps_max:
                raise
        finally:
            connection.connection.set_progress_handler(None, 0)
        return numbers, next(steps)

    @staticmethod
    def _all(phrases: Sequence[Terms]) -> str:
        """No term has a quote, and within quotes nothing is an operator."""
        return " AND ".join(f'"{" ".join(terms)}"' for terms in phrases)

    @contextmanager
    def writing(self) -> Iterator[None]:
        with write_lock(), transaction.atomic():
            yield

    @contextmanager
    def claimed(self) -> Iterator[bool]:
        with Path(f"{connection.settings_dict['NAME']}-{self._name}").open("w") as file:
            is_ours = False
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                is_ours = True
            yield is_ours

    def forget_removed(self) -> None:
        """A removal is only a note, until all segments are merged into one. A negative number begins that merge."""
        pages = -STEP_PAGES
        while self._merge(pages):
            pages = STEP_PAGES

    def _merge(self, pages: int) -> bool:
        """Whether there was anything to do."""
        with self.writing():
            ((before,),) = run("SELECT total_changes()")
            run(f"INSERT INTO {self._name} ({self._name}, rank) VALUES ('merge', %s)", [pages])  # noqa: S608 - fixed names
            return bool(run("SELECT total_changes()")[0][0] - before >= 2)

    def shrink(self) -> None:
        """Every freed page is overwritten. Rows up to 10 describe the index, and dropping it needs them."""
        some = f"SELECT id FROM {self._name}_data WHERE id > 10 LIMIT {STEP_PAGES}"  # noqa: S608 - fixed names
        while run(some):
            with self.writing():
                run(f"DELETE FROM {self._name}_data WHERE id IN ({some})")  # noqa: S608 - fixed names


class Gin(Engine):
    """https://www.postgresql.org/docs/current/textsearch.html.

    A tsvector keeps at most 256 places of a term, and none behind the 16,383rd. So the index finds what has the terms, and
    their order is checked in a copy of them.
    """

    def create(self) -> None:
        run(f"CREATE TABLE {self._name} (number bigint PRIMARY KEY, lexemes tsvector NOT NULL, terms text NOT NULL)")
        run(f"CREATE INDEX ON {self._name} USING gin (lexemes)")

    def add(self, number: int, terms: Terms) -> None:
        lexemes, line = "array_to_tsvector(string_to_array(%s, ' '))", " ".join(terms)
        run(f"INSERT INTO {self._name} VALUES (%s, {lexemes}, %s)", [number, line, f" {line} "])  # noqa: S608 - fixed names

    def remove(self, number: int, terms: Terms) -> None:
        run(f"DELETE FROM {self._name} WHERE number = %s", [number])  # noqa: S608 - fixed names

    def _condition(self, match: Match) -> tuple[str, list[str]]:
        condition, values = self._all(match.phrases)
        if match.without:
            unwanted, more = self._all(match.without)
            condition, values = f"{condition} AND NOT ({unwanted})", values + more
        return condition, values

    def _select(self, match: Match) -> tuple[str, list[Any]]:
        condition, values = self._condition(match)
        statement = f"SELECT number FROM {self._name} WHERE number BETWEEN %s AND %s AND {condition}"  # noqa: S608 - a fixed table; values are parameters
        return statement, [match.lowest, match.highest, *values]

    def candidates(self, match: Match, limit: int) -> list[tuple[int, bool]]:
        """The planner takes terms for independent, which those of a phrase or of a Korean word are not.

        It would expect few candidates of a common word, and fetch and sort them all. So a sample decides whether they are common.
        """
        found = self._candidates_among(match, limit, SAMPLE_ROWS)
        if SAMPLE_HITS_MIN <= len(found) < limit:
            found = self._candidates_among(match, limit, WALK_MAX)
        return found if len(found) == limit else self._candidates_among(match, limit, None)

    def _candidates_among(self, match: Match, limit: int, newest: int | None) -> list[tuple[int, bool]]:
        """Look at so many of the newest rows, or with None at all rows in the way that the planner chooses."""
        is_match, values = self._condition(match)
        has_terms, query = self._all([[term] for terms in match.phrases for term in terms])
        rows = f"SELECT * FROM {self._name} WHERE number BETWEEN %s AND %s"  # noqa: S608 - a fixed table
        rows += f" ORDER BY number DESC LIMIT {newest:d}" if newest else ""
        found = f"SELECT * FROM ({rows}) AS texts WHERE {has_terms} ORDER BY number DESC LIMIT {limit:d}"  # noqa: S608 - values are parameters
        statement = f"SELECT number, {is_match} FROM ({found}) AS candidates ORDER BY number DESC"  # noqa: S608 - values are parameters
        return run(statement, [*values, match.lowest, match.highest, *query])

    @staticmethod
    def _all(phrases: Sequence[Terms]) -> tuple[str, list[str]]:
        """No term has an apostrophe or a backslash."""
        query = " & ".join(f"'{term}'" for term in dict.fromkeys(term for terms in phrases for term in terms))
        ordered = [f" {' '.join(terms)} " for terms in phrases if len(terms) > 1]
        return "lexemes @@ %s::tsquery" + " AND strpos(terms, %s) > 0" * len(ordered), [query, *ordered]

    @contextmanager
    def writing(self) -> Iterator[None]:
        with transaction.atomic():
            run("SELECT pg_advisory_xact_lock(%s)", [crc32(f"write {self._name}".encode())])
            yield

    @contextmanager
    def writing_rows(self) -> Iterator[None]:
        with transaction.atomic():
            run("SELECT pg_advisory_xact_lock_shared(%s)", [crc32(f"write {self._name}".encode())])
            yield

    @contextmanager
    def claimed(self) -> Iterator[bool]:
        key = [crc32(f"claim {self._name}".encode())]
        ((is_ours,),) = run("SELECT pg_try_advisory_lock(%s)", key)
        try:
            yield is_ours
        finally:
            # A connection that was closed has taken the lock along.
            if is_ours and connection.connection is not None:
                run("SELECT pg_advisory_unlock(%s)", key)

    def forget_removed(self) -> None:
        """The VACUUM FULL of the purge makes the index anew."""

    def shrink(self) -> None:
        """Dropping a table holds up nobody."""


def engine(name: str) -> Engine:
    return Gin(name) if connection.vendor == "postgresql" else Fts5(name)
