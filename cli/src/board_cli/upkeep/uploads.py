"""Checks, dumps and loads the uploaded files for `board up`, backup and restore, through the web service's `manage.py uploads`.

`bucket` is an S3 URL, or empty for the data directory; `uploads_record` stores which one the board uses. `databases.Database`
wraps any manage.py subprocess. A file travels as a JSON line `[name, size]` and its bytes, and a line `null` ends the list.
Every function raises CliError with that command's message if it fails.
"""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from board_cli.deployment import lock, uploads_record
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES
from board_cli.terminal import working
from board_cli.upkeep.backups import databases
from board_cli.upkeep.backups.archive import UPLOADS, Archive

NAMES_SHOWN_MAX = 10
LOSS_REMEDY = "put them back from an earlier backup, or give those pictures up with the command verify --forget-lost-files"


@contextmanager
def started(layout: Layout, bucket: str, *arguments: str) -> Iterator[databases.Database]:
    """Run `manage.py uploads` during the block."""
    web = next(service for service in SERVICES.values() if service.keys)  # Only web has the token keys.
    env = uploads_record.aws_variables(layout.data) | {uploads_record.VARIABLE: uploads_record.location(layout.data, bucket)}
    with databases.started(layout, web, "uploads", *arguments, env=env) as process:
        process.subject = "the uploads"
        yield process


def check(layout: Layout, bucket: str, *, if_used: str = "") -> None:
    """Check that the bucket works. If `if_used` is given, the bucket must be empty, and that text is the error's advice."""
    with started(layout, bucket, "check") as process, working(f"checking {bucket}"):
        if json.loads(process.line()) and if_used:  # The line says whether the bucket has pictures.
            raise CliError(
                f"{bucket} has pictures already, and two boards there would delete each other's. Nothing was changed; "
                f"choose another prefix, or if no other board uses this one, {if_used}"
            )


def prepare_start(layout: Layout, warn: Callable[[str], None]) -> None:
    """Check and record the bucket for `board up`. Refuse a new one if the board has files elsewhere, or another board uses it."""
    record = uploads_record.read(layout.data)
    bucket = uploads_record.bucket_of_shell() or record.bucket
    if record.moving:  # The source and destination of an unfinished `move-uploads`.
        warn(f"a move is unfinished; stop the board and run {PROGRAM} move-uploads {record.moving[1] or 'directory'}")
    if not bucket or lock.holder(layout.paths.lock_file) is not None:  # A held lock means that the board runs already.
        return
    if original := uploads_record.original_of(layout.data):
        raise CliError(
            f"{layout.data} is a copy of {original}, and each would delete the other's files in "
            f"{record.bucket}; give it its own with {PROGRAM} move-uploads directory --keep --data {layout.data}"
        )
    is_new = bucket != record.bucket
    move_command = f"{PROGRAM} move-uploads {bucket}"
    try:
        # A default `Layout` is used, because a secured one needs secrets that do not exist before the first start.
        check(Layout(layout.data), bucket, if_used=f"run {move_command} --reuse-bucket" if is_new else "")
    except CliError as error:
        if is_new or "does not answer" not in str(error):  # Only an outage of the recorded bucket lets the board start.
            raise
        warn(f"{error}. Pictures and exports are unavailable until it does")
        return
    if is_new and (record.bucket or any(path.is_file() for path in (layout.data / UPLOADS).glob("pictures/*/*"))):
        raise CliError(
            f"BOARD_UPLOADS is {bucket}, but this board has its files in {uploads_record.location(layout.data, record.bucket)}; "
            f"unset the variable, or run {move_command}"
        )
    record.bucket, record.directory = bucket, str(layout.data)
    uploads_record.write(layout.data, record)


def required(dumper: databases.Database) -> set[str]:
    """Return the files that the database's rows refer to, named as in a backup archive. Web's reader answers this too."""
    dumper.send(b"required\n")
    return {f"{UPLOADS}/{name}" for name in json.loads(dumper.line())}


def dump(dumper: databases.Database) -> Iterator[tuple[str, Iterator[bytes]]]:
    """Yield the files as members of an archive. Read each to its end before taking the next."""
    dumper.send(b"files\n")
    while header := json.loads(dumper.line()):
        name, size = header
        yield f"{UPLOADS}/{name}", dumper.chunks(size)


def load(loader: databases.Database, archive: Archive, advance: Callable[[int], None]) -> None:
    """Store the uploads of an archive, and call `advance` with the size of each chunk."""
    for name in archive.below(UPLOADS):
        member = f"{UPLOADS}/{name}"
        loader.send(json.dumps([name, archive.sizes[member]]).encode() + b"\n")
        for chunk in archive.chunks(member):
            loader.send(chunk)
            advance(len(chunk))
    loader.send(b"null\n")
    loader.finish()


def describe_missing(names: list[str]) -> str:
    suffix = ", and more that its manifest.json lists" if len(names) > NAMES_SHOWN_MAX else ""
    return f"the backup lacks {len(names)} missing file{'s' * (len(names) > 1)}: {', '.join(names[:NAMES_SHOWN_MAX])}{suffix}"
