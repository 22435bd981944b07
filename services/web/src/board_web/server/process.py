"""Runs the application of `board_web.asgi` under uvicorn, with our limits on connections and a graceful shutdown."""

import asyncio
import logging
import signal
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from types import FrameType

import uvicorn
from django.conf import settings
from django.utils.module_loading import import_string
from servicekit.rest.server import DRAIN_POLL_SECONDS
from servicekit.runtime import debug_mode
from servicekit.runtime.processes import bound

from board_web.server.application import web
from board_web.server.protocol import BoundedHeadProtocol

log = logging.getLogger(__name__)
CONNECTIONS_MAX = 800
BACKLOG = 512
GONE_MS = 60_000  # A client that acknowledges nothing for this long is disconnected. Linux's default is a quarter of an hour.
STOP_TIMEOUT_SECONDS = 6
TICK_SECONDS = 1.0  # How often the Date header is refreshed.


class _Server(uvicorn.Server):
    """Uvicorn that ends the streams of live updates first when it shuts down. It would otherwise wait for their clients."""

    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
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
        await web.start()
        await super().startup(sockets)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        await self._drain()
        web.end_streams()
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
    if threading.current_thread() is threading.main_thread():  # `runserver` keeps that thread for its reloader.
        signal.signal(signal.SIGTERM, end)
        signal.signal(signal.SIGINT, end)
    try:
        web.prepare()
        config = uvicorn.Config(
            import_string(settings.ASGI_APPLICATION),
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
        _Server(config).run(sockets=[listener])
    finally:
        web.close()
