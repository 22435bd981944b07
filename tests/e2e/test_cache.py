"""The gateway's cache is never wrong: with two replicas of web, on SQLite and PostgreSQL, and while other processes fail.

An entry lives for a second. So a test fills the cache just before a write, and only with as many entries as it can read again in
that time. No test asserts how fast anything is. See ADR 0203.
"""

import re
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import log_guard
import pytest
import requests
from cached_responses import BYPASS, ENTRY_SECONDS, check_headers, is_hit, part_in_feed
from expected_outages import expect_full_valkey
from peers.postgresql import PostgresMissing
from redis import Redis
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard, RunningBoard, embedded_board
from two_webs import board_on_postgresql, further_web
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # The first test also starts the board.
MEMBER, OTHER_MEMBER = 2, 3
# A write goes through the last replica of web, or straight to its service.
THROUGH_WEB, AT_PORT = "through web", "at the port"
ARTICLE, COMMENTS, THREAD, PAGE = "/v1/articles/{id}", "/v1/comments?article_id={id}", "/v1/threads/{id}", "/a/{id}"
PROJECTED, PROJECTED_LIST = "/read-view/v1/articles/{id}", "/read-view/v1/articles?board_id={board_id}"
OF_SERVICES = (ARTICLE, COMMENTS, PROJECTED, PROJECTED_LIST, "/v1/popular")
# It is cached only for those who may read every board.
OF_WRITER = "/read-view/v1/writers/{writer_id}/articles"
# For members, web caches only the parts of these, so they are never hits.
OF_WEB = (THREAD, PAGE, "/v1/home", "/v1/lists/popular", "/", "/popular", "/feed.atom", "/sitemap.xml")
# Every title and comment of these tests is such a word.
TEXT = re.compile(r"\b(?:first|second)-(?:title|comment)\b")
# The clock and the load of the machine may make a response a little older than ENTRY_SECONDS.
STALE_SECONDS_MAX = 3 * ENTRY_SECONDS


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


@dataclass(frozen=True)
class Read:
    """A GET request to one replica of web."""

    url: str
    route: str
    token: str = ""

    def send(self, headers: dict[str, str] | None = None) -> requests.Response:
        # A prefetch counts no view, so it changes nothing.
        sent = {"Sec-Purpose": "prefetch"} | (headers or {}) | (bearer(self.token) if self.token else {})
        response = requests.get(self.url, headers=sent, timeout=ANSWER_TIMEOUT_SECONDS, allow_redirects=False)
        check_headers(response.headers, self.url)
        return response

    @property
    def can_hit(self) -> bool:
        return not (self.token and self.route in OF_WEB)

    def is_warm(self) -> bool:
        response = self.send()
        return is_hit(response.headers) if self.can_hit else response.ok


def shown(response: requests.Response) -> object:
    """Return the part of a response that must never be stale."""
    if response.status_code != 200:
        return response.status_code
    return (
        part_in_feed(response.json()) if response.headers["Content-Type"] == "application/json" else TEXT.findall(response.text)
    )


def warm(reads: list[Read]) -> None:
    """Wait for a hit on each read, and then renew the entries that have expired meanwhile."""
    for read in reads:
        wait_until(read.is_warm, f"a hit on {read.url}")
    for read in reads:
        read.send()


def assert_current(reads: list[Read]) -> None:
    """Each cached response equals the service's. A projection may move meanwhile, so it is asked before and after."""
    for read in reads:
        before, cached, after = shown(read.send(BYPASS)), read.send(), shown(read.send(BYPASS))
        # A miss is the response of one of the service's processes, which learn of a new policy one after another.
        is_miss = read.can_hit and not is_hit(cached.headers)
        assert is_miss or before != after or shown(cached) == before, read.url


@dataclass
class Scene:
    """A post with a comment, and the replicas through which it is read."""

    board: RunningBoard
    replicas: list[str]
    post: dict[str, Any]
    comment_id: str

    @classmethod
    def create(cls, board: RunningBoard, replicas: list[str], board_id: str = "1") -> "Scene":
        post = board.post("first-title", board_id)
        comment = board.made("comment", "POST", "comments", {"article_id": post["id"], "content": "first-comment"})
        scene = cls(board, replicas, post, comment["id"])
        scene.wait_for_projection(lambda item: item["comment_count"] == 1 and item["writer_name"])
        return scene

    def wait_for_projection(self, condition: Callable[[dict[str, Any]], object]) -> None:
        def is_projected() -> bool:
            items = self.board.made("read-view", "GET", "articles", board_id=self.post["board_id"])["items"]
            return any(condition(item) for item in items if item["id"] == self.post["id"])

        wait_until(is_projected, "the projection")

    def reads(self, *routes: str, by: int | None = None) -> list[Read]:
        token = "" if by is None else self.board.person(by)[1]
        return [Read(replica + route.format(**self.post), route, token) for replica in self.replicas for route in routes]

    def write(self, through: str, service: str, method: str, path: str, body: object, token: str) -> None:
        address = self.replicas[-1] if through == THROUGH_WEB else self.board.urls[service]
        url = f"{address}/v1/{path.format(comment_id=self.comment_id, **self.post)}"
        response = requests.request(method, url, json=body, headers=bearer(token), timeout=ANSWER_TIMEOUT_SECONDS)
        assert response.ok, f"{method} {url}: {response.status_code} {response.text}"

    def edit(self) -> None:
        self.write(THROUGH_WEB, "article", "PATCH", "articles/{id}", {"title": "second-title"}, self.board.person(AUTHOR)[1])


@pytest.fixture(scope="module", params=["sqlite", "postgresql"])
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[EmbeddedBoard, list[str]]]:
    """A board, and the URLs of its two replicas of web."""
    directory = tmp_path_factory.mktemp("cache")
    with ExitStack() as stack:
        starting = embedded_board(directory / "data", brokers=1) if request.param == "sqlite" else board_on_postgresql(directory)
        try:
            board = stack.enter_context(starting)
        except PostgresMissing as missing:
            pytest.skip(str(missing))
        yield board, [board.urls["web"], stack.enter_context(further_web(board, directory))]


@pytest.fixture
def scene(site: tuple[EmbeddedBoard, list[str]]) -> Scene:
    return Scene.create(*site)


# For what does not depend on the kind of database.
on_sqlite = pytest.mark.parametrize("site", ["sqlite"], indirect=True)


@pytest.mark.ci
def test_a_repeated_read_is_a_hit_until_the_post_changes(board: RunningBoard) -> None:
    post = board.post("first-title")
    scene = Scene(board, [board.urls["web"]], post, "")
    reads = scene.reads(ARTICLE) + scene.reads(ARTICLE, by=AUTHOR)
    warm(reads)
    scene.edit()
    assert [read.send().json()["title"] for read in reads] == ["second-title", "second-title"]


@dataclass(frozen=True)
class Change:
    """A write, and the routes whose responses it changes: at once, and when the projection has its event."""

    service: str
    method: str
    path: str
    body: object
    at_once: tuple[str, ...]
    later: tuple[str, ...] = (PROJECTED, PROJECTED_LIST)
    by: int | None = None  # None is a member of staff.


REASON = {"reason": "spam"}
NEW_COMMENT = {"article_id": "{id}", "content": "second-comment"}
ALL_OF_POST = (ARTICLE, COMMENTS, THREAD, PAGE)
CHANGES = {
    "edit": Change("article", "PATCH", "articles/{id}", {"title": "second-title"}, (ARTICLE, THREAD), by=AUTHOR),
    "delete": Change("article", "DELETE", "articles/{id}", None, ALL_OF_POST, by=AUTHOR),
    "hide": Change("article", "PUT", "articles/{id}/hidden", REASON, ALL_OF_POST),
    "like": Change("article", "PUT", "articles/{id}/likes/me", None, (ARTICLE, THREAD), by=OTHER_MEMBER),
    "comment": Change("comment", "POST", "comments", NEW_COMMENT, (COMMENTS, THREAD, PAGE), by=OTHER_MEMBER),
    "hide a comment": Change("comment", "PUT", "comments/{comment_id}/hidden", REASON, (COMMENTS, THREAD, PAGE)),
    "move": Change("article", "PUT", "articles/{id}/board", {"board_id": "{staff_board_id}"}, ALL_OF_POST),
    "close the board": Change("article", "PATCH", "boards/{board_id}", {"reading": "staff"}, ALL_OF_POST),
}


@pytest.fixture(scope="module")
def staff_board_id(site: tuple[EmbeddedBoard, list[str]]) -> str:
    board = site[0]
    board_id = board.new_board()
    board.made("article", "PATCH", f"boards/{board_id}", {"reading": "staff"}, headers=bearer(board.staff_token()))
    return board_id


def assert_current_until_changed(reads: list[Read], former: list[object]) -> None:
    """Compare all along, until each service shows something else than it did."""

    def has_changed() -> bool:
        is_new = all(shown(read.send(BYPASS)) != old for read, old in zip(reads, former, strict=True))
        assert_current(reads)
        return is_new

    wait_until(has_changed, "the change")


@pytest.mark.parametrize(("through", "reader"), [(THROUGH_WEB, None), (AT_PORT, MEMBER)], ids=["guest", "member"])
@pytest.mark.parametrize("name", CHANGES)
def test_both_replicas_show_a_change_as_soon_as_the_service_does(
    site: tuple[EmbeddedBoard, list[str]], staff_board_id: str, name: str, through: str, reader: int | None
) -> None:
    (board, replicas), change = site, CHANGES[name]
    scene = Scene.create(board, replicas, board.new_board() if name == "close the board" else "1")
    token = board.staff_token() if change.by is None else board.person(change.by)[1]
    body = change.body and {key: text.format(staff_board_id=staff_board_id, **scene.post) for key, text in change.body.items()}
    # Pages take no token.
    routes = [route for route in (*change.at_once, *change.later) if reader is None or route != PAGE]
    reads = scene.reads(*routes, by=reader)
    former = [shown(read.send(BYPASS)) for read in reads]
    warm(reads)
    scene.write(through, change.service, change.method, change.path, body, token)
    assert_current(reads)
    assert_current_until_changed(reads, former)


@pytest.mark.parametrize("through", [THROUGH_WEB, AT_PORT])
def test_members_read_their_own_like_at_once_and_nobody_elses(scene: Scene, through: str) -> None:
    def likes(reads: list[Read]) -> set[bool]:
        bodies = [read.send().json() for read in reads]
        return {body["article"]["is_liked"] if "article" in body else body["liked"] for body in bodies}

    own, others = (scene.reads(PROJECTED, THREAD, by=member) for member in (MEMBER, OTHER_MEMBER))
    for method, is_liked in (("PUT", True), ("DELETE", False)):
        warm(others + own)
        scene.write(through, "article", method, "articles/{id}/likes/me", None, scene.board.person(MEMBER)[1])
        assert (likes(own), likes(others)) == ({is_liked}, {False})
        scene.wait_for_projection(lambda item, count=int(is_liked): item["like_count"] == count)
        assert (likes(own), likes(others)) == ({is_liked}, {False})


def test_a_hidden_post_that_its_author_reads_is_not_given_to_other_members(scene: Scene) -> None:
    scene.write(THROUGH_WEB, "article", "PUT", "articles/{id}/hidden", REASON, scene.board.staff_token())
    for route in (ARTICLE, COMMENTS, THREAD):
        for own, others in zip(scene.reads(route, by=AUTHOR), scene.reads(route, by=MEMBER), strict=True):
            assert [read.send().ok for read in (own, own, others)] == [True, True, False]


def test_closing_the_site_shuts_guests_out_of_both_replicas(scene: Scene) -> None:
    reads, token = scene.reads(ARTICLE, PROJECTED, "/v1/popular", "/v1/home", PAGE, "/", "/feed.atom"), scene.board.staff_token()
    warm(reads)
    try:
        scene.write(AT_PORT, "article", "PUT", "reading", {"site": "members"}, token)
        assert_current(reads)
        wait_until(lambda: all(read.send(BYPASS).status_code != 200 for read in reads), "the site to close")
        assert [read.url for read in reads if read.send().status_code == 200] == []
    finally:
        scene.write(AT_PORT, "article", "PUT", "reading", {"site": "everybody"}, token)
        wait_until(lambda: all(read.send(BYPASS).status_code == 200 for read in reads), "the site to open")


def test_a_revoked_token_gets_no_hit_from_either_replica(scene: Scene) -> None:
    account = {"name": f"leaver-{scene.post['id'][-8:]}", "password": "outbox before broker"}
    token = scene.board.ask("web", "POST", "accounts", account).json()["token"]
    members = scene.reads(ARTICLE, COMMENTS, PROJECTED, by=MEMBER)
    revoked = [replace(read, token=token) for read in members]
    warm(revoked)
    passwords = {"password": account["password"], "new_password": "broker after outbox"}
    scene.write(THROUGH_WEB, "web", "PUT", "accounts/me/password", passwords, token)
    # Hashing a password takes long, so another member keeps the shared entries warm.
    for member, read in zip(members, revoked, strict=True):
        member.send()
        assert not is_hit(read.send().headers), read.url
        wait_until(lambda read=read: read.send().status_code == 401, "the service to learn of the revocation")


@on_sqlite
def test_every_cached_route_has_hits_and_none_for_an_outside_cache_to_share(scene: Scene) -> None:
    """`Read.send` checks the headers of each response."""
    of_members = scene.reads(*OF_SERVICES, THREAD, "/v1/home", "/feed.atom", by=MEMBER)
    of_staff = [replace(read, token=scene.board.staff_token()) for read in scene.reads(OF_WRITER)]
    for read in scene.reads(*OF_SERVICES, *OF_WEB) + of_members + of_staff:
        warm([read])
        assert not any(is_hit(read.send(headers).headers) for headers in (BYPASS, {"Pragma": "no-cache"})), read.url


@on_sqlite
def test_a_cached_page_counts_its_view(scene: Scene) -> None:
    read, visitors = scene.reads(PAGE)[-1], []

    def has_visited_a_cached_page() -> bool:
        warm([read])
        visitors.append(f"Mozilla/5.0 (visitor {len(visitors)})")
        return is_hit(read.send({"User-Agent": visitors[-1], "Sec-Purpose": ""}).headers)

    def views() -> int:
        return scene.board.made("web", "GET", f"articles/{scene.post['id']}/views")["view_count"]

    wait_until(has_visited_a_cached_page, "a visit that is a hit")
    wait_until(lambda: views() == len(visitors), "a view of each visitor")


@on_sqlite
def test_the_setting_turns_the_cache_off(scene: Scene, tmp_path: Path) -> None:
    with further_web(scene.board, tmp_path, BOARD_CACHE="off") as url:
        without_cache = replace(scene, replicas=[url])
        for route in (*OF_SERVICES, *OF_WEB):
            warm(scene.reads(route))
            responses = [read.send() for read in without_cache.reads(route) * 3]
            assert [(response.status_code, is_hit(response.headers)) for response in responses] == [(200, False)] * 3, route


def valkey_of(board: EmbeddedBoard) -> Redis:
    return Redis("127.0.0.1", board.layout.port_numbers.valkey_port)


@contextmanager
def stopped(board: EmbeddedBoard, name: str) -> Iterator[None]:
    board.must("stop", name)
    try:
        yield
    finally:
        board.must("restart", name)
        board.wait_ready()


@contextmanager
def valkey_full(board: EmbeddedBoard) -> Iterator[None]:
    expect_full_valkey()
    with valkey_of(board) as valkey:
        limit = valkey.config_get("maxmemory")["maxmemory"]
        valkey.config_set("maxmemory", 1)
        try:
            yield
        finally:
            valkey.config_set("maxmemory", limit)


VALKEY_FAULTS = {
    "stopped": lambda board: stopped(board, "valkey"),
    "paused": lambda board: board.stopped("valkey"),
    "full": valkey_full,
}


@on_sqlite
@pytest.mark.parametrize("fault", VALKEY_FAULTS)
def test_without_a_working_valkey_there_is_no_hit(scene: Scene, fault: str) -> None:
    reads = scene.reads(ARTICLE, PROJECTED)
    warm(reads)
    with VALKEY_FAULTS[fault](scene.board):
        assert not any(is_hit(read.send().headers) for read in reads)
        # Article needs no Valkey, so its responses could fill the cache again.
        responses = [read.send() for read in scene.reads(ARTICLE) * 3]
        assert {(response.status_code, is_hit(response.headers)) for response in responses} == {(200, False)}
        scene.edit()
    # The feed may have missed the edit, so no earlier entry may come back with it.
    assert {read.send().json()["title"] for read in scene.reads(ARTICLE)} == {"second-title"}
    scene.wait_for_projection(lambda item: item["title"] == "second-title")
    assert {read.send().json()["title"] for read in reads} == {"second-title"}
    warm(reads)
    # The board is shared. If it has anything private, services refuse older tokens until they have the revoked ones again.
    log_guard.expect("*", "Valkey does not say which tokens are revoked")
    wait_until(lambda: scene.board.call("article", "GET", f"articles/{scene.post['id']}", by=AUTHOR).ok, "article")
    wait_until(lambda: scene.board.call("comment", "GET", f"comments/{scene.comment_id}", by=AUTHOR).ok, "comment")


def assert_stale_only_briefly(read: Read, has_changed: Callable[[requests.Response], bool]) -> None:
    """Keep the entry in use until the service's response has changed. A request that begins a while later must show that too."""

    def service_has_changed() -> bool:
        read.send()
        return has_changed(read.send(BYPASS))

    wait_until(service_has_changed, f"a change of {read.url}")
    deadline = time.monotonic() + STALE_SECONDS_MAX

    def cache_has_changed() -> bool:
        is_overdue = time.monotonic() > deadline
        response = read.send()
        assert has_changed(response) or not (is_overdue and is_hit(response.headers)), f"{read.url} is still a stale hit"
        return has_changed(response)

    wait_until(cache_has_changed, f"the cache to drop {read.url}")


@on_sqlite
@pytest.mark.parametrize("process", ["read-view worker", "article worker"], ids=["consumer", "relay"])
def test_a_deleted_post_leaves_the_cache_although_its_event_does_not_arrive(scene: Scene, process: str) -> None:
    reads = scene.reads(PROJECTED)
    warm(reads)
    with scene.board.stopped(process):
        scene.write(THROUGH_WEB, "article", "DELETE", "articles/{id}", None, scene.board.person(AUTHOR)[1])
        for read in reads:
            assert_stale_only_briefly(read, lambda response: response.status_code == 410)


@on_sqlite
def test_the_cache_does_not_hide_an_outage_of_read_view(scene: Scene) -> None:
    reads = scene.reads(PROJECTED, PROJECTED_LIST)
    warm(reads)
    with stopped(scene.board, "read-view"):
        for read in reads:
            assert_stale_only_briefly(read, lambda response: response.status_code == 502)


@on_sqlite
def test_an_emptied_valkey_empties_the_cache(scene: Scene) -> None:
    reads = scene.reads(ARTICLE, PROJECTED)
    warm(reads)
    with valkey_of(scene.board) as valkey:
        valkey.flushall()
    assert not any(is_hit(read.send().headers) for read in reads)
    scene.wait_for_projection(lambda item: item["event"])
    warm(reads)
