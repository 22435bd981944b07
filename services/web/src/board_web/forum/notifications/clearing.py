"""Marks a member's notifications about a post as read when they open it. If they have none, no request is sent."""

from django.http import HttpRequest
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.notifications import service
from board_web.shared.clients.http import Refused, part
from board_web.shared.clients.schemas import ThreadPage
from board_web.shared.live.badges import may_have_unread
from board_web.shared.live.parts import PARTS_ALONE

# The page waits this long for the new count. The request runs in a thread (`part`), and continues after that.
WAIT_SECONDS = 0.3


def clear_thread(request: HttpRequest, user: User | None, article_id: int, comments: ThreadPage | None) -> dict[str, int]:
    """Mark the notifications of the post and of these comments as read. Return the header's new count as template context."""
    if user is None or not may_have_unread(user.id, article_id):
        return {}
    # Skip prefetches and the re-rendering for a live update (PARTS_ALONE), because nobody may be looking at the page.
    if request.method != "GET" or "prefetch" in request.headers.get("Sec-Purpose", "") or request.META.get(PARTS_ALONE):
        return {}
    comment_ids = [comment["id"] for comment in comments["items"]] if comments is not None else []
    try:
        counts = part(lambda: service.read_thread(user, article_id, comment_ids)).result(WAIT_SECONDS)
    except (Refused, Unavailable, TimeoutError):
        return {}
    return {} if counts is None else {"unseen": counts["unseen"]}
