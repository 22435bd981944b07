"""`./board restore FILE --data DIR`: create a data directory from a backup. All checks run before the first change.

The directory gets no broker data and no read models. The first start creates a new cluster, and publishes the databases to it.
A "loader" is a service's `manage.py load_rows` subprocess. `restore_marker` exists after an interrupted restore, whose leftovers
may be replaced.
"""

import argparse
import itertools
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import IO

from tinykraft_wire.macos import fsync_path

from board_cli.deployment import privacy, uploads_record
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.services import SERVICES
from board_cli.terminal import Terminal, working
from board_cli.upkeep import uploads
from board_cli.upkeep.backups import databases, destination, places
from board_cli.upkeep.backups.archive import DATABASES, KEYS, UPLOADS, Archive, database_member

GROWTH = 2  # The estimated size of a database with its indexes, as a multiple of the size of its rows.
FROM_INPUT = "restore - < FILE"


@privacy.private_umask()
def run(arguments: argparse.Namespace) -> int:
    layout, terminal = deployment().layout(arguments.data), Terminal()
    try:
        deployment().require_restorable(layout)
        destination.check(layout)
        with working("reading the backup"), ExitStack() as stack:
            archive = Archive(_open(arguments.file, stack), str(arguments.file or "standard input"))
            if bucket := uploads_record.bucket_of_shell():  # The S3 bucket in BOARD_UPLOADS, if any.
                may_have_files = arguments.reuse_bucket or layout.paths.restore_marker.exists()
                uploads.check(layout, bucket, if_used="" if may_have_files else "add --reuse-bucket")
            _restore(layout, archive, bucket, terminal)
            if not deployment().restores_keys:
                _compare_keys(layout, archive, terminal)
    except OSError as error:
        raise CliError(
            f"nothing was restored: {error.filename or layout.data}: {error.strerror}; fix that, and restore again"
        ) from error
    if archive.missing:
        terminal.say(f"warning: {uploads.describe_missing(archive.missing)}; {uploads.LOSS_REMEDY}")
    terminal.say("log-outs and password changes since the backup are undone; members can log out lost devices at /settings/apps")
    terminal.say("if staff have set a mail server on the settings page, mail is paused until they save it again")
    terminal.say(f"restored the backup of {archive.created}; start the board with")
    for line in deployment().start_after_restore():
        terminal.say(line)
    return 0


def _compare_keys(layout: Layout, archive: Archive, terminal: Terminal) -> None:
    """Warn if the backup's keys differ from the Kubernetes Secret, which only the operator can replace."""
    names = archive.sizes.keys() & {f"{KEYS}/{path.name}" for path in layout.paths.private_key_files.values()}
    if any(b"".join(archive.chunks(name)) != places.path_of(layout, name).read_bytes() for name in names):
        terminal.say(
            "warning: this release has other keys than the backup, so sessions, tokens and reset links end. To keep them, "
            "make a Secret of the backup's directory `keys`, and name it in the value keys.existingSecret"
        )


def _open(path: Path | None, stack: ExitStack) -> IO[bytes]:
    """Open the archive as a seekable file. Input from a pipe is copied to a temporary file."""
    if path is None and sys.stdin.isatty():
        raise CliError(f"standard input is a terminal; use: {deployment().piped_command(FROM_INPUT)}")
    try:
        file = stack.enter_context(path.open("rb")) if path else sys.stdin.buffer
    except OSError as error:
        raise CliError(f"{path} cannot be read: {error.strerror}; {deployment().unreadable_backup_remedy()}") from error
    if file.seekable():
        return file
    try:
        copy = stack.enter_context(tempfile.TemporaryFile())  # noqa: SIM115 - the stack closes it
        shutil.copyfileobj(file, copy)
        copy.flush()
    except OSError as error:
        raise CliError(
            f"the archive cannot be kept in {tempfile.gettempdir()}: {error.strerror}; name another place with TMPDIR"
        ) from error
    return copy


def _restore(layout: Layout, archive: Archive, bucket: str, terminal: Terminal) -> None:
    """Check the disk space, the archive and each dump's migrations. Then write the databases, keys and uploads."""
    for name in archive.services:
        if name not in SERVICES or not SERVICES[name].database:
            raise CliError(f"the backup has a database of {name}, and this board has none; install the release that wrote it")
    total = sum(archive.sizes.values())
    sizes_on_disk = {name: size for name, size in archive.sizes.items() if not (bucket and name.startswith(f"{UPLOADS}/"))}
    row_bytes = sum(archive.sizes[database_member(name)] for name in archive.services)
    destination.check_space(layout, sum(sizes_on_disk.values()) + (GROWTH - 1) * row_bytes)  # The sum has the rows once already.
    command = ("load_rows", "--replace") if layout.paths.restore_marker.exists() else ("load_rows",)
    with ExitStack() as stack:
        loaders = [stack.enter_context(databases.started(layout, SERVICES[name], *command)) for name in archive.services]
        uploader = stack.enter_context(uploads.started(layout, bucket, "load")) if bucket else None
        progress = stack.enter_context(terminal.progress())
        archive.check(partial(progress.advance, progress.add_task("checking", total=total)))
        chunks_by_loader = {loader: _send_header(loader, archive.chunks(database_member(loader.name))) for loader in loaders}
        advance = partial(progress.advance, progress.add_task("restoring", total=total))
        with destination.filling(layout):  # Locks the directory, and removes the new files after a failure.
            for loader, chunks in chunks_by_loader.items():
                _load(layout, loader, chunks, advance)
            _write_files(layout, archive, sizes_on_disk, advance)
            if uploader is not None:
                uploads.load(uploader, archive, advance)
            deployment().record_restore(layout, bucket)


def _send_header(loader: databases.Database, chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Send the dump's header, which the service accepts if it knows those migrations, and return the remaining chunks."""
    header, rest = b"", b""
    for chunk in chunks:
        header_part, newline, rest = chunk.partition(b"\n")
        header += header_part
        if newline:
            break
    loader.send(header + b"\n")
    loader.line()  # Waits for the service to accept the header.
    return itertools.chain([rest], chunks)


def _load(layout: Layout, loader: databases.Database, chunks: Iterator[bytes], advance: Callable[[int], None]) -> None:
    deployment().prepare_database(layout, SERVICES[loader.name])
    try:
        for chunk in chunks:
            loader.send(chunk)
            advance(len(chunk))
        loader.finish()
    except BaseException:
        loader.kill()  # It must not write any more when `destination.filling` removes its files.
        raise


def _write_files(layout: Layout, archive: Archive, names: Iterable[str], advance: Callable[[int], None]) -> None:
    """Write the keys and uploads, readable only by their owner. In Kubernetes the keys are skipped: a Secret holds them."""
    directories = set()
    for name in names:
        if name.startswith(f"{DATABASES}/"):
            continue
        if name.startswith(f"{KEYS}/") and not deployment().restores_keys:
            continue
        path = places.path_of(layout, name)
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with open(path, "wb", opener=partial(os.open, mode=0o600)) as file:
            for chunk in archive.chunks(name):
                advance(file.write(chunk))
        fsync_path(path)
        directories |= {path.parent, *(parent for parent in path.parents if parent.is_relative_to(layout.data))}
    for directory in directories:  # Fsync them too, so that the new names survive a crash.
        fsync_path(directory)
