"""`./board move-uploads TO`: move the pictures and exports between the data directory and S3 buckets.

`source` and `target` are bucket URLs, or "" for the data directory. The place that `uploads_record` stores must have every
upload, so the command copies, changes that record, and only then deletes the originals. In containers the operator's variable
BOARD_UPLOADS replaces the record, so the command runs twice there: before and after the operator changes the variable.
"""

import argparse
import json
from pathlib import Path

from board_cli.deployment import lock, uploads_record
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.startup.preconditions import check_restore_finished
from board_cli.terminal import Terminal
from board_cli.upkeep import uploads

DIRECTORY = "directory"


def run(arguments: argparse.Namespace) -> int:
    layout, terminal = deployment().layout(arguments.data), Terminal()
    target = _bucket(layout, arguments.to)
    check_restore_finished(layout)
    if not deployment().records_bucket:
        _move_in_container(layout, target, arguments, terminal)
        return 0
    if arguments.source is not None:
        raise CliError("--from is for containers; leave it out, because this board knows where its files are")
    if not layout.paths.public_key_file.exists():
        raise CliError(f"there is no board in {layout.data}; name its directory with --data DIR")
    try:
        board_lock = lock.take(layout.paths.lock_file)
    except lock.Held as other:
        raise CliError(f"{layout.data} is in use (process {other.pid}); stop the board first with {PROGRAM} down") from None
    try:
        _move(layout, target, arguments, terminal)
    finally:
        board_lock.release()
    terminal.say(f"the uploads are in {uploads_record.location(layout.data, target)}, which {PROGRAM} up remembers")
    if uploads_record.bucket_of_shell() not in ("", target):
        terminal.say("unset BOARD_UPLOADS, which names another place")
    return 0


def _bucket(layout: Layout, word: str) -> str:
    """Parse a command-line argument into a bucket's URL, or "" if it names the data directory."""
    bucket, directory = uploads_record.bucket_in(word), Path(uploads_record.location(layout.data, ""))
    if not bucket and word != DIRECTORY and Path(word).resolve() != directory.resolve():
        raise CliError(f"{word!r} is not allowed; s3://bucket/prefix is, or the word {DIRECTORY} for {directory}")
    return bucket


def _move(layout: Layout, target: str, arguments: argparse.Namespace, terminal: Terminal) -> None:
    """Start, resume or reverse a move. The record is written after each step, so that an interrupted move can be resumed."""
    record = uploads_record.read(layout.data)
    if not record.moving:  # `moving` is [source, target] of an unfinished move.
        if target == record.bucket:
            return
        if (original := uploads_record.original_of(layout.data)) and not arguments.keep:  # A copied board shares the bucket.
            raise CliError(f"the board in {original} still needs the files in {record.bucket}; add --keep")
        _check_target(layout, target, arguments)
        source = record.bucket
    elif target in record.moving:
        # Naming the target of an unfinished move resumes it, and naming its source reverses it.
        (source,) = set(record.moving) - {target}
    else:
        back, forward = (bucket or DIRECTORY for bucket in record.moving)
        raise CliError(f"a move is unfinished; finish it with move-uploads {forward}, or undo it with move-uploads {back}")
    record.moving = [source, target]
    record.keeps_originals |= arguments.keep
    uploads_record.write(layout.data, record)
    if record.bucket != target:
        _transfer(layout, "copy", source, target, terminal)
        record.bucket, record.directory = target, str(layout.data)
        uploads_record.write(layout.data, record)
    if not record.keeps_originals:
        _transfer(layout, "move", source, target, terminal)  # This second pass deletes the originals.
    record.moving, record.keeps_originals = [], False
    uploads_record.write(layout.data, record)


def _move_in_container(layout: Layout, target: str, arguments: argparse.Namespace, terminal: Terminal) -> None:
    current, location = deployment().bucket(layout), uploads_record.location(layout.data, target)
    source = current if arguments.source is None else _bucket(layout, arguments.source)
    if source == target:
        raise CliError(f"the board uses {location} already; name the place that it used before with --from")
    if target == current:  # The second run: BOARD_UPLOADS names the target already.
        _transfer(layout, "copy" if arguments.keep else "move", source, target, terminal)
        return
    _check_target(layout, target, arguments)
    _transfer(layout, "copy", source, target, terminal)
    terminal.say(f"now start the containers with BOARD_UPLOADS={location}. Then fetch the rest and delete the originals with")
    terminal.say(f"    move-uploads {target or DIRECTORY} --from {source or DIRECTORY}")


def _check_target(layout: Layout, target: str, arguments: argparse.Namespace) -> None:
    if target:  # The bucket must work, and be empty unless --reuse-bucket is given. `if_used` is the error's advice.
        uploads.check(layout, target, if_used="" if arguments.reuse_bucket else "add --reuse-bucket")


def _transfer(layout: Layout, action: str, source: str, target: str, terminal: Terminal) -> None:
    location, count = uploads_record.location(layout.data, target), 0
    try:
        with uploads.started(layout, source, action, "--to", location) as process, terminal.progress() as progress:
            task = progress.add_task(action, total=None)
            while json.loads(process.line()):  # The subprocess prints one line per file, and a false value at the end.
                count += 1
                progress.advance(task)
    except CliError as error:
        raise CliError(f"{error}. No file is lost; run the command again to resume") from error
    terminal.say(f"{'copied' if action == 'copy' else 'moved'} {count} file{'s' * (count != 1)} to {location}")
