"""Changes an account's name, for its owner or for staff (ADR 0101). Texts, sessions and tokens go by the id, and stay valid."""

from datetime import datetime, timedelta

from servicekit.envelope import format_time
from servicekit.outbox.publishing import now, publish, unit_of_work
from servicekit.rest.problems import FieldForbidden

from board_web.accounts import events, former_names, past_names, selectors, services, standing
from board_web.accounts.models import User
from board_web.accounts.name_keys import fold, plain, skeleton
from board_web.accounts.names import parse_name
from board_web.base import cache_invalidation

INTERVAL = timedelta(days=30)  # The texts of the pages repeat this.


def next_change_at(user: User) -> datetime | None:
    """Return when the user may change their name again, or None if they may now. A change by staff counts, so that it lasts."""
    if user.renamed_at is None or user.renamed_at + INTERVAL <= now():
        return None
    return user.renamed_at + INTERVAL


def change_own(user: User, name: str) -> None:
    """Change the user's own name. Raises BadInput for a bad name or if it is too soon, and NotFound for a deleted account."""
    name = parse_name(name)
    with standing.deciding(user, by=None):  # Opens a transaction, and locks and reloads the account.
        if name == user.name:
            return
        if allowed_at := next_change_at(user):
            raise FieldForbidden("name", f"it can be changed again at {format_time(allowed_at)}", "name_too_soon")
        _rename(user, name, by=None)
    selectors.forget_names()
    cache_invalidation.announce()


def change_as_staff(user: User, name: str, *, by: User, reason: str = "") -> None:
    """Change anybody's name at any time, as a moderation decision. Raises the errors that `standing` lists."""
    name = parse_name(name)
    decision = standing.draft("rename", user, by, reason)
    with standing.deciding(user, by):
        if name == user.name:
            return
        _rename(user, name, by=by)
        decision.save(force_insert=True)
    selectors.forget_names()
    cache_invalidation.announce()


def dismiss_notice(user: User, shown_name: str) -> None:
    """Note that the user knows their new name, unless staff have changed it again since the page showed `shown_name`."""
    if shown_name == user.name:
        with unit_of_work():
            User.objects.filter(id=user.id, name=user.name).update(has_name_notice=False)


def _rename(user: User, name: str, *, by: User | None) -> None:
    services.lock_names()
    services.check_new_name(name, owner=user)
    former_names.reserve(user)
    user.former_names.filter(name=name).delete()
    renamed_at = now()
    past_names.record(user, until=renamed_at)
    user.name = name
    user.folded_name, user.skeleton, user.plain_name = fold(name), skeleton(name), plain(name)
    user.renamed_at = renamed_at
    user.has_name_notice = by is not None and by != user
    user.version += 1
    user.save(update_fields=["name", "folded_name", "skeleton", "plain_name", "renamed_at", "has_name_notice", "version"])
    # The first event gives consumers the name. The second tells the purge that the log has an old one to erase.
    publish(events.created(user))
    publish(events.updated(user, staff_id=None if by is None else by.id))
