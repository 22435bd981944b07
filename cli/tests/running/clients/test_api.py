"""Tests of the commands' REST client against a local HTTP server: requests, paging, error statuses and timeouts.

The client class is `Board`. It takes the services' URLs by name and the users' tokens by user id. In the calls, "1" is a message
board, "5" an article, "6" a comment, and "7" the acting user.
"""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler

import pytest
from board_cli.running.clients.api import Board, NoResponse, Refused
from local_http import LocalHTTPServer


class Handler(BaseHTTPRequestHandler):
    """Records each request, and serves a list of two pages. /v1/silent never responds, and three paths return errors."""

    seen: list[tuple[str, str, object]] = []  # noqa: RUF012 - one list for all requests
    authorized: list[str | None] = []  # noqa: RUF012

    def answer(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        body = json.loads(self.rfile.read(length)) if length else None
        self.seen.append((self.command, self.path, body))
        self.authorized.append(self.headers.get("Authorization"))
        path = self.path.partition("?")[0]
        if path == "/v1/silent":
            self.server.silence.wait()  # type: ignore[attr-defined]
            return
        status = {"/v1/refused": 400, "/v1/none": 404, "/v1/broken": 503}.get(path, 200)
        page = 2 if "cursor=next" in self.path else 1
        found = {"id": "5", "version": 1, "items": [{"id": str(page)}], "next_cursor": "next" if page == 1 else None}
        data = json.dumps(found if status == 200 else {"title": "why it is refused"}).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = answer

    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.fixture
def board() -> Iterator[Board]:
    Handler.seen, Handler.authorized = [], []
    server = LocalHTTPServer(("127.0.0.1", 0), Handler)
    server.silence = threading.Event()  # type: ignore[attr-defined]
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    url = f"http://127.0.0.1:{server.server_address[1]}"
    board = Board(dict.fromkeys(("article", "comment", "popular", "read-view"), url), {"7": "token of 7"}, timeout_seconds=5.0)
    yield board
    board.close()
    server.silence.set()  # type: ignore[attr-defined]
    server.shutdown()
    thread.join()
    server.server_close()


def test_each_method_sends_the_documented_request_with_the_users_token(board: Board) -> None:
    assert board.create_article("1", "t", "c", "7")["id"] == "5"
    board.update_article("5", {"title": "x"}, "7")
    board.like("5", "7", liked=True)
    board.like("5", "7", liked=False)
    board.create_comment("5", "c", "7")
    board.create_comment("5", "c", "7", parent_id="6")
    board.delete_comment("6", "7")
    board.delete_article("5", "7")
    comment = {"article_id": "5", "content": "c"}
    assert Handler.authorized == ["Bearer token of 7"] * 8
    assert Handler.seen == [
        ("POST", "/v1/articles", {"board_id": "1", "title": "t", "content": "c"}),
        ("PATCH", "/v1/articles/5", {"title": "x"}),
        ("PUT", "/v1/articles/5/likes/me", None),
        ("DELETE", "/v1/articles/5/likes/me", None),
        ("POST", "/v1/comments", comment),
        ("POST", "/v1/comments", {**comment, "parent_id": "6"}),
        ("DELETE", "/v1/comments/6", None),
        ("DELETE", "/v1/articles/5", None),
    ]


def test_pages_follows_the_cursor_to_the_last_page(board: Board) -> None:
    assert [item["id"] for item in board.pages("article", "articles", board_id="1")] == ["1", "2"]
    assert [path for _, path, _ in Handler.seen] == [
        "/v1/articles?board_id=1&page_size=100",
        "/v1/articles?board_id=1&cursor=next&page_size=100",
    ]


def test_error_status_raises_refused_with_the_services_message(board: Board) -> None:
    with pytest.raises(Refused, match=r"400 GET .*/v1/refused: .*why it is refused") as raised:
        board.call("article", "GET", "refused")
    assert raised.value.status == 400


def test_find_returns_none_for_404_and_raises_for_other_errors(board: Board) -> None:
    assert board.find("article", "none") is None
    with pytest.raises(Refused):
        board.find("article", "broken")


def test_timeout_or_connection_error_raises_no_response_without_a_retry(board: Board) -> None:
    impatient = Board(board.urls, timeout_seconds=0.2)
    with pytest.raises(NoResponse, match="ReadTimeout"):
        impatient.call("article", "POST", "silent", {})
    impatient.close()
    assert len(Handler.seen) == 1
    nobody = Board({"article": "http://127.0.0.1:1"})
    with pytest.raises(NoResponse, match="ConnectionError"):
        nobody.call("article", "GET", "articles")
    nobody.close()
