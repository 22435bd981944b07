"""Finds the comments that others have written since a member last opened a post. A post never opened has no new ones.

A `Seen` records the last visit: the thread's `comment_count` then, and `until`, the time of its newest comment. Times are ISO
8601 strings in one format, so they compare as text.
"""

import re
from collections import Counter
from datetime import datetime
from typing import Any

from django.http import HttpRequest
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.clients import board
from board_web.clients.http import Refused
from board_web.clients.schemas import Article, ThreadPage
from board_web.visits.recording import Seen, visits

Json = dict[str, Any]
# This query parameter carries the time of the previous visit to later pages of the thread, so that comments stay marked.
SINCE = "since"
_TIME = re.compile(r"2\d{3}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", re.ASCII)


def count(article: Article, seen: Seen) -> int:
    """Estimate the number of new comments from the totals. It is too low if comments were deleted meanwhile."""
    has_newer = (article.get("last_comment_at") or "") > seen.until and article["comment_count"] > 0
    return max(1, article["comment_count"] - seen.comment_count) if has_newer else 0


def leave_out(blocked: frozenset[str], articles: list[Article], reader: User | None) -> None:
    """Recount each post's `new_comments` without blocked users. If the request fails or is truncated, the estimates stay."""
    with_new_comments = [article for article in articles if article.get("new_comments")]
    if reader is None or not blocked or not with_new_comments:
        return
    try:
        page = board.comment_counts_since({article["id"]: article["seen"].until for article in with_new_comments}, reader)
    except (Refused, Unavailable):
        return
    if not page["has_more"]:
        counts, ignored_writer_ids = Counter[str](), blocked | {str(reader.id)}
        for item in page["items"]:
            counts[item["article_id"]] += 0 if item["writer_id"] in ignored_writer_ids else item["count"]
        for article in with_new_comments:
            article["new_comments"] = counts[article["id"]]


def since_of(request: HttpRequest) -> str | None:  # The `?since=` parameter, if it is a valid time.
    text = request.GET.get(SINCE, "")
    try:
        datetime.fromisoformat(text)
    except ValueError:
        return None
    return text if _TIME.fullmatch(text) else None


def _seen_now(article: Article, comments: ThreadPage) -> Seen:
    times = [article["created_at"], article.get("last_comment_at") or ""]
    times += [comment["created_at"] for comment in comments["items"]]
    if previous_visit := article.get("seen"):
        times.append(previous_visit.until)
    return Seen(comments["comment_count"], max(times))


def record_visit(user: User, article: Article, comments: ThreadPage) -> None:
    """Note that the member has opened the post, unless nothing has changed since its `seen`, their previous visit."""
    this_visit = _seen_now(article, comments)
    if this_visit != article.get("seen"):
        visits.note(user.id, int(article["id"]), this_visit)


def visit(request: HttpRequest, user: User, article: Article, comments: ThreadPage) -> Json:
    """Set `is_new` on a page's comments and record the visit. Call `read_counts.add_views` first, which sets `seen`.

    Return template context: `since` (the previous visit), `here` (the new comments) and `more` (later pages may have some).
    """
    seen: Seen | None = article.get("seen")
    since = since_of(request) or (seen.until if seen is not None else None)
    reader_id = str(user.id)
    until = _seen_now(article, comments).until
    if request.method == "GET" and "prefetch" not in request.headers.get("Sec-Purpose", ""):  # A prefetch is not a visit.
        record_visit(user, article, comments)
    if since is None or since >= until:
        return {}
    new_items = [item for item in comments["items"] if item["created_at"] > since and item["writer_id"] != reader_id]
    visible_items = [item for item in new_items if not (item["deleted"] or item["is_blocked"] or item.get("hidden_reason"))]
    for comment in visible_items:
        comment["is_new"] = True
    # `?since=` means that the member is paging through new comments. Otherwise compare the thread's estimate with this page.
    has_more = comments["next_cursor"] and (SINCE in request.GET or article.get("new_comments", 0) > len(new_items))
    return {"since": since, "here": visible_items, "more": bool(has_more)}
