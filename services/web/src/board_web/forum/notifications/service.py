"""Client for the notification service's REST API. Each function sends one request, normally on behalf of a member.

They raise Refused for a 4xx response, and Unavailable if the service is down.
"""

from typing import Any, cast

from django.conf import settings
from servicekit.rest import service_key

from board_web.accounts.models import User
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import ask
from board_web.shared.clients.schemas import Mute, MutePage, Notification, NotificationCounts, NotificationPage


def _ask(user: User, method: str, path: str, *, query: Json | None = None, body: Json | None = None) -> Any:
    return ask(method, f"{settings.NOTIFICATION_URL}/v1/{path}", user=user, query=query, body=body).body


def entries(user: User, *, page_size: int, cursor: str | None) -> NotificationPage:
    return cast("NotificationPage", _ask(user, "GET", "notifications", query={"page_size": page_size, "cursor": cursor}))


def mark(user: User, state: str, up_to: str | None) -> NotificationCounts:
    """Mark the notifications up to an id as "seen" (listed) or "read" (opened), and return the new counts."""
    return cast("NotificationCounts", _ask(user, "POST", f"notifications/{state}", body={"up_to": up_to}))


def read(user: User, notification_id: int) -> Notification:
    return cast("Notification", _ask(user, "PUT", f"notifications/{notification_id}/read"))


def mutes(user: User, *, page_size: int, cursor: str | None) -> MutePage:
    return cast("MutePage", _ask(user, "GET", "mutes", query={"page_size": page_size, "cursor": cursor}))


def mute(user: User, article_id: int) -> Mute:  # Only reads whether the post is muted.
    return cast("Mute", _ask(user, "GET", f"mutes/{article_id}"))


def mute_set(user: User, article_id: int, *, muted: bool) -> None:
    """Mute or unmute a post. Raises Refused with 409 if too many are muted."""
    _ask(user, "PUT" if muted else "DELETE", f"mutes/{article_id}")


def blocks_set(user: User, blocked_ids: list[str]) -> None:
    """Replace the service's copy. It refuses a list without the service key."""
    url = f"{settings.NOTIFICATION_URL}/v1/blocks"
    ask("PUT", url, user=user, body={"user_ids": blocked_ids}, headers=service_key.headers())


def put_with_token(authorization: str, path: str, body: Json) -> Any:
    """Pass on a program's request with its own Authorization header, which works for a token without an account too."""
    return ask("PUT", f"{settings.NOTIFICATION_URL}/v1/{path}", body=body, headers={"Authorization": authorization}).body


def read_thread(user: User, article_id: int, comment_ids: list[str]) -> NotificationCounts | None:
    """Mark the notifications of a post and these comments as read. Return the new counts, or None if none of them was unread."""
    url = f"{settings.NOTIFICATION_URL}/v1/threads/{article_id}/read"
    response = ask("PUT", url, user=user, body={"comment_ids": comment_ids}, headers={"Prefer": "return=minimal"})
    return cast("NotificationCounts | None", response.body)


def selection(user: User, causes: list[str]) -> NotificationPage:
    """Return the unread, still readable notifications for these `causes` (keys of events), one item for each, not grouped."""
    return cast("NotificationPage", _ask(user, "POST", "notifications/selection", body={"causes": causes, "folded": False}))


def follows(user: User, *, page_size: int, cursor: str | None) -> Json:
    return cast("Json", _ask(user, "GET", "follows", query={"page_size": page_size, "cursor": cursor}))


def is_following(user: User, subject: str) -> bool:
    """`subject` is "articles/ID" or "boards/ID"."""
    return bool(_ask(user, "GET", f"follows/{subject}")["following"])


def follow_set(user: User, subject: str, *, following: bool) -> None:
    """Follow or unfollow a post or a board. Raises Refused with 409 if too many are followed."""
    _ask(user, "PUT" if following else "DELETE", f"follows/{subject}")


def is_announced(user: User, article_id: int) -> bool:
    return bool(_ask(user, "GET", f"notices/{article_id}")["announced"])


def announce(user: User, article_id: int) -> None:
    """Notify all members of a post. Raises Refused with 409 if it is hidden, or has not reached the service yet."""
    _ask(user, "PUT", f"notices/{article_id}")


def ask_as_service(method: str, path: str, body: Json | None = None) -> Any:
    """Send an internal request with the service key, on behalf of no member."""
    return ask(method, f"{settings.NOTIFICATION_URL}/v1/internal/{path}", body=body, headers=service_key.headers()).body
