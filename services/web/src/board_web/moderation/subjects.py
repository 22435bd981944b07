"""The posts and comments that moderation is about, as their services have them now, and what staff do to them there."""

from http import HTTPStatus

from board_rules.reading.lease import lease
from django.conf import settings

from board_web.accounts.models import User
from board_web.clients import board
from board_web.clients.http import Refused, ask
from board_web.clients.schemas import Article, Comment
from board_web.moderation.models import Kind
from board_web.ui import people
from board_web.ui.reversing import cached_reverse

# What staff do -> the state that it sets or clears.
SETS = {"hide": "hidden", "lock": "locked", "pin": "pinned"}
CLEARS = {"restore": "hidden", "unlock": "locked", "unpin": "pinned"}
ACTIONS = {Kind.ARTICLE: (*SETS, *CLEARS, "move"), Kind.COMMENT: ("hide", "restore")}


def address_of(kind: str, subject_id: int | str) -> str:
    """Where it is read."""
    return cached_reverse("pages:article" if kind == Kind.ARTICLE else "pages:comment", subject_id)


def read(kind: Kind, subject_id: int, user: User) -> Article | Comment:
    """With the name of its writer.

    Raises Refused if it is gone, or hidden from this user, and Unavailable if its service is down.
    """
    subject = board.article_source(subject_id, user) if kind == Kind.ARTICLE else board.comment(subject_id, user)
    if subject.get("deleted"):
        raise Refused(HTTPStatus.NOT_FOUND, {})
    people.add_names([subject])
    return subject


def decide(kind: Kind, subject_id: int, action: str, *, by: User, reason: str, board_id: str | None = None) -> Article | Comment:
    """One of ACTIONS; the subject as it is afterwards. `board_id` is where to move it.

    Raises Refused if a service rejects a request, and Unavailable if a service is down.
    """
    url = f"{settings.ARTICLE_URL}/v1/articles" if kind == Kind.ARTICLE else f"{settings.COMMENT_URL}/v1/comments"
    why = {"reason": reason} if reason else {}
    if action in SETS:
        response = ask("PUT", f"{url}/{subject_id}/{SETS[action]}", user=by, body=why)
    elif action in CLEARS:
        response = ask("DELETE", f"{url}/{subject_id}/{CLEARS[action]}", user=by, query=why)
    else:
        response = ask("PUT", f"{url}/{subject_id}/board", user=by, body=why | {"board_id": board_id})
        lease.expire()
    found: Article | Comment = response.body
    return found
