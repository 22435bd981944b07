"""Runs the application of `board_web.asgi` under uvicorn, with our limits on connections and a graceful shutdown."""

import signal
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from email.utils import formatdate
from functools import lru_cache
from types import FrameType

import uvicorn
from django.conf import settings
from django.utils.module_loading import import_string
from servicekit.config import debug_mode
from servicekit.serving.draining import DrainingServer
from servicekit.serving.forking import serve_forked
from servicekit.serving.protocol import BoundedHeadProtocol
from servicekit.serving.server import WEB_IDLE_SECONDS, log_address
from servicekit.worker.processes import bound

from board_web.server.application import web

CONNECTIONS_MAX: int = 700 + settings.CHANGE_STREAMS_MAX  # More streams must not take the connections of other requests.
BACKLOG = 512
GONE_MS = 60_000  # A client that acknowledges nothing for this long is disconnected. Linux's default is a quarter of an hour.
STOP_TIMEOUT_SECONDS = 6


class _Protocol(BoundedHeadProtocol):
    """Refreshes the Date header for each request, so that an idle process need not wake every second."""

    def on_message_begin(self) -> None:
        super().on_message_begin()
        headers = self.server_state.default_headers
        headers[:] = [(b"date", _http_date(int(time.time()))), *(header for header in headers if header[0] != b"date")]


@lru_cache(maxsize=1)
def _http_date(seconds: int) -> bytes:
    return formatdate(seconds, usegmt=True).encode()


class _Server(DrainingServer):
    """Uvicorn that ends the streams of live updates first when it shuts down. It would otherwise wait for their clients."""

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await web.start()
        await super().startup(sockets)

    async def drain(self) -> None:
        await super().drain()
        web.end_streams()


def serve(host: str, port: int) -> None:
    """Serve until SIGTERM or SIGINT, and finish the requests in progress. Raises CannotListen if binding fails."""
    debug_mode.check_server(host)
    with _listen(host, port) as listener, _closing_at_exit():
        server = _load_server()
        log_address([listener])
        server.run(sockets=[listener])


def serve_in_processes(host: str, port: int, count: int) -> None:
    """Like `serve`, with this many processes. Also raises ChildFailed."""
    with _closing_at_exit():
        web.preload()
        serve_forked(_load_server, [_listen(host, port)], count, web.close)


def _listen(host: str, port: int) -> socket.socket:
    with bound(host, port):
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        listener = socket.create_server((host, port), family=family, backlog=BACKLOG)
        if hasattr(socket, "TCP_USER_TIMEOUT"):  # Only Linux has this option. Accepted connections inherit it.
            listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, GONE_MS)
    return listener


@contextmanager
def _closing_at_exit() -> Iterator[None]:
    """Close the application after the block, also if SIGTERM or SIGINT ends it."""

    def end(number: int, frame: FrameType | None) -> None:
        raise SystemExit(0)

    # uvicorn has handlers of its own while it runs, and hands the signal to these afterwards.
    if threading.current_thread() is threading.main_thread():  # `runserver` keeps that thread for its reloader.
        signal.signal(signal.SIGTERM, end)
        signal.signal(signal.SIGINT, end)
    try:
        yield
    finally:
        web.close()


def _load_server() -> _Server:
    web.prepare()
    config = uvicorn.Config(
        import_string(settings.ASGI_APPLICATION),
        http=_Protocol,
        ws="none",
        lifespan="off",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,  # One of the layers reads them.
        limit_concurrency=CONNECTIONS_MAX,
        timeout_graceful_shutdown=STOP_TIMEOUT_SECONDS,
    )
    return _Server(config, WEB_IDLE_SECONDS)
