"""Fetches the post or comment that a moderation page is about (its subject), and applies staff's actions to it.

Both go through the owning service's REST API, and raise Refused for a 4xx response or Unavailable if the service is down.
"""

from contextlib import suppress
from http import HTTPStatus

from board_rules.reading.lease import lease
from django.conf import settings
from django.utils import timezone
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.moderation import erasing, reports
from board_web.forum.moderation.models import Kind, Report
from board_web.forum.pictures import uses
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused, ask
from board_web.shared.clients.schemas import Article, Comment
from board_web.shared.ui import people
from board_web.shared.ui.reversing import cached_reverse

# Each action, and the flag that it sets or clears.
SETS = {"hide": "hidden", "lock": "locked", "pin": "pinned"}
CLEARS = {"restore": "hidden", "unlock": "locked", "unpin": "pinned"}
ACTIONS = {Kind.ARTICLE: (*SETS, *CLEARS, "move"), Kind.COMMENT: ("hide", "restore")}
IDS_MAX = 100  # In one request to a service.


def address_of(kind: str, subject_id: int | str) -> str:
    return cached_reverse("pages:article" if kind == Kind.ARTICLE else "pages:comment", subject_id)


def read(kind: Kind, subject_id: int, user: User) -> Article | Comment:
    """Fetch the subject with its author's name. Raises Refused if it is deleted or hidden from this user."""
    subject = board.article_source(subject_id, user) if kind == Kind.ARTICLE else board.comment(subject_id, user)
    if subject.get("deleted"):
        raise Refused(HTTPStatus.NOT_FOUND, {})
    people.add_names([subject])
    return subject


def read_for_report(kind: Kind, subject_id: int, user: User) -> board.Json:
    """Like `read`, but add what tells which deletions erase the copy: `read_at`, and for a comment `article_writer_id`."""
    read_at = timezone.now().isoformat()
    subject: board.Json = {**read(kind, subject_id, user), "read_at": read_at}
    if kind == Kind.COMMENT:
        with suppress(Refused, Unavailable):  # The comment can be reported without it.
            subject["article_writer_id"] = board.article_source(int(subject["article_id"]), user)["writer_id"]
    return subject


def delete(kind: Kind, subject: Article | Comment, *, by: User, reason: str, erases_copies: bool) -> None:
    """Delete somebody else's post or comment, and close its reports. `erases_copies` includes those of a post's comments."""
    subject_id = int(subject["id"])
    affected = reports.deleted_with(kind, subject_id)
    if kind == Kind.ARTICLE:
        _find_posts_of_reported_comments(by)
    if not erases_copies:
        erasing.keep(affected)
    with reports.deciding(kind, subject_id):
        (board.article_delete if kind == Kind.ARTICLE else board.comment_delete)(by, subject_id, reason)
    uses.end_drafts(int(subject["writer_id"]), uses.ids_in(subject["content"]))
    if erases_copies:
        erasing.close_and_erase(affected)


def _find_posts_of_reported_comments(staff: User) -> None:
    """Fill in the `article_id` that the reports of releases up to 1.4.0 lack, while their comments can still be read."""
    incomplete = Report.objects.filter(kind=Kind.COMMENT, article_id=None, text__isnull=False)
    comment_ids = [str(comment_id) for comment_id in incomplete.values_list("subject_id", flat=True).distinct()]
    with suppress(Refused, Unavailable):  # A post can be deleted while the comment service is down.
        for start in range(0, len(comment_ids), IDS_MAX):
            for comment in board.comment_states(comment_ids[start : start + IDS_MAX], staff):
                with unit_of_work():
                    incomplete.filter(subject_id=comment["id"]).update(article_id=comment["article_id"])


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
