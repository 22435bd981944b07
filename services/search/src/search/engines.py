"""One interface to the full-text indexes of SQLite (FTS5) and PostgreSQL (GIN).

An index stores a list of terms under a document number, which grows with time, and finds numbers by phrases, highest first. The
engines neither tokenize (`text` does) nor rank, because their ranking would read every match (ADR 0057). A phrase is a sequence
of adjacent terms. A candidate is a document that has all terms of a query, but perhaps not in the order of its phrases.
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

RESERVED = ":^|"  # Characters that never occur in the terms of words. They set the terms of filters and titles apart.
# How many pages or rows one transaction of a long task handles, so that the consumer gets the write lock in between.
STEP_PAGES = 500
ANYWHERE = 100_000_000  # A distance for FTS5's NEAR() that allows the terms to stand anywhere in a text.
NO_LIMIT = -1
# A phrase query may take STEPS_FACTOR times the SQLite steps that finding its candidates took, plus STEPS_SPARE.
STEPS_FACTOR, STEPS_SPARE = 2, 100
# On PostgreSQL, a search first reads the newest SAMPLE_ROWS rows. Each further time window grows by at most WINDOW_GROWTH_MAX.
SAMPLE_ROWS, WINDOW_GROWTH_MAX = 300, 32
# A time bucket is a document number shifted right by these bits, and spans from two minutes (29) to four years (49).
BUCKET_SHIFTS = (29, 33, 37, 41, 45, 49)
BUCKETS_MAX = 32  # A query uses the smallest size of which at most this many buckets cover its range.
# SQL for the array of a row's buckets, one of each size. The last two decimal digits are the shift, which tells the sizes apart.
_BUCKETS = f"(ARRAY[{', '.join(f'(number >> {shift}) * 100 + {shift}' for shift in BUCKET_SHIFTS)}])"
# GIN's pending list (the rows that it has not yet indexed) is kept small, because every query reads all of it.
PENDING_LIST_KB = 256
Terms = Sequence[str]
Condition = tuple[str, list[str]]  # SQL, and the values of its parameters.


@dataclass(frozen=True)
class Match:
    """A query for the numbers from `lowest` to `highest` that have all `phrases`, except those that have all of `without`."""

    phrases: Sequence[Terms]
    without: Sequence[Terms]
    lowest: int
    highest: int
    # Filters numbers to those that the reader may see, keeping their order. `scanning` applies it, and the engines do not.
    keep: Callable[[Sequence[int]], Iterator[int]] | None = None


def run(statement: str, values: Sequence[Any] | None = None) -> list[Any]:
    """Execute a statement and return its rows. Unlike `servicekit.db.plain_sql.rows`, it accepts statements without a result."""
    with connection.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.fetchall() if cursor.description else []


class Engine(ABC):
    """A full-text index in the table `name`."""

    def __init__(self, name: str) -> None:
        self._name = name

    @abstractmethod
    def create(self) -> None: ...

    @abstractmethod
    def add(self, number: int, terms: Terms) -> None: ...

    @abstractmethod
    def remove(self, number: int, terms: Terms) -> None:
        """Remove a document. `terms` must be exactly those that it was added with."""

    @abstractmethod
    def find(self, match: Match, limit: int) -> list[int]:
        """Return the numbers of the matches, the highest first."""

    @abstractmethod
    def candidates(self, match: Match, limit: int) -> list[tuple[int, bool]]:
        """Return the highest numbers that have the terms of `match.phrases` in any order, and whether each is a match."""

    @abstractmethod
    @contextmanager
    def writing(self) -> Iterator[None]:
        """Open a transaction that excludes all other writers of this index."""

    @contextmanager
    def writing_rows(self) -> Iterator[None]:
        """Open a transaction that excludes `writing`, but not other `writing_rows`. The caller locks the rows that it changes."""
        with self.writing():
            yield

    @abstractmethod
    @contextmanager
    def claimed(self) -> Iterator[bool]:
        """Try to lock the index's name until the block or the process ends, and yield whether that succeeded."""

    @abstractmethod
    def forget_removed(self) -> None:
        """Erase the terms of removed documents, which may linger in the index. `manage.py purge` clears the files afterwards."""

    @abstractmethod
    def shrink(self) -> None:
        """Empty the index in short transactions, so that dropping its table does not block writers for long."""


class Fts5(Engine):
    """A contentless FTS5 table (https://www.sqlite.org/fts5.html). The texts themselves are in the table of `entries`."""

    def create(self) -> None:
        tokenize = f"ascii tokenchars '{SYMBOLS}{RESERVED}'"
        run(f"""CREATE VIRTUAL TABLE {self._name} USING fts5(terms, content='', columnsize=0, tokenize="{tokenize}")""")

    def add(self, number: int, terms: Terms) -> None:
        run(f"INSERT INTO {self._name} (rowid, terms) VALUES (%s, %s)", [number, " ".join(terms)])  # noqa: S608 - fixed names

    def remove(self, number: int, terms: Terms) -> None:
        run(f"INSERT INTO {self._name} ({self._name}, rowid, terms) VALUES ('delete', %s, %s)", [number, " ".join(terms)])  # noqa: S608 - fixed names

    def find(self, match: Match, limit: int) -> list[int]:
        query = f"({self._all(match.phrases)}) NOT ({self._all(match.without)})" if match.without else self._all(match.phrases)
        statement = f"SELECT rowid FROM {self._name} WHERE {self._name} MATCH %s AND rowid BETWEEN %s AND %s"  # noqa: S608 - fixed names
        return [number for (number,) in run(f"{statement} ORDER BY 1 DESC LIMIT {limit:d}", [query, match.lowest, match.highest])]

    def candidates(self, match: Match, limit: int) -> list[tuple[int, bool]]:
        """Query the candidates, and then query the phrases with a budget of SQLite steps (calls of its progress handler).

        FTS5 checks a bound on the rowid only at a match, so without a budget it would search the whole index for a phrase that
        never matches. A NEAR group reads the same index pages whether its terms form phrases or not. So once the second query has
        taken more steps than the first, it has passed the last candidate, and can be interrupted.
        """
        numbers, steps = self._near(replace(match, phrases=[[term] for terms in match.phrases for term in terms]), limit)
        if not numbers:
            return []
        match = replace(match, lowest=numbers[-1])
        matches = set(self._near(match, NO_LIMIT, STEPS_FACTOR * steps + STEPS_SPARE)[0])
        if matches and match.without:  # Drop the matches that also have all the excluded phrases.
            unwanted = Match([*match.phrases, *match.without], (), min(matches), max(matches))
            matches -= {number for number, is_match in self.candidates(unwanted, limit) if is_match}
        return [(number, number in matches) for number in numbers]

    def _near(self, match: Match, limit: int, steps_max: float = float("inf")) -> tuple[list[int], int]:
        """Return the highest numbers with `match.phrases` that SQLite finds within `steps_max`, and the steps that it took."""
        numbers: list[int] = []
        steps = itertools.count()
        phrases = " ".join(f'"{" ".join(terms)}"' for terms in match.phrases)
        rows = f"SELECT keep(rowid) AS kept FROM {self._name} WHERE {self._name} MATCH counted(%s) AND rowid BETWEEN %s AND %s"  # noqa: S608 - fixed names
        statement = f"SELECT count(kept) FROM ({rows} ORDER BY rowid DESC LIMIT {limit:d})"  # noqa: S608 - fixed names

        def start_counting(query: str) -> str:
            # The statement calls this first. A handler set that late counts only FTS5's nested statements, which read pages.
            connection.connection.set_progress_handler(lambda: next(steps) > steps_max, 1)
            return query

        connection.ensure_connection()
        connection.connection.create_function("counted", 1, start_counting)
        # A function collects the rows, because an interrupted statement returns none.
        connection.connection.create_function("keep", 1, numbers.append)
        try:
            run(statement, [f"NEAR({phrases}, {ANYWHERE})", match.lowest, match.highest])
        except OperationalError:
            if next(steps) <= steps_max:  # A real error, and not the handler's interruption.
                raise
        finally:
            connection.connection.set_progress_handler(None, 0)
        return numbers, next(steps)

    @staticmethod
    def _all(phrases: Sequence[Terms]) -> str:
        """Build an FTS5 query for all phrases. Quoting is safe: no term has a quote, and quotes disable the operators."""
        return " AND ".join(f'"{" ".join(terms)}"' for terms in phrases)

    @contextmanager
    def writing(self) -> Iterator[None]:
        with write_lock(), transaction.atomic():
            yield

    @contextmanager
    def claimed(self) -> Iterator[bool]:
        with Path(f"{connection.settings_dict['NAME']}-{self._name}").open("w") as file:
            is_acquired = False
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                is_acquired = True
            yield is_acquired

    def forget_removed(self) -> None:
        """Merge all segments, because FTS5 keeps removed terms until then. A negative page count starts such a full merge."""
        pages = -STEP_PAGES
        while self._merge(pages):
            pages = STEP_PAGES

    def _merge(self, pages: int) -> bool:
        """Run one step of the merge, and return whether there was anything to do."""
        with self.writing():
            ((changes_before,),) = run("SELECT total_changes()")
            run(f"INSERT INTO {self._name} ({self._name}, rank) VALUES ('merge', %s)", [pages])  # noqa: S608 - fixed names
            return bool(run("SELECT total_changes()")[0][0] - changes_before >= 2)  # In FTS5, fewer changes mean no work.

    def shrink(self) -> None:
        """Delete the data in batches, because each freed page is overwritten. Rows up to 10 are metadata that DROP needs."""
        batch = f"SELECT id FROM {self._name}_data WHERE id > 10 LIMIT {STEP_PAGES}"  # noqa: S608 - fixed names
        while run(batch):
            with self.writing():
                run(f"DELETE FROM {self._name}_data WHERE id IN ({batch})")  # noqa: S608 - fixed names


class Gin(Engine):
    """A table with a GIN index on a tsvector (https://www.postgresql.org/docs/current/textsearch.html).

    A tsvector keeps at most 256 positions of a term, and none above 16,383. So the index finds what has the terms, and
    their order is checked in a copy of them.

    GIN returns its matches all at once and in no order. To avoid fetching all of them, it also indexes the time buckets of each
    row, and a search goes back in time through ever wider windows until it has enough.
    """

    def create(self) -> None:
        run(f"CREATE TABLE {self._name} (number bigint PRIMARY KEY, lexemes tsvector NOT NULL, terms text NOT NULL)")
        run(f"CREATE INDEX ON {self._name} USING gin (lexemes, {_BUCKETS}) WITH (gin_pending_list_limit = {PENDING_LIST_KB})")

    def add(self, number: int, terms: Terms) -> None:
        lexemes, line = "array_to_tsvector(string_to_array(%s, ' '))", " ".join(terms)
        run(f"INSERT INTO {self._name} VALUES (%s, {lexemes}, %s)", [number, line, f" {line} "])  # noqa: S608 - fixed names

    def remove(self, number: int, terms: Terms) -> None:
        run(f"DELETE FROM {self._name} WHERE number = %s", [number])  # noqa: S608 - fixed names

    def _condition(self, match: Match) -> tuple[str, list[str]]:
        condition, values = self._all(match.phrases)
        if match.without:
            unwanted, unwanted_values = self._all(match.without)
            condition, values = f"{condition} AND NOT ({unwanted})", values + unwanted_values
        return condition, values

    def find(self, match: Match, limit: int) -> list[int]:
        return [number for number, _ in self._newest(match, limit, self._condition(match), ("TRUE", []))]

    def candidates(self, match: Match, limit: int) -> list[tuple[int, bool]]:
        has_terms = self._all([[term] for terms in match.phrases for term in terms])
        return self._newest(match, limit, has_terms, self._condition(match))

    def _newest(self, match: Match, limit: int, where: Condition, check: Condition) -> list[tuple[int, bool]]:
        """Return the highest numbers in the range of `match` that satisfy `where`, each with the value of `check`."""
        rows = f"SELECT * FROM {self._name} WHERE number BETWEEN {match.lowest:d} AND {match.highest:d}"  # noqa: S608 - a fixed table
        sample = f"({rows} ORDER BY number DESC LIMIT {SAMPLE_ROWS}) AS sample"
        bounds = f"SELECT (SELECT min(number) FROM ({rows}) AS texts), min(number), max(number) FROM {sample}"  # noqa: S608 - only numbers
        ((oldest, low, newest),) = run(bounds)  # The first window, from `low` to `newest`, has the newest SAMPLE_ROWS rows.
        (where_sql, where_values), (check_sql, check_values) = where, check
        values = check_values + where_values
        results: list[tuple[int, bool]] = []
        if newest is None:
            return results
        # OFFSET 0 is an optimization fence that fixes which index is used. The planner assumes that terms occur
        # independently, which is false for a phrase or a Korean word, and after a wrong estimate it would read the whole table.
        window = f"(SELECT * FROM {self._name} WHERE number BETWEEN {low} AND {newest} OFFSET 0) AS texts WHERE TRUE"  # noqa: S608 - only numbers
        while True:
            matches = f"SELECT number, terms, lexemes FROM {window} AND {where_sql} OFFSET 0"  # noqa: S608 - values are parameters
            highest = f"SELECT * FROM ({matches}) AS matches ORDER BY number DESC LIMIT {limit - len(results):d}"  # noqa: S608 - as above
            results += run(f"SELECT number, {check_sql} FROM ({highest}) AS highest ORDER BY number DESC", values)  # noqa: S608 - as above
            if len(results) == limit or low <= oldest:
                return results
            # Widen the searched range by at least half, so that at the rate of matches so far it has 25 % more than `limit`.
            growth = min(WINDOW_GROWTH_MAX, max(1.5, 1.25 * limit / (len(results) + 1)))
            low, high = max(oldest, newest - int((newest - low + 1) * growth)), low - 1
            window = f"{self._name} WHERE {self._between(low, high)}"

    @staticmethod
    def _between(low: int, high: int) -> str:
        """Return a condition for a range of numbers that GIN can use. `+ 0` keeps the planner off the primary key."""
        exact = f"number + 0 BETWEEN {low} AND {high}"
        for shift in BUCKET_SHIFTS:
            buckets = range(low >> shift, (high >> shift) + 1)
            if len(buckets) <= BUCKETS_MAX:
                return f"{exact} AND {_BUCKETS} && ARRAY{[bucket * 100 + shift for bucket in buckets]}::bigint[]"
        return exact

    @staticmethod
    def _all(phrases: Sequence[Terms]) -> tuple[str, list[str]]:
        """Build a condition for all phrases. Quoting is safe, because no term has an apostrophe or a backslash."""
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
        ((is_acquired,),) = run("SELECT pg_try_advisory_lock(%s)", key)
        try:
            yield is_acquired
        finally:
            # Closing the connection has already released the lock.
            if is_acquired and connection.connection is not None:
                run("SELECT pg_advisory_unlock(%s)", key)

    def forget_removed(self) -> None:
        """Do nothing, because `manage.py purge` runs VACUUM FULL, which rebuilds the index."""

    def shrink(self) -> None:
        """Do nothing, because dropping a table does not block other writers on PostgreSQL."""


def engine(name: str) -> Engine:
    return Gin(name) if connection.vendor == "postgresql" else Fts5(name)
