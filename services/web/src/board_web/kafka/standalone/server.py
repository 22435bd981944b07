"""Serves the console's pages and their live updates under uvicorn, with the sampler in the same event loop."""

import asyncio
import gc
import socket
import sys

import uvicorn
from django.conf import settings
from django.core.handlers.wsgi import WSGIHandler
from servicekit.rest import headers
from servicekit.serving.asgi import Receive, Scope, Send
from servicekit.serving.protocol import BoundedHeadProtocol

from board_web.base.request_threads import RequestThreads
from board_web.kafka.standalone.sampler import LocalSampler
from board_web.shared.live.feed import Feed
from board_web.shared.live.pages import Pages
from board_web.shared.live.stream import PAGE_PATH, Streams

THREADS, VIEWERS_MAX, CONNECTIONS_MAX = 4, 50, 200
STOP_TIMEOUT_SECONDS = 2


class _Server(uvicorn.Server):
    def __init__(self, config: uvicorn.Config, pages: Pages, url: str) -> None:
        super().__init__(config)
        self._pages = pages
        self._url = url
        self._tasks: list[asyncio.Task[None]] = []

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        sampler = LocalSampler()
        self._tasks = [asyncio.create_task(self._pages.run()), asyncio.create_task(sampler.follow(self._pages.wake_up))]
        await sampler.has_sampled.wait()
        await super().startup(sockets)
        sys.stdout.write(f"The console for {settings.KAFKA_BOOTSTRAP_SERVERS} is at {self._url} (read-only; Ctrl-C ends it)\n")
        sys.stdout.flush()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        for task in self._tasks:
            task.cancel()
        self._pages.end()  # Uvicorn would wait for the open streams.
        await super().shutdown(sockets)


def serve(listener: socket.socket) -> None:
    """Serve until SIGTERM or SIGINT."""
    handler = headers.bounded(WSGIHandler())
    views = RequestThreads(handler, THREADS)
    pages = Pages(RequestThreads(handler, THREADS).render, VIEWERS_MAX)
    streams = Streams(views, Feed(0), pages)

    async def application(scope: Scope, receive: Receive, send: Send) -> None:
        layer = streams if scope["path"] == PAGE_PATH else views  # The other streams are about a board's posts.
        await layer(scope, receive, send)

    config = uvicorn.Config(
        application,
        http=BoundedHeadProtocol,
        ws="none",
        lifespan="off",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,
        limit_concurrency=CONNECTIONS_MAX,
        timeout_graceful_shutdown=STOP_TIMEOUT_SECONDS,
    )
    gc.freeze()  # Snapshots cause many garbage collections, which need not visit the imported modules.
    host, port = listener.getsockname()
    _Server(config, pages, f"http://{host}:{port}/console").run(sockets=[listener])
