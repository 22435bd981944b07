"""Tests of the cache of HTTP responses, with the real feed on a real Valkey. `Service` stands for whatever is behind the cache.

Entries do not expire by time here, and the store is active at once after a restart.
"""

import asyncio
import os
import signal
from contextlib import suppress
from datetime import timedelta
from types import SimpleNamespace
from typing import NamedTuple

import pytest
from board_web.accounts import keys as token_keys
from board_web.forum.pages import guest_pages
from board_web.gateway.caching import feed_follower, response_cache
from board_web.gateway.caching import store as store_module
from board_web.gateway.caching.feed_follower import follower
from board_web.gateway.caching.responses import ON_HIT
from board_web.gateway.caching.statistics import Counts, Statistics
from board_web.gateway.caching.store import store
from board_web.shared.live import feed as feed_module
from board_web.shared.live.event_history import history
from board_web.shared.live.feed import Feed
from django.http import HttpResponse, HttpResponseNotModified
from peers.valkey import sentinel, valkey
from redis import Redis
from servicekit.outbox.changes import Changes
from servicekit.projections.store import Change, ProjectionStore
from servicekit.rest import identity, revocations
from servicekit.rest.caching import cacheable
from servicekit.runtime import change_feed
from servicekit.serving.asgi import response_start

POST = change_feed.of_subject(7)


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def is_hit(self):
        return self.headers.get("cache-status") == "board; hit"


class Service:
    """Answers each request with its number. `get` sends a request through the cache."""

    def __init__(self):
        self.requests = 0
        self.status, self.headers = 200, {"ETag": '"tag"'}
        self.groups, self.options = [POST], {"is_personal": False}
        self.may_answer = asyncio.Event()
        self.may_answer.set()
        self.cache = response_cache.ResponseCache(
            self._answer, variant_of=guest_pages.preferences_of, on_hit=guest_pages.count_view
        )

    async def _answer(self, scope, receive, send):
        self.requests += 1
        response = HttpResponse(str(self.requests), status=self.status, headers=self.headers)
        if dict(scope["headers"]).get(b"if-none-match") == b'"tag"':
            response = HttpResponseNotModified(headers=self.headers)
        if self.options:
            cacheable(response, *self.groups, **self.options)
        await self.may_answer.wait()
        await send(response_start(response.status_code, list(response.items()), len(response.content)))
        await send({"type": "http.response.body", "body": response.content})

    async def get(self, *headers, path="/v1/articles/7", query="", method="GET", scheme="http"):
        scope = {"method": method, "scheme": scheme, "http_version": "1.1", "path": path, "raw_path": path.encode()}
        scope |= {"query_string": query.encode(), "server": ("localhost", 80), "client": ("127.0.0.1", 1)}
        scope["headers"] = [(name.encode(), value.encode()) for name, value in headers]
        sent = asyncio.Queue()
        await self.cache(scope, None, sent.put)
        start, body = sent.get_nowait(), sent.get_nowait()
        return Answer(start["status"], {name.decode(): value.decode() for name, value in start["headers"]}, body["body"])

    async def warm(self, *headers, **request):
        """Repeat a request until it is a hit."""
        while not (await self.get(*headers, **request)).is_hit:  # noqa: ASYNC110 - no event says when
            await asyncio.sleep(0.005)


def token(member_id, *, is_staff=False, lifetime=timedelta(hours=1)):
    caller = identity.Caller(member_id, "name", is_staff)
    return "authorization", f"Bearer {identity.sign(caller, token_keys.private_key(), lifetime)}"


async def until(condition):
    while not condition():  # noqa: ASYNC110 - the conditions have no events
        await asyncio.sleep(0.005)


@pytest.fixture
def play(server, settings, monkeypatch):
    """Return a function that runs an async scenario, which gets a `Service`, while the feed is followed."""
    settings.VALKEY_URL = server.url
    monkeypatch.setattr(store_module, "TTL_SECONDS", 600)
    monkeypatch.setattr(store_module, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(response_cache, "TTL_SECONDS", 600)
    monkeypatch.setattr(feed_follower, "TIMEOUT_SECONDS", 600)
    monkeypatch.setattr(feed_module, "RETRY_SECONDS", 0.01)
    monkeypatch.setattr("servicekit.outbox.changes.TIMEOUT_SECONDS", 30)
    monkeypatch.setattr(revocations, "known", revocations.Revocations())

    async def run(scenario):
        following = asyncio.create_task(Feed(1, cache=follower).run())
        try:
            await until(lambda: store.is_active)
            await scenario(Service())
        finally:
            following.cancel()
            await asyncio.wait([following])

    return lambda scenario: asyncio.run(asyncio.wait_for(run(scenario), 30))


def test_a_hit_repeats_the_response_without_the_directives_and_with_its_own_correlation_id(play, monkeypatch):
    monkeypatch.setattr(response_cache, "statistics", Statistics())

    async def scenario(service):
        service.headers["X-Correlation-Id"] = "first"
        miss, hit = await service.get(), await service.get(("x-correlation-id", "second"))
        assert hit == Answer(200, miss.headers | {"x-correlation-id": "second", "cache-status": "board; hit"}, b"1")
        bypass = await service.get(("cache-control", "no-cache"))
        assert not [name for answer in (miss, bypass) for name in answer.headers if name.startswith(("gateway-", "cache-status"))]
        assert response_cache.statistics.recent() == Counts(hits=1, misses=1)

    play(scenario)


def test_a_change_is_seen_by_the_very_next_request(play):
    async def scenario(service):
        for _ in range(50):
            await service.warm()
            Changes().note("7")  # This blocks the event loop, so the feed cannot have read the message yet.
            assert not (await service.get()).is_hit
        Changes().note("8")
        assert (await service.get()).is_hit

    play(scenario)


def test_a_request_does_not_rely_on_a_probe_that_was_sent_before_it_came(play, server):
    async def scenario(service):
        for turns in range(10):  # The earlier request's probe has been sent after some number of turns of the event loop.
            await service.warm()
            earlier = asyncio.create_task(service.get())
            for _ in range(turns):
                await asyncio.sleep(0)
            before = service.requests
            Changes().note("7")
            assert int((await service.get()).body) > before
            await earlier

    play(scenario)


def test_a_change_during_a_request_keeps_its_response_out(play):
    async def scenario(service):
        service.may_answer.clear()
        slow = asyncio.create_task(service.get())
        await until(lambda: service.requests)
        Changes().note("7")
        await follower.catch_up()
        service.may_answer.set()
        await slow
        assert not (await service.get()).is_hit

    play(scenario)


def test_a_projection_invalidates_its_documents_and_a_rebuild_makes_clients_reload(play, server):
    async def scenario(service):
        with server.client() as client:
            projection = ProjectionStore(client, "read_view")
            service.groups = [change_feed.of_document("read_view", "article", 7)]
            await service.warm()
            projection.merge("article", "8", lambda _: Change({"title": "other"}))
            rebuilt = projection.next_generation()
            rebuilt.merge("article", "7", lambda _: Change({"title": "not live yet"}))
            assert (await service.get()).is_hit
            projection.merge("article", "7", lambda _: Change({"title": "new"}))
            assert not (await service.get()).is_hit
            _, position = history.since(None)
            assert history.since(position)[0] == []
            rebuilt.swap()
            assert not (await service.get()).is_hit
            assert history.since(position)[0] is None

    play(scenario)


def test_a_merge_that_only_restores_a_large_part_leaves_the_lists_cached(play, server):
    async def scenario(service):
        with server.client() as client:
            projection = ProjectionStore(client, "lists", apart=["text"])
            service.groups = [change_feed.of_projection("lists")]
            projection.merge("article", "7", lambda _: Change({"title": "first"}))
            await follower.catch_up()
            await service.warm()
            projection.merge("article", "7", lambda document: Change(document | {"text": {"content": "restored"}}))
            assert (await service.get()).is_hit
            projection.merge("article", "7", lambda document: Change(document, {"repaired index": 1}))
            assert not (await service.get()).is_hit

    play(scenario)


def test_audiences_share_nothing_and_a_personal_response_stays_with_its_member(play):
    async def scenario(service):
        callers = [(), (token(1),), (token(2),), (token(3, is_staff=True),), (token(1, is_staff=True),)]
        assert [(await service.get(*caller)).body for caller in callers] == [b"1", b"2", b"2", b"3", b"3"]
        service.options = {"is_personal": True}
        bodies = [(await service.get(*caller, query="personal")).body for caller in 2 * callers]
        assert bodies == 2 * [b"4", b"5", b"6", b"7", b"8"]

    play(scenario)


def test_a_token_that_the_service_may_refuse_gets_no_hit(play, monkeypatch):
    async def scenario(service):
        await service.warm()
        await service.warm(token(1))
        revocations.known._replace({2: 1})
        Changes().invalidate(change_feed.of_member(3))  # This process has not loaded that revocation yet.
        malformed = [("authorization", text) for text in ("", " Bearer x", "Bearer x", "Basic x")]
        for header in (token(3), token(2), token(1, lifetime=timedelta(hours=-1)), *malformed):
            assert not (await service.get(header)).is_hit, header
        assert (await service.get(token(1))).is_hit
        monkeypatch.setattr(revocations.known, "is_in_doubt", True)
        assert not (await service.get(token(1))).is_hit

    play(scenario)


@pytest.mark.parametrize(
    "headers",
    [
        [("cache-control", "no-cache")],
        [("pragma", "no-cache")],
        [("connection", "keep-alive, authorization")],
        *([(name, "a"), (name, "")] for name in ("accept", "accept-encoding", "accept-language", "prefer", "host")),
        *([(name, "a"), (name, "")] for name in ("cookie", "connection", "if-none-match")),
        [("if-none-match", "*")],
        [("if-modified-since", "Mon, 04 Jan 2027 21:17:06 GMT")],
        [("range", "bytes=0-0")],
        [("x-service-key", "key")],
        [("content-length", "1")],
        [("cookie", "theme=dark; {session}=secret")],
        [("cookie", "a=" + 5000 * "b")],
        [("accept", 5000 * "a")],
    ],
    ids=lambda headers: f"{headers[0][0]}-{headers[0][1][:12]}",
)
def test_an_unusual_request_neither_gets_nor_makes_an_entry(play, settings, headers):
    headers = [(name, value.format(session=settings.SESSION_COOKIE_NAME)) for name, value in headers]

    async def scenario(service):
        await service.get(*headers)
        assert len(store) == 0
        await service.warm()
        assert not (await service.get(*headers)).is_hit
        assert not (await service.get(method="HEAD")).is_hit

    play(scenario)


def test_two_tokens_bypass_the_cache(play):
    async def scenario(service):
        await service.get(token(1), token(2))
        assert len(store) == 0

    play(scenario)


@pytest.mark.parametrize("name", ["via", "x-forwarded-for", "forwarded", "cdn-loop"])
def test_a_repeated_header_that_the_cache_does_not_read_leaves_it_on(play, name):
    async def scenario(service):
        headers = [(name, "192.0.2.1"), (name, "192.0.2.2")]
        await service.get(*headers)
        assert (await service.get(*headers)).is_hit

    play(scenario)


def test_the_key_has_all_that_a_response_may_depend_on_and_no_other_cookie(play):
    async def scenario(service):
        names = ("host", "accept", "accept-encoding", "prefer", "accept-language")
        variants = [[], *([(name, "en")] for name in names), [("accept-language", "ko")], [("cookie", "theme=dark")]]
        answers = [await service.get(*headers) for headers in variants]
        answers += [await service.get(**request) for request in ({"scheme": "https"}, {"query": "a"}, {"path": "/"})]
        assert not any(answer.is_hit for answer in answers)
        assert (await service.get(("cookie", "tracker=1; theme=dark"), ("user-agent", "another"))).is_hit

    play(scenario)


@pytest.mark.parametrize(
    "change",
    [{"status": 404}, {"options": {}}, {"headers": {"Set-Cookie": "a=b"}}, {"headers": {"Vary": "Accept, User-Agent"}}],
    ids=["refusal", "not marked", "cookie", "unknown vary"],
)
def test_some_responses_are_never_stored(play, change):
    async def scenario(service):
        vars(service).update(change)
        await service.get()
        assert len(store) == 0

    play(scenario)


def test_a_hit_evaluates_if_none_match(play):
    async def scenario(service):
        await service.warm()
        known = await service.get(("if-none-match", '"other", W/"tag"'))
        assert (known.is_hit, known.status, known.body, "content-length" in known.headers) == (True, 304, b"", False)
        assert (await service.get(("if-none-match", '"other"'))).status == 200

    play(scenario)


def test_clients_that_poll_with_an_etag_fill_the_cache(play):
    async def scenario(service):
        answers = [await service.get(("if-none-match", '"tag"')) for _ in range(3)]
        assert [(answer.status, answer.body) for answer in answers] == 3 * [(304, b"")]
        assert [answer.is_hit for answer in answers] == [False, False, True]
        assert (await service.get()).body == b"2"

    play(scenario)


def test_only_its_own_audience_renews_a_lease_and_the_lag_of_its_entries(play):
    async def scenario(service):
        service.options, service.headers = {"is_personal": False, "lease": "all"}, {"X-Projection-Lag-Ms": "1"}
        await service.warm()
        await service.warm(query="refused later")
        for lease in service.cache._leases.values():
            lease.renewed_at -= 601
        await service.get(token(1))
        service.status = 401
        assert (await service.get(query="refused later")).status == 401
        service.status, service.headers = 200, {"X-Projection-Lag-Ms": "2"}
        await service.get(query="another post")
        hit = await service.get()
        assert (hit.body, hit.headers["x-projection-lag-ms"]) == (b"1", "2")
        assert not (await service.get(query="refused later")).is_hit

    play(scenario)


def test_concurrent_requests_share_a_renewal_up_to_a_limit(play, monkeypatch):
    monkeypatch.setattr(response_cache, "WAITING_MAX", 5)

    async def scenario(service):
        await service.warm()
        Changes().note("7")
        await follower.catch_up()
        service.may_answer.clear()
        requests = [asyncio.create_task(service.get()) for _ in range(8)]
        await until(lambda: service.requests >= 4)
        service.may_answer.set()
        assert [answer.is_hit for answer in await asyncio.gather(*requests)] == [False] + 5 * [True] + 2 * [False]

    play(scenario)


def test_requests_that_cannot_share_a_response_do_not_wait_for_each_other(play):
    async def scenario(service):
        service.options = {"is_personal": True}
        await service.get(token(1))
        service.may_answer.clear()
        requests = [asyncio.create_task(service.get(token(member_id))) for member_id in (2, 3)]
        await until(lambda: service.requests == 3)
        service.may_answer.set()
        assert [answer.body for answer in await asyncio.gather(*requests)] == [b"2", b"3"]

    play(scenario)


def test_a_hit_on_a_posts_page_counts_its_view(play, monkeypatch):
    views = []
    monkeypatch.setattr(guest_pages.readers, "reads", lambda request, post: views.append((request.headers["User-Agent"], post)))

    async def scenario(service):
        service.headers[ON_HIT] = "7"
        await service.get(("user-agent", "first"))
        assert (await service.get(("user-agent", "second"))).is_hit
        service.headers[ON_HIT] = "no id"
        assert not [name for name in (await service.get(query="other")).headers if name.startswith("gateway-")]
        assert (await service.get(query="other")).is_hit
        assert views == [("second", 7)]

    play(scenario)


@pytest.mark.parametrize(
    ("fault", "repair"),
    [
        ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"),
        ("ACL SETUSER default -eval", "ACL SETUSER default +eval"),
        ("REPLICAOF 127.0.0.1 {own_port}", "REPLICAOF NO ONE"),
    ],
    ids=["full", "refuses scripts", "demoted"],
)
def test_no_hit_is_served_while_valkey_refuses_writes(play, server, fault, repair):
    async def scenario(service):
        await service.warm()
        with server.client() as client:
            client.execute_command(*fault.format(own_port=server.port).split())
            try:
                assert not any([(await service.get()).is_hit for _ in range(5)])
            finally:
                client.execute_command(*repair.split())
        await service.warm()

    play(scenario)


@pytest.mark.parametrize("command", ["FLUSHALL", "CLIENT KILL TYPE pubsub"])
def test_entries_end_when_valkey_is_emptied_or_the_subscription_is_cut(play, server, command):
    async def scenario(service):
        await service.warm()
        await service.warm(query="another")
        with server.client() as client:
            client.execute_command(*command.split())
        assert not (await service.get()).is_hit
        await service.warm()
        assert not (await service.get(query="another")).is_hit

    play(scenario)


@pytest.mark.ci
def test_requests_bypass_the_cache_while_valkey_hangs_or_is_down(play, settings, tmp_path, monkeypatch):
    async def scenario(service):
        await service.warm()
        monkeypatch.setattr(feed_follower, "TIMEOUT_SECONDS", 0.1)
        os.kill(own_server.pid, signal.SIGSTOP)
        assert not any(answer.is_hit for answer in await asyncio.gather(service.get(), service.get()))
        assert store.is_suspended and len(store) == 0
        monkeypatch.setattr(feed_follower, "TIMEOUT_SECONDS", 600)
        os.kill(own_server.pid, signal.SIGCONT)
        await service.warm()
        own_server.kill()
        assert not any([(await service.get()).is_hit for _ in range(5)])
        own_server.start()
        await service.warm()

    with valkey(tmp_path) as own_server:
        settings.VALKEY_URL = own_server.url
        play(scenario)


@pytest.mark.full
def test_entries_end_when_the_sentinels_replace_a_primary_that_still_answers(play, settings, tmp_path):
    async def scenario(service):
        await service.warm()
        # The Sentinel is told to watch another server, and leaves the former primary running and writable.
        with Redis("127.0.0.1", port) as client:
            client.execute_command("SENTINEL", "REMOVE", "board")
            client.execute_command("SENTINEL", "MONITOR", "board", "127.0.0.1", replica.port, 1)
        await until(lambda: len(store) == 0)

    directories = [tmp_path / name for name in ("primary", "replica", "sentinel")]
    for directory in directories:
        directory.mkdir()
    with valkey(directories[0]) as primary, valkey(directories[1]) as replica, replica.client() as replica_client:
        replica_client.replicaof("127.0.0.1", primary.port)
        with sentinel(directories[2], primary, down_after_ms=60_000) as port:
            replica_client.replicaof("NO", "ONE")
            settings.VALKEY_URL = f"redis+sentinel://127.0.0.1:{port}/board/0"
            play(scenario)


def test_a_slow_check_of_the_primary_delays_no_hit(play, monkeypatch):
    checks = []

    async def hang(subscription):
        checks.append(subscription)
        await asyncio.Event().wait()

    monkeypatch.setattr(feed_module, "check_subscription", hang)
    monkeypatch.setattr(feed_module, "SENTINEL_SCHEMES", ("redis://",))
    monkeypatch.setattr(feed_module, "_PRIMARY_CHECK_SECONDS", 0)

    async def scenario(service):
        await service.warm()
        assert len(checks) == 1

    play(scenario)


def test_the_setting_turns_the_cache_off(play, server, settings):
    async def scenario(service):
        settings.RESPONSE_CACHE = False
        restarted = asyncio.Event()
        follower.watch("any group", restarted.set)
        with server.client() as client:
            client.execute_command("CLIENT", "KILL", "TYPE", "pubsub")
        await restarted.wait()
        follower._watchers.pop()
        assert store.is_suspended and not any([(await service.get()).is_hit for _ in range(3)])

    play(scenario)


def test_a_probe_without_a_reply_ends_the_subscription(play, monkeypatch):
    async def scenario(service):
        await service.warm()
        with monkeypatch.context() as patch:
            patch.setattr(feed_follower, "RECONNECT_SECONDS", 0)
            patch.setattr(follower, "on_reply", lambda reply: None)
            assert not (await service.get()).is_hit
        await service.warm()

    play(scenario)


def test_expired_entries_leave_the_memory_without_any_request(play, monkeypatch):
    monkeypatch.setattr(feed_follower, "UPKEEP_SECONDS", 0.001)

    async def scenario(service):
        await service.warm()
        monkeypatch.setattr(store_module, "TTL_SECONDS", 0)
        await until(lambda: len(store) == 0)
        assert store.is_active

    play(scenario)


@pytest.mark.parametrize("start", [follower.run, feed_module._watch_primary], ids=["probes", "sentinel check"])
def test_a_task_of_the_feed_ends_although_a_command_has_swallowed_its_cancellation(start, monkeypatch):
    async def swallow_cancellation(*_):
        asyncio.current_task().cancel()
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(0)

    async def is_cancelled():
        task = asyncio.create_task(start(SimpleNamespace(execute_command=swallow_cancellation)))
        await asyncio.wait([task], timeout=10)
        assert task.cancelled()

    monkeypatch.setattr(feed_module, "check_subscription", swallow_cancellation)
    monkeypatch.setattr(feed_module, "_PRIMARY_CHECK_SECONDS", 0.01)
    asyncio.run(is_cancelled())
