"""Tests the client, the loads and the choice of rows of `./board bench api`, against a server that records its requests."""

import threading
from collections import Counter
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import repeat

import pytest
import urllib3

from bench.board import api, api_loads
from bench.board.api_sites import POST, PlainSite, plain_site

pytestmark = pytest.mark.full
POSTS = 40


class Recorder(BaseHTTPRequestHandler):
    """Caches by path as the gateway does, refuses /missing, and closes the connection after /close."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(404 if self.path == "/missing" else 200)
        if self.path in self.server.cached:
            self.send_header("Cache-Status", "board; hit")
        if self.path == "/close":
            self.send_header("Connection", "close")
        self.server.cached.add(self.path)
        self.server.seen.append((self.command, self.path, self.headers.get("Authorization")))
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_POST = do_GET

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def server() -> Iterator[ThreadingHTTPServer]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Recorder) as server:
        server.cached, server.seen = set(), []
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def site(server: ThreadingHTTPServer, monkeypatch: pytest.MonkeyPatch) -> PlainSite:
    monkeypatch.setattr(api_loads, "WARM_UP_SECONDS", 0.05)
    monkeypatch.setattr(api_loads, "RESTART_WARM_UP_SECONDS", 0.05)
    site = PlainSite(f"http://127.0.0.1:{server.server_port}", POSTS)
    site.tokens = [f"token-{number}" for number in range(200)]
    return site


def test_one_refusal_among_successes_fails_the_load(site: PlainSite) -> None:
    requests = [site.request(path) for path in (*site.posts, "/missing", *site.posts)]
    with pytest.RaisesGroup(pytest.RaisesExc(AssertionError, match=r"GET /missing .* 404")):
        site.send(requests, 10)


def test_client_reconnects_when_the_server_closes_the_connection(site: PlainSite) -> None:
    assert site.send(repeat(site.request("/close"), 50), 10).responses == 50


def test_first_reads_ask_for_each_post_once_and_fail_on_a_hit(site: PlainSite, server: ThreadingHTTPServer) -> None:
    assert api_loads.first_reads(site, 1).responses == POSTS - 1
    assert sorted(path for _, path, _ in server.seen if "?" not in path) == sorted(site.posts[1:])
    with pytest.raises(AssertionError, match=f"{POSTS - 1} first reads came from the cache"):
        api_loads.first_reads(site, 1)


def test_each_of_four_members_reads_every_post(site: PlainSite, server: ThreadingHTTPServer) -> None:
    api_loads.posts_read_before(site, 1, members=4)
    assert len(set(server.seen)) == 4 * POSTS


def test_mix_has_two_percent_writes_and_half_of_its_reads_are_members(site: PlainSite, server: ThreadingHTTPServer) -> None:
    measured = api_loads.mix(site, 1).responses
    kinds = Counter((method, token is not None) for method, _, token in server.seen[-measured:])
    assert kinds["POST", True] == pytest.approx(0.02 * measured, abs=2)
    assert kinds["GET", True] == pytest.approx(kinds["GET", False], rel=0.2)


@pytest.mark.parametrize(("configuration", "is_stale"), [("tuned", False), ("cached", True)])
def test_only_the_peer_with_cache_page_serves_stale_data(configuration: str, is_stale: bool) -> None:
    with plain_site(configuration, 1) as peer, urllib3.PoolManager(timeout=60) as http:
        url = f"{peer.origin}/posts"  # All requests use one connection, and so reach the same worker.
        http.request("GET", url)
        http.request("POST", url, json=POST)
        assert len(http.request("GET", url).json()["results"]) == (1 if is_stale else 2)


def test_name_selects_the_rows_below_it() -> None:
    assert api.arguments(["--only", "post", "in-turn/200"]).keys == {"post/guest", "post/member", "in-turn/200"}
    assert api.arguments([]).keys == set(api.KEYS)


def test_unknown_name_is_refused_with_the_known_ones(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        api.arguments(["--only", "pos"])
    assert "--only pos: no such row; choose from post/guest" in capsys.readouterr().err
