"""Tests `scrub`, which zeroes the remains of deleted rows in an SQLite file without changing the database's contents.

Each text repeats its own number as `<00042>`, so `in_files` can tell which texts still have bytes on disk. Even with
secure_delete, SQLite leaves copies of moved rows in the unused parts of its pages.
"""

import random
import re
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from servicekit.upkeep.erasing import sqlite
from servicekit.upkeep.erasing.waiting import NotErased

ROWS = 3000
# A concurrent writer, which updates the remaining rows until its standard input is closed.
WRITER = """
import select, sqlite3, sys
database = sqlite3.connect(sys.argv[1], timeout=10, isolation_level=None)
database.executescript("PRAGMA secure_delete=ON; PRAGMA synchronous=OFF")
database.execute("SELECT sum(length(text)) FROM post").fetchall()
print("ready", flush=True)
while True:
    is_last = select.select([sys.stdin], [], [], 0.02)[0]
    database.execute("UPDATE post SET views = views + 1")
    if is_last:
        break
print(database.execute("SELECT min(views) FROM post").fetchone()[0])
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "db.sqlite3"


@pytest.fixture
def gone(path: Path) -> set[int]:
    """The numbers of the texts that were deleted or edited away, in a database with secure_delete."""
    chance = random.Random(2)
    with closing(sqlite3.connect(path)) as database, database:
        database.executescript("PRAGMA journal_mode=WAL; PRAGMA secure_delete=ON")
        database.execute("CREATE TABLE post (id bigint PRIMARY KEY, views integer DEFAULT 2, text text)")
        for number in range(ROWS):
            # Every 500th text needs overflow pages.
            text = f"<{number:05}>" * (chance.randint(10, 300) // 7 if number % 500 else 3000)
            database.execute("INSERT INTO post (id, text) VALUES (?, ?)", (number, text))
        numbers = chance.sample(range(ROWS), ROWS * 4 // 5)
        for number in numbers:
            if number % 2:
                database.execute("DELETE FROM post WHERE id = ?", (number,))
            else:
                database.execute("UPDATE post SET text = ? WHERE id = ?", ("y" * chance.randint(10, 900), number))
    return set(numbers)


@pytest.fixture
def reader(path: Path, gone: set[int]) -> Iterator["subprocess.Popen[str]"]:
    """Another process that keeps an outdated read snapshot open until its standard input is closed."""
    code = "import sqlite3, sys; first, second = (sqlite3.connect(sys.argv[1], isolation_level=None) for _ in range(2)); "
    code += "first.execute('BEGIN'); first.execute('SELECT 1 FROM post').fetchone(); second.execute('PRAGMA user_version = 7'); "
    with started(code + "print('ready', flush=True); sys.stdin.read()", path) as process:
        yield process


def started(code: str, path: Path) -> "subprocess.Popen[str]":
    """Start a Python program on the database, and wait until it prints "ready"."""
    process = subprocess.Popen([sys.executable, "-c", code, str(path)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert process.stdout is not None and process.stdout.readline() == "ready\n"
    return process


def in_files(path: Path) -> set[int]:
    return {int(number) for file in path.parent.iterdir() for number in re.findall(rb"<(\d{5})>", file.read_bytes())}


def texts(path: Path) -> list[tuple[int, str]]:
    with closing(sqlite3.connect(path)) as database:
        assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return database.execute("SELECT id, text FROM post ORDER BY id").fetchall()


@pytest.mark.ci
def test_scrub_erases_leftover_texts_while_another_process_writes(
    path: Path, gone: set[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sqlite, "BATCH_PAGES", 50)
    before = texts(path)
    assert in_files(path) & gone
    with started(WRITER, path) as writer:
        sqlite.scrub(path)
        assert int(writer.communicate("")[0]) > 2  # `views` starts at 2, so the writer has made progress.
    assert in_files(path) == set(range(ROWS)) - gone
    assert texts(path) == before


def test_a_long_reader_is_waited_for_and_named(
    path: Path, gone: set[int], reader: "subprocess.Popen[str]", monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(sqlite, "READERS_SECONDS", 0.0)
        holder = f"held by process {reader.pid}" if sys.platform == "linux" else ""  # Only Linux lists the locks.
        with pytest.raises(NotErased, match=f"{holder}: .*has been reading the database"):
            sqlite.scrub(path)
    reader.communicate("")
    sqlite.scrub(path)
    assert not in_files(path) & gone


@pytest.mark.parametrize("settings", ["PRAGMA auto_vacuum=FULL; PRAGMA journal_mode=WAL", "PRAGMA journal_mode=DELETE"])
@pytest.mark.ci
def test_database_without_wal_or_with_auto_vacuum_is_rejected(path: Path, settings: str) -> None:
    with closing(sqlite3.connect(path)) as database:
        database.executescript(f"{settings}; CREATE TABLE post (text)")
    with pytest.raises(NotErased, match="needs journal_mode=WAL and auto_vacuum=NONE"):
        sqlite.scrub(path)


def test_other_connections_of_the_process_keep_their_locks(path: Path, gone: set[int]) -> None:
    """Without its lock on the file, a worker would not stop another process from deleting the write-ahead log under it."""
    take_over = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0).execute('PRAGMA journal_mode=DELETE')"
    with closing(sqlite3.connect(path)) as other:
        other.execute("SELECT count(*) FROM post").fetchall()
        sqlite.scrub(path)
        done = subprocess.run([sys.executable, "-c", take_over, path], capture_output=True, text=True, check=False)
    assert "database is locked" in done.stderr
