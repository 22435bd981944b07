"""`manage.py outbox`: the events that Kafka refuses. `--retry`: send them again now. `--drop ID`: give one up."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db.models.functions import Length
from django.utils import timezone

from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.refusals import reason_of, refused
from servicekit.sqlite_turns import turn

LISTED_MAX = 100


class Command(BaseCommand):
    help = "List, retry or drop the events that Kafka refuses."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        what = parser.add_mutually_exclusive_group()
        what.add_argument("--retry", action="store_true", help="let the worker send all refused events again now")
        what.add_argument("--drop", type=int, metavar="ID", help="print this event and delete it; those behind it are sent")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["drop"] is not None:
            self._drop(options["drop"])
        elif options["retry"]:
            with turn():
                count = refused().update(retry_at=timezone.now())
            self.stdout.write(f"events that the worker sends again: {count}")
        else:
            self._list()

    def _list(self) -> None:
        count = refused().count()
        if not count:
            self.stdout.write("no event is refused")
        for row in refused().defer("value").annotate(size=Length("value")).order_by("id")[:LISTED_MAX]:
            behind = OutboxEvent.objects.filter(sent_at__isnull=True, topic=row.topic, key=row.key, id__gt=row.id).count()
            what = f"topic {row.topic}, key {row.key}, {row.size:,} bytes, {behind} behind it"
            self.stdout.write(f"{row.id}: {what}: {reason_of(row.refusal)}")
        if count > LISTED_MAX:
            self.stdout.write(f"and {count - LISTED_MAX} more")

    def _drop(self, event_id: int) -> None:
        row = refused().filter(id=event_id).first()
        if row is None:
            raise CommandError(f"{event_id} is not the id of a refused event; `manage.py outbox` lists them")
        # Before the row goes: this is the only copy.
        self.stdout.write(bytes(row.value).decode(errors="backslashreplace"))
        self.stdout.flush()
        with turn():
            refused().filter(id=event_id).delete()
