"""`manage.py purge before|after --began TIME` erases deleted data in one service, before and after the Kafka log is truncated.

Each step calls the functions that the AppConfigs list in `before_purge` or `after_purge`, with the time at which the purge began.
`before` completes deletions that are under way. `after` deletes rows that copy deleted data, such as sent events, then scrubs the
database's files. The output is JSON lines: the progress, and finally `remains`, which lists what could not be erased.

`manage.py purge needed` changes nothing. It prints `is_needed`: whether a function that an app names in `needs_purge` knows of
something to erase that no event shows, so that the periodic purge has to run.

`manage.py purge fsync` returns when Valkey has all its writes on disk. Only then may the log lose the events that caused them.
"""

import json
import sqlite3
from datetime import datetime
from io import StringIO
from pathlib import Path
from typing import Any

from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import Error, connection
from redis import RedisError

from servicekit.runtime.valkey_fsync import wait_for_fsync
from servicekit.upkeep.erasing import postgresql, sqlite
from servicekit.upkeep.erasing.waiting import NotErased
from servicekit.worker import hooks

# The outbox's function for each step. It runs after those of the apps, because they may publish events.
OF_OUTBOX = {"before": "servicekit.upkeep.erasing.outbox.wait_until_sent", "after": "servicekit.upkeep.erasing.outbox.forget"}


def moment(text: str) -> datetime:
    """argparse type: ISO 8601; without a zone it is local time."""
    return datetime.fromisoformat(text).astimezone()


class Command(BaseCommand):
    help = "This service's part of a purge. `./board purge` runs it."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("step", choices=("before", "fsync", "after", "needed"), help="in the order of a purge; or only ask")
        parser.add_argument("--began", type=moment, required=True, metavar="TIME", help="when the purge began, in ISO 8601")
        parser.add_argument("--check-log", action="store_true", help="fail first if the log and the database disagree")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["check_log"]:
            call_command("republish", "--check", stdout=StringIO())  # only compares, and publishes nothing
        if options["step"] == "needed":
            self._print_json(is_needed=any(needs_purge() for needs_purge in hooks.functions("needs_purge")))
            return
        if options["step"] == "fsync":
            self._fsync_valkey()
            return
        entries = hooks.entries(f"{options['step']}_purge")
        if apps.is_installed("servicekit.outbox"):
            entries.append(OF_OUTBOX[options["step"]])
        try:
            for entry in entries:
                hooks.resolve(entry)(options["began"])
            remains = self._scrub() if options["step"] == "after" else []
        except (NotErased, Error, sqlite3.Error, OSError) as error:
            raise CommandError(" ".join(str(error).split())) from error
        self._print_json(remains=remains)

    def _fsync_valkey(self) -> None:
        try:
            wait_for_fsync(settings.VALKEY_URL)
        except RedisError as error:
            raise CommandError(f"the projections may not be on Valkey's disk, so the log was not cut: {error}") from error
        self._print_json(remains=[])

    def _scrub(self) -> list[str]:
        if connection.vendor == "postgresql":
            return postgresql.scrub()
        if connection.vendor == "sqlite":
            connection.close()
            sqlite.scrub(Path(connection.settings_dict["NAME"]), lambda done, total: self._print_json(done=done, total=total))
        return []

    def _print_json(self, **fields: object) -> None:
        self.stdout.write(json.dumps(fields))
        self.stdout.flush()
