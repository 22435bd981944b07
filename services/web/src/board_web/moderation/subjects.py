"""Fetches the post or comment that a moderation page is about (its subject), and applies staff's actions to it.

Both go through the owning service's REST API, and raise Refused for a 4xx response or Unavailable if the service is down.
"""

from http import HTTPStatus

from board_rules.reading.lease import lease
from django.conf import settings

from board_web.accounts.models import User
from board_web.clients import board
from board_web.clients.http import Refused, ask
from board_web.clients.schemas import Article, Comment
from board_web.moderation import reports
from board_web.moderation.models import Kind
from board_web.ui import people
from board_web.ui.reversing import cached_reverse

# Each action, and the flag that it sets or clears.
SETS = {"hide": "hidden", "lock": "locked", "pin": "pinned"}
CLEARS = {"restore": "hidden", "unlock": "locked", "unpin": "pinned"}
ACTIONS = {Kind.ARTICLE: (*SETS, *CLEARS, "move"), Kind.COMMENT: ("hide", "restore")}


def address_of(kind: str, subject_id: int | str) -> str:
    return cached_reverse("pages:article" if kind == Kind.ARTICLE else "pages:comment", subject_id)


def read(kind: Kind, subject_id: int, user: User) -> Article | Comment:
    """Fetch the subject with its author's name. Raises Refused if it is deleted or hidden from this user."""
    subject = board.article_source(subject_id, user) if kind == Kind.ARTICLE else board.comment(subject_id, user)
    if subject.get("deleted"):
        raise Refused(HTTPStatus.NOT_FOUND, {})
    people.add_names([subject])
    return subject


def delete(kind: Kind, subject_id: int, *, by: User, reason: str) -> None:
    """Delete somebody else's post or comment, and close its reports."""
    with reports.deciding(kind, subject_id):
        (board.article_delete if kind == Kind.ARTICLE else board.comment_delete)(by, subject_id, reason)


def decide(kind: Kind, subject_id: int, action: str, *, by: User, reason: str, board_id: str | None = None) -> Article | Comment:
    """Apply one of ACTIONS and return the updated subject. `board_id` is the destination of "move"."""
    url = f"{settings.ARTICLE_URL}/v1/articles" if kind == Kind.ARTICLE else f"{settings.COMMENT_URL}/v1/comments"
    why = {"reason": reason} if reason else {}
    if action in SETS:
        response = ask("PUT", f"{url}/{subject_id}/{SETS[action]}", user=by, body=why)
    elif action in CLEARS:
        response = ask("DELETE", f"{url}/{subject_id}/{CLEARS[action]}", user=by, query=why)
    else:
        response = ask("PUT", f"{url}/{subject_id}/board", user=by, body=why | {"board_id": board_id})
        lease.expire()  # The move may change who can read the post, so drop the cached reading policy.
    found: Article | Comment = response.body
    return found
