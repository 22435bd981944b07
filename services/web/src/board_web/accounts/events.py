"""Rows as events: the only place that knows both shapes."""

from events import user as types
from servicekit.envelope import format_time
from servicekit.outbox.publishing import NewEvent

from board_web.accounts.models import User


def created(user: User) -> NewEvent:
    data = {
        "user_id": str(user.id),
        "name": user.name,
        "created_at": format_time(user.created_at),
        "version": user.version,
    }
    return NewEvent(types.CREATED, user.id, data, source=types.SOURCE, aggregate=(types.USER, user.version))


def deleted(user_id: int, version: int) -> NewEvent:
    """`version`: above that of every other event of this account."""
    data = {"user_id": str(user_id), "version": version}
    return NewEvent(types.DELETED, user_id, data, source=types.SOURCE, aggregate=(types.USER, version))
