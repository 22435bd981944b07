"""A fake of the article and comment services for tests of their clients: a real HTTP server that answers from event histories."""

import json
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from typing import Any, get_type_hints
from urllib.parse import parse_qs, urlsplit

from board_events.fields import PostSummary
from board_rules.excerpts import excerpt
from event_histories import History
from local_http import LocalHTTPServer

LIKERS_PAGE_SIZE = 2


@dataclass(frozen=True)
class Asked:
    """One request."""

    path: str
    query: dict[str, str]
    correlation_id: str | None
    authorization: str | None


class FakeOwners:
    """One server that stands in for both services, and answers from `histories`."""

    def __init__(self) -> None:
        self.histories: dict[str, History] = {}
        # (article id, token) of those who like an article.
        self.likes: set[tuple[str, str]] = set()
        self.requests: list[Asked] = []
        # Called before each response, with its path, and after what is answered was read.
        self.before: Callable[[str], object] = lambda path: None
        self.after: Callable[[str], object] = lambda path: None
        # Whether their databases agree with the Kafka log, as they report it.
        self.log = "agrees"
        self.is_down = False
        self.status = 503
        self.delay_seconds = 0.0
        self._server = LocalHTTPServer(("127.0.0.1", 0), _handler(self))
        self._server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    @property
    def paths(self) -> list[str]:
        return [asked.path for asked in self.requests]

    def know(self, *histories: History) -> None:
        """Respond from these histories."""
        self.histories |= {history.article_id: history for history in histories}

    def stop(self) -> None:
        self._server.shutdown()
        self._server.server_close()

    def answer(self, asked: Asked) -> dict[str, Any]:
        query = asked.query
        if asked.path == "/v1/outbox":
            return {"log": self.log}
        if asked.path.endswith("/likes/me"):
            article_id = asked.path.split("/")[3]
            return {"article_id": article_id, "liked": (article_id, asked.authorization) in self.likes}
        if asked.path.endswith("/likers"):
            return _liker_page(self.histories[asked.path.split("/")[4]], int(query.get("cursor", 0)))
        if asked.path in ("/v1/articles/slice", "/v1/articles/total"):
            return self._slice(query)
        if asked.path == "/v1/comments":
            return _thread(self.histories[query["article_id"]])
        ids = query["ids"].split(",") if "ids" in query else None
        if asked.path == "/v1/articles/gone":
            return {
                "items": [
                    article_id for article_id, its in self.histories.items() if article_id in ids and (its.deleted or its.hidden)
                ]
            }
        if asked.path == "/v1/comment-counts":
            assert ids is not None
            return {"items": [comment_count(self.histories.get(article_id, History(article_id))) for article_id in ids]}
        assert asked.path in ("/v1/articles", "/v1/articles/states")
        show = (
            article_state if asked.path.endswith("/states") else article_summary if query.get("view") == "short" else article_item
        )
        living = [
            article_id
            for article_id, history in self.histories.items()
            if not history.deleted and not history.hidden and query.get("board_id", history.board_id) == history.board_id
        ]
        living.sort(key=int, reverse=True)
        if ids is not None:
            return {
                "items": [show(self.histories[article_id]) for article_id in living if article_id in ids],
                "next_cursor": None,
            }
        size, before = int(query["page_size"]), query.get("cursor")
        following = [article_id for article_id in living if before is None or int(article_id) < int(before)]
        next_cursor = following[size - 1] if len(following) > size else None
        page = {"items": [show(self.histories[article_id]) for article_id in following[:size]], "next_cursor": next_cursor}
        if before is None:
            page["pinned"] = [show(self.histories[article_id]) for article_id in living if self.histories[article_id].pinned]
        return page

    def _slice(self, query: dict[str, str]) -> dict[str, Any]:
        """The responses of /v1/articles/slice and /v1/articles/total in one."""

        def place(like_count: int | str, article_id: str) -> tuple[int, int]:
            return int(like_count) if query.get("by_likes") == "True" else 0, int(article_id)

        show = article_summary if query.get("view") == "short" else article_item
        items = [show(history) for history in self.histories.values() if not history.deleted and not history.hidden]
        items = [
            article
            for article in items
            if all(query.get(name, article[name]) == article[name] for name in ("board_id", "writer_id"))
        ]
        if "before_id" in query:
            before = place(query.get("like_count", 0), query["before_id"])
            items = [article for article in items if place(article["like_count"], article["id"]) < before]
        items.sort(key=lambda article: place(article["like_count"], article["id"]), reverse=True)
        rest, limit = items[int(query.get("skip", 0)) :], int(query.get("limit", 0))
        return {"items": rest[:limit], "has_more": len(rest) > limit, "total": len(items)}


def article_state(history: History) -> dict[str, Any]:
    """An item of /v1/articles/states."""
    content = [event.data for event in history.article_events if "title" in event.data][-1]
    # A count that was added to `PostSummary` is 0, because no history changes it.
    counts = {name: 0 for name, hint in get_type_hints(PostSummary).items() if hint is int and name not in content}
    counts |= {"like_count": history.like_count, "like_version": history.like_version}
    counts |= {"locked": history.locked, "pinned": history.pinned, "moderation_version": history.moderation_version}
    return {"id": history.article_id, **{name: value for name, value in content.items() if name != "article_id"}, **counts}


def article_item(history: History) -> dict[str, Any]:
    """An item of /v1/articles."""
    return article_summary(history) | article_state(history)


def article_summary(history: History) -> dict[str, Any]:
    """An item of /v1/articles?view=short."""
    state = article_state(history)
    return {**state, "excerpt": excerpt(state.pop("content"))}


def comment_count(history: History) -> dict[str, Any]:
    """An item of /v1/comment-counts. That of a deleted or hidden article is withheld."""
    if (history.deleted or history.hidden) and history.comment_version:
        nothing = {"comment_count": 0, "comment_version": 0, "last_comment_at": None}
        return {"article_id": history.article_id, "withheld": True, **nothing}
    written = [event.data["created_at"] for event in history.comment_events if "created_at" in event.data]
    return {
        "article_id": history.article_id,
        "comment_count": history.comment_count,
        "comment_version": history.comment_version,
        "last_comment_at": max(written, default=None),
    }


def likers_of(history: History) -> set[str]:
    """The ids of the users who like the article."""
    last_events = {event.data["user_id"]: event.type for event in history.article_events if "user_id" in event.data}
    return {user_id for user_id, event_type in last_events.items() if event_type == "article.liked"}


def _liker_page(history: History, after_id: int) -> dict[str, Any]:
    """The response of /v1/internal/articles/ID/likers."""
    following = sorted((user_id for user_id in likers_of(history) if int(user_id) > after_id), key=int)
    items = following[:LIKERS_PAGE_SIZE]
    return {"items": items, "next_cursor": items[-1] if items != following else None, "like_version": history.like_version}


def _thread(history: History) -> dict[str, Any]:
    """The response of /v1/comments, without the texts."""
    changes = [event.data for event in history.comment_events if event.type in ("comment.created", "comment.deleted")]
    writers = {data["comment_id"]: data.get("writer_id") for data in changes}
    items = [{"id": key, "writer_id": writer, "deleted": not writer, "hidden_reason": ""} for key, writer in writers.items()]
    return {"items": items, "next_cursor": None, "comment_version": history.comment_version}


def _handler(owners: FakeOwners) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            parts = urlsplit(self.path)
            query = {name: values[0] for name, values in parse_qs(parts.query).items()}
            asked = Asked(parts.path, query, self.headers.get("X-Correlation-Id"), self.headers.get("Authorization"))
            owners.requests.append(asked)
            owners.before(parts.path)
            time.sleep(owners.delay_seconds)
            found = owners.answer(asked)
            owners.after(parts.path)
            self._answer(owners.status if owners.is_down else 200, json.dumps(found).encode())

        def _answer(self, status: int, body: bytes) -> None:
            try:
                self.send_response(status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)
            except ConnectionError:
                pass  # The client has disconnected.

        def log_message(self, format: str, *args: object) -> None:
            pass

    return Handler
