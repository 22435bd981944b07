"""`manage.py keys`: create the missing key files for tokens and sessions."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError

from board_web.accounts import keys


class Command(BaseCommand):
    help = "Create the missing files with the keys of tokens and sessions."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            made = keys.make_absent()
        except OSError as error:
            raise CommandError(str(error)) from error
        for path in made:
            self.stdout.write(f"made {path}")
