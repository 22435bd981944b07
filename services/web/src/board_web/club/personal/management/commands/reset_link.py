"""`manage.py reset_link NAME`: print a link with which that user can set a new password."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from board_web.accounts import resetting, selectors


class Command(BaseCommand):
    help = "Print a link with which a person chooses a new password. It works once, for 24 hours."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("name", metavar="NAME")

    def handle(self, *args: Any, **options: Any) -> None:
        user = selectors.user_by_name(options["name"])
        if user is None:
            raise CommandError(f"nobody has signed up as {options['name']!r}")
        self.stdout.write(resetting.link_hand_out(user, by=None))  # `by=None` logs it as the operator's decision.
