"""The servers that `./board bench api` compares: a board, and the plain project in three configurations.

Each is a `Site`, so that one function can put the same load on all of them.
"""

import json
import re
import secrets
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path

import requests
from board_cli.running.clients.groups import group_lags
from board_cli.running.clients.people import log_in
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

from bench.harness.http_load import CONNECTIONS, Client

POST = {"board_id": "1", "title": "제목 title", "content": "본문 content of a post. " * 20}
ARTICLES = "/read-view/v1/articles"
MEMBERS = 200
LIKED_EVERY = 5
# A post is liked by one of the first members, so that some readers find their own like.
LIKING_MEMBERS = 4
HERE = Path(__file__).parent


class Site(Client):
    """A server with posts. `posts` are their paths, and `tokens` those of its members."""

    list_path: str
    write_path: str
    posts: Sequence[str] = ()
    tokens: Sequence[str] = ()

    def passes_to_fill_cache(self) -> int:
        """Return how often the caller must now read all posts, so that they count as read before."""
        return 0

    def unread_posts(self) -> Sequence[str]:
        """Return a path for each post, of which no cache has the response."""
        return self.posts

    def wait_until_applied(self) -> None:
        """Wait until the writes so far cause no more work."""


class BoardSite(Site):
    """A board at its own address, which is web's port."""

    list_path = f"{ARTICLES}?page_size=20"
    write_path = "/v1/articles"

    def __init__(self, board: EmbeddedBoard) -> None:
        super().__init__(board.urls["web"])
        self.board = board
        self.tokens = [board.person(0)[1]]

    def fill(self, posts: int) -> None:
        """Add the members, and this many posts, of which a fifth have a like."""

        def write(number: int) -> str:
            post_id = self.board.made("article", "POST", "articles", POST, by=0)["id"]
            if number % LIKED_EVERY == 0:
                self.board.like(post_id, number % LIKING_MEMBERS)
            return f"{ARTICLES}/{post_id}"

        # Most accounts get no password, because hashing those would take longer than a measurement.
        others = log_in(self.board.layout, *(f"reader-{number}" for number in range(LIKING_MEMBERS, MEMBERS)))
        self.tokens = [*(self.board.person(number)[1] for number in range(LIKING_MEMBERS)), *others.values()]
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            self.posts = list(pool.map(write, range(posts)))
        self.wait_until_applied()

    @cached_property
    def member_cookie(self) -> str:
        """The Cookie header of a new member who has logged in on the pages."""
        account = {"name": "page-reader", "password": secrets.token_urlsafe(12)}
        self.board.ask("web", "POST", "accounts", account).raise_for_status()
        with requests.Session() as browser:
            url = f"{self.origin}/login"
            token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS).text)
            response = browser.post(url, {"csrfmiddlewaretoken": token[0], **account}, timeout=ANSWER_TIMEOUT_SECONDS)
            assert response.history, f"the log-in was refused with {response.status_code}"  # An accepted form redirects.
            return "; ".join(f"{name}={value}" for name, value in browser.cookies.items())

    def passes_to_fill_cache(self) -> int:
        """Each process of web has a cache of its own, and chance decides which one gets a request."""
        return 24  # Each of four members has then read every post six times.

    def most_popular_id(self) -> str:
        return str(self.board.made("popular", "GET", "popular")["items"][0]["article_id"])

    def unread_posts(self) -> Sequence[str]:
        """The cache is in web's memory, so a restart empties it. Requests that bypass it would save the cost of storing."""
        self.board.must("restart", "web")
        return self.posts

    def wait_until_applied(self) -> None:
        wait_until(lambda: not any(group_lags(self.board.bootstrap_servers).values()), "all groups to have the posts")


class PlainSite(Site):
    """The project of plain_site.py. It has no log-in, so all its readers are guests."""

    list_path = write_path = "/posts"

    def __init__(self, origin: str, posts: int) -> None:
        super().__init__(origin)
        self.posts = [f"/posts/{number + 1}" for number in range(posts)]


class CachingPlainSite(PlainSite):
    """The tuned project with `cache_page`, which no write invalidates."""

    _calls = 0

    def passes_to_fill_cache(self) -> int:
        """Each worker has a cache of its own, and chance decides which one gets a request. The entries then stay."""
        self._calls += 1
        return 8 if self._calls == 1 else 0

    def unread_posts(self) -> Sequence[str]:
        """The view ignores the query, but it is a part of the key under which `cache_page` stores the response."""
        turn = secrets.token_hex(4)
        return [f"{path}?turn={turn}" for path in self.posts]


@contextmanager
def plain_site(configuration: str, posts: int) -> Iterator[PlainSite]:
    """Serve the plain project with Gunicorn. Its header lists the configurations."""
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, socket.create_server(("127.0.0.1", 0)) as listener:
        subprocess.run([sys.executable, "-P", HERE / "plain_site.py", str(posts), json.dumps(POST)], cwd=directory, check=True)
        command = [sys.executable, "-m", "gunicorn", "--workers=2", "--threads=4", "--no-control-socket", "--log-level=warning"]
        command += [f"--env=PLAIN_SITE={configuration}"]
        command += [f"--bind=fd://{listener.fileno()}", f"--pythonpath={HERE.parents[1]}", "bench.board.plain_site"]
        with subprocess.Popen(command, cwd=directory, pass_fds=[listener.fileno()]) as server:
            try:
                site = CachingPlainSite if configuration == "cached" else PlainSite
                yield site(f"http://127.0.0.1:{listener.getsockname()[1]}", posts)
            finally:
                server.terminate()
