"""A fixture that puts web's cache before Django's test client, with the feed of changes on a real Valkey.

Nothing expires during a test, so a page changes only if the feed has invalidated it.
"""

import asyncio
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

import pytest
from django.http import HttpResponse
from django.test.client import ClientHandler
from peers.valkey import ValkeyServer
from servicekit.outbox import changes
from servicekit.serving.asgi import response_start
from waiting import wait_until

FOREVER_SECONDS = 600
Environ = dict[str, Any]


@pytest.fixture
def web_cache(server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    from board_web.forum.pages import guest_pages, member_cache
    from board_web.gateway.caching import feed_follower, store

    settings.VALKEY_URL, settings.RESPONSE_CACHE = server.url, True
    for module, name in ((store, "TTL_SECONDS"), (feed_follower, "TIMEOUT_SECONDS"), (changes, "TIMEOUT_SECONDS")):
        monkeypatch.setattr(module, name, FOREVER_SECONDS)
    monkeypatch.setattr(member_cache, "RENEW_SECONDS", FOREVER_SECONDS)
    monkeypatch.setattr(store, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(changes.changes, "_breaker", changes.Changes()._breaker)  # An earlier test may have opened it.
    monkeypatch.setattr(feed_follower.follower, "_watchers", [])
    guest_pages.follow_names()
    guest_pages._recent_views.clear()
    uncached = ClientHandler.__call__
    with _following() as loop:
        wait_until(lambda: store.store.is_active, "the subscription to the feed of changes")
        monkeypatch.setattr(
            ClientHandler, "__call__", lambda handler, environ: _respond(loop, environ, partial(uncached, handler))
        )
        yield


def is_hit(response: HttpResponse) -> bool:
    return "Cache-Status" in response


@contextmanager
def _following() -> Iterator[asyncio.AbstractEventLoop]:
    """Read the feed in the event loop of another thread, as a process of web does beside the threads of its views."""
    from board_web.gateway.caching.feed_follower import follower
    from board_web.shared.live.feed import Feed

    loop = asyncio.new_event_loop()
    task = loop.create_task(Feed(0, cache=follower).run())

    def run() -> None:
        with suppress(asyncio.CancelledError):
            loop.run_until_complete(task)
        loop.run_until_complete(loop.shutdown_default_executor())
        loop.close()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield loop
    finally:
        loop.call_soon_threadsafe(task.cancel)
        thread.join()


def _respond(loop: asyncio.AbstractEventLoop, environ: Environ, ask_django: Callable[[Environ], HttpResponse]) -> HttpResponse:
    """Send a request through the cache. Return Django's own response for a miss, and a copy of the cached one for a hit.

    Django runs in the test's thread, so that the test can capture its queries.
    """
    from board_web.forum.pages import guest_pages
    from board_web.gateway.caching.response_cache import ResponseCache
    from board_web.server.catching_up import CatchUp

    missed, fresh, messages = Future(), Future(), []

    async def django(_scope: Any, _receive: Any, send: Any) -> None:
        missed.set_result(None)
        response = await asyncio.wrap_future(fresh)
        cookies = [("Set-Cookie", cookie.OutputString()) for cookie in response.cookies.values()]
        await send(response_start(response.status_code, [*response.items(), *cookies], None))
        await send({"type": "http.response.body", "body": response.content})

    async def collect(message: Any) -> None:
        messages.append(message)

    cache = ResponseCache(CatchUp(django), variant_of=guest_pages.preferences_of, on_hit=guest_pages.count_view)
    responding = asyncio.run_coroutine_threadsafe(cache(_scope_of(environ), None, collect), loop)
    wait([missed, responding], return_when=FIRST_COMPLETED)
    if missed.done():
        fresh.set_result(ask_django(environ))
    responding.result()
    if fresh.done():
        return fresh.result()
    start, body = messages
    hit = HttpResponse(body["body"], status=start["status"], headers={name.decode(): value for name, value in start["headers"]})
    hit.wsgi_request = None  # The test client reads this.
    return hit


def _scope_of(environ: Environ) -> dict[str, Any]:
    headers = {name.removeprefix("HTTP_"): value for name, value in environ.items() if name.startswith("HTTP_")}
    return {
        "method": environ["REQUEST_METHOD"],
        "scheme": "http",
        "http_version": "1.1",
        "server": ("testserver", 80),
        "client": (environ["REMOTE_ADDR"], 0),
        "raw_path": environ["PATH_INFO"].encode("latin-1"),
        "query_string": environ["QUERY_STRING"].encode(),
        "headers": [(name.lower().replace("_", "-").encode(), value.encode()) for name, value in headers.items()],
    }
