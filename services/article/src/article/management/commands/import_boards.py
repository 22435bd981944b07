"""`manage.py import_boards FILE`: the first step of `./board import EXPORT`. It prints its outcome as a line of JSON."""

import json
from dataclasses import asdict
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from servicekit.rest.problems import FieldConflict, Unavailable

from article.upkeep.exported_boards import Exported, ExportedBoardInput, TooManyReaders, boards_import


class Command(BaseCommand):
    help = "Create the boards in an export's boards.json, for the board's import command."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("file", type=Path)
        parser.add_argument("--dry-run", action="store_true", help="only check them")

    def handle(self, file: Path, *, dry_run: bool, **options: Any) -> None:
        exported = [_validated(fields) for fields in json.loads(file.read_bytes())]
        try:
            outcome = boards_import(exported, is_dry_run=dry_run)
        except (TooManyReaders, FieldConflict, Unavailable) as error:
            raise CommandError(f"nothing was imported: {error}") from error
        self.stdout.write(json.dumps(asdict(outcome)))


def _validated(fields: Exported) -> Exported:
    form = ExportedBoardInput(data=fields)
    if not form.is_valid():
        raise CommandError(f"nothing was imported: correct {fields.get('slug')!r} in boards.json: {json.dumps(form.errors)}")
    return dict(form.validated_data)
