"""The base class of the `manage.py import_…` commands, which atomically import one JSON object per line of standard input."""

import json
import sys
from collections.abc import Callable, Iterable
from itertools import islice
from pathlib import Path
from typing import Any, ClassVar

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import IntegrityError
from rest_framework.exceptions import ValidationError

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
            count = 0
            with path.open("rb") as file:
                while lines := list(islice(file, BATCH)):
                    count += type(self).take(map(json.loads, lines))
                    self.stdout.write(json.dumps({"done": file.tell(), "total": path.stat().st_size, "count": count}))
                    self.stdout.flush()
            return
        try:
            count = type(self).take(json.loads(line) for line in sys.stdin if line.strip())
        except (ValueError, ValidationError, IntegrityError) as error:
            raise CommandError(f"nothing was imported: {error}") from error
        self.stdout.write(f"imported {count} {self.noun}")
