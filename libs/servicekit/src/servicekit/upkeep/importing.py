"""The base classes of the `manage.py import_…` and `repair_…` commands, which read one JSON object per line."""

import json
import sys
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict, dataclass
from itertools import islice
from pathlib import Path
from typing import Any, ClassVar

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DataError, IntegrityError
from django.db.models import F
from django.db.models.lookups import Exact
from rest_framework import serializers
from rest_framework.exceptions import ValidationError

from servicekit.ids import IMPORT_MARK, IMPORT_STEP, is_imported
from servicekit.rest.fields import IdField

BATCH = 100  # Other writers wait for a batch's transaction.


class ImportCommand(BaseCommand):
    """A subclass sets `noun` to what it imports, and `take` to the function that imports the objects and returns their number."""

    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape
    noun: ClassVar[str]
    take: ClassVar[Callable[[Iterable[dict[str, Any]]], int]]

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--file", type=Path, help="import this file in batches, and print the progress as JSON lines")

    def handle(self, *args: Any, **options: Any) -> None:
        if path := options.get("file"):
            try:
                self._take_file(path)
            except DataError as error:  # The lengths are validated in characters, but a database in SQL_ASCII counts bytes.
                remedy = "if the database's encoding is not UTF8, restore a backup into new databases, and import again"
                raise CommandError(f"not all {self.noun} were imported: {str(error).strip()}; {remedy}") from error
            return
        try:
            count = type(self).take(json.loads(line) for line in sys.stdin if line.strip())
        except (ValueError, ValidationError, IntegrityError) as error:
            raise CommandError(f"nothing was imported: {error}") from error
        self.stdout.write(f"imported {count} {self.noun}")

    def _take_file(self, path: Path) -> None:
        count = 0
        with path.open("rb") as file:
            while lines := list(islice(file, BATCH)):
                count += type(self).take(map(json.loads, lines))
                self.stdout.write(json.dumps({"done": file.tell(), "total": path.stat().st_size, "count": count}))
                self.stdout.flush()


@dataclass(frozen=True)
class StoredText:
    """A text of an imported thread as its service has it now. A repeated import decides by it what it may repair."""

    id: int
    writer_id: int
    content: str
    above_id: int | None = None  # The text that it answers.
    board_id: int | None = None  # Only the first text of a thread has one.
    is_edited: bool = False
    is_liked: bool = False
    is_moderated: bool = False  # Hidden, locked or pinned by staff.
    is_deleted: bool = False  # Only a placeholder is left, because it has replies.


def has_imported_id(field: str) -> Exact:
    """Return the filter for rows in whose `field` is an id that `is_imported`."""
    return Exact(F(field).bitand(IMPORT_STEP - 1), IMPORT_MARK)


class RepairSerializer(serializers.Serializer[Any]):
    """What all corrections of imported texts have. A subclass adds the fields of its text."""

    id = IdField()
    remove = serializers.BooleanField(default=False)
    writer_id = IdField(required=False)

    def validate_id(self, text_id: int) -> int:
        if not is_imported(text_id):
            raise ValidationError(f"{text_id} was not imported from an archive")
        return text_id


class RepairCommand(ImportCommand):
    """Takes corrections of imported texts. A subclass also sets `texts` to the function that yields them for `--list`."""

    texts: ClassVar[Callable[[], Iterable[StoredText]]]

    def add_arguments(self, parser: CommandParser) -> None:
        super().add_arguments(parser)
        parser.add_argument("--list", type=Path, help="change nothing, but write the texts of imported threads to this file")

    def handle(self, *args: Any, **options: Any) -> None:
        path = options.get("list")
        if path is None:
            super().handle(*args, **options)
            return
        with path.open("w", encoding="utf-8") as listing:
            for text in type(self).texts():
                print(json.dumps(asdict(text)), file=listing)


def read_listing(path: Path) -> Iterator[StoredText]:
    with path.open(encoding="utf-8") as listing:
        for line in listing:
            yield StoredText(**json.loads(line))
