"""`manage.py dbshell`: Django's command, with a small SQL prompt of its own where `sqlite3` or `psql` is not installed."""

import contextlib
import importlib
import shutil
import sqlite3
import sys
from collections.abc import Iterable, Iterator
from typing import Any

from django.core.management.base import CommandError
from django.core.management.commands import dbshell
from django.db import Error, connections
from django.db.backends.base.base import BaseDatabaseWrapper

TABLES = (".tables", "\\dt")
QUIT = (".quit", ".exit", "\\q")
HELP = "End SQL with a semicolon. .tables lists the tables, and .quit ends."


class Command(dbshell.Command):
    def handle(self, **options: Any) -> None:
        connection = connections[options["database"]]
        program = connection.client.executable_name
        if program is None:
            raise CommandError("this service has no database")
        if shutil.which(program):
            super().handle(**options)
        elif options["parameters"]:  # sqlite3 takes SQL as arguments, and psql takes it after -c.
            for text in options["parameters"]:
                if text != "-c":
                    self._run(connection, [text])
        elif sys.stdin.isatty():
            self.stdout.write(f"{program} is not installed, so this is a simple prompt. {HELP}")
            self._run(connection, _typed_lines(), stops_at_error=False)
        else:
            self._run(connection, sys.stdin)

    def _run(self, connection: BaseDatabaseWrapper, lines: Iterable[str], *, stops_at_error: bool = True) -> None:
        for statement in _statements(lines):
            if statement in QUIT:
                return
            try:
                self._execute(connection, statement)
            except (Error, CommandError) as error:
                if stops_at_error:
                    raise CommandError(str(error)) from error
                self.stderr.write(str(error))

    def _execute(self, connection: BaseDatabaseWrapper, statement: str) -> None:
        if statement in TABLES:
            self.stdout.write("\n".join(connection.introspection.table_names()))
            return
        if statement.startswith((".", "\\")):
            raise CommandError(f"{statement} needs {connection.client.executable_name}. {HELP}")
        with connection.cursor() as cursor:
            cursor.execute(statement)
            if cursor.description is not None:
                for row in cursor:
                    self.stdout.write("|".join("" if value is None else str(value) for value in row))


def _typed_lines() -> Iterator[str]:
    with contextlib.suppress(ImportError):
        importlib.import_module("readline")  # It gives `input` a history.
    with contextlib.suppress(EOFError, KeyboardInterrupt):
        while True:
            yield input("sql> ") + "\n"


def _statements(lines: Iterable[str]) -> Iterator[str]:
    """Yield each SQL statement as soon as it is complete, and each line that is a command such as `.tables`."""
    pending = ""
    for line in lines:
        if not pending.strip() and line.lstrip().startswith((".", "\\")):
            yield line.strip()
            continue
        for character in line:
            pending += character
            if character == ";" and sqlite3.complete_statement(pending):  # A semicolon in quotes ends nothing.
                yield pending.strip()
                pending = ""
    if pending.strip():
        yield pending.strip()
