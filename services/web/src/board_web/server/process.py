"""The web process: uvicorn, the static files, the stream of updates, and Django in threads.

ASGI, because responses that stay open (`board_web.live`) must not hold a thread each. The views themselves are plain functions.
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
from servicekit.rest import headers
from servicekit.rest.server import DRAIN_POLL_SECONDS
from servicekit.runtime.processes import bound

from board_web.live.feed import Feed
from board_web.live.pages import Pages
from board_web.live.presence import Presence
from board_web.live.stream import Streams
from board_web.pictures.receiving import Uploads
from board_web.request_threads import RequestThreads
from board_web.server.protocol import BoundedHeadProtocol
from board_web.site.current import current

log = logging.getLogger(__name__)
CONNECTIONS_MAX = 800
# Of these, pages that are open and receive updates; some follow the cluster as well.
VIEWERS_MAX, PAGE_VIEWERS_MAX = 300, 250
# These are rendered again and again, and leave the other threads to people who open one. Some wait for a broker that is silent.
PAGE_THREADS = 8
BACKLOG = 512
# A client that acknowledges nothing for so long is gone, and its place is free. Linux itself would wait a quarter of an hour.
GONE_MS = 60_000
STOP_TIMEOUT_SECONDS = 6
# Between two renewals of the header Date.
TICK_SECONDS = 1.0
# The manifest storage writes the hash of a file into its name.
HASHED_NAME = r"\.[0-9a-f]{12}\."


class _Server(uvicorn.Server):
    """Uvicorn, which follows the updates while it runs, and ends the streams before it waits for open responses."""

    def __init__(self, config: uvicorn.Config, *followers: Feed | Pages | Presence) -> None:
        super().__init__(config)
        self._followers = followers
        self._on_exit: Callable[[], object] = lambda: None

    async def main_loop(self) -> None:
        """Uvicorn's own wakes ten times a second to ask whether a signal has come."""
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
        self._following = [asyncio.create_task(one.run()) for one in self._followers]
        await super().startup(sockets)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        await self._drain()
        for task in self._following:
            task.cancel()
        for one in self._followers:
            one.end()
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
    """Serve the pages until SIGTERM or SIGINT; requests that have begun are finished.

    Raises CannotListen if the port cannot be bound.
    """
    with bound(host, port):
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        listener = socket.create_server((host, port), family=family, backlog=BACKLOG)
        # Connections have it from their listener.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, GONE_MS)

    def end(number: int, frame: FrameType | None) -> None:
        raise SystemExit(0)

    # uvicorn has handlers of its own while it runs, and hands the signal to these afterwards.
    signal.signal(signal.SIGTERM, end)
    signal.signal(signal.SIGINT, end)
    try:
        # DRF's are for its browsable API, which is off.
        call_command("collectstatic", interactive=False, verbosity=0, ignore_patterns=["rest_framework"])
        application = headers.bounded(get_wsgi_application())
        current.follow()
        pages = Pages(RequestThreads(application, PAGE_THREADS).render, PAGE_VIEWERS_MAX)
        feed = Feed(VIEWERS_MAX, pages.wake_up)
        config = uvicorn.Config(
            ServeStaticASGI(
                Streams(Uploads(RequestThreads(application)), feed, pages),
                root=settings.STATIC_ROOT,
                prefix=settings.STATIC_URL,
                immutable_file_test=HASHED_NAME,
            ),
            http=BoundedHeadProtocol,
            ws="none",
            lifespan="off",
            log_config=None,
            access_log=False,
            server_header=False,
            # From anybody else, X-Forwarded-For could name any address, and bring as many guesses at passwords.
            proxy_headers=bool(settings.PROXIES),
            forwarded_allow_ips=settings.PROXIES,
            limit_concurrency=CONNECTIONS_MAX,
            timeout_graceful_shutdown=STOP_TIMEOUT_SECONDS,
        )
        log.info("%s serves http://%s:%d", settings.SERVICE, host, listener.getsockname()[1])
        _Server(config, feed, Presence(feed), pages).run(sockets=[listener])
    finally:
        shutil.rmtree(settings.STATIC_ROOT, ignore_errors=True)
