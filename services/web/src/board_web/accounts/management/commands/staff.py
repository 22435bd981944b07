"""`manage.py staff NAME`: give an existing account staff rights, or take them away with `--revoke`."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from board_web.accounts import second_factor, selectors, standing
from board_web.accounts.models import SecondFactor


class Command(BaseCommand):
    help = "Make a person who has signed up staff."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("name", metavar="NAME")
        parser.add_argument("--revoke", action="store_true", help="make them an ordinary member again")
        parser.add_argument(
            "--second-factor", choices=("remove", "allow", "forbid"), help="remove it, or allow backups' download"
        )

    def handle(self, *args: Any, **options: Any) -> str | None:
        user = selectors.user_by_name(options["name"])
        if user is None:
            raise CommandError(f"nobody has signed up as {options['name']!r}")
        if not (action := options["second_factor"]):
            standing.set_staff(user, not options["revoke"], by=None)  # `by=None` logs the change as made on the command line.
            return None
        if action == "remove":
            second_factor.turn_off(user)
            return f"{user.name} is logged out everywhere, and now logs in with the password alone"
        with standing.deciding(user, by=None):  # The lock keeps the user from losing staff status meanwhile.
            is_changed = SecondFactor.objects.filter(user=user, user__is_staff=True).update(may_download=action == "allow")
        if action == "allow" and not is_changed:
            raise CommandError(f"{user.name} must be staff, and turn on a second factor at /settings/second-factor")
        return f"{user.name} may {'now' if action == 'allow' else 'not'} download backups at /mod/backup"
