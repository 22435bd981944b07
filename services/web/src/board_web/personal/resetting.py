"""Links that set a new password. Nothing is stored: Django signs a link with the password's hash, so it ends with its use.

The key is in the query, because the paths of requests are logged.
"""

from datetime import datetime, timedelta

from django.contrib.auth.tokens import PasswordResetTokenGenerator
from django.core.exceptions import PermissionDenied
from django.utils import timezone
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.fields import parse_id

from board_web import deployment
from board_web.accounts import limits, services, standing
from board_web.accounts.models import User

# Not reversed from its name: the worker that sends the link would have to import the URLconf, and with it every view.
PATH = "/reset"


class LinkEnded(Exception):
    """The link has been used or has expired, or never was one."""


class Tokens(PasswordResetTokenGenerator):
    """Django's end with a change of password or address; these also when the person becomes staff."""

    def _make_hash_value(self, user: User, timestamp: int) -> str:
        return f"{super()._make_hash_value(user, timestamp)}{user.is_staff}"

    def _now(self) -> datetime:
        """The board's standard time. With Django's local time, a link lasts 23 or 25 hours across a change of the clocks."""
        local = datetime.now(timezone.get_default_timezone())
        return local.replace(tzinfo=None) - (local.dst() or timedelta())


def link_for(user: User) -> str:
    """Valid for PASSWORD_RESET_TIMEOUT. Never made from a request, whose Host header a stranger chooses."""
    return deployment.absolute(None, f"{PATH}?key={user.id}-{Tokens().make_token(user)}")


def link_hand_out(user: User, *, by: User | None) -> str:
    """A link from staff, or from the operator (None), and its entry in the log of decisions.

    Raises PermissionDenied if `by` may not do this.
    """
    decision = standing.draft("reset_link", user, by, "")
    with standing.deciding(user, by):
        if by is not None and user.is_staff:
            raise PermissionDenied("only the operator makes a link for a member of staff")
        standing.record(user, decision)
    return link_for(user)


def owner_of(key: str) -> User:
    """Raises LinkEnded if the link is no longer valid."""
    text, _, token = key.partition("-")
    user_id = parse_id(text)
    user = None if user_id is None else User.objects.filter(id=user_id).first()
    if user is None or not Tokens().check_token(user, token):
        raise LinkEnded
    return user


def password_reset(key: str, *, new_password: str) -> User:
    """Ends the person's sessions, tokens and limits on log-ins, but no suspension.

    Raises LinkEnded if the link is no longer valid, and ValidationError if the password breaks a rule.
    """
    user = owner_of(key)
    services.check_password_rules(new_password, user)
    unchanged = User.objects.filter(id=user.id, password=user.password)
    user.set_password(new_password)
    with unit_of_work():
        # Of two who use the link at the same time, one is first.
        if not unchanged.update(password=user.password):
            raise LinkEnded
        standing.revoke_tokens(user)
        limits.forget(user.name)
    return user
