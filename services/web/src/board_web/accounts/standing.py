"""Changes an account's standing: whether it is approved, suspended or staff.

Each change is one transaction with the account's row, its event and an entry in the moderation log, and is idempotent. `by` is
the member of staff who decides, or None for the operator on the command line. The functions raise BadInput for a bad argument,
PermissionDenied if `by` is not active staff, and NotFound if the account does not exist.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime

from board_rules.decisions import log
from board_rules.decisions.models import REASON_MAX, Decision
from django.core.exceptions import PermissionDenied
from django.db.models import Q
from servicekit.outbox.publishing import now, publish, unit_of_work
from servicekit.rest.problems import BadInput, FieldConflict, NotFound

from board_web.accounts import events, selectors
from board_web.accounts.models import FirstStaff, Invitation, SecondFactor, User
from board_web.accounts.revoking import revoke_tokens
from board_web.accounts.signals import applied, approved
from board_web.base import cache_invalidation

__all__ = [
    "REASON_MAX",
    "LastStaff",
    "applied",
    "approve",
    "approved",
    "deciding",
    "draft",
    "record",
    "revoke_tokens",
    "set_staff",
    "suspend",
    "unsuspend",
]


class LastStaff(FieldConflict):
    """The change would leave no staff who can log in. Only the operator may do that."""

    def __init__(self, user: User) -> None:
        super().__init__("name", f"{user.name} is the last member of staff", "last_staff")


def suspend(user: User, *, by: User | None, reason: str, until: datetime | None = None) -> None:
    """Suspend a user permanently or `until` a time, ending their sessions and tokens. Raises LastStaff for the last staff."""
    decision = draft("suspend", user, by, reason)
    if not decision.reason:
        raise BadInput("reason", "a reason is needed", "required")
    if until is not None and until <= now():
        raise BadInput("until", "a time in the future is needed", "past")
    with deciding(user, by) as is_last_staff:
        if is_last_staff:
            raise LastStaff(user)
        if user.is_suspended and (user.suspended_reason, user.suspended_until) == (decision.reason, until):
            return
        user.suspended_at, user.suspended_until, user.suspended_reason = now(), until, decision.reason
        _withdraw(user)
        record(user, decision)


def unsuspend(user: User, *, by: User | None, reason: str = "") -> None:
    """Lift a suspension, so that the user can log in again."""
    decision = draft("unsuspend", user, by, reason)
    with deciding(user, by):
        if user.is_suspended:
            user.suspended_until, user.suspended_reason = None, ""
            record(user, decision)


def approve(user: User, *, by: User | None) -> None:
    decision = draft("approve", user, by, "")
    with deciding(user, by):
        if user.is_waiting:
            _let_in(user)
            record(user, decision)


def set_staff(user: User, is_staff: bool, *, by: User | None, reason: str = "") -> None:
    """Grant staff rights, or revoke them together with the user's tokens. Raises LastStaff for the last staff."""
    decision = draft("grant_staff" if is_staff else "revoke_staff", user, by, reason)
    with deciding(user, by) as is_last_staff:
        if user.is_staff == is_staff:
            return
        if is_last_staff:
            raise LastStaff(user)
        user.is_staff = is_staff
        if user.is_waiting:
            _let_in(user)
        if not is_staff:
            _withdraw(user)
        if not is_staff and user.has_usable_password():
            # Record that the board has had its first staff, so that the next user to sign up is an ordinary member.
            FirstStaff.objects.get_or_create(only=1)
        record(user, decision)


def draft(action: str, user: User, by: User | None, reason: str) -> Decision:
    """Build an unsaved moderation log entry, with the reason on one line and without characters that databases reject."""
    reason = " ".join(reason.replace("\0", " ").encode(errors="replace").decode().split())
    if len(reason) > REASON_MAX:
        raise BadInput("reason", f"at most {REASON_MAX} characters are allowed", "max_length")
    return log.draft(action, log.USER, user.id, staff_id=None if by is None else by.id, reason=reason)


@contextmanager
def deciding(user: User, by: User | None) -> Iterator[bool]:
    """Open a transaction, check `by`'s rights and reload `user`. Yield whether `user` is protected as the last staff.

    That protection does not bind the operator. All staff rows are locked, so two members of staff cannot remove each other.
    """
    with unit_of_work():
        accounts = list(User.objects.select_for_update().filter(Q(id=user.id) | Q(is_staff=True)).order_by("id"))
        if user not in accounts:
            raise NotFound(f"account not found: {user.id}")
        staff = [account for account in accounts if account.is_staff and account.is_active]
        if by is not None and by not in staff:
            raise PermissionDenied("only staff may decide about accounts")
        user.refresh_from_db()
        staff_with_password = [account for account in staff if account.has_usable_password()]
        yield by is not None and staff_with_password == [user]


def _let_in(user: User) -> None:
    user.is_waiting = False
    approved.send(User, user=user)


def _withdraw(user: User) -> None:
    """Revoke the tokens, invitations and permission to download backups of a user who loses rights."""
    revoke_tokens(user)
    Invitation.objects.filter(created_by=user).delete()
    SecondFactor.objects.filter(user=user).update(may_download=False)


def record(user: User, decision: Decision) -> None:
    """Save the user's standing and the decision, and publish the event. Call it inside `deciding`."""
    user.version += 1
    user.save(update_fields=["is_staff", "is_waiting", "suspended_at", "suspended_until", "suspended_reason", "version"])
    decision.save(force_insert=True)
    publish(events.updated(user, staff_id=decision.staff_id))
    selectors.forget_names()
    cache_invalidation.announce()
