"""What pages ask of the other services, in the board's words: boards, articles, comments, likes.

Responses are the services' own JSON. Each function is one request. `user` is who asks; without one it is the
reader of the current request (`reader.py`).
"""

import json
import logging
import threading
import time
import uuid
from collections.abc import Callable
from datetime import date, datetime
from http import HTTPStatus
from typing import Any, TypeVar

from board_rules.reading.lease import lease
from django.conf import settings
from servicekit.rest import service_key
from servicekit.rest.problems import IDEMPOTENCY_HEADER, Unavailable

from board_web.accounts.models import User
from board_web.clients import comment_cache, like_cache, reader
from board_web.clients.http import Refused, ask
from board_web.clients.schemas import (
    Article,
    ArticlePage,
    Board,
    Comment,
    CommentPage,
    CommentPlace,
    FirstComment,
    Likes,
    NewCommentCounts,
    Outbox,
    PopularArticle,
    SearchPage,
    ThreadPage,
)

log = logging.getLogger(__name__)
Json = dict[str, Any]
T = TypeVar("T")
# Lists show excerpts, so they do not ask for whole texts.
SHORT_VIEW = {"view": "short"}
# The order that lists have when no other is named.
NEWEST = "new"
BOARDS_SECONDS = 60.0
BOARDS_RETRY_SECONDS = 2.0
# `./board drill` and `./board load` write there (`board_cli.drills`, `board_cli.commands.load`). No menu leads to these boards.
MACHINES = ("drills", "load")


def popular(day: date | None = None) -> list[PopularArticle]:
    """The popular articles of a day, today's when none is named."""
    items: list[PopularArticle] = ask("GET", f"{settings.POPULAR_URL}/v1/popular", query={"date": day}).body["items"]
    return items


def search(query: Json) -> SearchPage:
    found: SearchPage = ask("GET", f"{settings.SEARCH_URL}/v1/search", query=query).body
    return found


def _from_read_view(question: Callable[[], T], instead: Callable[[], T]) -> T:
    """What read-view answers, or the article service while it does not: that has articles, but no numbers of comments.

    Raises Refused if the request is rejected, and Unavailable if both services are down.
    """
    try:
        return question()
    except Unavailable:
        return instead()


def articles(
    *, board_id: str | None, page_size: int, sort: str = NEWEST, page: int | None = None, cursor: str | None = None
) -> ArticlePage:
    """A page of the articles of a board, or of all.

    `sort` is the order they have: the newest come first while another order is not known. While read-view is down there is the
    first page alone.
    """
    query = {"board_id": board_id, "page_size": page_size}

    def newest() -> ArticlePage:
        if cursor is not None or page not in (None, 1):
            raise Unavailable("further pages need read-view")
        found: ArticlePage = ask("GET", f"{settings.ARTICLE_URL}/v1/articles", query=query | SHORT_VIEW).body
        items = [item | {"event": None, "comment_count": 0} for item in found["items"]]
        return {"items": items, "next_cursor": None, "total": len(items), "sort": NEWEST, "lag_ms": 0}

    return _from_read_view(lambda: _listed(query | {"sort": sort, "page": page, "cursor": cursor}), newest)


def _listed(query: Json, path: str = "articles") -> ArticlePage:
    """Articles as read-view has them, and how far it is behind."""
    answer = ask("GET", f"{settings.READ_VIEW_URL}/v1/{path}", query=query | SHORT_VIEW)
    page: ArticlePage = answer.body
    page["lag_ms"] = int(answer.headers.get("X-Projection-Lag-Ms", 0))
    return page


def article_cursors(every: int) -> list[str]:
    """Cursors of `articles` that divide all of them into parts of this size; none for the newest part."""
    found: list[str] = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/cursors", query={"every": every}).body["items"]
    return found


def articles_by(writer_id: int, *, page_size: int, cursor: str | None) -> ArticlePage:
    """As `articles`, of one writer. Nobody but read-view can tell them."""
    return _listed({"page_size": page_size, "cursor": cursor}, f"writers/{writer_id}/articles")


def hidden_articles_by(writer_id: int, user: User, *, among: int) -> list[Article]:
    """Those of a writer's newest articles that staff have hidden. For that writer and staff."""
    url = f"{settings.ARTICLE_URL}/v1/writers/{writer_id}/articles"
    written = ask("GET", url, user=user, query={"page_size": among}).body["items"]
    # That route also serves the data export, so it includes the boards that the writer may no longer read.
    return [post for post in written if post["hidden_reason"] and reader.scope().may_read_board(post["board_id"])]


def articles_by_id(article_ids: list[str]) -> list[Article]:
    """Those of them that can be read, as lists show them."""
    items: list[Article] = _listed({"ids": ",".join(article_ids)})["items"]
    return items


def article_states(article_ids: list[str], user: User | None = None) -> list[Article]:
    """Those of them that are neither hidden nor closed to the reader, whole, as the article service has them."""
    query = {"ids": ",".join(article_ids)}
    items: list[Article] = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/states", user=user, query=query).body["items"]
    return items


def comment_states(comment_ids: list[str], user: User | None = None) -> list[Comment]:
    """Those of them that are not deleted."""
    query = {"ids": ",".join(comment_ids)}
    items: list[Comment] = ask("GET", f"{settings.COMMENT_URL}/v1/comments/states", user=user, query=query).body["items"]
    return items


def outbox(service_url: str, key: int | None = None) -> Outbox:
    """With `key`, the response also has the latest events of that key."""
    found: Outbox = ask("GET", f"{service_url}/v1/outbox", query={"key": key}).body
    return found


def replay(service_url: str, user: User, *, topic: str, partition: int, offset: int) -> None:
    """The service's group handles a record again, for staff. Raises Refused with 409 if it fails again."""
    body = {"topic": topic, "partition": partition, "offset": offset}
    ask("POST", f"{service_url}/v1/replays", user=user, body=body)


def article(
    article_id: int, *, user: User | None, at_least: int | None = None, moderation_at_least: int | None = None
) -> Article:
    """One article with its content, and `liked` for a user; of these versions or later ones."""
    query = {"at_least": at_least, "moderation_at_least": moderation_at_least}

    def source() -> Article:
        return article_source(article_id, user) | {"event": None, "liked": None}

    try:
        return _from_read_view(lambda: _projected(article_id, user, query), source)
    except Refused as refusal:
        if refusal.status != HTTPStatus.GONE and (user is None or refusal.status != HTTPStatus.NOT_FOUND):
            raise
        # To read-view a hidden article is gone, but its author and staff may read it, and others are told that it is hidden.
        try:
            return source()
        except (Refused, Unavailable) as error:
            if isinstance(error, Refused) and error.status == HTTPStatus.FORBIDDEN:
                raise
        raise


def _projected(article_id: int, user: User | None, query: Json) -> Article:
    known = like_cache.find(user.id, article_id) if user is not None else None
    url = f"{settings.READ_VIEW_URL}/v1/articles/{article_id}"
    found: Article = ask("GET", url, user=user, query=query | {"liked_known_at": known and known[0]}).body
    if user is not None and found["liked"] is not None:
        like_cache.put(user.id, article_id, found)
    elif known is not None and known[0] == found["like_version"]:
        found["liked"] = known[1]
    return found


def article_source(article_id: int, user: User | None) -> Article:
    """The article as its own service has it: what its author edits. A hidden one is for its author and staff alone."""
    found: Article = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/{article_id}", user=user).body
    return found


def article_write(user: User, *, board_id: str, title: str, content: str, key: str, **optional_texts: str) -> Article:
    """`key` makes a second click the same article. `optional_texts` are any others that `board_events.fields` declares."""
    body = {"board_id": board_id, "title": title, "content": content, **optional_texts}
    written: Article = _write_once(f"{settings.ARTICLE_URL}/v1/articles", user, body, key)
    return written


def _write_once(url: str, user: User, body: Json, key: str) -> Any:
    """What was written, now or before with the same text in the same form.

    Another text is a new one: somebody went back to a form that was sent, and wrote on.
    """
    text_key = uuid.uuid5(uuid.UUID(key), json.dumps(body))
    return ask("POST", url, user=user, body=body, headers={IDEMPOTENCY_HEADER: str(text_key)}).body


def article_edit(user: User, article_id: int, *, title: str, content: str, version: int | None, **optional_texts: str) -> Article:
    """Raises Refused with 409 if the article has another version by now."""
    body = {"title": title, "content": content, **optional_texts} | ({} if version is None else {"version": version})
    found: Article = ask("PATCH", f"{settings.ARTICLE_URL}/v1/articles/{article_id}", user=user, body=body).body
    return found


def article_delete(user: User, article_id: int, reason: str = "") -> None:
    """`reason` is for the log, when staff delete what somebody else wrote."""
    ask("DELETE", f"{settings.ARTICLE_URL}/v1/articles/{article_id}", user=user, query={"reason": reason or None})


def article_empty(user: User, article_id: int) -> None:
    """Delete its title and text, and keep its comments. For its author."""
    ask("DELETE", f"{settings.ARTICLE_URL}/v1/articles/{article_id}/text", user=user)


def like(user: User, article_id: int, *, liked: bool) -> Likes:
    url = f"{settings.ARTICLE_URL}/v1/articles/{article_id}/likes/me"
    found: Likes = ask("PUT" if liked else "DELETE", url, user=user).body
    like_cache.put(user.id, article_id, found)
    return found


def comments(article_id: int, *, page_size: int, cursor: str | None, user: User | None = None) -> ThreadPage:
    """A page of an article's comments, each comment followed by its replies.

    Like all about comments, it raises Refused if the article was deleted, or is hidden from this user.
    """
    query = {"article_id": article_id, "page_size": page_size, "cursor": cursor}
    return comment_cache.fetch_page(f"{settings.COMMENT_URL}/v1/comments", user, query)


def comments_by(writer_id: int, *, page_size: int, cursor: str | None) -> CommentPage:
    """The comments of one writer, newest first."""
    url = f"{settings.COMMENT_URL}/v1/writers/{writer_id}/comments"
    found: CommentPage = ask("GET", url, query={"page_size": page_size, "cursor": cursor}).body
    # With their tokens, the writer and staff get hidden ones too.
    found["items"] = [one for one in found["items"] if not one.get("hidden_reason")]
    return found


def last_comment_id(article_id: int, user: User | None) -> str | None:
    found: str | None = ask("GET", f"{settings.COMMENT_URL}/v1/articles/{article_id}/last-comment", user=user).body["comment_id"]
    return found


def comment_counts_since(since: dict[str, str], user: User) -> NewCommentCounts:
    """How many comments each person wrote below up to 100 articles, since a time for each article."""
    query = {"since": ",".join(f"{article_id}-{_milliseconds(at)}" for article_id, at in since.items())}
    found: NewCommentCounts = ask("GET", f"{settings.COMMENT_URL}/v1/comment-counts/new", user=user, query=query).body
    return found


def _milliseconds(at: str) -> int:
    return round(datetime.fromisoformat(at).timestamp() * 1000)


def first_comment_since(article_id: int, user: User, *, since: str, cursor: str | None, page_size: int) -> FirstComment:
    """The first comment in thread order, behind `cursor`, that another wrote after `since`."""
    query = {"since": _milliseconds(since), "cursor": cursor, "page_size": page_size}
    found: FirstComment = ask(
        "GET", f"{settings.COMMENT_URL}/v1/articles/{article_id}/first-comment", user=user, query=query
    ).body
    return found


def comment(comment_id: int, user: User | None = None) -> Comment:
    found: Comment = ask("GET", f"{settings.COMMENT_URL}/v1/comments/{comment_id}", user=user).body
    return found


def comment_place(comment_id: int, *, page_size: int, user: User | None = None) -> CommentPlace:
    """Where its thread has to be opened for it to be seen."""
    url = f"{settings.COMMENT_URL}/v1/comments/{comment_id}/place"
    found: CommentPlace = ask("GET", url, user=user, query={"page_size": page_size}).body
    return found


def comment_write(user: User, *, article_id: int | str, parent_id: str | None, content: str, key: str) -> Comment:
    """`key` makes a second click the same comment."""
    body = {"article_id": str(article_id), "content": content} | ({} if parent_id is None else {"parent_id": parent_id})
    written: Comment = _write_once(f"{settings.COMMENT_URL}/v1/comments", user, body, key)
    return written


def comment_edit(user: User, comment_id: int, *, content: str, version: int | None) -> None:
    """Raises Refused with 409 if the comment has another text and version by now."""
    body = {"content": content} | ({} if version is None else {"version": version})
    ask("PATCH", f"{settings.COMMENT_URL}/v1/comments/{comment_id}", user=user, body=body)


def comment_delete(user: User, comment_id: int, reason: str = "") -> None:
    ask("DELETE", f"{settings.COMMENT_URL}/v1/comments/{comment_id}", user=user, query={"reason": reason or None})


def may_write(user: User | None, shown: Board) -> bool:
    """Whether this person may write articles on a board; its service decides, and pages offer nothing that it would refuse."""
    return not shown["staff_only"] or (user is not None and user.is_staff)


class Boards:
    """The boards, asked for once a minute however many pages there are: no page waits for them but the first.

    It holds the private ones too, and returns only those that the request's reader may read.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._items: list[Board] = []
        self._ask_at = 0.0
        # Another number whenever they were asked for.
        self.revision = 0
        self._policy_revision = ""

    def all(self) -> list[Board]:
        """In their order; the last known ones while their service is down, none before it was ever up."""
        scope = reader.scope()
        return [board for board in self._known() if scope.sees_all or scope.may_read_board(board["id"])]

    def _known(self) -> list[Board]:
        # A new revision of the reading policy may mean that another process has added or changed a board.
        if (revision := reader.scope().policy.revision) and revision != self._policy_revision:
            self._policy_revision, self._ask_at = revision, 0.0
        if time.monotonic() >= self._ask_at and self._lock.acquire(blocking=not self._items):
            try:
                self._refresh()
            finally:
                self._lock.release()
        return self._items

    def for_people(self) -> list[Board]:
        """Those that the menu shows."""
        return [board for board in self.all() if board["slug"] not in MACHINES and board.get("listed", True)]

    def reload(self) -> None:
        """Ask for them now: they have changed, or are about to be."""
        with self._lock:
            self._ask_at = 0.0
            self._refresh()

    def _refresh(self) -> None:
        if time.monotonic() < self._ask_at:
            return  # Another page did it while this one waited.
        try:
            self._items = ask("GET", f"{settings.ARTICLE_URL}/v1/boards", headers=service_key.headers()).body["items"]
            self.revision += 1
            self._ask_at = time.monotonic() + BOARDS_SECONDS
        except (Refused, Unavailable) as error:
            log.warning("the boards are not known: %s", error)
            self._ask_at = time.monotonic() + BOARDS_RETRY_SECONDS

    def by_slug(self, slug: str) -> Board | None:
        """None when there is no such board. Raises Unavailable if no boards are known yet."""
        reader.require_scope()
        if not self._known():
            raise Unavailable("the boards are not known yet")
        return next((board for board in self.all() if board["slug"] == slug), None)

    def by_id(self, board_id: str) -> Board | None:
        found = next((board for board in self._known() if board["id"] == board_id), None)
        return found if found is not None and reader.scope().may_read_board(board_id) else None


boards = Boards()


def board_create(user: User, fields: Json) -> None:
    """For staff. Menus have it at once."""
    ask("POST", f"{settings.ARTICLE_URL}/v1/boards", user=user, body=fields)
    lease.expire()
    boards.reload()


def board_change(user: User, board_id: str, fields: Json) -> None:
    """For staff. Lists and menus follow at once."""
    ask("PATCH", f"{settings.ARTICLE_URL}/v1/boards/{board_id}", user=user, body=fields)
    lease.expire()
    boards.reload()


def site_reading() -> Json:
    """Who may read the site (`site`), and whether BOARD_READING prescribes that (`site_is_fixed`)."""
    found: Json = ask("GET", f"{settings.ARTICLE_URL}/v1/reading").body
    return found


def site_reading_change(user: User, audience: str) -> None:
    """For staff. Raises Refused with 409 if BOARD_READING says otherwise."""
    ask("PUT", f"{settings.ARTICLE_URL}/v1/reading", user=user, body={"site": audience})
    lease.expire()
