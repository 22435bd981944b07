"""`manage.py uploads ACTION`: what the board's commands do with the stored files. It answers in lines of JSON.

check      writes, reads and deletes a file, and answers whether the storage has uploads already
missing    answers the names of the files that a row needs and the storage lacks
forget     does the same, and removes those pictures
dump       follows orders on standard input: `required` answers the names that the rows need, and `files` sends the files
load       stores the files on standard input
copy       copies the files to the location `--to`, and answers the name of each, then null
move       does the same, and deletes each original

A file is sent as a line `[name, size]` and its bytes. A line `null` follows the last one.
"""

import json
import logging
import sys
import tempfile
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.files import File
from django.core.files.storage import Storage, default_storage
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DatabaseError

from board_web.forum.pictures import inventory, removing
from board_web.forum.pictures.models import Picture
from board_web.shared.uploads import names, operations


class Command(BaseCommand):
    help = "Check, compare, dump, load or move the stored files. The board's commands run it."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("action", choices=("check", "missing", "forget", "dump", "load", "copy", "move"))
        parser.add_argument("--to", metavar="LOCATION", help="for copy and move: a directory, or s3://bucket/prefix")

    def handle(self, *args: Any, action: str, to: str | None, **options: Any) -> None:
        # Log lines would corrupt the output.
        logging.disable()
        try:
            match action:
                case "check":
                    operations.probe(default_storage)
                    _answer(any(operations.walk(default_storage, names.BACKED_UP)))
                case "missing" | "forget":
                    _compare(forget=action == "forget")
                case "dump":
                    _dump()
                case "load":
                    _load()
                case _ if to:
                    _transfer(operations.storage_at(to), delete=action == "move")
                case _:
                    raise CommandError(f"{action} needs --to LOCATION")
        except (OSError, DatabaseError, ImproperlyConfigured) as error:
            raise CommandError(" ".join(str(error).split())) from error
        finally:
            logging.disable(logging.NOTSET)


def _compare(*, forget: bool) -> None:
    """Print the names of the missing files. With `forget`, also delete the pictures that they belong to."""
    missing = inventory.missing(default_storage)
    for name, picture_id in missing.items() if forget else ():
        picture = Picture.objects.filter(id=picture_id).first()
        # A hand-over may have moved the file to another owner's directory since the comparison.
        if picture is not None and picture.file_name(name) == name and not default_storage.exists(name):
            removing.remove(picture)
    _answer(sorted(missing))


def _dump() -> None:
    for order in map(str.strip, sys.stdin):
        if order == "required":
            _answer(list(inventory.required()))
        elif order == "files":
            _send_files()
        else:
            raise CommandError(f"the order {order!r} is not allowed; required and files are")


def _send_files() -> None:
    for name in operations.walk(default_storage, names.BACKED_UP):
        try:
            file = default_storage.open(name)
        except FileNotFoundError:  # It was deleted after the listing.
            continue
        with file:
            _answer([name, file.size])
            sys.stdout.buffer.writelines(file.chunks())
    _answer(None)


def _load() -> None:
    while header := json.loads(sys.stdin.buffer.readline()):
        name, left = header
        with tempfile.TemporaryFile() as file:
            while chunk := sys.stdin.buffer.read(min(left, File.DEFAULT_CHUNK_SIZE)):
                left -= file.write(chunk)
            if left:
                raise CommandError(f"the input ends in the middle of {name}")
            operations.replace(default_storage, name, File(file, name))


def _transfer(target: Storage, *, delete: bool) -> None:
    if operations.is_same(default_storage, target):
        raise CommandError("the source and the destination are the same place")
    for name in operations.walk(default_storage):
        operations.copy(default_storage, target, name)
        if delete:
            default_storage.delete(name)
        _answer(name)
    _answer(None)


def _answer(value: object) -> None:
    sys.stdout.buffer.write(json.dumps(value).encode() + b"\n")
    sys.stdout.buffer.flush()
