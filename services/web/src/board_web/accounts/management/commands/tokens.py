"""`manage.py tokens NAME…`: print API tokens for scripts, sample data and load tests, as JSON: {name: {id, token}}.

The tokens are exempt from the posting limits. A name without an account gets one without a password. With `--ids` the
arguments are user ids, no account is created, and the entry of a deleted account also has `left: true`.
"""

import json
from datetime import timedelta
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from servicekit.rest.fields import parse_id
from servicekit.rest.identity import Caller, sign
from servicekit.rest.problems import BadInput

from board_web.accounts import keys, revoking, services
from board_web.accounts.models import Departure

MINUTES_DEFAULT = 60
MINUTES_MAX = revoking.LIFETIME_MAX // timedelta(minutes=1)


def minutes(text: str) -> int:
    if not (text.isascii() and text.isdigit()) or not 1 <= int(text[:9]) <= MINUTES_MAX:  # The slice bounds the cost of `int`.
        raise ValueError(text)
    return int(text)


class Command(BaseCommand):
    help = "Print tokens of people. People without an account get one without a password."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("names", nargs="+", metavar="NAME")
        parser.add_argument("--minutes", type=minutes, default=MINUTES_DEFAULT, help=f"lifetime, 1 to {MINUTES_MAX}")
        staff_or_ids = parser.add_mutually_exclusive_group()
        staff_or_ids.add_argument("--staff", action="store_true", help="make them staff")
        parser.add_argument("--existing", action="store_true", help="with --staff: also people who signed up themselves")
        parser.add_argument("--suspended", action="store_true", help="also people who are suspended")
        parser.add_argument("--sample", action="store_true", help="never somebody who can log in: NAME_2 in their place")
        staff_or_ids.add_argument("--ids", action="store_true", help="the names are user ids; they need not have an account")

    def handle(self, *args: Any, **options: Any) -> None:
        lifetime = timedelta(minutes=options["minutes"])
        tokens: dict[str, dict[str, Any]] = {}
        for name in options["names"]:
            if options["ids"]:
                tokens[name] = {"id": name, "token": _token_of_id(name, lifetime)}
                if Departure.objects.filter(user_id=int(name)).exists():  # A `Departure` is the record of a deleted account.
                    tokens[name]["left"] = True
                continue
            try:
                if options["sample"]:  # For sample data: uses NAME_2 if a real member has the name.
                    user = services.sample_account_ensure(name=name, is_staff=options["staff"])
                else:
                    user = services.account_ensure(name=name, is_staff=options["staff"], is_known=options["existing"])
            except BadInput as error:
                raise CommandError(f"{name!r}: {error.problem}") from error
            except services.NotOurs as error:  # An account with a password would have become staff.
                text = f"{name!r} has a password, so a stranger may have signed up with this name; --existing makes them staff"
                raise CommandError(text) from error
            if user.is_waiting and not options["suspended"]:  # That option allows both kinds of inactive account.
                raise CommandError(f"{name!r} is waiting for approval; staff approve accounts at /members?show=waiting")
            if user.is_suspended and not options["suspended"]:
                raise CommandError(f"{name!r} is {user.suspension()}")
            tokens[name] = {"id": str(user.id), "token": keys.token_for(user, lifetime, is_limited=False)}
        self.stdout.write(json.dumps(tokens, ensure_ascii=False))


def _token_of_id(text: str, lifetime: timedelta) -> str:
    """Sign a token for a bare user id. Authors from before accounts were introduced have only an id."""
    user_id = parse_id(text)
    if user_id is None:
        raise CommandError(f"{text!r} is not a user id")
    return sign(Caller(user_id, f"user {user_id}", generation=revoking.generation_of(user_id)), keys.private_key(), lifetime)
