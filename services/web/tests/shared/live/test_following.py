"""Tests of `GET /v1/changes`, as JSON and as a stream. Board 1 has the post 10, and board 2 the post 20."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

import pytest
from board_rules.reading.lease import lease
from board_rules.reading.policy import EVERYBODY, MEMBERS, STAFF, Policy, Scope
from board_web.accounts import keys, services, standing
from board_web.accounts.models import User
from board_web.base.request_threads import RequestThreads
from board_web.shared.live import change_stream, event_history
from board_web.shared.live.event_history import history
from board_web.shared.live.feed import Feed
from django.core.handlers.wsgi import WSGIHandler
from django.db import connections
from django.test import Client
from servicekit.rest import identity, revocations
from servicekit.serving import startup

pytestmark = [pytest.mark.usefixtures("database", "site"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


class Site:
    """A reading policy that a test can change."""

    def __init__(self) -> None:
        self.audience = EVERYBODY
        self.boards = {1: EVERYBODY, 2: MEMBERS}

    def scope(self, audience: str) -> Scope:
        policy = Policy(self.audience, dict(self.boards), revision=str(self.boards))
        return Scope(policy, audience, lambda ids: {10: self.boards[1], 20: self.boards[2]})


@pytest.fixture
def site(monkeypatch: pytest.MonkeyPatch) -> Site:
    site = Site()
    monkeypatch.setattr(lease, "scope", site.scope)
    monkeypatch.setattr(revocations, "known", revocations.Revocations())
    monkeypatch.setattr(change_stream, "_PAUSE_SECONDS", 0)
    monkeypatch.setattr(change_stream, "_CHECK_SECONDS", 0.01)
    monkeypatch.setattr(startup, "start", lambda: None)  # A server's background threads would outlive the test.
    return site


@pytest.fixture
def mina(database: Any) -> User:
    return services.account_create(name="mina", password=None)


def bearer(user: User, lifetime: timedelta = timedelta(hours=1)) -> str:
    return f"Bearer {keys.token_for(user, lifetime)}"


def happen(article_id: str, kind: str = "article.liked", **update: Any) -> dict[str, str]:
    """Record an event, and return what clients get of it."""
    history.record({"id": article_id, "board_id": article_id[0], "is_deleted": False, **update}, {"type": kind})
    return {"type": kind, "article_id": article_id, "board_id": article_id[0]}


def poll(former: Any = None, query: str = "", token: str = "") -> Any:
    headers = {"Last-Event-ID": former["last_event_id"] if former else "", "Authorization": token}
    return Client().get(f"/v1/changes?{query}", headers=headers).json()


def test_a_client_gets_what_it_missed_and_may_read(mina: User) -> None:
    token = bearer(mina)
    happen("10")
    guest, member = poll(), poll(token=token)
    assert (guest["items"], guest["reload"]) == ([], False)
    public, private = happen("10"), happen("20")
    assert poll(member, token=token)["items"] == [public, private]
    assert poll(member, "article_id=20", token)["items"] == [private]
    happen("20", board_id="1")  # The post has moved to the private board since.
    happen("10", board_id="2")
    hiding = happen("10", "article.hidden", is_deleted=True)
    happen("10", "comment.updated", is_deleted=True)
    assert poll(guest)["items"] == [public, hiding]
    assert poll(poll(guest))["items"] == []


def test_a_client_that_cannot_catch_up_is_told_to_reload(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_history, "EVENTS_MAX", 2)
    before_restart = poll()
    history.restart()
    assert poll(before_restart)["reload"]
    start = poll()
    changes = [happen("10"), happen("10")]
    assert poll(start)["items"] == changes
    happen("10")
    reloaded = poll(start)
    assert reloaded["reload"] and not poll(reloaded)["reload"]
    site.boards[1] = MEMBERS
    assert poll(reloaded)["reload"]
    assert poll({"last_event_id": "nonsense"})["reload"]


def run_django(environ: dict[str, Any], start_response: Any) -> Any:
    try:
        return WSGIHandler()(environ, start_response)
    finally:
        connections.close_all()


class Stream:
    """A client that calls the ASGI layer directly."""

    async def open(self, query: str = "", token: str = "", last_id: str = "", accept: str = "text/event-stream") -> "Stream":
        headers = {"accept": accept, "accept-encoding": "gzip", "authorization": token, "last-event-id": last_id}
        scope = {
            "method": "GET",
            "scheme": "http",
            "http_version": "1.1",
            "path": "/v1/changes",
            "raw_path": b"/v1/changes",
            "query_string": query.encode(),
            "headers": [(name.encode(), value.encode()) for name, value in headers.items()],
            "server": ("localhost", 80),
            "client": ("127.0.0.1", 1),
        }
        self._input, self._output = asyncio.Queue[Any](), asyncio.Queue[Any]()
        self._input.put_nowait({"type": "http.request"})
        serving = change_stream.serve(RequestThreads(run_django), scope, self._input.get, self._output.put)
        self._task = asyncio.create_task(serving)
        self.status = (await self._output.get())["status"]
        return self

    async def next(self) -> dict[str, str]:
        """Return the fields of the next event, or none at the end of the stream."""
        body = (await self._output.get()).get("body", b"").decode()
        return dict(line.split(": ", 1) for line in body.splitlines() if line)

    async def close(self) -> None:
        self._input.put_nowait({"type": "http.disconnect"})
        await self._task


def play(scenario: Callable[[], Awaitable[None]]) -> None:
    asyncio.run(asyncio.wait_for(scenario(), 30))


def test_a_stream_resumes_and_tells_of_a_board_that_became_private(site: Site) -> None:
    async def scenario() -> None:
        stream = await Stream().open()
        start = await stream.next()
        await stream.close()
        missed = happen("10")
        stream = await Stream().open(last_id=start["id"])
        event = await stream.next()
        assert (event["event"], json.loads(event["data"])) == ("change", missed)
        site.boards[1] = MEMBERS
        happen("10")
        assert (await stream.next())["event"] == "reload"
        site.audience = MEMBERS
        assert await stream.next() == {}
        assert (await Stream().open()).status == 401

    play(scenario)


def test_the_first_event_and_the_keepalives_give_the_position_with_data(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(change_stream, "_KEEPALIVE_SECONDS", 0)

    async def scenario() -> None:
        happen("20")
        stream = await Stream().open()
        first = await stream.next()
        happen("20")  # A guest may not read this post, so only a keepalive can move the position past its event.
        while (keepalive := await stream.next())["id"] == first["id"]:
            pass
        await stream.close()
        assert [(event["event"], event["data"]) for event in (first, keepalive)] == [("position", "{}")] * 2

    play(scenario)


def test_a_stream_may_be_asked_for_with_a_charset() -> None:
    async def scenario() -> None:
        for accept in ("text/event-stream;charset=utf-8", "text/event-stream; charset=UTF-8"):
            stream = await Stream().open(accept=accept)
            assert (stream.status, (await stream.next())["event"]) == (200, "position")
            await stream.close()

    play(scenario)
    assert "items" in Client().get("/v1/changes", headers={"Accept": "*/*"}).json()


@pytest.mark.parametrize(
    ("accept", "content_type"),
    [
        ("TEXT/Event-Stream; Charset=Utf-8", "text/event-stream"),
        ('text/event-stream; charset="utf-8"; version=1', "text/event-stream"),
        ("text/event-stream; title*=unknown''x", "text/event-stream"),
        ("text/*;charset=utf-8", "text/event-stream"),
        ("application/json;q=0.5, text/event-stream;charset=utf8 ; Q=0.6", "text/event-stream"),
        ("application/json;q=0, */*", "text/event-stream"),
        ("*/*, text/event-stream", "text/event-stream"),
        ("text/event-stream, application/json", "text/event-stream"),
        ("application/json, text/event-stream", "application/json"),
        ("application/json; charset=utf-8", "application/json"),
        ("application/json; charset=utf-8, text/event-stream;q=0.5", "application/json"),
        ("text/event-stream;q=0.5, */*", "application/json"),
        ("*/*;charset=utf-8", "application/json"),
        ("text/event-stream;q=0", "application/problem+json"),
        ("text/html", "application/problem+json"),
    ],
)
def test_only_types_and_weights_choose_between_a_stream_and_json(accept: str, content_type: str) -> None:
    assert Client().get("/v1/changes", headers={"Accept": accept})["Content-Type"] == content_type


@pytest.mark.parametrize("cause", ["expiry", "revocation", "unknown revocations", "private board", "shutdown"])
def test_an_idle_stream_ends_with_its_access(mina: User, site: Site, monkeypatch: pytest.MonkeyPatch, cause: str) -> None:
    monkeypatch.setattr(identity, "CLOCK_SKEW", timedelta(hours=1))
    token = bearer(mina, timedelta(minutes=-1))
    causes = {
        "expiry": lambda: monkeypatch.setattr(identity, "CLOCK_SKEW", timedelta()),
        "revocation": lambda: revocations.known._replace({mina.id: 1}),
        "unknown revocations": lambda: monkeypatch.setattr(revocations.known, "is_in_doubt", True),
        "private board": lambda: site.boards.update({2: STAFF}),
        "shutdown": lambda: Feed(viewers_max=1).end(),
    }

    async def scenario() -> None:
        stream = await Stream().open("article_id=20", token)
        assert (await stream.next())["event"] == "position"
        happen("20")
        assert (await stream.next())["event"] == "change"
        causes[cause]()
        assert await stream.next() == {}

    play(scenario)


def test_bad_requests_and_too_many_streams_are_refused(mina: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(change_stream, "STREAMS_MAX", 3)
    monkeypatch.setattr(change_stream, "STREAMS_PER_CLIENT_MAX", 2)
    revoked = bearer(mina)
    standing.revoke_tokens(mina)

    async def scenario() -> None:
        assert (await Stream().open("article_id=first")).status == 400
        assert (await Stream().open("article_id=20")).status == 404
        assert (await Stream().open(token=revoked)).status == 401
        streams = [await Stream().open(token=token) for token in ("", "", "", bearer(mina), bearer(mina))]
        assert [stream.status for stream in streams] == [200, 200, 429, 200, 503]
        await streams[0].close()
        assert (await Stream().open()).status == 200

    play(scenario)
