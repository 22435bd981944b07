"""`manage.py delete_account NAME`: delete an account, and wait a while for the worker to remove what the person wrote."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from servicekit.rest.problems import BadInput, NotFound, Unavailable
from servicekit.waiting import wait_until

from board_web.accounts import selectors
from board_web.accounts.models import Departure, User
from board_web.club.personal import leaving

WAIT_SECONDS = 30.0
POLL_SECONDS = 0.2


class Command(BaseCommand):
    help = "Delete an account with its posts, comments and likes. This cannot be undone."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("name", metavar="NAME")
        parser.add_argument("--reason", default="", help="for the public moderation log")

    def handle(self, *args: Any, **options: Any) -> None:
        user = selectors.user_by_name(options["name"])
        if user is None:
            raise CommandError(f"nobody has signed up as {options['name']!r}")
        try:
            leaving.account_delete(user, by=None, reason=options["reason"])
        except (BadInput, NotFound, Unavailable) as error:
            raise CommandError(str(error)) from error
        if wait_until(Departure.objects.filter(user_id=user.id, is_done=True).exists, WAIT_SECONDS, POLL_SECONDS):
            self.stdout.write(f"deleted {user.name} with all posts, comments and likes")
        else:
            self.stdout.write(f"deleted {user.name}; posts, comments and likes are still being removed, which goes on by itself")
        if user.is_staff and not any(staff.has_usable_password() for staff in User.objects.filter(is_staff=True)):
            self.stdout.write("warning: nobody who can log in is staff now; the command `staff NAME` makes somebody staff")
