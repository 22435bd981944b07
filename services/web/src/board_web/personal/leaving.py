"""Deletes an account in one transaction that needs no other service. `account_eraser` later removes what the user wrote.

Only the id remains, in a `Departure` row. The name becomes available again, because reserving it would mean storing it.
"""

from servicekit.outbox.publishing import now, publish
from servicekit.rest.problems import FieldForbidden

from board_web.accounts import events, limits, selectors, standing
from board_web.accounts.models import Departure, FirstStaff, User
from board_web.moderation import reports


def account_delete(user: User, *, by: User | None, reason: str = "") -> None:
    """Delete an account. `by` is the user, a member of staff, or None for the operator; the latter two are logged.

    Raises standing.LastStaff if no staff would be left, BadInput if an argument is not valid, PermissionDenied if `by` may not do
    this, and NotFound if the account does not exist.
    """
    user_id, is_own = user.id, by == user
    decision = standing.draft("delete_account", user, by, reason)  # An unsaved entry for the moderation log.
    # This transaction locks the staff's rows, and checks that the second argument is staff. None skips that check.
    with standing.deciding(user, None if is_own and not user.is_staff else by) as is_last_staff:
        if is_last_staff:
            raise standing.LastStaff(user)
        if user.is_staff and by is not None and not is_own:
            raise FieldForbidden("name", f"{user.name} is staff; take that away first", "is_staff")
        if user.is_staff and user.has_usable_password():
            # Record that the board has had its first staff, so that the next user to sign up is an ordinary member.
            FirstStaff.objects.get_or_create(only=1)
        if not is_own:
            decision.save(force_insert=True)
        standing.revoke_tokens(user)
        limits.forget(user.name)  # Deletes the counters of failed log-ins.
        Departure.objects.create(user_id=user_id, left_at=now(), due_at=now())
        publish(events.deleted(user_id, user.version + 1))
        # The other reports about the person stay open, with their copies, until staff have seen them.
        reports.close_without_copy(user)
        # This cascades to the rows that refer to the user.
        User.objects.filter(id=user_id).delete()
    selectors.forget_names()  # Clears the cache of names.
