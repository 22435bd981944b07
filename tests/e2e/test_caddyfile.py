"""A real Caddy sends reads through web's cache, and writes past it."""

from pathlib import Path

import pytest
from board_cli.deployment.ports import HOST
from peers.caddy import Caddy
from running_board import AUTHOR, EmbeddedBoard, given_board
from waiting import wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),  # The first test also starts the board.
]
HIT = "board; hit"
NO_CACHE = {"Cache-Control": "no-cache"}


@pytest.fixture
def proxy(tmp_path: Path) -> Caddy:
    # The shared board has no public URL, so it accepts only the names of the loopback interface.
    found = Caddy(tmp_path, name=HOST)
    if not found.is_installed:
        pytest.skip("there is no Caddy; on Debian and Ubuntu: apt-get install caddy")
    return found


def write_post(proxy: Caddy, board: EmbeddedBoard) -> str:
    _, token = board.person(AUTHOR)
    post = {"board_id": "1", "title": "through Caddy", "content": "text"}
    created = proxy.ask("POST", "/v1/articles", post, headers={"Authorization": f"Bearer {token}"})
    assert created.status == 201, created.text
    return str(created.json()["id"])


def cached_reads(post_id: str) -> list[str]:
    """Return a cached route of each service."""
    return [f"/v1/articles/{post_id}", f"/v1/comments?article_id={post_id}", "/v1/popular", f"/read-view/v1/articles/{post_id}"]


def wait_for_hits(proxy: Caddy, paths: list[str], headers: dict[str, str] | None = None) -> None:
    def is_hit_when_repeated(path: str) -> bool:
        proxy.ask("GET", path, headers=headers)
        return proxy.ask("GET", path, headers=headers).headers["Cache-Status"] == HIT

    for path in paths:
        wait_until(lambda path=path: is_hit_when_repeated(path), f"a hit for {path}")


def test_reads_come_from_the_cache_unless_they_ask_to_bypass_it(proxy: Caddy, own_board: EmbeddedBoard) -> None:
    with proxy.before(own_board.layout.port_base):
        paths = cached_reads(write_post(proxy, own_board))
        wait_for_hits(proxy, paths)
        for path in paths:
            direct = proxy.ask("GET", path, headers=NO_CACHE)
            assert (direct.status, direct.headers["Cache-Status"]) == (200, None), path
            assert [name for name in direct.headers if name.lower().startswith("gateway-")] == [], path


def test_reads_come_from_the_cache_behind_further_proxies(proxy: Caddy, own_board: EmbeddedBoard) -> None:
    with proxy.before(own_board.layout.port_base):
        # Newer versions of Caddy add a third line.
        wait_for_hits(proxy, cached_reads(write_post(proxy, own_board)), {"Via": "1.1 cdn", "via": "1.1 balancer"})


def test_no_cache_may_keep_caddys_own_response(proxy: Caddy, own_board: EmbeddedBoard) -> None:
    with proxy.before(own_board.layout.port_base):
        for path in ("/article/v1/outbox", "/v1/boards"):
            assert proxy.ask("GET", path).headers.get_all("Cache-Control") == ["private, no-cache"], path
        assert "immutable" in proxy.ask("GET", "/api/swagger-ui/swagger-ui.css").headers["Cache-Control"]


def test_writes_and_uncached_reads_work_while_web_is_down(proxy: Caddy, own_board: EmbeddedBoard) -> None:
    own_board.person(AUTHOR)  # Only web can sign somebody up.
    with proxy.before(own_board.layout.port_base):
        own_board.must("stop", "web")
        try:
            for path in cached_reads(write_post(proxy, own_board)):
                assert proxy.ask("GET", path, headers=NO_CACHE).status == 200, path
                refused = proxy.ask("GET", path)
                assert (refused.status, refused.json()["code"]) == (502, "unavailable"), path
        finally:
            own_board.must("restart", "web")
            own_board.wait_ready()
