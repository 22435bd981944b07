"""Assembles and runs the web server: uvicorn, static files, live updates, the API gateway, uploads, and Django in threads.

It is ASGI because open event streams (`board_web.live`) must not hold a thread each. The views themselves are synchronous.
"""

import asyncio
import logging
import shutil
import signal
import socket
import time
from collections.abc import Callable
from contextlib import suppress
from types import FrameType

import uvicorn
from django.conf import settings
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from servestatic import ServeStaticASGI
from servicekit.rest import headers, startup
from servicekit.rest.server import DRAIN_POLL_SECONDS
from servicekit.runtime import debug_mode
from servicekit.runtime.processes import bound

from board_web.gateway.forwarding import Gateway
from board_web.live.feed import Feed
from board_web.live.pages import Pages
from board_web.live.presence import Presence
from board_web.live.stream import Streams
from board_web.pictures.receiving import Uploads
from board_web.request_threads import RequestThreads
from board_web.server.cors import CrossOrigin
from board_web.server.debug_guard import RefuseProxies
from board_web.server.protocol import BoundedHeadProtocol

log = logging.getLogger(__name__)
CONNECTIONS_MAX = 800
# Of those connections, this many may be streams of post updates, and this many streams of the Kafka console's live pages.
VIEWERS_MAX, PAGE_VIEWERS_MAX = 300, 250
# Live console pages are rendered in their own threads, so that waiting for a hung broker does not delay visitors.
PAGE_THREADS = 8
BACKLOG = 512
GONE_MS = 60_000  # A client that acknowledges nothing for this long is disconnected. Linux's default is a quarter of an hour.
STOP_TIMEOUT_SECONDS = 6
TICK_SECONDS = 1.0  # How often the Date header is refreshed.
HASHED_NAME = r"\.[0-9a-f]{12}\."  # Matches static files with a content hash in their name, which browsers may cache forever.


class _Server(uvicorn.Server):
    """Uvicorn that also runs the `followers`, the tasks behind live updates. On shutdown it ends their streams first."""

    def __init__(self, config: uvicorn.Config, *followers: Feed | Pages | Presence) -> None:
        super().__init__(config)
        self._followers = followers
        self._on_exit: Callable[[], object] = lambda: None

    async def main_loop(self) -> None:
        """Sleep until a stop signal sets an asyncio event. Uvicorn's own loop polls for the signal ten times a second."""
        signalled, loop = asyncio.Event(), asyncio.get_running_loop()
        self._on_exit = lambda: loop.call_soon_threadsafe(signalled.set)
        while not await self.on_tick(0):
            with suppress(TimeoutError):
                async with asyncio.timeout(TICK_SECONDS):
                    await signalled.wait()

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        super().handle_exit(sig, frame)
        self._on_exit()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        self._following = [asyncio.create_task(follower.run()) for follower in self._followers]
        await super().startup(sockets)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        await self._drain()
        for task in self._following:
            task.cancel()
        for follower in self._followers:
            follower.end()
        await super().shutdown(sockets)

    async def _drain(self) -> None:
        """Serve the open connections for DRAIN_SECONDS at most. Uvicorn would close idle ones while a request is on its way."""
        for server in self.servers:
            server.close()
        self.server_state.default_headers.append((b"connection", b"close"))
        deadline = time.monotonic() + settings.DRAIN_SECONDS
        while self.server_state.connections and time.monotonic() < deadline:  # noqa: ASYNC110 - uvicorn has no event for this
            await asyncio.sleep(DRAIN_POLL_SECONDS)


def serve(host: str, port: int) -> None:
    """Serve until SIGTERM or SIGINT, and finish the requests in progress. Raises CannotListen if binding fails."""
    debug_mode.check_server(host)
    with bound(host, port):
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        listener = socket.create_server((host, port), family=family, backlog=BACKLOG)
        if hasattr(socket, "TCP_USER_TIMEOUT"):  # Only Linux has this option. Accepted connections inherit it.
            listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, GONE_MS)

    def end(number: int, frame: FrameType | None) -> None:
        raise SystemExit(0)

    # uvicorn has handlers of its own while it runs, and hands the signal to these afterwards.
    signal.signal(signal.SIGTERM, end)
    signal.signal(signal.SIGINT, end)
    try:
        if not settings.DEBUG:  # In debug mode, `pages.source_files` serves them.
            # DRF's static files are for its browsable API, which is turned off.
            call_command("collectstatic", interactive=False, verbosity=0, ignore_patterns=["rest_framework"])
        application = headers.bounded(get_wsgi_application())  # Rejects overlong headers.
        startup.start()  # Loads the revoked tokens, and calls the SERVER_HOOKS.
        pages = Pages(RequestThreads(application, PAGE_THREADS).render, PAGE_VIEWERS_MAX)  # Re-renders open console pages.
        feed = Feed(VIEWERS_MAX, pages.wake_up)  # Broadcasts post updates from Valkey to the open pages.
        # Each layer passes on what is not its own.
        layers = CrossOrigin(Streams(Gateway(Uploads(RequestThreads(application))), feed, pages))
        config = uvicorn.Config(
            ServeStaticASGI(
                RefuseProxies(layers) if settings.DEBUG else layers,
                root=None if settings.DEBUG else settings.STATIC_ROOT,
                prefix=settings.STATIC_URL,
                immutable_file_test=HASHED_NAME,
            ),
            http=BoundedHeadProtocol,
            ws="none",
            lifespan="off",
            log_config=None,
            access_log=False,
            server_header=False,
            # Only trusted proxies may set X-Forwarded-For, or a client could forge addresses to evade the log-in limits.
            proxy_headers=bool(settings.PROXIES),
            forwarded_allow_ips=settings.PROXIES,
            limit_concurrency=CONNECTIONS_MAX,
            timeout_graceful_shutdown=STOP_TIMEOUT_SECONDS,
        )
        log.info("%s serves http://%s:%d", settings.SERVICE, host, listener.getsockname()[1])
        _Server(config, feed, Presence(feed), pages).run(sockets=[listener])  # `Presence` tells the worker that pages are open.
    finally:
        shutil.rmtree(settings.STATIC_ROOT, ignore_errors=True)
