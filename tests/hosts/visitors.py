"""Simulated users who write to the board during a fault, and checks that their writes reach every consumer ("path")."""

import json
import re
import secrets
import socket
import sqlite3
import time
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any
from urllib.parse import urlsplit

import requests
from board_cli.services import SERVICES
from hosts.board import BoardOnHosts
from mail_server import MailServer
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR
from servicekit.outbox.partition_history import DEFAULT_PARTITIONS
from tinykraft_wire.client.partitioner import partition_for_key

COMMENTER = AUTHOR + 1
POSTS_MAX = PAGE_SIZE_MAX = 100
POLL_SECONDS = 0.25


def send_form(browser: requests.Session, url: str, *, redirects: bool = True, **fields: str) -> None:
    """Load a page and submit its form, whose success `redirects`. Raises RequestException if the board is down or fails."""
    form = browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS)
    form.raise_for_status()
    fields["csrfmiddlewaretoken"] = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', form.text)[0]
    response = browser.post(url, fields, allow_redirects=False, timeout=ANSWER_TIMEOUT_SECONDS)
    response.raise_for_status()
    assert response.is_redirect == redirects, response.text


class LivePage:
    """The event stream of an open page. `read` collects what has arrived, without waiting."""

    def __init__(self, web_url: str) -> None:
        address = urlsplit(web_url)
        self._socket = socket.create_connection((address.hostname, address.port), ANSWER_TIMEOUT_SECONDS)
        self._socket.sendall(f"GET /live?age=0 HTTP/1.1\r\nHost: {address.netloc}\r\n\r\n".encode())
        self._socket.setblocking(False)
        self._unread = b""
        self.articles: dict[str, dict[str, Any]] = {}
        self.brokers: dict[str, bool] = {}

    def read(self) -> "LivePage":
        with suppress(BlockingIOError):
            while received := self._socket.recv(1 << 16):
                self._unread += received
            raise AssertionError("the stream of the live page has ended")
        whole, _, self._unread = self._unread.rpartition(b"\n\n")
        for data in re.findall(rb"^data: (.*)$", whole, re.MULTILINE):
            update = json.loads(data)
            self.brokers = update["brokers"]
            for article_id, facts in (update["articles"] or {}).items():
                self.articles.setdefault(article_id, {}).update(facts)
        return self

    def close(self) -> None:
        self._socket.close()


class Visitors:
    """Users who write to one post in each partition, so that every leader has events to accept and deliver."""

    def __init__(self, board: BoardOnHosts, mail: MailServer) -> None:
        self._board, self._mail = board, mail
        by_partition: dict[int, str] = {}
        for _ in range(POSTS_MAX):
            post = board.post()["id"]
            by_partition[partition_for_key(post.encode(), DEFAULT_PARTITIONS)] = post
            if len(by_partition) == DEFAULT_PARTITIONS:
                break
        self._posts = set(by_partition.values())
        assert len(self._posts) == DEFAULT_PARTITIONS
        board.person(COMMENTER)
        self.page = LivePage(board.urls["web"])
        self._writes = 0
        self._title = ""
        self._comments: list[str] = []
        self._names: list[str] = []

    def write(self) -> None:
        """Give each post a new title and a comment. A new member signs up, and asks for a link to a new password."""
        self._writes += 1
        self._title, name = f"title{secrets.token_hex(5)}", f"member{secrets.token_hex(5)}"
        for post in self._posts:
            self._board.made("article", "PATCH", f"articles/{post}", {"title": self._title})
            comment = self._board.made("comment", "POST", "comments", {"article_id": post, "content": name}, by=COMMENTER)
            self._comments.append(comment["id"])
        web = self._board.urls["web"]
        # Each one has an address of their own, so they do not share the limits on requests for mail.
        with self._board.network.host(name).entered(), requests.Session() as browser:
            send_form(browser, f"{web}/signup", name=name, password=secrets.token_urlsafe(12), email=f"{name}@example.org")
            send_form(browser, f"{web}/forgot", name_or_email=name)
        self._names.append(name)

    def arrivals(self, since: float, timeout_seconds: float, down: int | None = None) -> dict[str, float]:
        """Return for each path the seconds from `since` until all writes had arrived, or infinity if it took too long.

        `since` is a monotonic time. The live page must also show that the broker `down` is down, and no other.
        """
        brokers = {str(broker_id): broker_id != down for broker_id in self._board.layout.broker_ids}
        checks: dict[str, Callable[[], bool]] = {
            "relays": self._are_outboxes_empty,
            "read-view": self._is_in_read_view,
            "popular": self._is_in_popular,
            "search": self._is_in_search,
            "notifications": lambda: set(self.notified()) >= set(self._comments),
            "mail": lambda: all(map(self.mails_to, self._names)),
            "live page": lambda: (
                self._has_all(self.page.read().articles, version=self._writes + 1) and self.page.brokers == brokers
            ),
        }
        seconds: dict[str, float] = {}
        while True:
            for path in checks.keys() - seconds.keys():
                if checks[path]():
                    seconds[path] = round(time.monotonic() - since, 1)
            if len(seconds) == len(checks) or time.monotonic() - since > timeout_seconds:
                return {path: seconds.get(path, float("inf")) for path in checks}
            time.sleep(POLL_SECONDS)

    def _has_all(self, articles: dict[str, Any], **edited: object) -> bool:
        """Return whether every post has all its comments, and the fields in `edited`."""
        expected = {"comment_count": self._writes, **edited}
        return all(articles.get(post, {}).items() >= expected.items() for post in self._posts)

    def _are_outboxes_empty(self) -> bool:
        for service in SERVICES.values():
            if service.topics:
                with closing(sqlite3.connect(self._board.layout.paths.database_file(service))) as database:
                    if database.execute("SELECT 1 FROM outbox_event WHERE sent_at IS NULL").fetchone():
                        return False
        return True

    def _is_in_read_view(self) -> bool:
        response = self._board.ask("read-view", "GET", "articles", board_id="1", page_size=PAGE_SIZE_MAX)
        if response.headers.get("X-Source") != "projection":
            return False
        return self._has_all({article["id"]: article for article in response.json()["items"]}, title=self._title)

    def _is_in_popular(self) -> bool:
        entries = self._board.made("popular", "GET", "popular")["items"]
        return self._has_all({entry["article_id"]: entry for entry in entries}, title=self._title)

    def _is_in_search(self) -> bool:
        def posts_with(word: str) -> set[str]:
            return {hit["article_id"] for hit in self._board.made("search", "GET", "search", q=word)["items"]}

        return posts_with(self._title) == self._posts == posts_with(self._names[-1])

    def notified(self) -> list[str]:
        """Return the ids of the comments of which the author of the posts was told."""
        found = self._board.made("notification", "GET", "notifications/all", by=AUTHOR, page_size=PAGE_SIZE_MAX)
        assert found["next_cursor"] is None
        return [notification["comment_id"] for notification in found["items"]]

    def mails_to(self, name: str) -> int:
        return sum(name in text and "/reset?key=" in text for text in self._mail.texts)

    def check_nothing_came_twice(self) -> None:
        assert sorted(self.notified()) == sorted(self._comments)
        assert [self.mails_to(name) for name in self._names] == [1] * len(self._names)
