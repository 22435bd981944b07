"""Writes an export's ZIP file as a stream. docs/export.md describes its contents."""

import io
import json
import shutil
import stat
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from typing import IO
from zipfile import ZIP_DEFLATED, ZIP_STORED, ZipFile, ZipInfo

from django.core.files.storage import default_storage

from board_web.club.exporting import people
from board_web.club.exporting.files import BoardFiles
from board_web.club.exporting.lines import BoardLines
from board_web.club.exporting.spool import Board, Spool

FILE_MODE = stat.S_IFREG | 0o600  # `unzip` gives it to the files that it unpacks.
NAMES_SHOWN = 20


@dataclass
class BoardSummary:
    slug: str
    readers: str
    posts: int = 0
    comments: int = 0
    files: int = 0


@dataclass
class Summary:
    boards: list[BoardSummary] = field(default_factory=list)
    members: int = 0
    hidden: int = 0
    lost_files: int = 0


class Exporter:
    def __init__(self, spool: Spool, archive: ZipFile, warn: Callable[[str], None], report: Callable[[int, int], None]) -> None:
        """`warn` gets a sentence about whatever a move would lose, and `report` the steps that are done and their total."""
        self._spool = spool
        self._archive = archive
        self._warn = warn
        self._report = report
        self._summary = Summary(hidden=spool.hidden_count)
        self._writer_ids: set[int] = set()
        self._done = 0
        self._total = spool.size()

    def write(self) -> Summary:
        """Raises OSError if the storage of uploads fails."""
        authors = people.Authors()
        for board in self._spool.boards.values():
            files = BoardFiles(board, self._spool, self._warn)
            summary = self._write_texts(board, BoardLines(board, files, authors))
            summary.files = self._write_files(board, files)
            self._summary.boards.append(summary)
        with self._new_text_file("members.csv") as file:
            self._summary.members = people.write_members(file)
        with self._new_text_file("boards.json") as file:
            boards = [asdict(board) | {"id": str(board.id)} for board in self._spool.boards.values()]
            json.dump(boards, file, ensure_ascii=False, indent=2)
        self._warn_of_missing_addresses()
        return self._summary

    def _warn_of_missing_addresses(self) -> None:
        names = people.names_without_address(self._writer_ids)
        if not names:
            return
        shown = ", ".join(names[:NAMES_SHOWN])
        if len(names) > NAMES_SHOWN:
            shown += f" and {len(names) - NAMES_SHOWN} more (see members.csv)"
        self._warn(f"these authors have no confirmed address, so staff must give them their texts at /mod/authors: {shown}")

    def _write_texts(self, board: Board, lines: BoardLines) -> BoardSummary:
        summary = BoardSummary(board.slug, board.readers)
        with self._new_text_file(f"boards/{board.slug}/messages.jsonl") as file:
            for post in self._spool.posts_of(board):
                for line in lines.of_post(post):
                    print(json.dumps(line, ensure_ascii=False), file=file)
                self._writer_ids.add(post.writer_id)
                summary.posts += 1
                self._advance()
                for comment in self._spool.comments_of(post):
                    print(json.dumps(lines.of_comment(comment), ensure_ascii=False), file=file)
                    if comment.writer_id is not None:
                        self._writer_ids.add(comment.writer_id)
                    summary.comments += 1
                    self._advance()
        return summary

    def _write_files(self, board: Board, files: BoardFiles) -> int:
        """Copy the files, and return their number. The line of a lost file still names it, so an import reports the loss too."""
        count = 0
        for path, storage_name in files.storage_names.items():
            name = f"boards/{board.slug}/{path}"
            try:
                # Pictures and most documents are compressed already.
                with default_storage.open(storage_name) as source, self._new_file(name, ZIP_STORED) as copy:
                    shutil.copyfileobj(source, copy)
                count += 1
            except FileNotFoundError:
                self._warn(f"{name} is left out: the uploads have no {storage_name}")
                self._summary.lost_files += 1
            self._advance()
        return count

    def _new_file(self, name: str, compression: int) -> IO[bytes]:
        entry = ZipInfo(name, date_time=time.localtime()[:6])
        entry.compress_type = compression
        entry.external_attr = FILE_MODE << 16
        return self._archive.open(entry, "w", force_zip64=True)  # The size is not known yet, and may be over 2 GiB.

    def _new_text_file(self, name: str) -> IO[str]:
        return io.TextIOWrapper(self._new_file(name, ZIP_DEFLATED), encoding="utf-8", newline="")

    def _advance(self) -> None:
        self._done += 1
        self._report(self._done, max(self._done, self._total))
