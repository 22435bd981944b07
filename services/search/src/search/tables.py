"""Creates, renames and drops the tables of the search index: its entries, their terms, and its Kafka offsets.

One set of these tables is a generation. Readers and the consumer always use LIVE. A rebuild fills NEXT, and renames it.
The replaced generation is FORMER until it is dropped. An entry is the copy of an article or comment, and its `place` is its
number in the full-text index of terms. A position row has the offsets of one partition (`number`), and when it last had no lag.
Its `doubt` is not empty while the log may lack events (see `doubts`).
"""

from dataclasses import dataclass

from board_events.fields import COMMENT_TEXTS, OPTIONAL_COMMENT_TEXTS, OPTIONAL_POST_TEXTS, POST_TEXTS
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, PARTITIONS
from django.db import connection

from search.engines import STEP_PAGES, Engine, engine, run

TOPICS = [ARTICLE_TOPIC, COMMENT_TOPIC]  # Those of the group in consumers.py. The index stores a position in each.
# The shape is the version of the index's format. Increase the 5 when you change the tables or the tokenization; a new optional
# text field increases SHAPE automatically. The worker empties an index of an older shape and reads the Kafka log again.
SHAPE = 5 + len(OPTIONAL_POST_TEXTS) + len(OPTIONAL_COMMENT_TEXTS)
# An index whose position table has no column `shape` has this one. Migration 0001 creates such an index.
OLDEST_SHAPE = 1
TEXTS = tuple(dict.fromkeys(POST_TEXTS + COMMENT_TEXTS))  # The columns with what people wrote. Articles and comments share them.
# Constraints are unnamed, because a name would survive a rename and collide in the next rebuild. The long text columns come last,
# so that reading the other columns does not load them.
_ENTRY = f"""
    article_id bigint NOT NULL, comment_id bigint NOT NULL, version bigint NOT NULL, is_deleted boolean NOT NULL,
    is_emptied boolean NOT NULL DEFAULT FALSE, place bigint UNIQUE, board_id bigint, writer_id bigint, created_at text,
    {", ".join(f"{name} text" for name in TEXTS)}, poll_text text, PRIMARY KEY (article_id, comment_id)
"""
_POSITION = """
    topic text NOT NULL, number integer NOT NULL, topic_id text NOT NULL DEFAULT '',
    first_offset bigint NOT NULL DEFAULT 0, next_offset bigint NOT NULL DEFAULT 0, end_offset bigint NOT NULL DEFAULT 0,
    current_ms bigint, last_record text NOT NULL DEFAULT '', doubt text NOT NULL DEFAULT '',
    shape integer NOT NULL DEFAULT {shape}, PRIMARY KEY (topic, number)
"""


@dataclass(frozen=True)
class Generation:
    """One copy of the index. Its three tables have `name` as their prefix."""

    name: str

    @property
    def entries(self) -> str:
        return f"{self.name}_entry"

    @property
    def positions(self) -> str:
        return f"{self.name}_position"

    @property
    def _terms(self) -> str:
        return f"{self.name}_terms"

    @property
    def engine(self) -> Engine:  # The full-text index: FTS5 on SQLite, or GIN on PostgreSQL.
        return engine(self._terms)

    @property
    def _tables(self) -> tuple[str, str, str]:
        return self.positions, self.entries, self._terms

    def create(self) -> None:
        """Create empty tables, with all offsets at 0. Call this in a transaction, like `drop` and `rename`."""
        run(f"CREATE TABLE {self.entries} ({_ENTRY})")
        run(f"CREATE TABLE {self.positions} ({_POSITION.format(shape=SHAPE)})")
        self.engine.create()
        for topic in TOPICS:
            for number in range(PARTITIONS):
                run(f"INSERT INTO {self.positions} (topic, number) VALUES (%s, %s)", [topic, number])  # noqa: S608 - fixed names

    def drop(self) -> None:
        for table in self._tables:
            run(f"DROP TABLE IF EXISTS {table}")

    def rename(self, to: "Generation") -> None:
        for table, new_name in zip(self._tables, to._tables, strict=True):
            run(f"ALTER TABLE {table} RENAME TO {new_name}")

    def remove(self) -> None:
        """Drop an unused generation, if it exists, in short transactions that do not block the consumer."""
        if self.entries not in connection.introspection.table_names():
            return
        batch = f"SELECT article_id, comment_id FROM {self.entries} LIMIT {STEP_PAGES}"  # noqa: S608 - fixed names
        while connection.vendor == "sqlite" and run(batch):  # Only on SQLite would dropping a full table block other writers.
            with self.engine.writing():  # Opens a write transaction.
                run(f"DELETE FROM {self.entries} WHERE (article_id, comment_id) IN ({batch})")  # noqa: S608 - fixed names
        self.engine.shrink()  # Empties the table of terms in batches too.
        with self.engine.writing():
            self.drop()


LIVE, NEXT, FORMER = Generation("live"), Generation("next"), Generation("former")
