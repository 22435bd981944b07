"""Deletes an account in one transaction that needs no other service. `account_eraser` later removes what the user wrote.

Only the id remains, in a `Departure` row. The name becomes available again, because reserving it would mean storing it.
"""

from servicekit.outbox.publishing import now, publish
from servicekit.rest.problems import FieldForbidden, Unavailable

from board_web.accounts import events, limits, selectors, standing
from board_web.accounts.models import Departure, FirstStaff, User
from board_web.base import cache_invalidation
from board_web.club.importing import claims
from board_web.forum.moderation import reports
from board_web.shared.clients.http import Refused


def account_delete(user: User, *, by: User | None, reason: str = "") -> None:
    """Delete an account. `by` is the user, a member of staff, or None for the operator (who runs the server).

    Raises standing.LastStaff if no staff would be left, BadInput if an argument is not valid, PermissionDenied if `by` may not do
    this, and NotFound if the account does not exist. Raises Unavailable if a waiting account has imported texts that cannot be
    returned to the archive now, which alone needs other services.
    """
    user_id = user.id
    is_own = by == user
    decision = standing.draft("delete_account", user, by, reason)  # A moderation log entry, saved unless `is_own`.
    if user.is_waiting:
        try:
            claims.hand_back(user)
        except (Refused, Unavailable, OSError) as error:
            raise Unavailable(f"{user.name} is not deleted, because imported texts would be lost; try again: {error}") from error
    required_staff = None if is_own and not user.is_staff else by  # Members need no staff rights to delete their own account.
    # `deciding` opens a transaction, locks the rows of user and staff, and checks that `required_staff`, if any, is staff.
    with standing.deciding(user, required_staff) as is_last_staff:
        if is_last_staff:
            raise standing.LastStaff(user)
        if user.is_staff and by is not None and not is_own:
            raise FieldForbidden("name", f"{user.name} is staff; take that away first", "is_staff")
        if user.is_staff and user.has_usable_password():
            # A new board may make its first user staff. This single marker row prevents that from happening again.
            FirstStaff.objects.get_or_create(only=1)
        if not is_own:
            decision.save(force_insert=True)
        standing.revoke_tokens(user)
        limits.forget(user.name)  # Deletes the counters of failed log-ins.
        Departure.objects.create(user_id=user_id, left_at=now(), due_at=now())
        publish(events.deleted(user_id, user.version + 1))
        # Close the abuse reports about this user that hold no copy of the reported text. Staff can still review the others.
        reports.close_without_copy(user)
        User.objects.filter(id=user_id).delete()  # This cascades to the rows that refer to the user.
    selectors.forget_names()  # Clears the cache of names.
    cache_invalidation.announce()
