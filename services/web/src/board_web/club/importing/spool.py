"""The temporary SQLite database of one import, so that an archive of any size can be sorted into threads in little memory.

It has the archive's messages, a working copy of the `Entry` table, and the imported texts that the board has now. An import
makes all its decisions here, which is why a dry run can make the same ones without writing to the board.
"""

import pickle
import sqlite3
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from servicekit.ids import first_imported_id
from servicekit.upkeep.importing import StoredText

from board_web.club.importing.message import File, Message
from board_web.club.importing.models import Entry

_ENTRY_COLUMNS = [field.attname for field in Entry._meta.concrete_fields]
_SCHEMA = f"""
    PRAGMA journal_mode = OFF;
    CREATE TABLE message (key PRIMARY KEY, data, files);
    CREATE TABLE address (address PRIMARY KEY);
    CREATE TABLE unplaced (key PRIMARY KEY, reference, time);
    CREATE INDEX unplaced_reference ON unplaced (reference);
    CREATE INDEX unplaced_time ON unplaced (time);
    CREATE TABLE placement (data);
    CREATE TABLE stored (id PRIMARY KEY, above_id, data);
    CREATE INDEX stored_above ON stored (above_id);
    CREATE TABLE entry ({", ".join(_ENTRY_COLUMNS)}, PRIMARY KEY (key), UNIQUE (text_id));
    CREATE INDEX entry_reference ON entry (reference);
    CREATE INDEX entry_topic ON entry (topic, text_id);
    CREATE INDEX entry_replaced ON entry (replaced_id);
"""


@dataclass(frozen=True)
class Spooled:
    """A message without its files. `key` and `reference` are those of its `Entry`, and `source` names its file and line."""

    key: str
    reference: str
    source: str
    message: Message
    file_count: int


@dataclass(frozen=True)
class Placement:
    """Where a message goes on the board."""

    entry: Entry
    parent_id: int | None  # The comment that it answers.
    title: str  # A comment has one only if it changes the subject.


class Spool:
    def __init__(self, path: Path | None = None) -> None:
        """Without a path, SQLite uses a file in the system's temporary directory."""
        self._path = path
        if path is not None:
            path.unlink(missing_ok=True)  # A killed import leaves its file behind.
        self._database = sqlite3.connect(path or "")
        self._database.executescript(_SCHEMA)

    def close(self) -> None:
        self._database.close()
        if self._path is not None:
            self._path.unlink(missing_ok=True)

    # The archive's messages.

    def add(self, spooled: Spooled, *, needs_placing: bool) -> None:
        message = spooled.message
        without_files = replace(spooled, message=replace(message, files=[]))
        files = message.files if needs_placing else []
        self._run("INSERT INTO message VALUES (?, ?, ?)", spooled.key, pickle.dumps(without_files), pickle.dumps(files))
        self._run("INSERT OR IGNORE INTO address VALUES (?)", ascii(message.address))  # SQLite refuses lone surrogates.
        if needs_placing:
            self._run("INSERT INTO unplaced VALUES (?, ?, ?)", spooled.key, spooled.reference, message.time.timestamp())

    def message(self, key: str) -> Spooled | None:
        return next(self._objects("SELECT data FROM message WHERE key = ?", key), None)

    def files(self, key: str) -> list[File]:
        return list(next(self._objects("SELECT files FROM message WHERE key = ?", key)))

    def has_address(self, address: str) -> bool:
        return self._exists("SELECT 1 FROM address WHERE address = ?", ascii(address))

    def unplaced(self) -> Iterator[Spooled]:
        return self._objects("SELECT data FROM unplaced JOIN message USING (key) ORDER BY time, unplaced.rowid")

    def take_unplaced(self, reference: str | None = None) -> Spooled | None:
        """Remove and return the oldest message that has no place yet, or the oldest with this reference."""
        if reference is None:
            rows = self._run("SELECT key FROM unplaced ORDER BY time, rowid LIMIT 1")
        else:
            rows = self._run("SELECT key FROM unplaced WHERE reference = ? ORDER BY time, rowid LIMIT 1", reference)
        row = rows.fetchone()
        if row is None:
            return None
        self._run("DELETE FROM unplaced WHERE key = ?", row[0])
        return self.message(row[0])

    def add_placement(self, placement: Placement) -> None:
        self._run("INSERT INTO placement VALUES (?)", pickle.dumps(placement))

    def placements(self, start: int) -> Iterator[Placement]:
        return self._objects("SELECT data FROM placement ORDER BY rowid LIMIT -1 OFFSET ?", start)

    # The working copy of the entries.

    def save_entry(self, entry: Entry) -> None:
        values = [getattr(entry, column) for column in _ENTRY_COLUMNS]
        placeholders = ", ".join("?" * len(values))
        self._run(f"INSERT OR REPLACE INTO entry VALUES ({placeholders})", *values)  # noqa: S608 - only question marks

    def entry(self, key: str) -> Entry | None:
        return next(self._entries("SELECT * FROM entry WHERE key = ?", key), None)

    def entry_of_text(self, text_id: int) -> Entry | None:
        """Return the entry that has this id, or had it before its text was moved."""
        return next(self._entries("SELECT * FROM entry WHERE text_id = ? OR replaced_id = ?", text_id, text_id), None)

    def entries_with_reference(self, reference: str) -> Iterator[Entry]:
        """Yield the entries of the placed messages with this id, the latest first."""
        query = "SELECT * FROM entry WHERE reference = ? AND key NOT IN (SELECT key FROM unplaced) ORDER BY rowid DESC"
        return self._entries(query, reference)

    def entries_with_topic(self, topic: str, first_id: int, last_id: int) -> Iterator[Entry]:
        """Yield the entries of the placed messages with this subject in a range of ids, the latest first."""
        query = """SELECT * FROM entry WHERE topic = ? AND text_id BETWEEN ? AND ?
            AND key NOT IN (SELECT key FROM unplaced) ORDER BY text_id DESC"""
        return self._entries(query, topic, first_id, last_id)

    def unmatched_entries(self, time: datetime) -> list[Entry]:
        """Return the entries of this second whose keys no message of the archive has, the oldest first."""
        query = "SELECT * FROM entry WHERE text_id >= ? AND text_id < ? AND key NOT IN (SELECT key FROM message) ORDER BY text_id"
        return list(self._entries(query, first_imported_id(time), first_imported_id(time + timedelta(seconds=1))))

    # The texts on the board.

    def add_stored(self, texts: Iterable[StoredText]) -> None:
        for text in texts:
            self._run("INSERT INTO stored VALUES (?, ?, ?)", text.id, text.above_id, pickle.dumps(text))

    def stored(self, text_id: int | None) -> StoredText | None:
        return next(self._objects("SELECT data FROM stored WHERE id = ?", text_id), None)

    def stored_replies(self, text_id: int) -> Iterator[StoredText]:
        return self._objects("SELECT data FROM stored WHERE above_id = ?", text_id)

    def _run(self, sql: str, *parameters: object) -> sqlite3.Cursor:
        return self._database.execute(sql, parameters)

    def _exists(self, query: str, *parameters: object) -> bool:
        return self._run(query, *parameters).fetchone() is not None

    def _objects(self, query: str, *parameters: object) -> Iterator[Any]:
        for (data,) in self._run(query, *parameters):
            yield pickle.loads(data)

    def _entries(self, query: str, *parameters: object) -> Iterator[Entry]:
        for row in self._run(query, *parameters):
            yield Entry(*row)
