"""`./board backup FILE`: write a consistent archive of the databases, keys and uploads, whether the board runs or not.

Subprocesses of `manage.py` supply the data: one "reader" per service dumps its database, and web's also says which uploads its
rows refer to. When they have ended, a "dumper" streams the uploads if they are in an S3 bucket. A file is read back before
it gets its name. With `--nightly`, more of the disk stays free, and a lack of room has its own exit status.
"""

import argparse
import os
import time
from collections.abc import Generator, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from rich.filesize import decimal
from rich.progress import Progress, TaskID

from board_cli.deployment import uploads_record
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.notes import note_backup, note_manual_backup
from board_cli.running.startup.preconditions import check_restore_finished
from board_cli.services import SERVICES, Service
from board_cli.terminal import Terminal, working
from board_cli.upkeep import uploads
from board_cli.upkeep.backups import archive, databases, output, purge_lock, retention
from board_cli.upkeep.backups.exit_status import INCOMPLETE, NO_ROOM

# Users' data exports are left out: they are kept for only a day, and could not be erased from a backup afterwards.
EXPORTS = f"{archive.UPLOADS}/exports/"
Members = Iterator[tuple[str, Iterator[bytes]]]  # The files of the ZIP archive: (name, chunks of content).


@dataclass(frozen=True)
class _MissingUploads:
    """The uploads that the archive's rows refer to, and that it lacks."""

    names: set[str]
    is_loss: bool  # Whether the database still refers to one of them. Otherwise they were deleted during the backup.


def run(arguments: argparse.Namespace) -> int:
    layout = deployment().layout(arguments.data)
    path = arguments.file  # It is None for standard output.
    terminal = Terminal(stderr=path is None)
    began = time.monotonic()
    try:
        snapshot_at, missing = _back_up(layout, path, terminal, is_nightly=arguments.nightly)
    except output.NoRoom as error:
        if not arguments.nightly:
            raise
        terminal.say(str(error))
        return NO_ROOM
    note_backup(layout.data, snapshot_at, is_complete=not missing.is_loss)
    if not arguments.nightly:
        note_manual_backup(layout.data, snapshot_at, path, is_complete=not missing.is_loss)
    description = f"{path} ({decimal(path.stat().st_size)})" if path else "the backup"
    terminal.say(f"wrote {description} in {time.monotonic() - began:.1f} s; it has the board's keys, so keep it secret")
    if path and path.resolve().is_relative_to(layout.data):
        terminal.say("warning: it is in the data directory, and would be lost with it; move it elsewhere")
    if missing.names:
        advice = uploads.LOSS_REMEDY if missing.is_loss else "they were deleted while it was written"
        Terminal(stderr=True).say(f"warning: {uploads.describe_missing(sorted(missing.names))}; {advice}")
    return INCOMPLETE if missing.is_loss else 0


def _back_up(layout: Layout, path: Path | None, terminal: Terminal, *, is_nightly: bool) -> tuple[float, _MissingUploads]:
    """Return a Unix time before which the backup has every write, and what it lacks. Raises NoRoom or another CliError."""
    try:
        _check_board(layout)
        # The output is opened first, so that a wrong path is reported without a wait for the lock.
        with (
            working("writing the backup"),
            _open_output(layout, path, is_nightly=is_nightly) as write,
            purge_lock.held(layout.data),
        ):
            _apply_deletions(layout, terminal)
            began_at = time.time()
            return began_at, _write_archive(layout, write, terminal)
    except OSError as error:
        place = path or "standard output"
        if error.filename and output.DRAFT_PREFIX not in str(error.filename):  # A temporary name would tell the user nothing.
            place = error.filename
        message = f"no backup was made: {place}: {error.strerror}; fix that, or choose another place"
        if error.errno in output.NO_ROOM_ERRNOS:
            raise output.NoRoom(message) from error
        raise CliError(message) from error


def _apply_deletions(layout: Layout, terminal: Terminal) -> None:
    """Let the services that are off catch up, so that the backup has no deleted text. If that fails, it is made all the same."""
    if not layout.services_off:
        return
    from board_cli.upkeep import temporary_workers  # noqa: PLC0415 - other backups need no Kafka client in memory

    try:
        running_layout, _ = require_running(layout.data)
        temporary_workers.catch_up(running_layout, terminal)
    except CliError as error:
        names = " and ".join(layout.services_off)
        Terminal(stderr=True).say(f"warning: the backup may have texts that were deleted while {names} were off: {error}")


def _open_output(layout: Layout, path: Path | None, *, is_nightly: bool) -> AbstractContextManager[output.Write]:
    if path is None:
        return output.standard_output()
    reserve_bytes = retention.reserve_bytes(path.parent) if is_nightly else 0
    return output.new_file(path, layout.data, reserve_bytes=reserve_bytes, verify=_read_back)


def _write_archive(layout: Layout, write: output.Write, terminal: Terminal) -> _MissingUploads:
    missing = set[str]()  # `_members` fills it, and `archive.write` then lists it in the archive's manifest.
    with (
        databases.readers(layout, _owners(layout)) as readers,
        terminal.progress() as progress,
        closing(_members(layout, readers, missing, progress)) as members,
    ):
        archive.write(write, members, missing)
    is_loss = bool(missing) and not missing.isdisjoint(_required_now(layout))
    return _MissingUploads(missing, is_loss)


def _read_back(draft: Path) -> None:
    """Check the archive's names and checksums, as a restore would. Raises CliError if they are wrong."""
    with working("reading the backup back"), draft.open("rb") as file:
        # Drop the file from the page cache, so that the bytes come from the disk. macOS lacks this call.
        if hasattr(os, "posix_fadvise"):
            with suppress(OSError):
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        try:
            archive.Archive(file, draft.name).check(lambda _: None)
        except CliError as error:
            why = error.why if isinstance(error, archive.Damaged) else "it is not what was written"
            raise CliError(
                f"no backup was made, because the archive could not be read back: {why}; "
                f"check the disk of {draft.parent}, or choose another place"
            ) from error


def _owners(layout: Layout) -> list[Service]:
    """Return the services with a database. A consumer (`group`) that has never started is skipped: it rebuilds from Kafka."""
    owners = [service for service in SERVICES.values() if service.database]
    return [service for service in owners if not (service.group and deployment().has_never_started(layout, service))]


def _check_board(layout: Layout) -> None:
    check_restore_finished(layout)
    owners = _owners(layout)
    missing = [layout.paths.database_file(service) for service in owners if deployment().lacks_database(layout, service)]
    if len(missing) == len(owners):
        raise CliError(f"there is no board in {layout.data}; name its directory with --data DIR")
    if missing:
        raise CliError(
            f"{missing[0]} is missing, so a backup would be incomplete. If it was lost, restore an earlier backup; "
            f"if its service is new, {PROGRAM} up makes it"
        )


def _members(
    layout: Layout, readers: list[databases.Database], missing: set[str], progress: Progress
) -> Generator[tuple[str, Iterator[bytes]], None, None]:
    """Yield the name and content of each member of the archive, and leave the names of absent uploads in `missing`.

    Files are read after the databases' snapshot, so every upload that a row names exists, unless it has been deleted.
    """
    tasks = {reader: progress.add_task(f"reading {reader.name}", total=None) for reader in readers}
    # Web, which has the keys and the uploads, needs the most memory. It comes last, when the other readers have ended.
    for reader in sorted(databases.take_snapshots(readers), key=lambda reader: SERVICES[reader.name].keys):
        if SERVICES[reader.name].keys:
            missing.update(uploads.required(reader))  # Every upload counts as missing until it has been yielded.
        yield archive.database_member(reader.name), reader.dump(partial(_report, progress, tasks[reader]))
    for directory in dict.fromkeys(deployment().key_directories(layout)):
        # Leave out the file that names the S3 bucket: a restored board must not use the bucket of its original.
        key_files = _files(archive.KEYS, directory, progress)
        for name, content in key_files:
            is_in_subdirectory = name.count("/") > 1  # The board keeps no key there, and a restore would refuse the archive.
            if name != str(uploads_record.FILE) and not is_in_subdirectory:
                yield name, content
    with ExitStack() as stack:
        if bucket := deployment().bucket(layout):
            dumper = stack.enter_context(uploads.started(layout, bucket, "dump"))
            files = progress.track(uploads.dump(dumper), total=len(missing) or None, description=archive.UPLOADS)
        else:
            files = _files(archive.UPLOADS, layout.data / archive.UPLOADS, progress)
        for name, content in files:
            if not name.startswith(EXPORTS):
                missing.discard(name)
                yield name, content


def _required_now(layout: Layout) -> set[str]:
    with uploads.started(layout, deployment().bucket(layout), "dump") as dumper:
        return uploads.required(dumper)


def _report(progress: Progress, task: TaskID, done: int, total: int) -> None:
    progress.update(task, completed=done, total=total)


def _files(prefix: str, directory: Path, progress: Progress) -> Members:
    if not directory.exists():
        return
    task = progress.add_task(prefix, total=sum(1 for _ in _walk(directory)))
    for path in _walk(directory):
        name = f"{prefix}/{path.relative_to(directory)}"
        if name != name.encode(errors="replace").decode():  # The name has bytes that are not UTF-8.
            raise CliError(f"no backup was made: the name of {os.fsencode(path)!r} is not UTF-8; rename that file")
        try:
            file = path.open("rb")
        except FileNotFoundError:  # deleted just now
            continue
        with file:
            yield name, iter(partial(file.read, archive.CHUNK_BYTES), b"")
        progress.advance(task)


def _walk(directory: Path) -> Iterator[Path]:
    """Yield the files below `directory`, following links. Raises OSError if a directory cannot be read."""

    def fail(error: OSError) -> None:
        if not isinstance(error, FileNotFoundError):
            raise error

    for parent, directories, names in os.walk(directory, onerror=fail, followlinks=True):
        here = Path(parent).resolve()
        # Following a link to a parent directory would recurse forever.
        directories[:] = sorted(name for name in directories if not here.is_relative_to(Path(parent, name).resolve()))
        paths = (Path(parent, name) for name in sorted(names) if not name.startswith(output.DRAFT_PREFIX))
        yield from (path for path in paths if path.is_file())
