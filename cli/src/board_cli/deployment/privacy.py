"""Keeps a board's files from the other users of the machine.

New files are private through the umask. Existing ones are private because the directories above them are. The data directory
alone does not suffice: it may be shared or belong to somebody else, and a symbolic link in it may lead elsewhere.
"""

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from board_cli.services import SERVICES

OTHERS = stat.S_IRWXG | stat.S_IRWXO
# The directories with texts, accounts or secrets, as glob patterns. Backups are private files, wherever they are.
DIRECTORIES = (
    *("broker", "broker-[0-9]*", "valkey", "uploads", "keys", "secrets"),
    *("log", "run", "drill", "ledger", "purge", "notes", "import"),
)


@contextmanager
def private_umask() -> Iterator[None]:
    """During the block, only the owner has access to the files that this process and its new children create."""
    earlier = os.umask(OTHERS)
    try:
        yield
    finally:
        os.umask(earlier)


def restrict(data: Path) -> None:
    """Take the group's and other users' permissions from a board's directories, where that is possible. See `exposed`."""
    for directory in (data, *_directories_in(data)):
        if _is_open(directory) and not _is_shared(directory):
            with suppress(OSError):  # It belongs to another user, or its file system has no modes.
                directory.chmod(stat.S_IMODE(directory.stat().st_mode) & ~OTHERS)


def exposed(data: Path) -> list[Path]:
    """Return the board's directories that other users can enter. Raises OSError if one cannot be examined."""
    directories = [directory.resolve() for directory in _directories_in(data)]
    return [directory for directory in directories if all(map(_is_open, (directory, *directory.parents)))]


def _directories_in(data: Path) -> list[Path]:
    return sorted(path for pattern in (*DIRECTORIES, *SERVICES) for path in data.glob(pattern) if path.is_dir())


def _is_open(directory: Path) -> bool:
    return bool(directory.stat().st_mode & OTHERS)


def _is_shared(directory: Path) -> bool:
    """Return whether other programs rely on the directory's mode, as they do on that of /tmp or of the home directory."""
    is_sticky = bool(directory.stat().st_mode & stat.S_ISVTX)
    return is_sticky or directory.resolve() == Path(os.path.expanduser("~")).resolve()
