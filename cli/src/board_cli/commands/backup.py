"""`./board backup FILE`: write a consistent archive of the databases, keys and uploads, whether the board runs or not.

Subprocesses of `manage.py` supply the data: one "reader" per service dumps its database, and web's also says which uploads its
rows refer to. When they have ended, a "dumper" streams the uploads if they are in an S3 bucket.
"""

import argparse
import os
import time
from collections.abc import Generator, Iterator
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from rich.filesize import decimal
from rich.progress import Progress, TaskID

from board_cli.clients.notes import note_backup
from board_cli.deployment import containers, uploads_record
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES, Service
from board_cli.startup.preconditions import check_restore_finished
from board_cli.terminal import Terminal, working
from board_cli.upkeep import uploads
from board_cli.upkeep.backups import archive, databases, output, places

# Users' data exports are left out: they are kept for only a day, and could not be erased from a backup afterwards.
EXPORTS = f"{archive.UPLOADS}/exports/"
INCOMPLETE = 3  # The exit status when the archive was written and can be restored, but the storage has lost files.
Members = Iterator[tuple[str, Iterator[bytes]]]  # The files of the ZIP archive: (name, chunks of content).


def run(arguments: argparse.Namespace) -> int:
    layout, path = places.layout_of(arguments.data), arguments.file  # `path` is None for standard output.
    terminal, began = Terminal(stderr=path is None), time.monotonic()
    try:
        _check_board(layout)
        with working("writing the backup"), ExitStack() as stack:
            write = stack.enter_context(output.new_file(path, layout.data) if path else output.standard_output())
            readers = stack.enter_context(databases.readers(layout, _owners(layout)))
            progress = stack.enter_context(terminal.progress())
            missing_uploads = set[str]()  # `_members` fills it, and `archive.write` then lists it in the archive's manifest.
            members = stack.enter_context(closing(_members(layout, readers, missing_uploads, progress)))
            archive.write(write, members, missing_uploads)
            # A missing file that the database still refers to is lost. Other missing files were deleted during the backup.
            is_lost = bool(missing_uploads and missing_uploads & _required_now(layout))
    except OSError as error:  # The message names the user's file rather than its temporary draft.
        place = error.filename if error.filename and output.DRAFT_PREFIX not in str(error.filename) else path
        raise CliError(
            f"no backup was made: {place or 'standard output'}: {error.strerror}; fix that, or choose another place"
        ) from error
    note_backup(layout.data, is_complete=not is_lost)
    description = f"{path} ({decimal(path.stat().st_size)})" if path else "the backup"
    terminal.say(f"wrote {description} in {time.monotonic() - began:.1f} s; it has the board's keys, so keep it secret")
    if path and path.resolve().is_relative_to(layout.data):
        terminal.say("warning: it is in the data directory, and would be lost with it; move it elsewhere")
    if missing_uploads:
        advice = uploads.LOSS_REMEDY if is_lost else "they were deleted while it was written"
        Terminal(stderr=True).say(f"warning: {uploads.describe_missing(sorted(missing_uploads))}; {advice}")
    return INCOMPLETE if is_lost else 0


def _owners(layout: Layout) -> list[Service]:
    """Return the services with a database. A consumer (`group`) that has never started is skipped: it rebuilds from Kafka."""
    owners = [service for service in SERVICES.values() if service.database]
    if containers.is_inside():
        return owners
    return [service for service in owners if not service.group or layout.database_file(service).parent.exists()]


def _check_board(layout: Layout) -> None:
    check_restore_finished(layout)
    if containers.is_inside():
        return
    files = [layout.database_file(service) for service in _owners(layout)]
    missing = [file for file in files if not file.exists()]
    if missing == files:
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
    for directory in dict.fromkeys(places.key_directories(layout)):
        # Leave out the file that names the S3 bucket: a restored board must not use the bucket of its original.
        key_files = _files(archive.KEYS, directory, progress)
        yield from ((name, content) for name, content in key_files if name != str(uploads_record.FILE))
    with ExitStack() as stack:
        if bucket := uploads.bucket_of(layout):
            dumper = stack.enter_context(uploads.started(layout, bucket, "dump"))
            files = progress.track(uploads.dump(dumper), total=len(missing) or None, description=archive.UPLOADS)
        else:
            files = _files(archive.UPLOADS, layout.data / archive.UPLOADS, progress)
        for name, content in files:
            if not name.startswith(EXPORTS):
                missing.discard(name)
                yield name, content


def _required_now(layout: Layout) -> set[str]:
    with uploads.started(layout, uploads.bucket_of(layout), "dump") as dumper:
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
