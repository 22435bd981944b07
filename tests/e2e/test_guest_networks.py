"""The guests of one network are one viewer of a post, from their connection to the ranking of popular posts.

A network is an IPv4 address or an IPv6 /64. The board trusts a proxy at 127.0.0.1, so the other loopback addresses are guests
who connect directly.
"""

import secrets
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

import log_guard
import pytest
from cached_responses import is_hit
from running_board import ANSWER_TIMEOUT_SECONDS, OPEN_FORUM, EmbeddedBoard, embedded_board, given_board
from waiting import wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux has all of 127.0.0.0/8"),
    pytest.mark.timeout(600),
]
HOST, PROXY = "board.example.org", "127.0.0.1"
# Two visits, each with the address that connects and its X-Forwarded-For, and how many viewers they are. After a line
# break, the header is repeated.
PAIRS = {
    (("127.0.0.2", None), ("127.0.0.2", None)): 1,
    (("127.0.0.2", None), ("127.0.0.3", None)): 2,
    (("127.0.0.2", "192.0.2.1"), ("127.0.0.2", "192.0.2.2")): 1,  # Only a trusted proxy can name another address.
    ((PROXY, "192.0.2.1"), (PROXY, "192.0.2.2")): 2,
    ((PROXY, "192.0.2.1"), (PROXY, "192.0.2.2, 192.0.2.1")): 1,  # The guest has claimed the first address.
    ((PROXY, "192.0.2.1"), (PROXY, "192.0.2.2\n192.0.2.1")): 1,
    ((PROXY, "192.0.2.1"), (PROXY, f"192.0.2.1\n{PROXY}")): 1,  # The request has passed two trusted proxies.
    ((PROXY, "192.0.2.1"), (PROXY, "::ffff:192.0.2.1")): 1,
    ((PROXY, "2001:db8:0:2::1"), (PROXY, "2001:db8:0:2:8000::1")): 1,  # These differ in the 65th bit.
    ((PROXY, "2001:db8:0:2::1"), (PROXY, "2001:db8:0:3::1")): 2,  # These differ in the 64th bit.
}


@pytest.fixture(scope="module")
def public_board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    log_guard.expect("supervisor", "without https:// passwords cross the network")
    environment = {"BOARD_PUBLIC_URL": f"http://{HOST}", "BOARD_SECURE": "off", **OPEN_FORUM}
    with embedded_board(tmp_path_factory.mktemp("public"), brokers=1, environment=environment) as board:
        yield board


def send(board: EmbeddedBoard, method: str, path: str, source: str, headers: dict[str, str]) -> bool:
    """Send a request from the address `source` with a new User-Agent, and return whether the cache has answered it."""
    web = urlsplit(board.urls["web"])
    with closing(HTTPConnection(web.hostname, web.port, ANSWER_TIMEOUT_SECONDS, (source, 0))) as connection:
        connection.request(method, path, headers={"Host": HOST, "User-Agent": f"Browser {secrets.token_hex(4)}", **headers})
        response = connection.getresponse()
        content = response.read()
    assert 200 <= response.status < 300, content
    return is_hit(response.headers)


def open_page(board: EmbeddedBoard, post_id: str, source: str, headers: dict[str, str]) -> None:
    assert not send(board, "GET", f"/a/{post_id}", source, headers | {"Cache-Control": "no-cache"})


def open_cached_page(board: EmbeddedBoard, post_id: str, source: str, headers: dict[str, str]) -> None:
    prefetch = headers | {"Sec-Purpose": "prefetch"}  # It fills the cache, and is no view.
    wait_until(lambda: send(board, "GET", f"/a/{post_id}", source, prefetch), "the page to be cached")
    send(board, "GET", f"/a/{post_id}", source, headers)


def report_view(board: EmbeddedBoard, post_id: str, source: str, headers: dict[str, str]) -> None:
    send(board, "POST", f"/v1/articles/{post_id}/views", source, headers)


@pytest.mark.parametrize("visit", [open_page, open_cached_page, report_view])
def test_each_network_is_one_viewer(public_board: EmbeddedBoard, visit: Callable[..., None]) -> None:
    pairs = {public_board.post()["id"]: pair for pair in PAIRS}  # By the post that they open.
    for post_id, pair in pairs.items():
        for source, forwarded_for in pair:
            lines = (forwarded_for or "").splitlines()
            visit(public_board, post_id, source, dict(zip(("X-Forwarded-For", "x-forwarded-for"), lines, strict=False)))

    def ranked(field: str) -> dict[tuple, int]:
        items = public_board.made("popular", "GET", "popular", period="24h", limit=50)["items"]
        return {pairs[item["article_id"]]: item[field] for item in items if item["article_id"] in pairs}

    wait_until(lambda: ranked("view_count") == dict.fromkeys(PAIRS, 2), "both views of each post in the ranking")
    assert ranked("viewer_count") == ranked("score") == PAIRS
