"""`manage.py load_rows` fills one service's database for `./board restore`, from a dump on standard input (`upkeep/dumps.py`).

After reading the header line it prints `ready`, or fails if it cannot load this dump. It changes nothing until a second line
comes, so the caller can check all services first.
"""

import itertools
import sys
from pathlib import Path
from typing import Any

from django.core.exceptions import ValidationError
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DatabaseError, connection

from servicekit.upkeep import dumps
from servicekit.worker import hooks


class Command(BaseCommand):
    help = "Fill an empty database with the rows on standard input, for the board's restore command."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--replace", action="store_true", help="first drop what an interrupted load has left")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            header = dumps.Header.parse(sys.stdin.buffer.readline())
            dumps.known(header.migrations)  # Raises BadDump if the dump is from a newer release.
            if not options["replace"] and not _is_empty():
                raise dumps.BadDump("the database is not empty")
            self.stdout.write("ready")
            self.stdout.flush()
            second_line = sys.stdin.buffer.readline()
            if not second_line:
                raise dumps.BadDump("no rows have come")
            if options["replace"]:
                _drop()
            dumps.load(header, itertools.chain([second_line], sys.stdin.buffer))
            _after_restore()
        except (dumps.BadDump, DatabaseError) as error:
            raise CommandError(" ".join(str(error).split())) from error
        except (ValueError, LookupError, TypeError, ValidationError) as error:
            raise CommandError(f"the rows do not fit their tables: {error!r}") from error
        finally:
            connection.close()


def _after_restore() -> None:
    """Call the functions that installed apps list in `after_restore`. The tables are still those of the backup's release."""
    for function in hooks.functions("after_restore"):
        function()


def _is_empty() -> bool:
    """Return whether the database has no tables. This does not connect to SQLite, which would create the file."""
    if connection.vendor == "sqlite":
        return not Path(connection.settings_dict["NAME"]).exists()
    return not connection.introspection.table_names()


def _drop() -> None:
    if connection.vendor == "sqlite":
        for suffix in ("", "-wal", "-shm"):
            Path(f"{connection.settings_dict['NAME']}{suffix}").unlink(missing_ok=True)
        return
    with connection.cursor() as cursor:
        for table in connection.introspection.table_names():
            cursor.execute(f"DROP TABLE {connection.ops.quote_name(table)} CASCADE")
