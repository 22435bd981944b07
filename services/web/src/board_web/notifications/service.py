"""What pages ask of the notification service, for one member. Each function is one request.

Raises Refused if a service rejects a request, and Unavailable if a service is down.
"""

from typing import Any, cast

from django.conf import settings

from board_web.accounts.models import User
from board_web.clients.board import Json
from board_web.clients.http import ask
from board_web.clients.schemas import Mute, MutePage, Notification, NotificationCounts, NotificationPage


def _ask(user: User, method: str, path: str, *, query: Json | None = None, body: Json | None = None) -> Any:
    return ask(method, f"{settings.NOTIFICATION_URL}/v1/{path}", user=user, query=query, body=body).body


def entries(user: User, *, page_size: int, cursor: str | None) -> NotificationPage:
    return cast("NotificationPage", _ask(user, "GET", "notifications", query={"page_size": page_size, "cursor": cursor}))


def mark(user: User, state: str, up_to: str | None) -> NotificationCounts:
    """`state`: "seen" or "read". The counts afterwards."""
    return cast("NotificationCounts", _ask(user, "POST", f"notifications/{state}", body={"up_to": up_to}))


def read(user: User, notification_id: int) -> Notification:
    """Its entry."""
    return cast("Notification", _ask(user, "PUT", f"notifications/{notification_id}/read"))


def mutes(user: User, *, page_size: int, cursor: str | None) -> MutePage:
    return cast("MutePage", _ask(user, "GET", "mutes", query={"page_size": page_size, "cursor": cursor}))


def mute(user: User, article_id: int) -> Mute:
    return cast("Mute", _ask(user, "GET", f"mutes/{article_id}"))


def mute_set(user: User, article_id: int, *, muted: bool) -> None:
    """Raises Refused with 409 if too many are muted."""
    _ask(user, "PUT" if muted else "DELETE", f"mutes/{article_id}")


def blocks_set(user: User, blocked_ids: list[str]) -> None:
    _ask(user, "PUT", "blocks", body={"user_ids": blocked_ids})
