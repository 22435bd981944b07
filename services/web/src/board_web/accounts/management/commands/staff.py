"""`manage.py staff NAME`: give an existing account staff rights, or take them away with `--revoke`."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from board_web.accounts import selectors, standing


class Command(BaseCommand):
    help = "Make a person who has signed up staff."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("name", metavar="NAME")
        parser.add_argument("--revoke", action="store_true", help="make them an ordinary member again")

    def handle(self, *args: Any, **options: Any) -> None:
        user = selectors.user_by_name(options["name"])
        if user is None:
            raise CommandError(f"nobody has signed up as {options['name']!r}")
        standing.set_staff(user, not options["revoke"], by=None)  # `by=None` logs the change as made on the command line.
