"""Builds the Kafka events about user accounts. An event's `aggregate` has the version by which consumers spot outdated ones."""

from board_events import user as types
from servicekit.envelope import format_time
from servicekit.outbox.publishing import NewEvent

from board_web.accounts import past_names
from board_web.accounts.models import User


def created(user: User) -> NewEvent:
    """Build the event with the account's name, for a new account and after each change of the name."""
    data: types.Created = {
        "user_id": str(user.id),
        "name": user.name,
        "created_at": format_time(user.created_at),
        "version": user.version,
    }
    if user.renamed_at is not None:
        data["renamed_at"] = format_time(user.renamed_at)
        data["past_names"] = past_names.as_json(user)
    return types.CREATED.event(data, source=types.SOURCE, aggregate=(types.USER, user.version))


def deleted(user_id: int, version: int) -> NewEvent:
    """Build the event of a deletion. `version` must be higher than that of every other event of this account."""
    data: types.Deleted = {"user_id": str(user_id), "version": version}
    return types.DELETED.event(data, source=types.SOURCE, aggregate=(types.USER, version))


def state(user: User) -> list[NewEvent]:
    """Return the events that recreate the account's current state. `created` lacks the staff and suspension status."""
    return [created(user), updated(user)] if user.is_staff or user.version > 1 else [created(user)]


def updated(user: User, *, staff_id: int | None = None) -> NewEvent:
    """Build the event with the account's staff and suspension status. `staff_id` is the deciding member of staff, if any."""
    until = user.suspended_until if user.is_suspended else None
    data: types.Updated = {
        "user_id": str(user.id),
        "is_staff": user.is_staff,
        "suspended_reason": user.suspended_reason if user.is_suspended else "",
        "suspended_until": None if until is None else format_time(until),
        "staff_id": None if staff_id is None else str(staff_id),
        "version": user.version,
    }
    return types.UPDATED.event(data, source=types.SOURCE, aggregate=(types.USER, user.version))
