"""Finds the visible comments that others have written since a member's last visit, and that the member has not been shown.

A post that the member has neither opened nor written has no new ones. All comments up to the time `until` of a `Seen` count as
seen. A thread is not in the order of time, so one page may have a reply that is newer than the unseen comments on another.
`until` then stays, and `later_ids` lists what was shown. Times are ISO 8601 strings in one format, so they compare as text.
"""

import re
import threading
from collections.abc import Hashable
from contextlib import suppress
from datetime import datetime
from typing import Any

from cachetools import TTLCache
from django.http import HttpRequest
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.visits.recording import Seen, visits
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Article, Comment, FirstComment, ThreadPage

Json = dict[str, Any]
# This query parameter carries the time of the previous visit to later pages of the thread, so that comments stay marked.
SINCE = "since"
_TIME = re.compile(r"2\d{3}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", re.ASCII)
# With more `later_ids`, `until` moves on, and the older comments on other pages lose their mark.
LATER_IDS_MAX = 500
SKIPPED_PAGES_MAX = 10  # The search for the first new comment passes this many pages whose new ones were all shown.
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
    fetched = _fetch_counts(since, reader, blocked)
    for key, article in keyed:
        if (cached_count := cached[key]) is not None:
            article["new_comments"] = cached_count
        elif article["id"] in fetched:
            article["new_comments"] = _without_shown(fetched[article["id"]], article["seen"])
            if key is not None:
                with _lock:
                    _counts[key] = article["new_comments"]


def _without_shown(total: int, seen: Seen) -> int:
    """Subtract the `later_ids`. Some may have been deleted since, which must not take the mark from an unseen comment."""
    return min(total, max(1, total - len(seen.later_ids.split())))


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
    return thread, article["seen"].until, hash((article["seen"].later_ids, ignored_writer_ids))


def _fetch_counts(since: dict[str, str], reader: User, blocked: frozenset[str]) -> dict[str, int]:
    """Count others' comments after each post's time in `since`. A post is missing from the result if that has failed."""
    visits = list(since.items())
    counts: dict[str, int] = {}
    with suppress(Refused, Unavailable):
        for start in range(0, len(visits), PAGE_SIZE_MAX):
            counts |= board.comment_counts_since(dict(visits[start : start + PAGE_SIZE_MAX]), reader, blocked)
    return counts


def _written_since(comments: list[Comment], since: str, reader: User) -> list[Comment]:
    """Return the visible comments that others have written after this time. They must have `is_blocked`."""
    of_others = [item for item in comments if item["created_at"] > since and item["writer_id"] != str(reader.id)]
    return [item for item in of_others if not (item["deleted"] or item["is_blocked"] or item.get("hidden_reason"))]


def mark(comments: list[Comment], since: str, reader: User, seen: Seen | None) -> list[Comment]:
    """Set `is_new` on the comments that count as new after the time `since`, and return them. They must have `is_blocked`."""
    shown_ids = seen.later_ids.split() if seen is not None else []
    unseen = [item for item in _written_since(comments, since, reader) if item["id"] not in shown_ids]
    for comment in unseen:
        comment["is_new"] = True
    return unseen


def first_unseen(
    article_id: int, user: User, *, since: str, seen: Seen | None, cursor: str | None, page_size: int
) -> FirstComment:
    """Find the first new comment after `cursor`, in thread order. Raises Refused or Unavailable."""
    shown_ids = seen.later_ids.split() if seen is not None else []
    place = board.first_comment_since(article_id, user, since=since, cursor=cursor, page_size=page_size)
    for _page in range(SKIPPED_PAGES_MAX):
        if place["comment_id"] not in shown_ids:
            break
        page = board.comments(article_id, page_size=page_size, cursor=place["cursor"], user=user)
        if unseen := mark(_with_blocks(page["items"], user), since, user, seen):
            return place | {"comment_id": unseen[0]["id"]}
        if page["next_cursor"] is None:
            break
        place = board.first_comment_since(article_id, user, since=since, cursor=page["next_cursor"], page_size=page_size)
    return place


def _with_blocks(comments: list[Comment], user: User) -> list[Comment]:
    blocked_ids = ids_blocked_by(user)
    return [comment | {"is_blocked": comment["writer_id"] in blocked_ids} for comment in comments]


def since_of(request: HttpRequest) -> str | None:  # The `?since=` parameter, if it is a valid time.
    text = request.GET.get(SINCE, "")
    try:
        datetime.fromisoformat(text)
    except ValueError:
        return None
    return text if _TIME.fullmatch(text) else None


def seen_up_to(article: Article, comments: list[Comment], comment_count: int) -> Seen:
    """Return the visit after which these comments, and all older ones, count as seen."""
    until = max([article["created_at"], *(comment["created_at"] for comment in comments)])
    previous: Seen | None = article.get("seen")
    if previous is not None and previous.until >= until:
        return previous._replace(comment_count=comment_count)
    return Seen(comment_count, until)


def _seen_with_page(article: Article, page: ThreadPage, user: User) -> Seen:
    """Return the visit that adds one page of a longer thread to `seen`. What is unseen on the other pages stays so."""
    previous: Seen = article["seen"]
    shown = _written_since(page["items"], previous.until, user)
    earlier_ids = sorted(set(previous.later_ids.split()) - {comment["id"] for comment in shown})
    later_ids = sorted([*earlier_ids, *(comment["id"] for comment in shown)])
    if len(later_ids) > LATER_IDS_MAX:
        return seen_up_to(article, page["items"], page["comment_count"])
    if not later_ids:
        return previous
    totals = _fetch_counts({article["id"]: previous.until}, user, ids_blocked_by(user))
    if article["id"] in totals and totals[article["id"]] <= len(later_ids):
        with suppress(Refused, Unavailable):
            # The numbers prove nothing if a comment that was shown earlier has been deleted or hidden since.
            shown += _written_since(_fetch_comments(earlier_ids, user), previous.until, user)
            if totals[article["id"]] <= len(shown):
                return seen_up_to(article, [*page["items"], *shown], page["comment_count"])._replace(later_ids="")
    newly_shown = len(later_ids) - len(previous.later_ids.split())
    return Seen(previous.comment_count + newly_shown, previous.until, " ".join(later_ids))


def _fetch_comments(ids: list[str], user: User) -> list[Comment]:
    batches = (ids[start : start + PAGE_SIZE_MAX] for start in range(0, len(ids), PAGE_SIZE_MAX))
    return _with_blocks([comment for batch in batches for comment in board.comment_states(batch, user)], user)


def record_visit(user: User, article: Article, seen: Seen) -> None:
    """Note the member's visit to the post, unless that adds nothing to its `seen`, their last one."""
    if seen != article.get("seen"):
        visits.note(user.id, int(article["id"]), seen)


def _has_new(article: Article, seen: Seen, user: User) -> bool:
    """Return whether the thread has new comments after this visit. Its last one may be the member's own."""
    if seen.later_ids:
        return True
    if (article.get("last_comment_at") or "") <= seen.until:
        return False
    rest = article.copy()
    rest["seen"], rest["new_comments"] = seen, 1  # This estimate stays if the comment service is down.
    count_exactly(ids_blocked_by(user), [rest], user)
    return rest["new_comments"] > 0


def visit(request: HttpRequest, user: User, article: Article, comments: ThreadPage) -> Json:
    """Set `is_new` on a page's comments and record the visit. Call `read_counts.add_views` first, which sets `seen`.

    Return template context: `since` (the previous visit), `here` (the new comments) and `more` (later pages may have some).
    """
    previous: Seen | None = article.get("seen")
    is_whole_thread = not comments["next_cursor"] and not request.GET.get("after")
    if previous is None or is_whole_thread:
        this_visit = seen_up_to(article, comments["items"], comments["comment_count"])._replace(later_ids="")
    else:
        this_visit = _seen_with_page(article, comments, user)
    if request.method == "GET" and "prefetch" not in request.headers.get("Sec-Purpose", ""):  # A prefetch is not a visit.
        record_visit(user, article, this_visit)
    since = since_of(request) or (previous.until if previous is not None else None)
    if since is None:
        return {}
    # `?since=` means that the member is paging through new comments.
    has_more = bool(comments["next_cursor"]) and (SINCE in request.GET or _has_new(article, this_visit, user))
    return {"since": since, "here": mark(comments["items"], since, user, previous), "more": has_more}
