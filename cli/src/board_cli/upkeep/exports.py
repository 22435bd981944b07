"""Unpacks one board from the ZIP file of `./board export`, for `./board import`."""

import shutil
import zlib
from pathlib import Path
from zipfile import BadZipFile, ZipFile

from rich.filesize import decimal
from rich.progress import Progress

from board_cli.errors import CliError
from board_cli.startup.preconditions import FREE_BYTES_MIN

ZIP_MAGIC = b"PK\x03\x04"
MESSAGES = "messages.jsonl"


def is_zip(path: Path) -> bool:
    """Unlike `zipfile.is_zipfile`, this also recognizes a file whose end is missing."""
    if not path.is_file():  # Reading from a named pipe would take the bytes away.
        return False
    with path.open("rb") as file:
        return file.read(len(ZIP_MAGIC)) == ZIP_MAGIC


def unpack(path: Path, slug: str, directory: Path, progress: Progress) -> Path:
    """Unpack a board into an existing directory, and return its JSON Lines file. Raises CliError or OSError."""
    prefix = f"boards/{slug}/"
    try:
        with ZipFile(path) as archive:
            _require_board(archive, path, slug)
            entries = [entry for entry in archive.infolist() if entry.filename.startswith(prefix)]
            _require_room(directory, sum(entry.file_size for entry in entries))
            for entry in progress.track(entries, description="unpacking"):
                archive.extract(entry, directory)  # It drops ".." from names, and makes no symbolic links.
    except (BadZipFile, EOFError, zlib.error) as error:
        raise CliError(f"{path.name} is damaged or incomplete ({error}); copy or export it again") from error
    except RuntimeError as error:
        raise CliError(f"{path.name} is encrypted, or compressed by an unknown method; unpack it first") from error
    return directory / prefix / MESSAGES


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
