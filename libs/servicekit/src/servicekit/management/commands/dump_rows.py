"""`manage.py dump_rows` writes one service's database for `./board backup`, which controls it through standard input.
The backup holds all services at once, so that their snapshots agree. This command first prints `ready`, or `empty` if the
database was never migrated. Then it reads one command per line:

hold       blocks all writers and takes a snapshot; prints `held`, or `busy` if it could not get the lock
release    prints `released` if the writers were blocked until now, or `late` if that has timed out
required   prints a JSON list of the stored files that the snapshot's rows need, from what the apps name in `required_files`
dump       writes the rows of the last snapshot (`servicekit.upkeep.dumps`), and ends

The apps are loaded only after the snapshot, when they are needed. So the processes that wait for their turn stay small.
"""

import json
import select
import sys
import warnings
from typing import Any

import django
from django.apps import apps
from django.core.management.base import BaseCommand, CommandError
from django.db import DatabaseError, OperationalError, connection
from django.utils.module_loading import import_string

from servicekit.runtime.command_line import import_rest_framework_without_extras
from servicekit.upkeep import dumps, snapshots

# Writers are blocked no longer than this, whatever happens to the other services or to the backup command.
HOLD_SECONDS_MAX = 1.0


class Command(BaseCommand):
    help = "Write the rows of the database for the board's backup command, which gives orders on standard input."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def handle(self, *args: Any, **options: Any) -> None:
        warnings.filterwarnings("ignore", "Accessing the database during app initialization", RuntimeWarning)
        try:
            _answer("ready" if "django_migrations" in connection.introspection.table_names() else "empty")
            while (order := sys.stdin.readline().strip()) == "hold":
                in_time = _hold()
                sys.stdin.readline()  # The command `release`. `_hold` has already let the writers go.
                _answer("released" if in_time else "late")
            if not apps.ready:
                import_rest_framework_without_extras()
                django.setup()
            if order == "required":
                _answer(json.dumps(_required_files()))
                order = sys.stdin.readline().strip()
            if order != "dump":
                raise CommandError(f"the order {order!r} is not allowed; hold, release, required and dump are")
            sys.stdout.buffer.writelines(dumps.dump())
            sys.stdout.buffer.flush()
        except (dumps.BadDump, DatabaseError) as error:
            raise CommandError(" ".join(str(error).split())) from error


def _hold() -> bool:
    """Block the writers and take a snapshot. Return whether the next command arrived within HOLD_SECONDS_MAX."""
    try:
        with snapshots.writers_held():
            snapshots.begin()
            _answer("held")
            return bool(select.select([sys.stdin], [], [], HOLD_SECONDS_MAX)[0])
    except OperationalError as error:
        if "locked" not in str(error) and getattr(error.__cause__, "sqlstate", "") != "55P03":  # lock_not_available
            raise
        _answer("busy")
        return False


def _required_files() -> list[str]:
    paths = [path for app in apps.get_app_configs() for path in getattr(app, "required_files", ())]
    return [name for path in paths for name in import_string(path)()]


def _answer(word: str) -> None:
    sys.stdout.write(f"{word}\n")
    sys.stdout.flush()
