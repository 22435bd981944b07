"""`manage.py suspend NAME --reason TEXT [--days N]`: suspend an account, or end its suspension with `--lift`."""

from datetime import timedelta
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from servicekit.outbox.publishing import now
from servicekit.rest.problems import BadInput

from board_web.accounts import selectors, standing

DAYS_MAX = 3650


class Command(BaseCommand):
    help = "Suspend an account, or lift its suspension."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("name", metavar="NAME")
        parser.add_argument("--reason", default="", help="for the person and the public log")
        length = parser.add_mutually_exclusive_group()
        length.add_argument("--days", type=int, help="default: for good")
        length.add_argument("--lift", action="store_true")

    def handle(self, *args: Any, **options: Any) -> None:
        user, days = selectors.user_by_name(options["name"]), options["days"]
        if user is None:
            raise CommandError(f"nobody has signed up as {options['name']!r}")
        if days is not None and not 1 <= days <= DAYS_MAX:
            raise CommandError(f"--days: 1 to {DAYS_MAX} are allowed; without it the suspension is for good")
        try:
            if options["lift"]:
                standing.unsuspend(user, by=None, reason=options["reason"])  # `by=None`: decided on the command line.
            else:
                until = None if days is None else now() + timedelta(days=days)
                standing.suspend(user, by=None, reason=options["reason"], until=until)
        except BadInput as error:
            raise CommandError(f"--{error}") from error  # The error begins with the field's name, which is also the option's.
        self.stdout.write(f"{user.name} is {user.suspension() if user.is_suspended else 'not suspended'}")
