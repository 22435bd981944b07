"""A fake of the other services for web's tests: one real HTTP server that implements their APIs, with the data in memory.

read-view answers from a copy that `hold` can freeze, like a projection whose consumer has stopped. Any service can be marked as
`down`. `asked` records every request, so that a test can count them.
"""

import copy
import json
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from board_events.fields import POST_TEXTS
from board_rules.excerpts import first_picture
from local_http import LocalHTTPServer
from servicekit.envelope import format_time

Json = dict[str, Any]
NAMES = (
    ("free", "자유", "Free talk"),
    ("questions", "질문", "Questions"),
    ("kafka", "카프카", "Kafka"),
    ("django", "장고", "Django"),
    ("show", "자랑", "Showcase"),
    ("notice", "공지", "Notices"),
)
VARIABLES = {
    "article": "ARTICLE_URL",
    "comment": "COMMENT_URL",
    "popular": "POPULAR_URL",
    "read-view": "READ_VIEW_URL",
    "search": "SEARCH_URL",
}
TITLE_MAX = 200
PINNED_MAX = 5


class Refusal(Exception):
    """Raised to send an error response."""

    def __init__(self, status: int, code: str, **members: Any) -> None:
        super().__init__(code)
        self.status = status
        self.body = {"type": "about:blank", "title": code, "status": status, "code": code, **members}


@dataclass
class State:
    """The articles and comments at one moment."""

    articles: dict[str, Json] = field(default_factory=dict)
    deleted: set[str] = field(default_factory=set)
    comments: dict[str, list[Json]] = field(default_factory=dict)
    comment_versions: dict[str, int] = field(default_factory=dict)
    likes: set[tuple[str, str]] = field(default_factory=set)
    # The chosen options by (article id, user id).
    votes: dict[tuple[str, str], list[str]] = field(default_factory=dict)
    # What read-view has asked the article service for, before it learned of it by an event.
    asked_for: set[str] = field(default_factory=set)


@dataclass(frozen=True)
class Question:
    """A parsed request to one of the services."""

    service: str
    method: str
    path: str
    query: dict[str, str]
    body: Json
    # A `servicekit.rest.identity.Caller`, or None.
    caller: Any
    # The Idempotency-Key.
    key: str | None
    # The ids in X-Blocked-Writers.
    blocked_ids: tuple[str, ...] = ()


def writer_of(asked: Question) -> str:
    """Return the id in the path `/v1/writers/{id}/…`."""
    return asked.path.split("/")[3]


class _Server(LocalHTTPServer):
    # A page may call all services at once. With the default backlog of 5, the kernel drops connections, which then time out.
    request_queue_size = 128


class BoardServices:
    """The services on one port, told apart by the first part of the path.

    `now` has their data, `down` names those that fail, and `asked` lists the requests as (service, method, path).
    """

    def __init__(self) -> None:
        self.now = State()
        self._held: State | None = None
        self.boards = [
            {"id": str(i), "slug": slug, "name_ko": ko, "name_en": en, "staff_only": slug == "notice", "listed": True}
            for i, (slug, ko, en) in enumerate(NAMES, 1)
        ]
        self.down: set[str] = set()
        self.delay_seconds = 0.0
        # The status that read-view reports about itself.
        self.lag_ms = 0
        # The unsent events of article and comment.
        self.unsent = 0
        # What the outbox still has of the events of a key.
        self.events: list[Json] = []
        # The records that a group was to handle again, and the status of its response.
        self.replayed: list[tuple[str, Json]] = []
        self.replay_status = 200
        # Service -> the decisions of staff, the newest last.
        self.decisions: dict[str, list[Json]] = {"article": [], "comment": []}
        # What search answers to every query, and the queries.
        self.found: Json = {"items": [], "next_cursor": None, "count": 0, "has_more": False, "query": ""}
        self.found["index"] = {"state": "current", "percent": 100, "age_ms": 0}
        self.searched: list[dict[str, str]] = []
        # How many of a writer's texts one request removes.
        self.batch = 100
        # The error code with which votes are refused.
        self.vote_refusal = ""
        self.asked: list[tuple[str, str, str]] = []
        self._keys: dict[tuple[str, str], tuple[Json, Json]] = {}
        self._last_id = 1000
        self._lock = threading.Lock()
        self._server = _Server(("127.0.0.1", 0), _handler(self))
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    @property
    def settings(self) -> dict[str, str]:
        """The addresses, by the name of their setting."""
        return {variable: f"{self.url}/{service}" for service, variable in VARIABLES.items()}

    def stop(self) -> None:
        self._server.shutdown()
        self._server.server_close()

    def hold(self) -> None:
        """Freeze read-view and popular at the present state, as if their Kafka consumers lagged."""
        self._held = copy.deepcopy(self.now)

    def release(self) -> None:
        self._held = None

    @property
    def projected(self) -> State:
        return self._held or self.now

    def article(self, *, writer_id: int | str = 7, at: datetime | None = None, **given: Any) -> Json:
        """Add a post, and return it as a dict that a test may change."""
        time_ = format_time(at or datetime.now(UTC))
        self._last_id += 1
        article = {
            "id": str(self._last_id),
            "board_id": "1",
            "title": "제목",
            "content": "본문",
            "writer_id": str(writer_id),
            "created_at": time_,
            "modified_at": time_,
            "version": 1,
            "edited_by_staff": False,
            "like_count": 0,
            "like_version": 0,
            "hidden_reason": "",
            "locked": False,
            "pinned": False,
            "moderation_version": 0,
            "poll": None,
            "has_poll": bool(given.get("poll")),
            "is_emptied": False,
        } | given
        self.now.articles[article["id"]] = article
        return article

    def comment(self, article_id: str, *, parent_id: str | None = None, writer_id: int | str = 7, **given: Any) -> Json:
        """Add a comment in its place in the thread, and return it as a dict that a test may change."""
        self._last_id += 1
        thread = self.now.comments.setdefault(article_id, [])
        parent = next((candidate for candidate in thread if candidate["id"] == parent_id), None)
        if parent_id is not None and parent is None:
            raise Refusal(409, "conflict", errors=[{"field": "parent_id", "problem": "no such comment", "code": "not_found"}])
        # Times have milliseconds. A comment that shared its post's time by chance would not count as new to the post's author.
        time.sleep(0.001)
        comment = {
            "id": str(self._last_id),
            "article_id": article_id,
            "parent_id": parent_id,
            "content": "댓글",
            "writer_id": str(writer_id),
            "created_at": format_time(datetime.now(UTC)),
            "modified_at": None,
            "version": 1,
            "edited_by_staff": False,
            "depth": parent["depth"] + 1 if parent else 1,
            "deleted": False,
            "hidden_reason": "",
        } | given
        place = len(thread)
        if parent is not None:
            place = thread.index(parent) + 1
            while place < len(thread) and thread[place]["depth"] > parent["depth"]:
                place += 1
        thread.insert(place, comment)
        self.now.comment_versions[article_id] = self.now.comment_versions.get(article_id, 0) + 1
        return comment

    def answer(self, asked: Question) -> Any:
        """The body of a good response. Raises Refusal if the service refuses."""
        if asked.path == "/v1/replays":
            return self._replay(asked)
        if asked.path == "/v1/outbox":
            return {
                "unsent": self.unsent,
                "oldest_at": "2026-12-24T03:00:00.000Z" if self.unsent else None,
                "events": self.events,
            }
        if asked.service == "search":
            self.searched.append(asked.query)
            return self.found
        if asked.service == "popular":
            ranking = self._popular()
            return ranking | {"items": ranking["items"][: int(asked.query.get("limit", 10))]}
        if asked.service == "read-view":
            return self._read(asked)
        if asked.path == "/v1/reading":
            return {"site": asked.body.get("site", "everybody"), "site_is_fixed": False}
        if asked.path.startswith("/v1/boards"):
            return self._boards(asked)
        if asked.method != "GET" and asked.caller is None:
            raise Refusal(401, "not_authenticated")
        with self._lock:
            if asked.path == "/v1/decisions":
                found = [
                    decision
                    for decision in self.decisions[asked.service]
                    if int(decision["id"]) < int(asked.query.get("cursor", 2**63))
                ]
                items = found[::-1][: int(asked.query.get("page_size", 20))]
                return {"items": items, "next_cursor": items[-1]["id"] if len(items) < len(found) else None}
            if asked.path.startswith("/v1/writers/") and (asked.method == "DELETE" or asked.service == "article"):
                return self._of_writer(asked)
            if asked.path.endswith(("/hidden", "/locked", "/pinned", "/board")):
                return self._moderate(asked)
            if asked.service == "comment":
                return self._comments(asked)
            return self._articles(asked)

    def _boards(self, asked: Question) -> Json:
        if asked.method == "POST":
            self.boards.append({"id": str(len(self.boards) + 1), **asked.body})
        elif asked.method == "PATCH":
            board = next(candidate for candidate in self.boards if asked.path.endswith(f"/{candidate['id']}"))
            board.update(asked.body)
            if "position" in board:
                self.boards.remove(board)
                self.boards.insert(board.pop("position") - 1, board)
        return {"items": self.boards}

    def _of_writer(self, asked: Question) -> Json:
        """List a writer's articles, or remove their articles, comments, likes or votes."""
        writer_id, what = writer_of(asked), asked.path.rpartition("/")[2]
        if asked.caller is None or not (asked.caller.is_staff or str(asked.caller.id) == writer_id):
            raise Refusal(403, "permission_denied")
        written = {
            "articles": list(self.now.articles.values()),
            "comments": [comment for thread in self.now.comments.values() for comment in thread if not comment["deleted"]],
            "likes": [{"id": article_id, "writer_id": user_id} for article_id, user_id in self.now.likes],
            "votes": [{"article_id": key[0], "writer_id": key[1], "options": texts} for key, texts in self.now.votes.items()],
        }
        found = [text for text in written[what] if text["writer_id"] == writer_id]
        if asked.method == "GET":
            found = [text for text in found if asked.query.get("containing", "") in text.get("content", "")]
            return {"items": found[::-1][: int(asked.query["page_size"])], "next_cursor": None}
        for text in found[: self.batch]:
            if what == "articles":
                self.now.deleted.add(self.now.articles.pop(text["id"])["id"])
            elif what == "comments":
                text |= {"deleted": True, "content": ""}
            elif what == "votes":
                del self.now.votes[text["article_id"], writer_id]
            else:
                self.now.likes.remove((text["id"], writer_id))
        return {"removed": len(found[: self.batch]), "remaining": len(found[self.batch :])}

    def _moderate(self, asked: Question) -> Json:
        if not asked.caller.is_staff:
            raise Refusal(403, "permission_denied")
        subject_id, state = asked.path.split("/")[3:]
        is_set, reason = asked.method == "PUT", (asked.body | asked.query).get("reason", "")
        comments = (comment for thread in self.now.comments.values() for comment in thread)
        subject = next((comment for comment in comments if comment["id"] == subject_id), None) or self._find(subject_id)
        if state == "pinned" and is_set and sum(article["pinned"] for article in self.now.articles.values()) >= PINNED_MAX:
            raise Refusal(409, "conflict", errors=[{"field": "pinned", "problem": "too many", "code": "too_many_pinned"}])
        if state in ("locked", "pinned"):
            subject |= {state: is_set, "moderation_version": subject["moderation_version"] + 1}
        else:
            subject |= {"board_id": asked.body["board_id"]} if state == "board" else {"hidden_reason": reason if is_set else ""}
            subject["version"] += 1
        actions = {"hidden": ("restore", "hide"), "locked": ("unlock", "lock"), "pinned": ("unpin", "pin"), "board": ("", "move")}
        self._last_id += 1
        self.decision(asked.service, actions[state][is_set], subject_id, staff_id=str(asked.caller.id), reason=reason)
        return subject

    def decision(self, service: str, action: str, subject_id: str, **given: Any) -> None:
        """A new entry in the log of a service."""
        entry = {"id": str(self._last_id), "action": action, "kind": service, "subject_id": subject_id, "article_id": None}
        self.decisions[service].append(
            entry | {"staff_id": None, "reason": "", "created_at": format_time(datetime.now(UTC))} | given
        )

    def _replay(self, asked: Question) -> Json:
        if asked.caller is None or not asked.caller.is_staff:
            raise Refusal(403, "permission_denied")
        self.replayed.append((asked.service, asked.body))
        if self.replay_status != HTTPStatus.OK:
            raise Refusal(self.replay_status, "the effect failed: ValueError()")
        return {"type": "article.created", "subject": "1"}

    def _popular(self) -> Json:
        listed = [self._shown(article) for article in self.projected.articles.values()]
        best = sorted(listed, key=lambda article: -(3 * article["like_count"] + 2 * article["comment_count"]))
        items = [
            {
                "rank": rank,
                "article_id": article["id"],
                "score": 3 * article["like_count"] + 2 * article["comment_count"],
                "view_count": 0,
                **{name: article[name] for name in ("board_id", "title", "like_count", "comment_count", "writer_id")},
                "is_emptied": article["is_emptied"],
                "created_at": article["created_at"],
                "totals": {"like_count": article["like_count"], "comment_count": article["comment_count"], "view_count": 0},
            }
            for rank, article in enumerate(best, 1)
            if article["like_count"] or article["comment_count"]
        ]
        weights = {"like": 3, "comment": 2, "view": 1}
        for item in items:
            item["explanation"] = [
                {"name": f"{name}s", "count": item[f"{name}_count"], "weight": weight, "points": weight * item[f"{name}_count"]}
                for name, weight in weights.items()
            ]
        return {"date": "2026-12-17", "items": items, "weights": weights}

    def _shown(self, article: Json) -> Json:
        state = self.projected
        alive = [comment for comment in state.comments.get(article["id"], []) if not comment["deleted"]]
        version = state.comment_versions.get(article["id"], 0)
        event = None if article["id"] in state.asked_for else {"topic": "article-topic", "partition": 1, "offset": 4211}
        last = max((comment["created_at"] for comment in alive if not comment["hidden_reason"]), default=None)
        thread = {"comment_count": len(alive), "comment_version": version, "last_comment_at": last}
        return article | thread | {"writer_name": None, "event": event}

    def _read(self, asked: Question) -> Json:
        state = self.projected
        if asked.path.startswith("/v1/articles/"):
            article_id = asked.path.rpartition("/")[2]
            article = state.articles.get(article_id)
            if article is not None and article.get("hidden_reason"):
                raise Refusal(410, "deleted")
            wanted = {"version": "at_least", "moderation_version": "moderation_at_least"}
            if article is None or any(article[name] < int(asked.query.get(least, 0)) for name, least in wanted.items()):
                if article_id in state.deleted | self.now.deleted:
                    raise Refusal(410, "deleted")
                if article is None:
                    state.asked_for.add(article_id)
                article = state.articles[article_id] = copy.copy(self._find(article_id))
                if article["hidden_reason"]:
                    raise Refusal(410, "deleted")
            liked = (article_id, str(asked.caller.id)) in self.now.likes if asked.caller else None
            return self._shown(article) | {"liked": liked}
        return self._list(asked)

    def _list(self, asked: Question) -> Json:
        state, order = self.projected, self._order(asked.query.get("sort", "new"))
        hidden = {article["id"] for article in state.articles.values() if article.get("hidden_reason")}
        found = sorted((article for article in state.articles.values() if article["id"] not in hidden), key=order, reverse=True)
        if asked.path == "/v1/articles":
            found = [article for article in found if asked.query.get("board_id") in (None, article["board_id"])]
        else:
            found = [article for article in found if article["writer_id"] == writer_of(asked)]
        if "ids" in asked.query:
            found = [article for article in found if article["id"] in asked.query["ids"].split(",")]
        else:
            found = [article for article in found if not article["is_emptied"] or self._shown(article)["comment_count"]]
        size = int(asked.query.get("page_size", 20))
        place = asked.query.get("cursor", "0").split("-")
        if not all(part.isdigit() for part in place):
            raise Refusal(400, "invalid", errors=[{"field": "cursor", "problem": "not ours", "code": "invalid"}])
        first = size * (int(asked.query.get("page", 1)) - 1)
        if "cursor" in asked.query:
            first += sum(order(article) >= (0, *map(int, place))[-2:] for article in found)
        items = []
        for article in found[first : first + size]:
            item = self._shown(article)
            assert asked.query.get("view") == "short", "pages show excerpts, and do not ask for whole texts"
            item["picture"] = first_picture(item["content"])
            item["excerpt"] = " ".join(item.pop("content").split())[:200]
            items.append(item)
        next_cursor = "-".join(map(str, order(found[first + size - 1]))) if len(found) > first + size else None
        page = {"items": items, "next_cursor": next_cursor, "total": len(found), "sort": asked.query.get("sort", "new")}
        if asked.path == "/v1/articles" and "ids" not in asked.query and not first:
            page["pinned"] = [self._shown(article) for article in found if article["pinned"]]
        return page | {"deleted": sorted((state.deleted | hidden) & set(asked.query.get("ids", "").split(",")))}

    def _order(self, sort: str) -> Callable[[Json], tuple[int, int]]:
        """What read-view sorts articles by, the greatest first."""

        def last_comment(article: Json) -> int:
            return max(
                (int(comment["id"]) for comment in self.projected.comments.get(article["id"], [])), default=int(article["id"])
            )

        first: dict[str, Callable[[Json], int]] = {
            "new": lambda article: 0,
            "active": last_comment,
            "liked": lambda article: int(article["like_count"]),
        }
        return lambda article: (first[sort](article), int(article["id"]))

    def _find(self, article_id: str) -> Json:
        if article_id not in self.now.articles:
            raise Refusal(404, "not_found")
        return self.now.articles[article_id]

    def _access(self, article: Json, caller: Any) -> Json:
        is_hidden = bool(article.get("hidden_reason"))
        is_theirs = caller is not None and (caller.is_staff or str(caller.id) == article["writer_id"])
        return {"id": article["id"], "hidden": is_hidden, "locked": article["locked"], "readable": is_theirs or not is_hidden}

    def _articles(self, asked: Question) -> Any:
        parts = asked.path.split("/")[3:]
        if parts == ["access"]:
            ids = asked.query["ids"].split(",")
            return {
                "items": [self._access(article, asked.caller) for article in self.now.articles.values() if article["id"] in ids]
            }
        if parts == ["gone"]:
            return {"items": sorted(self.now.deleted & set(asked.query["ids"].split(",")))}
        if parts == ["cursors"]:
            ids, every = sorted(map(int, self.now.articles)), int(asked.query["every"])
            return {"items": [str(article_id) for article_id in ids[every::every]]}
        if parts == ["states"]:
            found = [self.now.articles.get(article_id, {}) for article_id in asked.query["ids"].split(",")]
            return {"items": [article for article in found if article and not article.get("hidden_reason")], "next_cursor": None}
        if not parts and asked.method == "GET":
            found = [
                article for article in self.now.articles.values() if asked.query.get("board_id") in (None, article["board_id"])
            ]
            items = sorted(found, key=lambda article: -int(article["id"]))[: int(asked.query["page_size"])]
            page = {"items": items, "pinned": [article for article in found if article["pinned"]]}
            page = {name: [item | {"excerpt": item["content"][:200]} for item in group] for name, group in page.items()}
            return page | {"next_cursor": None}
        if not parts:
            if len(asked.body["title"]) > TITLE_MAX:
                raise Refusal(400, "invalid", errors=[{"field": "title", "problem": "too long", "code": "max_length"}])
            if int(asked.body["board_id"]) > len(NAMES):
                raise Refusal(409, "conflict", errors=[{"field": "board_id", "problem": "no such board", "code": "not_found"}])
            if NAMES[int(asked.body["board_id"]) - 1][0] == "notice" and not asked.caller.is_staff:
                raise Refusal(403, "permission_denied")
            return self._once(asked, lambda: self.article(writer_id=asked.caller.id, **asked.body))
        article = self._find(parts[0])
        if not self._access(article, asked.caller)["readable"]:
            raise Refusal(403, "permission_denied")
        if parts[1:] == ["text"]:
            return self._empty(article, str(asked.caller.id), asked.query.get("keep"))
        if parts[1:2] in (["poll"], ["votes"]):
            return self._poll(article, asked)
        if parts[1:]:
            return self._like(article, str(asked.caller.id), asked.method)
        if asked.method != "GET" and str(asked.caller.id) != article["writer_id"] and not asked.caller.is_staff:
            raise Refusal(403, "permission_denied")
        if asked.method == "PATCH":
            if asked.body.get("version", article["version"]) != article["version"]:
                raise Refusal(409, "conflict", current=article)
            article |= asked.body | {"version": article["version"] + 1, "is_emptied": False}
            article["edited_by_staff"] = str(asked.caller.id) != article["writer_id"]
            article["modified_at"] = format_time(datetime.now(UTC))
        if asked.method == "DELETE":
            self.now.deleted.add(article["id"])
            del self.now.articles[article["id"]]
        return article

    def _poll(self, article: Json, asked: Question) -> Json:
        """Store a vote if the request has one, and return the results."""
        poll, own_key = article["poll"], (article["id"], str(asked.caller and asked.caller.id))
        if asked.method != "GET" and self.vote_refusal:
            raise Refusal(409, "conflict", errors=[{"field": "choices", "problem": "refused", "code": self.vote_refusal}])
        if asked.method == "PUT":
            assert int(asked.body["version"]) == article["version"]
            self.now.votes[own_key] = [poll["options"][int(choice)] for choice in asked.body["choices"]]
        elif asked.method == "DELETE":
            self.now.votes.pop(own_key, None)
        votes = {user_id: texts for (article_id, user_id), texts in self.now.votes.items() if article_id == article["id"]}
        voters = {text: [user_id for user_id, texts in votes.items() if text in texts] for text in poll["options"]}
        results = [
            {"text": text, "count": len(ids), "voter_ids": ids if poll["names_shown"] else [], "is_chosen": own_key[1] in ids}
            for text, ids in voters.items()
        ]
        return poll | {
            "version": article["version"],
            "is_open": not article["locked"],
            "voter_count": len(votes),
            "results": results,
        }

    def _empty(self, article: Json, user_id: str, keep: str | None) -> None:
        if user_id != article["writer_id"]:
            raise Refusal(403, "permission_denied")
        writer_ids = {comment["writer_id"] for comment in self.now.comments.get(article["id"], []) if not comment["deleted"]}
        if keep == "if_commented" and writer_ids <= {user_id} and "comment" not in self.down:
            self.now.deleted.add(self.now.articles.pop(article["id"])["id"])
        article |= dict.fromkeys(POST_TEXTS, "") | {"title": "[deleted]", "pinned": False, "version": article["version"] + 1}
        article["is_emptied"] = True

    def _once(self, asked: Question, make: Callable[[], Json]) -> Json:
        if asked.key is None:
            return make()
        known = (str(asked.caller.id), asked.key)
        if known not in self._keys:
            self._keys[known] = asked.body, make()
        body, made = self._keys[known]
        if body != asked.body:
            errors = [{"field": "Idempotency-Key", "problem": "used with another body", "code": "reused"}]
            raise Refusal(409, "conflict", errors=errors)
        if made.get("deleted") or made["id"] in self.now.deleted:
            raise Refusal(409, "conflict", errors=[{"field": "Idempotency-Key", "problem": "it was deleted", "code": "deleted"}])
        return made

    def _like(self, article: Json, user_id: str, method: str) -> Json:
        like = (article["id"], user_id)
        wanted = method == "PUT"
        if method == "GET":
            wanted = like in self.now.likes
        if wanted != (like in self.now.likes):
            (self.now.likes.add if wanted else self.now.likes.discard)(like)
            article["like_count"] += 1 if wanted else -1
            article["like_version"] += 1
        counts = {name: article[name] for name in ("like_count", "like_version")}
        return {"article_id": article["id"], "liked": wanted, **counts}

    def _require_article(self, asked: Question) -> None:
        """Raise Refusal if the request is about a deleted or hidden article, as the comment service does."""
        named = set(asked.path.split("/")) | {asked.query.get("article_id"), asked.body.get("article_id")}
        named |= {
            article_id for article_id, thread in self.now.comments.items() if any(comment["id"] in named for comment in thread)
        }
        if named & self.now.deleted:
            raise Refusal(410, "deleted")
        for access in (self._access(article, asked.caller) for article in self.now.articles.values() if article["id"] in named):
            if not access["readable"] or (access["hidden"] and asked.method != "GET"):
                raise Refusal(403, "article_hidden")
            if self.now.articles[access["id"]]["locked"] and asked.method != "GET" and not asked.caller.is_staff:
                raise Refusal(403, "article_locked")

    @staticmethod
    def _as_read_by(caller: Any, comment: Json) -> Json:
        is_theirs = caller is not None and (caller.is_staff or str(caller.id) == comment["writer_id"])
        return comment | {"content": ""} if comment["hidden_reason"] and not is_theirs else comment

    def _comments(self, asked: Question) -> Any:
        if asked.method != "DELETE" and not asked.path.startswith("/v1/writers/"):
            self._require_article(asked)
        if asked.path == "/v1/comment-counts/new":
            return self._news(dict(pair.split("-") for pair in asked.query["since"].split(",")))
        if asked.path == "/v1/internal/comment-counts/new":
            return self._news_for_member(asked)
        if asked.path.endswith("/first-comment"):
            return self._first_comment(asked.path.split("/")[3], asked)
        if asked.path.endswith("/last-comment"):
            thread = self.now.comments.get(asked.path.split("/")[3])
            return {"comment_id": thread[-1]["id"] if thread else None}
        if asked.method == "POST":
            return self._once(asked, lambda: self.comment(writer_id=asked.caller.id, **asked.body))
        if asked.path == "/v1/comments":
            thread = self.now.comments.get(asked.query["article_id"], [])
            if asked.query.get("order") == "newest":
                thread = sorted(thread, key=lambda comment: comment["created_at"], reverse=True)
            first, size = int(asked.query.get("cursor", 0)), int(asked.query["page_size"])
            return {
                "items": [self._as_read_by(asked.caller, comment) for comment in thread[first : first + size]],
                "next_cursor": str(first + size) if len(thread) > first + size else None,
                "comment_count": sum(not comment["deleted"] for comment in thread),
                "comment_version": self.now.comment_versions.get(asked.query["article_id"], 0),
            }
        if asked.path.startswith("/v1/writers/"):
            return self._comments_by(writer_of(asked), asked.query)
        comment_id = asked.path.rpartition("/")[2]
        if comment_id == "states":
            ids = asked.query["ids"].split(",")
            found = [comment for thread in self.now.comments.values() for comment in thread if comment["id"] in ids]
            return {"items": [comment for comment in found if not comment["deleted"] and not comment.get("hidden_reason")]}
        if comment_id == "place":
            return self._place(asked.path.split("/")[3], int(asked.query["page_size"]))
        for thread in self.now.comments.values():
            for comment in thread:
                if comment["id"] == comment_id:
                    self._change_comment(comment, asked)
                    return self._as_read_by(asked.caller, comment)
        raise Refusal(404, "not_found")

    def _change_comment(self, comment: Json, asked: Question) -> None:
        if asked.method == "GET":
            return
        if asked.method == "PATCH" and str(asked.caller.id) != comment["writer_id"] and not asked.caller.is_staff:
            raise Refusal(403, "permission_denied")
        self.now.comment_versions[comment["article_id"]] += 1
        if asked.method == "DELETE":
            comment |= {"deleted": True, "content": ""}
        elif asked.body["content"] != comment["content"]:
            if asked.body.get("version", comment["version"]) != comment["version"]:
                raise Refusal(409, "conflict", current=comment)
            now = format_time(datetime.now(UTC))
            comment |= asked.body | {"modified_at": now, "version": comment["version"] + 1}
            comment["edited_by_staff"] = str(asked.caller.id) != comment["writer_id"]

    def _comments_by(self, writer_id: str, query: dict[str, str]) -> Json:
        written = [comment for thread in self.now.comments.values() for comment in thread if comment["writer_id"] == writer_id]
        written = [comment for comment in written if query.get("containing", "") in comment["content"]]
        found = sorted((comment for comment in written if not comment["deleted"]), key=lambda comment: -int(comment["id"]))
        first, size = int(query.get("cursor", 0)), int(query["page_size"])
        next_cursor = str(first + size) if len(found) > first + size else None
        return {"items": found[first : first + size], "next_cursor": next_cursor}

    def _news(self, since: dict[str, str]) -> Json:
        counts = Counter(
            (article_id, comment["writer_id"])
            for article_id, at in since.items()
            for comment in self.now.comments.get(article_id, [])
            if comment["created_at"] > format_time(datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=int(at)))
            and not (comment["deleted"] or comment["hidden_reason"])
        )
        items = [{"article_id": key[0], "writer_id": key[1], "count": count} for key, count in counts.items()]
        return {"items": items, "has_more": False}

    def _news_for_member(self, asked: Question) -> Json:
        counts: Counter[str] = Counter()
        for item in self._news(dict(pair.split("-") for pair in asked.query["since"].split(",")))["items"]:
            if item["writer_id"] not in (str(asked.caller.id), *asked.blocked_ids):
                counts[item["article_id"]] += item["count"]
        return {"items": [{"article_id": article_id, "count": count} for article_id, count in counts.items()]}

    def _first_comment(self, article_id: str, asked: Question) -> Json:
        since = format_time(datetime.fromtimestamp(int(asked.query["since"]) / 1000, UTC))
        for comment in self.now.comments.get(article_id, [])[int(asked.query.get("cursor", 0)) :]:
            if comment["created_at"] > since and comment["writer_id"] != str(asked.caller.id) and not comment["deleted"]:
                return self._place(comment["id"], int(asked.query["page_size"])) | {"comment_id": comment["id"]}
        return {"article_id": article_id, "comment_id": None, "cursor": None}

    def _place(self, comment_id: str, size: int) -> Json:
        for article_id, thread in self.now.comments.items():
            for place, comment in enumerate(thread):
                if comment["id"] == comment_id:
                    begin = place // size * size
                    return {"article_id": article_id, "cursor": str(begin) if begin else None}
        raise Refusal(404, "not_found")


def _handler(services: BoardServices) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        # Send headers and body in one packet, to avoid the delay of Nagle's algorithm with delayed ACKs.
        wbufsize = 1 << 20

        def do_GET(self) -> None:
            from servicekit.rest.identity import public_key, verify

            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
            parts = urlsplit(self.path)
            _, service, path = parts.path.split("/", 2)
            services.asked.append((service, self.command, f"/{path}"))
            time.sleep(services.delay_seconds)
            token = self.headers.get("Authorization", "").removeprefix("Bearer ")
            caller = verify(token, public_key()) if token else None
            try:
                if service in services.down:
                    raise Refusal(503, "unavailable")
                key = self.headers.get("Idempotency-Key")
                query = dict(parse_qsl(parts.query))
                blocked_ids = tuple(self.headers.get("X-Blocked-Writers", "").split(","))
                found = services.answer(Question(service, self.command, f"/{path}", query, body, caller, key, blocked_ids))
            except Refusal as refusal:
                self._send(refusal.status, refusal.body)
            else:
                self._send(201 if self.command == "POST" else 200, found)

        do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

        def _send(self, status: int, found: Any) -> None:
            content = json.dumps(found).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("X-Projection-Lag-Ms", str(services.lag_ms))
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, format: str, *args: object) -> None:
            pass

    return Handler
