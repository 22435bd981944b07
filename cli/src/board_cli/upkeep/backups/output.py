"""The destinations of a backup or export: standard output, or a new file that is named only when it is complete and on disk."""

import errno
import fcntl
import os
import shutil
import stat
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tinykraft_wire.macos import fsync_path, full_fsync

from board_cli.deployment.current import deployment
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.startup.preconditions import FREE_BYTES_MIN

DRAFT_PREFIX = ".unfinished-backup-"
NO_ROOM_ERRNOS = (errno.ENOSPC, errno.EDQUOT)
Write = Callable[[bytes], object]


class NoRoom(CliError):
    """No backup was made, because its disk is too full."""


@contextmanager
def standard_output(command: str = "backup") -> Iterator[Write]:
    """Yield a function that writes to standard output. Raises CliError if that is a terminal, and OSError if a write fails."""
    if sys.stdout.isatty():
        program = PROGRAM.replace(" --rm ", " --rm -T ")  # Under Docker Compose, -T turns the container's terminal off.
        raise CliError(f"an archive is not written to a terminal; send it to a file: (umask 077; {program} {command} - > FILE)")
    with open(sys.stdout.fileno(), "wb", closefd=False) as file:
        is_file = stat.S_ISREG(os.fstat(file.fileno()).st_mode)
        if is_file:
            with suppress(OSError):  # The file belongs to another user, or its file system has no modes.
                os.fchmod(file.fileno(), 0o600)
        yield file.write
        if is_file:
            file.flush()
            full_fsync(file.fileno())


@contextmanager
def new_file(
    path: Path, data: Path, *, reserve_bytes: int = 0, verify: Callable[[Path], None] | None = None, command: str = "backup"
) -> Iterator[Write]:
    """Yield a function that writes a new file, which only its owner can read and which gets its name when it is complete.

    It leaves `reserve_bytes` free, and on the disk of `data`, the board's directory, at least what the board needs.
    `verify` gets the temporary file when that is on disk, and raises to discard it.
    Raises NoRoom, CliError if the path is unusable, or OSError.
    """
    _check(path, command)
    remove_dead_drafts(path.parent)
    if path.parent.stat().st_dev == data.stat().st_dev:
        reserve_bytes = max(reserve_bytes, FREE_BYTES_MIN)
    descriptor, draft = tempfile.mkstemp(dir=path.parent, prefix=DRAFT_PREFIX)
    try:
        with open(descriptor, "wb") as file:
            with suppress(OSError):  # a file system without locks
                fcntl.flock(file, fcntl.LOCK_EX)

            def write(chunk: bytes) -> None:
                if reserve_bytes and shutil.disk_usage(path.parent).free < reserve_bytes + len(chunk):
                    raise NoRoom(
                        f"the disk of {path} is too full: its last {reserve_bytes // 2**20} MiB must stay free; "
                        f"no {command} was made. Free some space, or choose another disk"
                    )
                file.write(chunk)

            yield write
            file.flush()
            fsync_path(Path(draft))
            if verify is not None:
                verify(Path(draft))
            _give_name(draft, path, command)
    finally:
        Path(draft).unlink(missing_ok=True)
    _sync_name(path)


def _sync_name(path: Path) -> None:
    """Make the file's name survive a power cut. If the disk fails, remove the file and raise OSError."""
    try:
        fsync_path(path.parent)
    except OSError as error:
        # Other errors mean that this directory cannot be fsynced at all, as on some network file systems.
        if error.errno in (errno.EIO, *NO_ROOM_ERRNOS):
            path.unlink()
            raise


def _check(path: Path, command: str) -> None:
    if path.is_dir():
        raise CliError(f"{path} is a directory; name a new file, such as {path / 'board.zip'}")
    if os.path.lexists(path):
        raise CliError(f"{path} exists already, and the {command} replaces nothing; choose another name, or remove it")
    if not deployment().outlives_command(path):
        piped = deployment().piped_command(f"{command} - > FILE")
        raise CliError(f"{path} would be gone with this container; use: (umask 077; {piped})")
    if not path.parent.is_dir():
        raise CliError(f"there is no directory {path.parent}; create it, or choose another place")


def remove_dead_drafts(directory: Path) -> None:
    """Delete the temporary files of killed backups. A running backup locks its file before it writes the first byte."""
    for draft in directory.glob(f"{DRAFT_PREFIX}*"):
        with suppress(OSError), draft.open("r+b") as file:
            if draft.stat().st_size:  # An empty file may belong to a backup that has not locked it yet.
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                draft.unlink()


def _give_name(draft: str, path: Path, command: str) -> None:
    """Publish the file by a hard link, which unlike a rename never replaces another file. FAT has no links, and gets a rename."""
    try:
        os.link(draft, path)
    except OSError:
        _check(path, command)
        os.rename(draft, path)
