"""`manage.py signup [MODE]`: print or set who may sign up."""

from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from board_web.accounts import admission

DESCRIPTIONS = {
    admission.OPEN: "sign-up is open to everybody",
    admission.BY_INVITATION: "sign-up is by invitation",
    admission.CLOSED: "sign-up is closed",
}


class Command(BaseCommand):
    help = "Say or choose who may sign up."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("mode", nargs="?", choices=admission.MODES)

    def handle(self, *args: Any, **options: Any) -> None:
        if options["mode"] is not None:
            admission.set_mode(options["mode"])
        self.stdout.write(DESCRIPTIONS[admission.mode()])
