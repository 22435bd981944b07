"""In-memory fakes of five services' REST APIs, for the tests of `board verify`. They agree until a test changes one."""

import copy
import json
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

import requests
from board_cli.running.clients.api import Board, Json, NoResponse, Refused
from board_cli.verify import LogView
from popular import scoring

ZONE = ZoneInfo("Pacific/Pago_Pago")
NOW = datetime.now(ZONE).isoformat()


def article(article_id: str, board_id: str = "1", version: int = 1) -> Json:
    texts = {"title": f"title {article_id}", "content": f"text {article_id}"}
    return {"id": article_id, "board_id": board_id, **texts, "version": version, "created_at": NOW, "pinned": False}


class FakeBoard(Board):
    """Three articles on one board. Article 3 has two likes and a comment."""

    def __init__(self) -> None:
        self.articles = {number: article(number) for number in ("1", "2", "3")}
        self.likes: dict[str, set[str]] = {"3": {"7", "8"}}
        self.comments: dict[str, Json] = {"90": {"id": "90", "article_id": "3", "deleted": False}}
        self.views = {
            number: {**copy.deepcopy(stored), "like_count": 2 * (number == "3"), "comment_count": int(number == "3")}
            for number, stored in self.articles.items()
        }
        for view in self.views.values():
            view["excerpt"] = view["content"]
        self.requests = 0
        self.list_source = "projection"
        self.source = dict.fromkeys(self.views, "projection")
        self.view_lists = {"1": ["3", "2", "1"]}
        shown = {"rank": 1, "article_id": "3", "board_id": "1", "title": "title 3"}
        shown |= {ranked.count_field: 0 for ranked in scoring.COUNTS}
        self.popular = [shown | {"score": 12, "like_count": 2, "comment_count": 1, "view_count": 5, "viewer_count": 4}]
        self.periods = {period: [self.popular[0].copy()] for period in scoring.PERIODS}
        self.silent = False
        # Articles that staff have hidden.
        self.hidden: set[str] = set()
        self.decisions: list[Json] = []

    def log(self) -> LogView:
        """Return the view of an event log that matches the current data."""
        view = LogView()
        for number, stored in sorted(self.articles.items()):
            data = {name: stored[name] for name in ("board_id", "title", "created_at")}
            self._event(view, "article.created", number, stored["version"], **data)
        for number, users in self.likes.items():
            self._event(view, "article.liked", number, len(users), like_count=len(users))
        self._event(view, "article.viewed", "3", 4, view_count=5, viewer_count=4)
        for number in {comment["article_id"] for comment in self.comments.values()}:
            count = sum(comment["article_id"] == number for comment in self.comments.values())
            self._event(view, "comment.created", number, count, comment_count=count, comment_id="90", writer_id="7")
        return view

    @staticmethod
    def _event(view: LogView, kind: str, subject: str, version: int, **data: Any) -> None:
        fields = {"type": kind, "time": NOW, "subject": subject, "aggregateversion": version, "data": data}
        view.add(json.dumps(fields).encode())

    def call(
        self, service: str, method: str, path: str, body: Json | None = None, *, by: str | None = None, **query: str
    ) -> requests.Response:
        if self.silent:
            raise NoResponse(f"{method} {path}")
        self.requests += 1
        found = self._answer(service, path.split("/"), by, query)
        if found is None:
            raise Refused(404, path)
        answer = requests.Response()
        answer.status_code = 200
        answer._content = json.dumps(found).encode()
        if service == "read-view":
            answer.headers["X-Source"] = self.source[path.split("/")[1]] if "/" in path else self.list_source
        return answer

    def _answer(self, service: str, path: list[str], by: str | None, query: dict[str, str]) -> Any:
        ids = query.get("ids", "").split(",")
        assert len(ids) <= 100
        match service, path:
            case "article", ["boards"]:
                return {"items": [{"id": "1", "slug": "free"}, {"id": "2", "slug": "qna"}]}
            case _, ["decisions"]:
                return page(self.decisions, query)
            case "article", ["articles", "states"]:
                shown = sorted(self.articles.keys() - self.hidden, key=int, reverse=True)
                return page(
                    [{**self.articles[article_id], "like_count": len(self.likes.get(article_id, ()))} for article_id in shown],
                    query,
                )
            case "article", ["articles", "access"]:
                return {
                    "items": [
                        {"id": article_id, "hidden": article_id in self.hidden}
                        for article_id in ids
                        if article_id in self.articles
                    ]
                }
            case "article", ["articles", number, "likes", "me"]:
                return {"liked": by in self.likes.get(number, ())}
            case "comment", ["comment-counts"]:
                commented = [comment["article_id"] for comment in self.comments.values()]
                return {"items": [{"article_id": article_id, "comment_count": commented.count(article_id)} for article_id in ids]}
            case "comment", ["comments", number]:
                return self.comments.get(number)
            case "read-view", ["articles", number]:
                return self.views.get(number)
            case "read-view", ["articles"] if "ids" in query:
                return {"items": [self.views[article_id] for article_id in ids if article_id in self.views]}
            case "read-view", ["articles"]:
                listed = self.view_lists.get(query["board_id"], [])
                views = [
                    self.views[article_id]
                    for article_id in listed
                    if self.source[article_id] == "projection" and article_id in self.views
                ]
                return page(views, query) | {"total": len(views), "pinned": [view for view in views if view["pinned"]]}
            case "popular", ["popular"] if "period" in query:
                return {"items": self.periods[query["period"]], "may_be_stale": False}
            case "popular", ["popular"]:
                return {"items": self.popular if NOW.startswith(query["date"]) else [], "may_be_stale": False}
            case "web", ["site"]:
                return {"time_zone": ZONE.key}
        raise AssertionError(f"{service} has no {path}")


def page(items: list[Json], query: dict[str, str]) -> Json:
    first = int(query.get("cursor", "0"))
    end = first + int(query["page_size"])
    return {"items": items[first:end], "next_cursor": str(end) if end < len(items) else None}
