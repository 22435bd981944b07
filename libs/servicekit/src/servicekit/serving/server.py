"""Serves a service's Django application with uvicorn, with bounds, load shedding and a graceful shutdown (ADR 0180)."""

import asyncio
import gc
import logging
import os
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import uvicorn
from django.conf import settings
from django.utils.module_loading import import_string

from servicekit.config import debug_mode
from servicekit.config.project import service_name
from servicekit.rest import headers
from servicekit.rest.wsgi import get_wsgi_application, prepared
from servicekit.serving import startup
from servicekit.serving.bridge import CLIENT_SECONDS, WsgiBridge
from servicekit.serving.draining import DrainingServer
from servicekit.serving.protocol import BoundedHeadProtocol
from servicekit.worker.processes import STOP_TIMEOUT_SECONDS, bound

log = logging.getLogger(__name__)
WEB_THREADS = 8
WEB_CONNECTIONS_MAX = 500
WEB_BACKLOG = 512
WEB_IDLE_SECONDS = 10  # How often an idle server wakes up.
# The server's body size limit is this multiple of Django's, so that Django rejects most oversized bodies after they have arrived.
WEB_BODY_BOUNDS = 16
# A request that has waited this long for a thread gets 503, so that an overloaded server serves clients that have not given up.
QUEUE_SECONDS = 5.0
# Older connections are closed: load is balanced by connection, so a new replica gets requests only when clients reconnect.
KEEP_ALIVE_SECONDS = 60.0
# A serializer and the rows that it has rendered form a reference cycle. With the high threshold of the start (`command_line`),
# the rows of many requests would wait for the garbage collector together, and Python would keep that memory.
GC_THRESHOLD = 700  # The default of Python 3.11.


class _Protocol(BoundedHeadProtocol):
    """After KEEP_ALIVE_SECONDS, the connection's next response asks the client to close it."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._expires_at = time.monotonic() + KEEP_ALIVE_SECONDS

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        # At its limit, uvicorn would also refuse the requests on earlier connections, such as the gateway's.
        if len(self.connections) <= WEB_CONNECTIONS_MAX:
            self.limit_concurrency = None

    def on_headers_complete(self) -> None:
        super().on_headers_complete()
        if time.monotonic() > self._expires_at and not self.parser.should_upgrade():
            self.cycle.keep_alive = False


class _Server(DrainingServer):
    async def drain(self) -> None:
        await super().drain()
        asyncio.get_running_loop().call_later(STOP_TIMEOUT_SECONDS, self._abort_connections)

    def _abort_connections(self) -> None:
        """A client repeats an idempotent request whose connection breaks, but not one that gets uvicorn's 500."""
        for connection in list(self.server_state.connections):
            connection.transport.abort()


def serve_web(host: str, port: int) -> None:
    """Serve the Django application in this process until SIGTERM or SIGINT; requests that have begun are finished."""
    debug_mode.check_server(host)
    server = load_server()
    with bound_sockets(host, port) as sockets:
        server.handle_stop_signals()
        log_address(sockets)
        server.run(sockets)


def load_server() -> DrainingServer:
    """Import the service's WSGI application, load the revoked tokens, and call the SERVER_HOOKS."""
    # A service may have no `wsgi.py`, or one with Django's plain application.
    application = prepared(import_string(settings.WSGI_APPLICATION)) if settings.WSGI_APPLICATION else get_wsgi_application()
    startup.start()
    gc.set_threshold(GC_THRESHOLD)
    return _Server(_config(application), WEB_IDLE_SECONDS)


@contextmanager
def bound_sockets(host: str, port: int) -> Iterator[list[socket.socket]]:
    """Yield a socket for each address of the host. They refuse connections until a server runs. Raises CannotListen."""
    with ExitStack() as stack:
        sockets = []
        with bound(host, port):
            name = None if host == "*" else host.strip("[]")
            addresses = socket.getaddrinfo(name, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
            for family, kind, protocol, _, address in dict.fromkeys(addresses):
                listener = stack.enter_context(socket.socket(family, kind, protocol))
                if os.name != "nt":  # On Windows it would share a port that is in use.
                    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                if family == socket.AF_INET6:
                    listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
                if hasattr(socket, "TCP_USER_TIMEOUT"):  # Linux then disconnects a client that does not read its response.
                    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(CLIENT_SECONDS * 1000))
                listener.bind(address)
                sockets.append(listener)
        yield sockets


def log_address(sockets: list[socket.socket]) -> None:
    log.info("%s serves http://%s:%d", service_name(), *sockets[0].getsockname()[:2])


def _config(application: headers.Application) -> uvicorn.Config:
    body_bytes_max = WEB_BODY_BOUNDS * settings.DATA_UPLOAD_MAX_MEMORY_SIZE
    return uvicorn.Config(
        WsgiBridge(application, threads=WEB_THREADS, queue_seconds=QUEUE_SECONDS, body_bytes_max=body_bytes_max),
        http=_Protocol,
        ws="none",
        lifespan="off",
        workers=1,  # Otherwise uvicorn reads WEB_CONCURRENCY.
        log_config=None,
        log_level=logging.WARNING,
        access_log=False,
        server_header=False,
        date_header=False,  # The bridge sets it, so that an idle server need not wake every second.
        proxy_headers=False,
        backlog=WEB_BACKLOG,
        limit_concurrency=WEB_CONNECTIONS_MAX,
        timeout_keep_alive=int(CLIENT_SECONDS),
        timeout_graceful_shutdown=int(STOP_TIMEOUT_SECONDS),
    )
