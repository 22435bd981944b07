"""Tests of private boards and sites in the web service: the access rule of every route, shared caches, and live streams.

The reading policy gives the site and each board an audience: everybody, members or staff. Each process caches it for a few
seconds (`lease`). The `reading` fixture fakes its source:
`reading.set(site=audience, boards={id: audience}, posts={id: board id})` starts a new revision. Every route declares a `Rule`:
OPEN to everybody, SITE and POSTS for those who may read the site, OWN for the caller's own data, and STAFF.

`services` is an in-memory fake of the backend services, whose `answer` handles each request (a `Question`).
"""

import asyncio
import json
import re
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

import pytest
from board_rules.reading.lease import lease
from board_rules.reading.policy import admits, audience_of
from board_rules.reading.routes import Rule, rule_of
from board_services import BoardServices, Question, Refusal
from board_web.accounts import admission, keys, standing
from board_web.accounts.models import User
from board_web.shared.live import badges, filtering
from board_web.shared.live.feed import encode
from django.db import connection, connections
from django.test.utils import CaptureQueriesContext
from django.urls import URLResolver, get_resolver, resolve
from page_visitor import PASSWORD, Visitor
from private_reading import Reading, reading
from service_suite import client_of
from servicekit.outbox.changes import changes
from servicekit.runtime.change_feed import EVERYTHING
from web_cache import is_hit

__all__ = ["reading"]
Join = Callable[..., Visitor]
# All that a guest of a members-only site can open.
OPEN = {
    *("livez", "readyz", "robots.txt", "rules", "settings", "preferences", "logo/<slug:logo_hash>"),
    *("manifest.webmanifest", "icon-<int:side>.png"),
    *("v1/openapi", "v1/site", "v1/accounts", "v1/tokens", "v1/tokens/refresh", "v1/tokens/revoke"),
    *("login", "logout", "signup", "setup", "deleted", "forgot", "forgot/sent", "reset", "reset/done", "reset/ended"),
    *("api/openapi.json", "api/swagger-ui/<str:name>"),
    *("mail/confirm", "mail/unsubscribe"),
}


def routes(resolver: Any = None, prefix: str = "") -> Iterator[tuple[str, Rule | None]]:
    """Yield every URL pattern of the service with its rule, descending into included URL configurations."""
    for pattern in (resolver or get_resolver()).url_patterns:
        route = prefix + str(pattern.pattern)
        yield from routes(pattern, route) if isinstance(pattern, URLResolver) else [(route, rule_of(pattern.callback))]


def paths(*rules: Rule) -> list[str]:
    """Return a path for each route with one of these rules, with 1 in every placeholder."""
    return ["/" + re.sub("<[^>]+>", "1", route) for route, rule in routes() if rule in rules]


@pytest.fixture
def post_id(services: BoardServices, reading: Reading, monkeypatch: pytest.MonkeyPatch) -> str:
    """The id of a post titled "the minutes" on board 1.

    While that board is private, the services withhold the post from callers outside its audience.
    """
    usual_answer, article_id = services.answer, services.article(title="the minutes")["id"]

    def withhold(request: Question) -> Any:
        body = usual_answer(request)
        if admits(reading.boards[1], audience_of(request.caller)) or "the minutes" not in str(body):
            return body
        if "items" not in body:
            raise Refusal(404, "not_found")
        return body | {"items": []}

    monkeypatch.setattr(services, "answer", withhold)
    reading.set(boards={board["id"]: "everybody" for board in services.boards}, posts={article_id: 1})
    return str(article_id)


def test_every_route_has_a_rule() -> None:
    assert [route for route, rule in routes() if rule is None] == [], "wrap the view in `declare` in its urls.py"
    assert {route for route, rule in routes() if rule == Rule.OPEN} == OPEN


def test_a_route_without_a_rule_is_not_served(guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(resolve("/rules").func, "reading_rule")
    assert guest.get("/rules").status == 500


@pytest.mark.ci
def test_every_route_enforces_its_rule(join: Join, guest: Visitor, reading: Reading) -> None:
    member, suspended = join("mina"), join("spammer")
    standing.suspend(User.objects.get(name="spammer"), by=None, reason="spam")
    reading.set(site="members")
    for path in paths(Rule.SITE, Rule.POSTS, Rule.OWN, Rule.STAFF):
        for page in (guest.get(path), suspended.get(path)):
            # The API answers 401, a POST-only view 405, and a page redirects to the log-in form.
            assert page.status in (401, 405) or page.response.get("Location", "").startswith("/login?next="), path
    for path in paths(Rule.STAFF):
        assert member.get(path).status in (401, 403, 405), path
    assert "/b/free" not in guest.get("/login").html and "/b/free" in member.get("/rules").html
    assert guest.get("/robots.txt").html == "User-agent: *\nDisallow: /\n"


@pytest.mark.ci
def test_a_guest_is_led_to_log_in_and_back(join: Join, guest: Visitor, reading: Reading, post_id: str) -> None:
    join("mina")
    path, log_in = f"/a/{post_id}", f"/login?next=%2Fa%2F{post_id}"
    reading.set(boards={1: "members"})
    page = guest.get(path)
    # A private post looks exactly like a missing one (/a/5), and both offer to log in.
    assert page.status == 404 and log_in in page.html.partition("<main")[2] and page.text == guest.get("/a/5").text
    reading.set(site="members")
    assert guest.get(path).location == log_in and "회원만" in guest.get(log_in).text  # "members only"
    assert guest.post(log_in, name="mina", password=PASSWORD).location == path
    assert "the minutes" in guest.get(path).text


def test_form_with_login_fields_is_authorized_as_that_member(join: Join, guest: Visitor, reading: Reading) -> None:
    join("mina")
    reading.set(site="members")
    fields = {"login-name": "mina", "login-password": PASSWORD, "board": "free", "title": "title", "content": "text"}
    assert guest.post("/b/free/new", "/login", **fields).status == 303


@pytest.mark.ci
@pytest.mark.usefixtures("web_cache")
def test_caches_keep_audiences_and_revisions_apart(join: Join, guest: Visitor, reading: Reading, post_id: str) -> None:
    member, cached_paths = join("mina"), ("/", "/b/free", "/feed.atom", f"/a/{post_id}")
    assert all("the minutes" in guest.get(path).text for path in cached_paths)
    assert all(is_hit(guest.get(path).response) for path in cached_paths)
    reading.set(boards={1: "members"})
    changes.invalidate(EVERYTHING)  # As the article service does with a new policy.
    token = keys.token_for(User.objects.get(), timedelta(hours=1))
    assert b"the minutes" in guest.client.get("/feed.atom", headers={"Authorization": f"Bearer {token}"}).content
    for path in cached_paths:
        page = member.get(path)
        assert "the minutes" in page.text and page.response["Cache-Control"] == "private, no-cache"
        assert not re.search("the minutes|자유", guest.get(path).html), path  # 자유 is the name of board 1.
    # The console shows raw Kafka records, which would reveal the private posts.
    assert member.get("/console/topics").status == 403


@pytest.mark.ci
@pytest.mark.usefixtures("web_cache")
def test_members_share_nothing_across_scopes_even_if_the_feed_lacks_a_new_policy(
    join: Join, reading: Reading, post_id: str
) -> None:
    olga, mina = join("olga", is_staff=True), join("mina")
    staff, member = client_of(int(olga.id), staff=True), client_of(int(mina.id))
    paths = ("/v1/home", f"/v1/threads/{post_id}")
    assert all(b"the minutes" in member.get(path).content for path in paths)
    assert "the minutes" in mina.get("/").text
    reading.set(boards={1: "staff"})
    for path in paths:
        assert b"the minutes" in staff.get(path).content
        assert b"the minutes" not in member.get(path).content
    assert "the minutes" in olga.get("/").text and "the minutes" not in mina.get("/").text


def test_account_of_a_token_is_read_once_for_each_request(join: Join, reading: Reading) -> None:
    member = client_of(int(join("mina").id))
    reading.set(boards={1: "members"})
    for _ in range(2):
        with CaptureQueriesContext(connection) as queries:
            assert member.get("/v1/home").status_code == 200
        assert sum('"token_generation"' in query["sql"] for query in queries) == 1


def test_only_staff_can_read_while_the_policy_is_unknown(join: Join, guest: Visitor, reading: Reading, post_id: str) -> None:
    reading.is_down = True  # The policy cannot be fetched.
    lease.reset()
    assert guest.get("/").status == 503 and "/b/free" not in guest.get("/login").html
    assert "the minutes" in join("olga", is_staff=True).get("/").text


@pytest.mark.ci
def test_staff_make_a_board_private_and_it_is_marked(join: Join, services: BoardServices, post_id: str) -> None:
    staff = join("olga", is_staff=True, language="en")
    assert staff.post("/mod/boards/free", name_en="Board", reading="nobody").status == 422
    assert staff.post("/mod/boards/free", name_en="Board", reading="staff").status == 303
    assert staff.post("/mod/boards/free", name_en="Committee").status == 303
    assert all("Staff only" in staff.get(path).text for path in ("/b/free", "/b/free/new", f"/a/{post_id}"))


def test_staff_restrict_the_site_to_members(
    join: Join, guest: Visitor, services: BoardServices, reading: Reading, monkeypatch: pytest.MonkeyPatch
) -> None:
    def policy(request: Question) -> Any:
        if request.path != "/v1/reading":
            return usual_answer(request)
        reading.site = request.body.get("site", reading.site)
        return {"site": reading.site, "site_is_fixed": False}

    usual_answer, staff = services.answer, join("olga", is_staff=True, language="en")
    monkeypatch.setattr(services, "answer", policy)
    assert "Only members can read" not in staff.get("/mod/boards").text
    assert staff.post("/mod/reading", reading="staff").status == 422 and guest.get("/").status == 200
    assert staff.post("/mod/reading", reading="members").status == 303 and guest.get("/").status == 302
    assert admission.mode() == admission.BY_INVITATION and staff.post("/mod/reading", mode="open").status == 303
    # While sign-up is open, the page warns that "anybody can" become a member.
    assert "Only members can read" in staff.get("/mod/boards").text and "anybody can" in staff.get("/mod/reading").text
    admission.set_mode(admission.BY_INVITATION)
    assert "anybody can" not in staff.get("/mod/reading").text


def test_an_open_stream_follows_moves_and_suspensions(join: Join, reading: Reading, monkeypatch: pytest.MonkeyPatch) -> None:
    # Turn off the caches of sessions and of filtered messages, so that each change takes effect at once.
    for name in ("SESSION_SECONDS", "SHARED_SECONDS"):
        monkeypatch.setattr(filtering, name, 0)
    monkeypatch.setattr(filtering, "TIMEOUT_SECONDS", 60)
    cookies = join("mina").client.cookies.output(attrs=[], header="", sep=";").encode()
    guest, member = (
        filtering.StreamFilter(filtering.SharedFilter(), {"headers": [(b"cookie", cookie)]}) for cookie in (b"", cookies)
    )

    def visible_ids(stream: filtering.StreamFilter) -> list[str] | None:
        """Pass an update about posts 7 and 8 through a viewer's filter.

        Return the ids that are left, or None if nothing is sent.
        """
        message = asyncio.run(stream.apply(encode({"brokers": {}, "articles": {"7": {}, "8": {}}})))
        return list(json.loads(message[6:])["articles"]) if message else None  # After "data: ".

    try:
        reading.set(boards={1: "everybody", 2: "members", 3: "staff"}, posts={7: 1, 8: 2})
        assert (visible_ids(guest), visible_ids(member)) == (["7"], ["7", "8"])
        reading.set(posts={7: 3})  # Post 7 moves to the staff's board.
        assert (visible_ids(guest), visible_ids(member)) == (None, ["8"])
        standing.suspend(User.objects.get(), by=None, reason="spam")
        assert visible_ids(member) is None
        reading.set(site="members")
        # The suspended member counts as a guest, so the stream is refused.
        with pytest.raises(filtering.NotAdmitted):
            visible_ids(member)
        reading.is_down = True
        lease.reset()
        # Without the policy, the viewer's permissions cannot be determined.
        with pytest.raises(badges.NotKnown):
            visible_ids(guest)
    finally:
        # Close the database connection of the thread that looked up the sessions.
        badges._threads.submit(connections.close_all).result()


@pytest.mark.usefixtures("database")
def test_a_guest_is_asked_to_log_in_if_a_service_knows_first_that_the_site_has_closed(
    services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = f"/a/{services.article()['id']}"

    def refuse(question: Question) -> None:
        raise Refusal(401, "not_authenticated")

    monkeypatch.setattr(services, "answer", refuse)
    response = Visitor("en").client.get(path)
    assert (response.status_code, response["Location"].partition("?")[0]) == (302, "/login")
