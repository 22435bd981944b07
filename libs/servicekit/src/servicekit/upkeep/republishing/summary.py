"""Summarizes the Kafka log for a republish: for each part of each database row, its newest version and a digest of its value.

A republish sends a database's state to Kafka again, and compares it with this summary. A part is what one event describes, such
as an article's content or its like count. An unnamed temporary SQLite file keeps memory constant, and needs no cleanup.
"""

import json
import sqlite3
from collections.abc import Sequence

from servicekit.envelope import Envelope
from servicekit.upkeep.republishing.tables import CONFLICT, Logged, LoggedPart, Table

# Events with larger numbers are ignored: no service's columns can hold them, so no service has published them.
NUMBER_MAX = 2**63 - 2
# `tbl` is an index into the `Summary`'s tables, and `id` a row's id. `keep` is JSON with the fields that are needed to publish
# the row's deletion. `unapplied` lists the rows with an event that a consumer may have missed.
_SCHEMA = """
    CREATE TABLE newest (tbl, id, part, version, digest, keep, PRIMARY KEY (tbl, id, part)) WITHOUT ROWID;
    CREATE TABLE unapplied (tbl, id, PRIMARY KEY (tbl, id)) WITHOUT ROWID;
"""
# A higher version wins. Two different values with the same version give the digest CONFLICT, which equals no real one.
_UPSERT_NEWEST = f"""
    INSERT INTO newest VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (tbl, id, part) DO UPDATE SET
        digest = CASE WHEN excluded.version > version OR excluded.digest = digest THEN excluded.digest ELSE '{CONFLICT}' END,
        version = excluded.version, keep = excluded.keep
    WHERE excluded.version >= version
"""  # noqa: S608 - CONFLICT is a constant
_READ = "SELECT id, part, version, digest, keep FROM newest WHERE tbl = ? AND id BETWEEN ? AND ?"


class Summary:
    """The newest version of each part of each row in the log, in a temporary SQLite file. A full disk raises sqlite3.Error."""

    def __init__(self, tables: Sequence[Table]) -> None:
        self._tables = tables
        self._database = sqlite3.connect("")  # the empty name creates a temporary file
        self._database.executescript(_SCHEMA)

    def close(self) -> None:
        self._database.close()

    def __contains__(self, event_type: object) -> bool:
        """Return whether events of this type describe one of the tables."""
        return any(event_type in table.types for table in self._tables)

    def take(self, event: Envelope, *, is_applied: bool = True) -> None:
        """Add an event of the log. `is_applied` is false if a consumer may have missed it."""
        version = event.aggregateversion or 0
        for table_index, table in enumerate(self._tables):
            if event.type not in table.types:
                continue
            fact = table.fact(event.type, event.data)  # which part of which row the event describes, and its value
            if max(fact.row_id, version) > NUMBER_MAX:
                continue
            key = (table_index, fact.row_id, fact.part)
            self._database.execute(_UPSERT_NEWEST, (*key, version, fact.digest, json.dumps(fact.keep)))
            if not is_applied:
                self._database.execute("INSERT OR IGNORE INTO unapplied VALUES (?, ?)", (table_index, fact.row_id))

    def ids(self, table: Table, after: int, limit: int) -> list[int]:
        """Return up to `limit` row ids above `after` that occur in the log, in ascending order."""
        query = "SELECT DISTINCT id FROM newest WHERE tbl = ? AND id > ? ORDER BY id LIMIT ?"
        return [row_id for (row_id,) in self._database.execute(query, (self._tables.index(table), after, limit))]

    def logged(self, table: Table, ids: Sequence[int]) -> dict[int, Logged]:
        """Return what the log has for each id. `ids` must be sorted, and include every id of the log within their range."""
        parts: dict[int, dict[str, LoggedPart]] = {row_id: {} for row_id in ids}
        span = (self._tables.index(table), ids[0], ids[-1])
        unapplied = {
            row_id for (row_id,) in self._database.execute("SELECT id FROM unapplied WHERE tbl = ? AND id BETWEEN ? AND ?", span)
        }
        for row_id, part, version, digest, keep in self._database.execute(_READ, span):
            parts[row_id][part] = LoggedPart(version, digest, json.loads(keep))
        return {row_id: Logged(table, row_parts, is_applied=row_id not in unapplied) for row_id, row_parts in parts.items()}
