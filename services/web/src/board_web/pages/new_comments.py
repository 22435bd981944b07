"""Finds the visible comments that others have written after the last one that a member was shown.

A post that the member has neither opened nor written has no new ones. A `Seen` records the last visit: the thread's
`comment_count` then, and `until`, the time of the newest comment shown. Times are ISO 8601 strings in one format, so they compare
as text.
"""

import re
import threading
from collections import Counter
from collections.abc import Hashable
from datetime import datetime
from typing import Any

from cachetools import TTLCache
from django.http import HttpRequest
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.clients import board
from board_web.clients.http import Refused
from board_web.clients.schemas import Article, Comment, ThreadPage
from board_web.moderation.blocks import ids_blocked_by
from board_web.visits.recording import Seen, visits

Json = dict[str, Any]
# This query parameter carries the time of the previous visit to later pages of the thread, so that comments stay marked.
SINCE = "since"
_TIME = re.compile(r"2\d{3}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", re.ASCII)
REQUESTS_MAX = 3  # For the counts of one list. One is enough for 100 posts, unless thousands of people have commented.
COUNTS_MAX, COUNTS_SECONDS = 10_000, 600.0
# A key has all that its count depends on, so a member who reloads a list causes no request until a thread changes.
_counts = TTLCache[Hashable, int](COUNTS_MAX, COUNTS_SECONDS)
_lock = threading.Lock()


def count(article: Article, seen: Seen) -> int:
    """Estimate the number of new comments from the totals. Lists show this only if `count_exactly` fails."""
    has_newer = (article.get("last_comment_at") or "") > seen.until and article["comment_count"] > 0
    return max(1, article["comment_count"] - seen.comment_count) if has_newer else 0


def count_exactly(blocked: frozenset[str], articles: list[Article], reader: User | None) -> None:
    """Set `new_comments` on the posts that have `seen`, without the reader's own comments and those of `blocked` writers.

    The comment service is asked only about threads that have changed. While it is down, their estimates stay.
    """
    if reader is None:
        return
    ignored_writer_ids = blocked | {str(reader.id)}
    keyed = [(_cache_key(article, ignored_writer_ids), article) for article in articles if _may_have_new(article)]
    with _lock:
        cached = {key: _counts.get(key) for key, _article in keyed}
    since = {article["id"]: article["seen"].until for key, article in keyed if cached[key] is None}
    fetched = _fetch_counts(since, reader, ignored_writer_ids)
    for key, article in keyed:
        if (cached_count := cached[key]) is not None:
            article["new_comments"] = cached_count
        elif article["id"] in fetched:
            article["new_comments"] = fetched[article["id"]]
            if key is not None:
                with _lock:
                    _counts[key] = article["new_comments"]


def _may_have_new(article: Article) -> bool:
    if "seen" not in article or not article["comment_count"]:
        return False
    # A post from a ranking does not say when it was last commented on.
    return "last_comment_at" not in article or count(article, article["seen"]) > 0


def _cache_key(article: Article, ignored_writer_ids: frozenset[str]) -> Hashable | None:
    """Return None for a post that lacks its thread's version. The key also has a time, since versions repeat after a restore."""
    if "comment_version" not in article:
        return None
    thread = article["id"], article["comment_version"], article["last_comment_at"]
    return thread, article["seen"].until, hash(ignored_writer_ids)


def _fetch_counts(since: dict[str, str], reader: User, ignored_writer_ids: frozenset[str]) -> dict[str, int]:
    """Count the comments after each post's time in `since`. A post is missing from the result if that has failed."""
    counts: dict[str, int] = {}
    for _request in range(REQUESTS_MAX):
        ids = sorted(since.keys() - counts.keys(), key=int)[:PAGE_SIZE_MAX]
        if not ids:
            break
        try:
            page = board.comment_counts_since({article_id: since[article_id] for article_id in ids}, reader)
        except (Refused, Unavailable):
            break
        if page["has_more"]:  # The items are in the order of the ids, so only the posts before the last one are complete.
            ids = ids[: ids.index(page["items"][-1]["article_id"])]
        totals = Counter[str]()
        for item in page["items"]:
            if item["writer_id"] not in ignored_writer_ids:
                totals[item["article_id"]] += item["count"]
        counts |= {article_id: totals[article_id] for article_id in ids}
    return counts


def mark(comments: list[Comment], since: str, reader: User) -> list[Comment]:
    """Set `is_new` on the comments that count as new after the time `since`, and return them. They must have `is_blocked`."""
    of_others = [item for item in comments if item["created_at"] > since and item["writer_id"] != str(reader.id)]
    visible = [item for item in of_others if not (item["deleted"] or item["is_blocked"] or item.get("hidden_reason"))]
    for comment in visible:
        comment["is_new"] = True
    return visible


def since_of(request: HttpRequest) -> str | None:  # The `?since=` parameter, if it is a valid time.
    text = request.GET.get(SINCE, "")
    try:
        datetime.fromisoformat(text)
    except ValueError:
        return None
    return text if _TIME.fullmatch(text) else None


def _seen_now(article: Article, comments: ThreadPage) -> Seen:
    times = [article["created_at"], *(comment["created_at"] for comment in comments["items"])]
    if previous_visit := article.get("seen"):
        times.append(previous_visit.until)
    return Seen(comments["comment_count"], max(times))


def record_visit(user: User, article: Article, comments: ThreadPage) -> None:
    """Note that the member was shown the post and these comments, unless that adds nothing to its `seen`, their last visit."""
    this_visit = _seen_now(article, comments)
    if this_visit != article.get("seen"):
        visits.note(user.id, int(article["id"]), this_visit)


def _has_new_after(until: str, article: Article, user: User) -> bool:
    """Return whether the thread has a comment after this time that counts as new. Its last one may be the member's own."""
    if (article.get("last_comment_at") or "") <= until:
        return False
    rest = article.copy()
    rest["seen"], rest["new_comments"] = Seen(0, until), 1  # This estimate stays if the comment service is down.
    count_exactly(ids_blocked_by(user), [rest], user)
    return rest["new_comments"] > 0


def visit(request: HttpRequest, user: User, article: Article, comments: ThreadPage) -> Json:
    """Set `is_new` on a page's comments and record the visit. Call `read_counts.add_views` first, which sets `seen`.

    Return template context: `since` (the previous visit), `here` (the new comments) and `more` (later pages may have some).
    """
    seen: Seen | None = article.get("seen")
    since = since_of(request) or (seen.until if seen is not None else None)
    until = _seen_now(article, comments).until
    has_newer_elsewhere = since is not None and bool(comments["next_cursor"]) and _has_new_after(until, article, user)
    if request.method == "GET" and "prefetch" not in request.headers.get("Sec-Purpose", ""):  # A prefetch is not a visit.
        record_visit(user, article, comments)
    if since is None or (since >= until and not has_newer_elsewhere):
        return {}
    new_items = mark(comments["items"], since, user)
    # `?since=` means that the member is paging through new comments. Otherwise compare the thread's estimate with this page.
    later_count = sum(item["created_at"] > since for item in comments["items"])
    may_have_more = SINCE in request.GET or has_newer_elsewhere or article.get("new_comments", 0) > later_count
    return {"since": since, "here": new_items, "more": bool(comments["next_cursor"]) and may_have_more}
