"""`manage.py dump_rows` writes one service's database for `./board backup`, which controls it through standard input.
The backup holds all services at once, so that their snapshots agree. This command first prints `ready`, or `empty` if the
database was never migrated. Then it reads one command per line:

hold       blocks all writers and takes a snapshot; prints `held`, or `busy` if it could not get the lock
release    prints `released` if the writers were blocked until now, or `late` if that has timed out
required   prints a JSON list of the stored files that the snapshot's rows need, from what the apps name in `required_files`
dump       writes the rows of the last snapshot (`servicekit.upkeep.dumps`), and ends

The apps are loaded only after the snapshot, and on SQLite so is Django (`servicekit.runtime.sqlite_snapshot`). So the
processes that wait for their turn stay small.
"""

import json
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import django
from django.apps import apps
from django.core.management.base import BaseCommand, CommandError
from django.db import DatabaseError, OperationalError, connection

from servicekit.runtime import snapshot_orders
from servicekit.runtime.command_line import import_rest_framework_without_extras
from servicekit.runtime.postgresql_errors import LOCK_NOT_AVAILABLE, sqlstate
from servicekit.runtime.sqlite_snapshot import Snapshot
from servicekit.upkeep import dumps, snapshots
from servicekit.worker import hooks


class Command(BaseCommand):
    help = "Write the rows of the database for the board's backup command, which gives orders on standard input."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape
    snapshot: Snapshot | None = None  # `command_line.main` sets it if it has taken the snapshot before importing Django.

    def handle(self, *args: Any, **options: Any) -> None:
        warnings.filterwarnings("ignore", "Accessing the database during app initialization", RuntimeWarning)
        try:
            order = self._enter_snapshot()
            if not apps.ready:
                import_rest_framework_without_extras()
                django.setup()
            if order == "required":
                snapshot_orders.answer(json.dumps(_required_files()))
                order = snapshot_orders.next_order()
            if order != "dump":
                raise CommandError(f"the order {order!r} is not allowed; hold, release, required and dump are")
            sys.stdout.buffer.writelines(dumps.dump())
            sys.stdout.buffer.flush()
        except (dumps.BadDump, DatabaseError) as error:
            raise CommandError(" ".join(str(error).split())) from error

    def _enter_snapshot(self) -> str:
        """Make Django's queries read the backup's snapshot, and return the order that follows it."""
        if self.snapshot is not None:
            snapshots.adopt(self.snapshot.database)
            return self.snapshot.next_order
        return snapshot_orders.follow(_holding, is_migrated="django_migrations" in connection.introspection.table_names())


@contextmanager
def _holding() -> Iterator[None]:
    try:
        with snapshots.writers_held():
            snapshots.begin()
            yield
    except OperationalError as error:
        if "locked" not in str(error) and sqlstate(error) != LOCK_NOT_AVAILABLE:
            raise
        raise snapshot_orders.Busy from error


def _required_files() -> list[str]:
    return [name for list_files in hooks.functions("required_files") for name in list_files()]
