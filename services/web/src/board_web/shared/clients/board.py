"""The web service's client for the other services' REST APIs: boards, posts (called articles there), comments and likes.

Most functions send one request and return the service's JSON. They raise Refused for a 4xx response, and Unavailable if the
service is down. `user` is on whose behalf the request is sent, by default the current visitor (`reader.py`). "read-view" is the
service that builds lists and counts from events. `reader.scope()` says which boards the visitor may read.
"""

import json
import logging
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from datetime import date, datetime
from http import HTTPStatus
from typing import Any, Literal, TypeVar

from board_rules.reading import lag
from board_rules.reading.lease import lease
from django.conf import settings
from servicekit.rest import service_key
from servicekit.rest.problems import IDEMPOTENCY_HEADER, Unavailable

from board_web.accounts.models import User
from board_web.base import cache_invalidation
from board_web.shared.clients import comment_cache, like_cache, reader
from board_web.shared.clients.http import Refused, ask
from board_web.shared.clients.schemas import (
    Article,
    ArticlePage,
    Board,
    Comment,
    CommentPage,
    CommentPlace,
    FirstComment,
    Likes,
    Outbox,
    PopularArticle,
    PopularList,
    SearchPage,
    ThreadPage,
)

log = logging.getLogger(__name__)
Json = dict[str, Any]
T = TypeVar("T")
SHORT_VIEW = {"view": "short"}  # Lists show excerpts, so they do not request whole texts.
NEWEST = "new"  # The default sort order.
BOARDS_SECONDS = 60.0  # How long the list of boards is cached.
BOARDS_RETRY_SECONDS = 2.0
BOARDS_WAIT_SECONDS = 0.5  # If the article service hangs, only one page waits for its whole timeout.
# The slugs of the boards that drills (failure experiments) and load tests write to. Menus do not list them.
DRILLS = "drills"
MACHINES = (DRILLS, "load")


def popular(day: date | None = None) -> list[PopularArticle]:
    """Return the popular posts of a day, by default today."""
    return popular_list(day)["items"]


def popular_list(day: date | None, limit: int | None = None) -> PopularList:
    """Return the popular posts of a day together with the weights of their score. The default `limit` is ten."""
    ranking: PopularList = ask("GET", f"{settings.POPULAR_URL}/v1/popular", query={"date": day, "limit": limit}).body
    return ranking


def popular_in(period: str, limit: int | None = None) -> PopularList:
    """Return the popular posts of a period, such as "7d"."""
    ranking: PopularList = ask("GET", f"{settings.POPULAR_URL}/v1/popular", query={"period": period, "limit": limit}).body
    return ranking


def search(query: Json) -> SearchPage:
    page: SearchPage = ask("GET", f"{settings.SEARCH_URL}/v1/search", query=query).body
    return page


def _from_read_view(question: Callable[[], T], instead: Callable[[], T]) -> T:
    """Call `question` at read-view. While that is down, call `instead` at the article service, which has no comment counts."""
    try:
        return question()
    except Unavailable:
        return instead()


def articles(
    *, board_id: str | None, page_size: int, sort: str = NEWEST, page: int | None = None, cursor: str | None = None
) -> ArticlePage:
    """Return a page of the posts of one board, or of all. The result's `sort` is the order that was really used.

    While read-view is down, only the first page is available, newest first.
    """
    query = {"board_id": board_id, "page_size": page_size}

    def newest() -> ArticlePage:
        if cursor is not None or page not in (None, 1):
            raise Unavailable("further pages need read-view")
        body: ArticlePage = ask("GET", f"{settings.ARTICLE_URL}/v1/articles", query=query | SHORT_VIEW).body
        for item in body["items"] + body.get("pinned", []):
            item |= {"event": None, "comment_count": 0}
        return body | {"next_cursor": None, "total": len(body["items"]), "sort": NEWEST, "lag_ms": 0, "is_fallback": True}

    def projected() -> ArticlePage:
        body = _listed(query | {"sort": sort, "page": page, "cursor": cursor})
        if not body.get("may_be_stale"):  # Otherwise the article service has just failed to answer read-view.
            body["lag_ms"] = max(body["lag_ms"], _unsent_ms())
        return body

    return _from_read_view(projected, newest)


def _unsent_ms() -> int:
    """Return how long the article service's oldest event has waited for its relay, which read-view cannot know.

    That takes a request only while the relay is not known to be at work.
    """
    if lag.is_relay_behind(lag.ARTICLE_SERVICE):
        with suppress(Refused, Unavailable):
            if oldest_at := outbox(settings.ARTICLE_URL)["oldest_at"]:
                return round(time.time() * 1000) - _milliseconds(oldest_at)
    return 0


def _listed(query: Json, path: str = "articles") -> ArticlePage:
    """Fetch a list of posts from read-view, and add its lag."""
    answer = ask("GET", f"{settings.READ_VIEW_URL}/v1/{path}", query=query | SHORT_VIEW)
    page: ArticlePage = answer.body
    page["lag_ms"] = int(answer.headers.get("X-Projection-Lag-Ms", 0))
    return page


def article_cursors(every: int) -> list[str]:
    """Return the cursors that divide all posts into parts of `every` posts. The newest part needs no cursor."""
    cursors: list[str] = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/cursors", query={"every": every}).body["items"]
    return cursors


def articles_by(writer_id: int, *, page_size: int, cursor: str | None) -> ArticlePage:
    """Return a page of one author's posts. There is no fallback while read-view is down."""
    return _listed({"page_size": page_size, "cursor": cursor}, f"writers/{writer_id}/articles")


def hidden_articles_by(writer_id: int, user: User, *, among: int) -> list[Article]:
    """Return the hidden posts among an author's `among` newest ones. Only that author and staff may call this."""
    url = f"{settings.ARTICLE_URL}/v1/writers/{writer_id}/articles"
    posts = ask("GET", url, user=user, query={"page_size": among}).body["items"]
    # That route also serves the data export, so it includes boards that the writer may no longer read. Filter those out.
    return [post for post in posts if post["hidden_reason"] and reader.scope().may_read_board(post["board_id"])]


def articles_by_id(article_ids: list[str]) -> list[Article]:
    """Return the list entries of those posts that the reader may read."""
    return page_by_id(article_ids)["items"]


def page_by_id(article_ids: list[str]) -> ArticlePage:
    """Like `articles_by_id`, with what read-view says about its lag."""
    return _listed({"ids": ",".join(article_ids)})


def article_states(article_ids: list[str], user: User | None = None) -> list[Article]:
    """Fetch whole posts from the article service, leaving out those that are hidden or that the reader may not read."""
    query = {"ids": ",".join(article_ids)}
    items: list[Article] = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/states", user=user, query=query).body["items"]
    return items


def comment_states(comment_ids: list[str], user: User | None = None) -> list[Comment]:
    """Fetch comments by id, leaving out deleted ones."""
    query = {"ids": ",".join(comment_ids)}
    items: list[Comment] = ask("GET", f"{settings.COMMENT_URL}/v1/comments/states", user=user, query=query).body["items"]
    return items


def outbox(service_url: str, key: int | None = None) -> Outbox:
    """Return the state of a service's outbox, its table of events for Kafka. `key` adds the latest events of that key."""
    state: Outbox = ask("GET", f"{service_url}/v1/outbox", query={"key": key}).body
    return state


def replay(service_url: str, user: User, *, topic: str, partition: int, offset: int, timestamp_ms: int | None) -> None:
    """Ask a service to process a Kafka record again. Only staff may. Raises Refused with 409 if it fails again."""
    body = {"topic": topic, "partition": partition, "offset": offset}
    if timestamp_ms is not None:
        body["timestamp_ms"] = timestamp_ms
    ask("POST", f"{service_url}/v1/replays", user=user, body=body)


def article(
    article_id: int, *, user: User | None, at_least: int | None = None, moderation_at_least: int | None = None
) -> Article:
    """Return a whole post, with `liked` for a user. The `at_least` arguments are minimum versions, for read-your-writes."""
    query = {"at_least": at_least, "moderation_at_least": moderation_at_least}

    def source() -> Article:
        return article_source(article_id, user) | {"event": None, "liked": None}

    try:
        return _from_read_view(lambda: _projected(article_id, user, query), source)
    except Refused as refusal:
        if refusal.status != HTTPStatus.GONE and (user is None or refusal.status != HTTPStatus.NOT_FOUND):
            raise
        # read-view answers 410 or 404 for a hidden post too. So ask the article service, which shows it to its author and staff.
        try:
            return source()
        except (Refused, Unavailable) as error:
            if isinstance(error, Refused) and error.status == HTTPStatus.FORBIDDEN:  # The post is hidden from this reader.
                raise
        raise  # read-view's original refusal.


def _projected(article_id: int, user: User | None, query: Json) -> Article:
    """Fetch a post from read-view. If the cached (like_version, liked) is still current, read-view skips looking up `liked`."""
    cached_like = like_cache.find(user.id, article_id) if user is not None else None
    like_version, liked = cached_like or (None, None)
    url = f"{settings.READ_VIEW_URL}/v1/articles/{article_id}"
    post: Article = ask("GET", url, user=user, query=query | {"liked_known_at": like_version}).body
    if user is not None and post["liked"] is not None:
        like_cache.put(user.id, article_id, post)
    elif cached_like is not None and like_version == post["like_version"]:
        post["liked"] = liked
    return post


def article_source(article_id: int, user: User | None) -> Article:
    """Fetch a post from the article service, the source of truth. Only its author and staff get a hidden one."""
    post: Article = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/{article_id}", user=user).body
    return post


def current_article(article_id: int, user: User | None) -> Article:
    """Return a post with every acknowledged write, and `liked` for a user. While the article service is down, read-view answers.

    This gives read-your-writes consistency to a caller without a session, whose written versions are not known here.
    """
    try:
        post = article_source(article_id, user)
        post["liked"] = None
        if user is not None:
            _add_like(post, user)
    except Unavailable:
        return _projected(article_id, user, {})
    except Refused as refusal:
        if refusal.status == HTTPStatus.NOT_FOUND:
            # The article service does not tell a deleted post from an unknown one. Read-view does, as for the page.
            with suppress(Unavailable):
                _projected(article_id, user, {})
        raise
    return post


def _add_like(post: Article, user: User) -> None:
    """Set `liked`. That takes a request only if the post has likes, and they have changed since this user last read it."""
    article_id = int(post["id"])
    cached_version, cached_liked = like_cache.find(user.id, article_id) or (None, None)
    if post["like_count"] == 0:
        post["liked"] = False
    elif cached_version == post["like_version"]:
        post["liked"] = cached_liked
    else:
        likes: Likes = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/{article_id}/likes/me", user=user).body
        post.update({"liked": likes["liked"], "like_count": likes["like_count"], "like_version": likes["like_version"]})
    like_cache.put(user.id, article_id, post)


def article_write(user: User, *, board_id: str, title: str, content: str, key: str, **optional_texts: Any) -> Article:
    """Create a post. `key` is the form's idempotency key, and `optional_texts` are a post's further fields, such as `poll`."""
    body = {"board_id": board_id, "title": title, "content": content, **optional_texts}
    post: Article = _write_once(f"{settings.ARTICLE_URL}/v1/articles", user, body, key)
    return post


def _write_once(url: str, user: User, body: Json, key: str) -> Any:
    """POST idempotently. The key includes the body, because a user may go back to a submitted form and send a new text."""
    text_key = uuid.uuid5(uuid.UUID(key), json.dumps(body))
    return ask("POST", url, user=user, body=body, headers={IDEMPOTENCY_HEADER: str(text_key)}).body


def article_edit(user: User, article_id: int, *, title: str, content: str, version: int | None, **optional_texts: Any) -> Article:
    """Edit a post. Raises Refused with 409 if `version` is no longer current."""
    body = {"title": title, "content": content, **optional_texts} | ({} if version is None else {"version": version})
    post: Article = ask("PATCH", f"{settings.ARTICLE_URL}/v1/articles/{article_id}", user=user, body=body).body
    return post


def article_delete(user: User, article_id: int, reason: str = "") -> None:
    """Delete a post. `reason` goes into the moderation log when staff delete another user's post."""
    ask("DELETE", f"{settings.ARTICLE_URL}/v1/articles/{article_id}", user=user, query={"reason": reason or None})


def article_empty(user: User, article_id: int) -> None:
    """Delete a post's title and text, and keep its comments. Only its author may."""
    ask("DELETE", f"{settings.ARTICLE_URL}/v1/articles/{article_id}/text", user=user)


def article_withdraw(user: User, article_id: int) -> Article | None:
    """Delete the user's own post. If it stays for the comments of others, return it, without its title and text."""
    ask("DELETE", f"{settings.ARTICLE_URL}/v1/articles/{article_id}/text", user=user, query={"keep": "if_commented"})
    try:
        return article_source(article_id, user)
    except Refused:
        return None


def like(user: User, article_id: int, *, liked: bool) -> Likes:
    url = f"{settings.ARTICLE_URL}/v1/articles/{article_id}/likes/me"
    likes: Likes = ask("PUT" if liked else "DELETE", url, user=user).body
    like_cache.put(user.id, article_id, likes)
    return likes


def comments(
    article_id: int,
    *,
    page_size: int,
    cursor: str | None,
    user: User | None = None,
    order: str | None = None,
    below: int | None = None,
) -> ThreadPage:
    """Return a page of comments, by default in thread order. Raises Refused if the post is deleted or hidden from the user."""
    query = {"article_id": article_id, "page_size": page_size, "cursor": cursor, "order": order, "below": below}
    return comment_cache.fetch_page(f"{settings.COMMENT_URL}/v1/comments", user, query)


def comments_by(writer_id: int, *, page_size: int, cursor: str | None) -> CommentPage:
    """Return a page of one author's visible comments, newest first."""
    url = f"{settings.COMMENT_URL}/v1/writers/{writer_id}/comments"
    page: CommentPage = ask("GET", url, query={"page_size": page_size, "cursor": cursor}).body
    # The service also returns hidden comments to their writer and to staff, so filter those out.
    page["items"] = [comment for comment in page["items"] if not comment.get("hidden_reason")]
    return page


def last_comment_id(article_id: int, user: User | None) -> str | None:
    url = f"{settings.COMMENT_URL}/v1/articles/{article_id}/last-comment"
    comment_id: str | None = ask("GET", url, user=user).body["comment_id"]
    return comment_id


def comment_counts_since(since: dict[str, str], user: User, blocked_ids: frozenset[str]) -> dict[str, int]:
    """Count the comments on up to 100 posts, without the user's own and those of blocked writers.

    `since` maps each post's id to the time from which to count. The result has the same keys.
    """
    url = f"{settings.COMMENT_URL}/v1/internal/comment-counts/new"
    query = {"since": ",".join(f"{article_id}-{_milliseconds(at)}" for article_id, at in since.items())}
    headers = {"X-Blocked-Writers": ",".join(blocked_ids)} if blocked_ids else {}  # A URL could end up in a log.
    items = ask("GET", url, user=user, query=query, headers=headers).body["items"]
    return dict.fromkeys(since, 0) | {item["article_id"]: item["count"] for item in items}


def _milliseconds(at: str) -> int:
    return round(datetime.fromisoformat(at).timestamp() * 1000)


def first_comment_since(article_id: int, user: User, *, since: str, cursor: str | None, page_size: int) -> FirstComment:
    """Find the first comment after `cursor`, in thread order, that another user wrote after `since`."""
    query = {"since": _milliseconds(since), "cursor": cursor, "page_size": page_size}
    url = f"{settings.COMMENT_URL}/v1/articles/{article_id}/first-comment"
    place: FirstComment = ask("GET", url, user=user, query=query).body
    return place


def comment(comment_id: int, user: User | None = None) -> Comment:
    body: Comment = ask("GET", f"{settings.COMMENT_URL}/v1/comments/{comment_id}", user=user).body
    return body


def comment_place(comment_id: int, *, page_size: int, user: User | None = None) -> CommentPlace:
    """Return the post and the page cursor at which a comment is shown."""
    url = f"{settings.COMMENT_URL}/v1/comments/{comment_id}/place"
    place: CommentPlace = ask("GET", url, user=user, query={"page_size": page_size}).body
    return place


def comment_write(user: User, *, article_id: int | str, parent_id: str | None, content: str, key: str) -> Comment:
    """Create a comment. `key` is the form's idempotency key."""
    body = {"article_id": str(article_id), "content": content} | ({} if parent_id is None else {"parent_id": parent_id})
    new_comment: Comment = _write_once(f"{settings.COMMENT_URL}/v1/comments", user, body, key)
    return new_comment


def comment_edit(user: User, comment_id: int, *, content: str, version: int | None, reason: str = "") -> None:
    """Edit a comment. Raises Refused with 409 if its text and version have changed meanwhile."""
    body = {"content": content} | ({} if version is None else {"version": version})
    if reason:
        body["reason"] = reason
    ask("PATCH", f"{settings.COMMENT_URL}/v1/comments/{comment_id}", user=user, body=body)


def comment_delete(user: User, comment_id: int, reason: str = "") -> None:
    ask("DELETE", f"{settings.COMMENT_URL}/v1/comments/{comment_id}", user=user, query={"reason": reason or None})


def may_write(user: User | None, shown: Board) -> bool:
    """Return whether the user may post on a board. The article service enforces this; pages use it to hide the button."""
    return not shown["staff_only"] or (user is not None and user.is_staff)


class Boards:
    """A cache of all boards, refreshed once a minute and after `expire`. Its methods return only what the reader may read."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._items: list[Board] = []
        self._ask_at = 0.0  # When the next refresh is due, on the monotonic clock.
        self._expiries = self._loaded_expiries = 0  # The calls of `expire`: all, and those before the last refresh.
        self.revision = 0  # Incremented by every refresh.
        self._policy_revision = ""

    def all(self) -> list[Board]:
        """Return the boards in order. While the article service is down, these are the last known ones, if any."""
        scope = reader.scope()
        return [board for board in self._known() if scope.sees_all or scope.may_read_board(board["id"])]

    def _known(self) -> list[Board]:  # Returns all boards, whoever the reader is, after a refresh if one is due.
        # Refresh at once if the reading policy (who may read which board) is new: another process may have changed a board.
        if (revision := reader.scope().policy.revision) and revision != self._policy_revision:
            self._policy_revision, self._ask_at = revision, 0.0
        if self._is_due() and self._lock.acquire(timeout=self._wait_seconds()):
            try:
                self._refresh()
            finally:
                self._lock.release()
        return self._items

    def for_people(self) -> list[Board]:
        """Return the boards that the menu shows."""
        return [board for board in self.all() if board["slug"] not in MACHINES and board.get("listed", True)]

    def reload(self) -> None:
        with self._lock:
            self._ask_at = 0.0
            self._refresh()

    def expire(self) -> None:
        """Make the next readers wait for a refresh, because a board may have changed. This does not block."""
        self._expiries += 1

    def _wait_seconds(self) -> float:
        """Return how long to wait for another thread's refresh. After that, the cached boards serve."""
        if not self._items:
            return threading.TIMEOUT_MAX
        return BOARDS_WAIT_SECONDS if self._is_expired() else 0

    def _is_expired(self) -> bool:
        return self._loaded_expiries != self._expiries

    def _is_due(self) -> bool:
        return self._is_expired() or time.monotonic() >= self._ask_at

    def _refresh(self) -> None:
        if not self._is_due():
            return  # Another thread has refreshed the cache while this one waited for the lock.
        expiries = self._expiries
        try:
            self._items = ask("GET", f"{settings.ARTICLE_URL}/v1/boards", headers=service_key.headers()).body["items"]
            self.revision += 1
            self._ask_at = time.monotonic() + BOARDS_SECONDS
        except (Refused, Unavailable) as error:
            log.warning("the boards are not known: %s", error)
            self._ask_at = time.monotonic() + BOARDS_RETRY_SECONDS
        self._loaded_expiries = expiries

    def by_slug(self, slug: str) -> Board | None:
        return self.find("slug", slug)

    def find(self, key: Literal["id", "slug"], value: str) -> Board | None:
        """Return the board, or None if there is none. Raises Unavailable if the boards have never been loaded."""
        reader.require_scope()
        if not self._known():
            raise Unavailable("the boards are not known yet")
        return next((board for board in self.all() if board[key] == value), None)

    def by_id(self, board_id: str) -> Board | None:
        board = next((candidate for candidate in self._known() if candidate["id"] == board_id), None)
        return board if board is not None and reader.scope().may_read_board(board_id) else None


boards = Boards()


def board_create(user: User, fields: Json) -> None:
    """Create a board, and refresh the caches. Only staff may."""
    ask("POST", f"{settings.ARTICLE_URL}/v1/boards", user=user, body=fields)
    lease.expire()  # Drops this process's cached copy of who may read which board.
    boards.reload()
    cache_invalidation.announce()


def board_change(user: User, board_id: str, fields: Json) -> None:
    """Change a board, and refresh the caches. Only staff may."""
    ask("PATCH", f"{settings.ARTICLE_URL}/v1/boards/{board_id}", user=user, body=fields)
    lease.expire()
    boards.reload()
    cache_invalidation.announce()


def site_reading() -> Json:
    """Return who may read the site (`site`), and whether the environment variable BOARD_READING fixes that (`site_is_fixed`)."""
    policy: Json = ask("GET", f"{settings.ARTICLE_URL}/v1/reading").body
    return policy


def site_reading_change(user: User, audience: str) -> None:
    """Set who may read the site. Only staff may. Raises Refused with 409 if it conflicts with BOARD_READING."""
    ask("PUT", f"{settings.ARTICLE_URL}/v1/reading", user=user, body={"site": audience})
    lease.expire()
