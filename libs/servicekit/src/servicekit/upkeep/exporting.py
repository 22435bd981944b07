"""The base class of the `manage.py export_…` commands, which print one JSON object per line for `./board export`."""

import json
from collections.abc import Iterator
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import DatabaseError, connection

from servicekit.upkeep import snapshots

ROWS_IN_MEMORY = 100


class ExportCommand(BaseCommand):
    """Prints the records of one snapshot of the database, and then a line `null`, which proves that none is missing."""

    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def records(self) -> Iterator[dict[str, Any]]:
        raise NotImplementedError

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            snapshots.begin()
            for record in self.records():
                self.stdout.write(json.dumps(record))
        except DatabaseError as error:
            cause = " ".join(str(error).split())
            raise CommandError(f"{cause}; start the board with this release, and try again") from error
        finally:
            connection.close()
        self.stdout.write("null")
