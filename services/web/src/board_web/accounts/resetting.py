"""Password reset links. Nothing is stored: Django's token depends on the password's hash, so using a link invalidates it.

A link's key is `<user id>-<token>`. It is in the query string, because request paths are logged.
"""

from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from django.conf import settings
from django.contrib.auth.tokens import PasswordResetTokenGenerator
from django.core.exceptions import PermissionDenied
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.fields import parse_id

from board_web.accounts import limits, second_factor, services, standing
from board_web.accounts.models import User
from board_web.base import deployment

PATH = "/reset"  # Hard-coded, because `reverse` would make the worker import the URLconf, and with it every view.


class LinkEnded(Exception):
    """The link has been used, has expired, or was never valid."""


class Tokens(PasswordResetTokenGenerator):
    """Django's reset tokens expire when the password or address changes. These also do when staff status changes."""

    def _make_hash_value(self, user: User, timestamp: int) -> str:
        return f"{super()._make_hash_value(user, timestamp)}{user.is_staff}"

    def _now(self) -> datetime:
        """Use standard time. With Django's local time, a link would last 23 or 25 hours across a daylight saving change."""
        local = datetime.now(ZoneInfo(settings.BOARD_ZONE))  # Not the site's zone, which staff can change meanwhile.
        return local.replace(tzinfo=None) - (local.dst() or timedelta())


def link_for(user: User) -> str:
    """Return a link that is valid for PASSWORD_RESET_TIMEOUT. It never uses a request's Host header, which can be forged."""
    return deployment.absolute(None, f"{PATH}?key={user.id}-{Tokens().make_token(user)}")


def link_hand_out(user: User, *, by: User | None) -> str:
    """Return a reset link that staff (`by`) or the operator (None) give to a user. Raises PermissionDenied if `by` may not."""
    decision = standing.draft("reset_link", user, by, "")  # An entry for the moderation log, without a reason.
    with standing.deciding(user, by):  # A transaction that locks the user's row, and checks that `by` is staff.
        if by is not None and (user.is_staff or second_factor.of(user)):  # The factor outlasts staff status.
            raise PermissionDenied("only the operator makes a link for staff, or an account with a second factor")
        standing.record(user, decision)
    return link_for(user)


def owner_of(key: str) -> User:
    """Return the user whom a link's key belongs to. Raises LinkEnded if it is not valid."""
    text, _, token = key.partition("-")
    user_id = parse_id(text)
    user = None if user_id is None else User.objects.filter(id=user_id).first()
    if user is None or not Tokens().check_token(user, token):
        raise LinkEnded
    return user


def password_reset(key: str, *, new_password: str, code: str = "") -> User:
    """Set a new password, ending the user's sessions, tokens and log-in limits.

    Raises LinkEnded, ValidationError, or what `second_factor.verify` raises.
    """
    user = owner_of(key)
    services.check_password_rules(new_password, user)
    second_factor.verify(user, code)
    unchanged = User.objects.filter(id=user.id, password=user.password)
    user.set_password(new_password)
    with unit_of_work():
        # Compare-and-set, so that only one of two concurrent uses of the link succeeds.
        if not unchanged.update(password=user.password):
            raise LinkEnded
        standing.revoke_tokens(user)
        limits.forget(user.name)  # Lifts a lockout after failed log-ins.
    return user
