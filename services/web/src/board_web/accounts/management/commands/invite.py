"""`manage.py invite`: print a link with which people can sign up."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from servicekit.rest.problems import BadInput

from board_web.accounts import admission
from board_web.base.deployment import absolute


class Command(BaseCommand):
    help = "Print a link with which people can sign up."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--days", type=int, default=admission.DAYS_DEFAULT, help="how long it is valid")
        parser.add_argument("--uses", type=int, default=1, help="how many people can use it")
        parser.add_argument("--note", default="", help="for the list of invitations")
        parser.add_argument("--staff", action="store_true", help="the person becomes staff; works on a closed board too")

    def handle(self, *args: Any, **options: Any) -> None:
        if admission.mode() == admission.CLOSED and not options["staff"]:
            raise CommandError("sign-up is closed, so the link would not work; run `signup invitation` first, or add --staff")
        try:
            path = admission.invite(
                by=None, days=options["days"], note=options["note"], makes_staff=options["staff"], uses=options["uses"]
            )
        except BadInput as error:
            raise CommandError(f"--{error}") from error  # The error begins with the field's name, which is also the option's.
        self.stdout.write(absolute(None, path))  # None: there is no request, so the site's URL comes from the settings.
