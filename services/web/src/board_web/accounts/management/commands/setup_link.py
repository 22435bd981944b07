"""`manage.py setup_link`: print the link that creates the first staff account, or nothing on a board that has staff."""

from typing import Any

from django.core.management.base import BaseCommand

from board_web.accounts import set_up
from board_web.base.deployment import absolute


class Command(BaseCommand):
    help = "Print the link that creates the first staff account, or nothing if the board has staff."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def handle(self, *args: Any, **options: Any) -> None:
        if (path := set_up.new_link()) is not None:
            self.stdout.write(absolute(None, path))  # None: there is no request, so the site's URL comes from the settings.
