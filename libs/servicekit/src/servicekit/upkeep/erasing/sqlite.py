"""Erases what an SQLite database still has of deleted rows, while others write: the write-ahead log, and gaps in pages.

`PRAGMA secure_delete` misses the copies that rebalancing leaves in the unused middle of pages: about one deleted row in a
thousand stays readable. VACUUM removes those, but blocks all writers while it copies the database. So the gaps are zeroed in
place, a few megabytes at a time, as SQLite's scrub.c does in a copy (https://www.sqlite.org/fileformat2.html#b_tree_pages).

Invariants: the file is written only under SQLite's write lock and with an empty log, so it has the newest pages and nobody else
writes it. Only unused bytes are changed, so readers and a crash at any moment see the same database.
"""

import os
import sqlite3
import struct
from collections.abc import Callable
from contextlib import closing
from functools import cache, partial
from pathlib import Path

from tinykraft_wire.macos import full_fsync

from servicekit.db.sqlite import checkpoints
from servicekit.db.sqlite_lock import write_lock
from servicekit.upkeep.erasing import holders
from servicekit.upkeep.erasing.waiting import READERS, READERS_SECONDS, NotErased, wait_until

BATCH_PAGES = 1000
HEADER_BYTES = {2: 12, 5: 12, 10: 8, 13: 8}  # The first byte of a b-tree page -> the size of its header.
# Overflow and freelist pages begin with a page number. Below this limit its first byte is 0 or 1, unlike that of a b-tree page.
PAGES_MAX = 1 << 25


def scrub(path: Path, progress: Callable[[int, int], None] = lambda done, total: None) -> None:
    """Zero the unused bytes of all pages, calling `progress` with page counts. Raises NotErased if it cannot finish."""
    descriptor = _descriptor(path, path.stat().st_ino)
    with closing(checkpoints.connect(path)) as database:
        # With auto_vacuum there are pointer maps, which look like b-tree pages and would be damaged.
        if _pragma(database, "journal_mode") != "wal" or _pragma(database, "auto_vacuum") != "0":
            raise NotErased(f"{path} needs journal_mode=WAL and auto_vacuum=NONE")
        first_page = 1  # counted from 0; page 0 is skipped, since it has the schema and begins with the file header
        while first_page < (count := int(_pragma(database, "page_count"))):
            progress(first_page, count)
            _wait_for_batch(partial(_scrub_batch, database, path, descriptor, first_page), path)
            first_page += BATCH_PAGES


@cache
def _descriptor(path: Path, inode: int) -> int:
    """Open a file for good. Closing any descriptor of it would drop the POSIX locks of this process's other connections."""
    return os.open(path, os.O_RDWR)


def _wait_for_batch(scrub_batch: Callable[[], bool], path: Path) -> None:
    try:
        wait_until(scrub_batch, READERS_SECONDS, READERS)
    except NotErased as error:
        readers = "".join(f", held by process {pid}" for pid in holders.sqlite_readers(path))
        raise NotErased(f"deleted rows are still in {path}{readers}: {error}") from error


def _pragma(database: sqlite3.Connection, name: str) -> str:
    return str(database.execute(f"PRAGMA {name}").fetchone()[0])


def _scrub_batch(database: sqlite3.Connection, path: Path, descriptor: int, first: int) -> bool:
    """Scrub up to BATCH_PAGES pages from the page `first` on. Return False if a reader or a writer prevents it."""
    try:
        with write_lock(), database:
            checkpoints.checkpoint(database, path, "TRUNCATE")
            database.execute("BEGIN IMMEDIATE")
            if checkpoints.wal_of(path).stat().st_size:  # the checkpoint has not emptied the log
                return False
            size, count = int(_pragma(database, "page_size")), int(_pragma(database, "page_count"))
            if count >= PAGES_MAX:
                raise NotErased(f"{path} has {count} pages, and at most {PAGES_MAX} can be purged")
            for number in range(first, min(first + BATCH_PAGES, count)):
                _zero_gap(descriptor, number * size, size)
            full_fsync(descriptor)
            # This commit changes nothing, but makes other connections drop their cached pages, which still have the old bytes.
            checkpoints.rewrite_first_page(database)
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode & 0xFF != sqlite3.SQLITE_BUSY:  # the low byte is the primary result code
            raise
        return False
    return True


def _zero_gap(descriptor: int, position: int, size: int) -> None:
    """Zero the unused space between a b-tree page's cell pointers and its first cell."""
    page = os.pread(descriptor, size, position)
    if not page or page[0] not in HEADER_BYTES:
        return
    cell_count, content_start = struct.unpack_from(">HH", page, 3)  # two big-endian numbers at byte 3 of the header
    gap_start = HEADER_BYTES[page[0]] + 2 * cell_count  # each cell has a pointer of two bytes
    gap = page[gap_start : content_start or 65_536]  # the file format stores 65,536 as 0
    if gap.count(0) != len(gap):
        os.pwrite(descriptor, bytes(len(gap)), position + gap_start)
