"""Unpacks the ZIP file of `./board export` and finds its boards, for `./board import`."""

import json
import re
import shutil
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from zipfile import BadZipFile, ZipFile

from rich.filesize import decimal
from rich.progress import Progress

from board_cli.errors import CliError
from board_cli.running.startup.preconditions import FREE_BYTES_MIN

ZIP_MAGIC = b"PK\x03\x04"
MESSAGES = "messages.jsonl"
BOARDS = "boards.json"
BOARDS_BYTES_MAX = 1_000_000
BLOCK_BYTES = 4096  # Even the smallest file or directory takes about this much of a disk.
_SLUG = re.compile("[a-z0-9-]+")


@dataclass(frozen=True)
class ExportedBoard:
    slug: str
    readers: str
    messages: Path


def is_zip(path: Path) -> bool:
    """Unlike `zipfile.is_zipfile`, this also recognizes a file whose end is missing."""
    if not path.is_file():  # Reading from a named pipe would take the bytes away.
        return False
    with path.open("rb") as file:
        return file.read(len(ZIP_MAGIC)) == ZIP_MAGIC


def unpack(path: Path, slug: str, directory: Path, progress: Progress) -> Path:
    """Unpack a board into an existing directory, and return its JSON Lines file. Raises CliError or OSError."""
    prefix = f"boards/{slug}/"
    with _opened(path) as archive:
        _require_board(archive, path, slug)
        _extract(archive, prefix, directory, progress)
    return directory / prefix / MESSAGES


def unpack_all(path: Path, directory: Path, progress: Progress) -> None:
    """Unpack all boards into an existing directory. Raises CliError or OSError."""
    with _opened(path) as archive:
        if BOARDS not in archive.namelist():
            raise CliError(f"{path.name} is a ZIP file, but no export: it has no {BOARDS}; unpack it first")
        _extract(archive, "boards/", directory, progress)


def boards_in(directory: Path) -> list[ExportedBoard]:
    """Return the boards of an unpacked export. Raises CliError unless its list and its directories agree."""
    boards = []
    for fields in _read_list(directory):
        messages = directory / "boards" / fields["slug"] / MESSAGES
        if not messages.is_file() or not messages.resolve().is_relative_to(directory.resolve()):
            raise CliError(f"the export lacks the file {messages.relative_to(directory)}; copy or export it again")
        boards.append(ExportedBoard(fields["slug"], fields["readers"], messages))
    found = sorted(file.parent.name for file in directory.glob(f"boards/*/{MESSAGES}"))
    if found != sorted(board.slug for board in boards):
        raise CliError(f"{BOARDS} must list each of the export's boards once: {found}; correct it, or export again")
    return boards


def has_unchecked_addresses(messages: Path) -> bool:
    """Return whether this file is in an export of release 1.1.0, which gave texts unconfirmed addresses too."""
    directory = messages.resolve().parent.parent.parent
    if messages.name != MESSAGES or not (directory / BOARDS).is_file():
        return False
    with (directory / BOARDS).open("rb") as file:
        return b'"site_readers":' not in file.read(BOARDS_BYTES_MAX)  # All later releases write this field.


def _read_list(directory: Path) -> list[dict[str, Any]]:
    """Check only what makes the paths safe. The article service validates the fields."""
    file = directory / BOARDS
    if file.stat().st_size > BOARDS_BYTES_MAX:
        raise CliError(f"{BOARDS} has more than {decimal(BOARDS_BYTES_MAX)}; import each board with --board")
    try:
        boards = json.loads(file.read_bytes())
    except (ValueError, RecursionError) as error:
        raise CliError(f"{BOARDS} is damaged ({error}); copy or export it again") from error
    if not isinstance(boards, list) or not boards or not all(map(_is_board, boards)):
        raise CliError(f"{BOARDS} must be a list of boards, each with its readers and a slug of a-z, 0-9 and -; export again")
    return boards


def _is_board(fields: object) -> bool:
    match fields:
        case {"slug": str(slug), "readers": str()}:
            return _SLUG.fullmatch(slug) is not None
    return False


def _extract(archive: ZipFile, prefix: str, directory: Path, progress: Progress) -> None:
    entries = [entry for entry in archive.infolist() if entry.filename.startswith(prefix) or entry.filename == BOARDS]
    _require_room(directory, sum(entry.file_size + BLOCK_BYTES * entry.filename.count("/") for entry in entries))
    for entry in progress.track(entries, description="unpacking"):
        archive.extract(entry, directory)  # It drops ".." from names, makes no symbolic links, and stops at `file_size`.


@contextmanager
def _opened(path: Path) -> Iterator[ZipFile]:
    try:
        with ZipFile(path) as archive:
            yield archive
    except (BadZipFile, EOFError, zlib.error) as error:
        raise CliError(f"{path.name} is damaged or incomplete ({error}); copy or export it again") from error
    except RuntimeError as error:
        raise CliError(f"{path.name} is encrypted, or compressed by an unknown method; unpack it first") from error


def _require_board(archive: ZipFile, path: Path, slug: str) -> None:
    slugs = []
    for name in archive.namelist():
        match name.split("/"):
            case ["boards", found, file_name] if file_name == MESSAGES:
                slugs.append(found)
    if not slugs:
        raise CliError(f"{path.name} is a ZIP file, but no board's export; unpack it first, and name its mbox or JSON Lines")
    if slug not in slugs:
        raise CliError(f"{path.name} has no board {slug!r}; choose one with --from: {', '.join(slugs)}")


def _require_room(directory: Path, size: int) -> None:
    needed = 2 * size + FREE_BYTES_MIN  # The import stores its own copy before the unpacked one is deleted.
    if shutil.disk_usage(directory).free < needed:
        raise CliError(f"nothing was imported: it needs {decimal(needed)} on the disk of {directory.parent}; free some space")
