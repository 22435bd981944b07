"""Keeps the name that an account had before a change, so that nobody else can pose as its owner (ADR 0101).

While a former name is reserved, it still leads to the profile and works for logging in. A member whom staff renamed may know no
other name, so theirs works for logging in until they have dismissed the notice, even after the reservation.
"""

from board_rules import name_history
from django.db.models import Q, QuerySet
from servicekit.outbox.publishing import now, publish, unit_of_work

from board_web.accounts import events, selectors
from board_web.accounts.models import FormerName, User
from board_web.accounts.name_keys import TYPED_MAX, fold, plain, skeleton
from board_web.accounts.names import could_be_stored

RESERVATION = name_history.RESERVATION  # The texts of the pages repeat this.


def reserve(user: User) -> None:
    """Reserve the user's present name. Call it in the transaction that changes the name."""
    keys = {"folded_name": user.folded_name, "skeleton": skeleton(user.name), "plain_name": plain(user.name)}
    user.former_names.update_or_create(name=user.name, defaults={**keys, "reserved_until": now() + RESERVATION})


def reserved_near(typed: str) -> QuerySet[FormerName]:
    """Return the reserved names that look like this text, or equal it without accents and spaces."""
    return _near(typed).filter(reserved_until__gt=now())


def owner_of(name: str) -> User | None:
    """Return the account that has this name, or for which it is reserved, ignoring case and character width."""
    if holder := selectors.user_by_name(name):
        return holder
    return next((former.user for former in reserved_near(name) if former.folded_name == fold(name)), None)


def accounts_for_log_in(typed: str) -> QuerySet[User]:
    """Return the accounts that can still log in with this text as a former name, oldest first."""
    usable = _near(typed).exclude(_is_expired())
    return User.objects.filter(id__in=usable.values("user_id")).order_by("id")


def delete_expired() -> None:
    """Delete the names that have no use left. An event about each account tells the purge that there is something to erase."""
    expired = FormerName.objects.filter(_is_expired())
    for user_id in set(expired.values_list("user_id", flat=True)):
        with unit_of_work():
            if user := User.objects.select_for_update().filter(id=user_id).first():
                expired.filter(user=user).delete()
                user.version += 1
                user.save(update_fields=["version"])
                publish(events.updated(user))


def _is_expired() -> Q:
    return Q(reserved_until__lte=now(), user__has_name_notice=False)


def _near(typed: str) -> QuerySet[FormerName]:
    if not could_be_stored(typed):
        return FormerName.objects.none()
    return FormerName.objects.filter(Q(skeleton=skeleton(typed.strip()[:TYPED_MAX])) | Q(plain_name=plain(typed)))
