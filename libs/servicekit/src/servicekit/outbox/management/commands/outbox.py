"""`manage.py outbox` lists the outbox rows that a broker refuses. `--retry` sends them again now, and `--drop ID` deletes one.

A refused row stays in the outbox, and blocks the later rows of its topic and key (those "behind it") until it is sent or dropped.
"""

from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import Error
from django.db.models.functions import Length

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import databases
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.refusals import reason_of, refused, retry_now

LISTED_MAX = 100


class Command(BaseCommand):
    help = "List, retry or drop the events and tasks that cannot be sent."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        action = parser.add_mutually_exclusive_group()
        action.add_argument("--retry", action="store_true", help="let the worker send all refused events again now")
        action.add_argument("--drop", type=int, metavar="ID", help="print this event and delete it; those behind it are sent")
        parser.add_argument("--database", metavar="ALIAS", help="only the outbox of this database; by default all")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            aliases = _chosen(options["database"])
            if options["drop"] is not None:
                self._drop(options["drop"], aliases)
            elif options["retry"]:
                count = sum(retry_now(refused(alias)) for alias in aliases)
                self.stdout.write(f"events that the worker sends again: {count}")
            elif not sum(map(self._list, aliases)):
                self.stdout.write("no event is refused")
        except (Error, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error

    def _list(self, alias: str) -> int:
        """Print the refused rows of one database, and return their number."""
        count = refused(alias).count()
        database_prefix = f"database {alias}, " if len(databases.aliases()) > 1 else ""
        unsent = OutboxEvent.objects.using(alias).filter(sent_at__isnull=True)
        for row in refused(alias).only("topic", "key", "refusal").annotate(size=Length("value")).order_by("id")[:LISTED_MAX]:
            blocked_count = unsent.filter(topic=row.topic, key=row.key, id__gt=row.id).count()
            details = f"{database_prefix}topic {row.topic}, key {row.key}, {row.size:,} bytes, {blocked_count} behind it"
            self.stdout.write(f"{row.id}: {details}: {reason_of(row.refusal)}")
        if count > LISTED_MAX:
            self.stdout.write(f"and {count - LISTED_MAX} more")
        return count

    def _drop(self, event_id: int, aliases: list[str]) -> None:
        value_by_alias: dict[str, object] = {
            alias: value for alias in aliases for value in refused(alias).filter(id=event_id).values_list("value", flat=True)
        }
        if not value_by_alias:
            raise CommandError(f"{event_id} is not the id of a refused event; `manage.py outbox` lists them")
        if len(value_by_alias) > 1:
            raise CommandError(f"{' and '.join(value_by_alias)} each have a refused event {event_id}; choose one with --database")
        alias, value = value_by_alias.popitem()
        # Print the row before deleting it, because it is the only copy. On SQLite a damaged row can have any type in this column.
        self.stdout.write(bytes(value).decode(errors="backslashreplace") if isinstance(value, bytes | memoryview) else str(value))
        self.stdout.flush()
        with write_lock(alias):
            refused(alias).filter(id=event_id).only("id").delete()


def _chosen(alias: str | None) -> list[str]:
    if alias is None:
        return databases.migrated()  # All databases that have an outbox table.
    if alias not in databases.aliases():
        raise CommandError(f"{alias} is not a database with an outbox; those are {', '.join(databases.aliases())}")
    return [alias]
