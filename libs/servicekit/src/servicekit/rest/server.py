"""Serves a service's Django application with waitress, adding load shedding and a graceful shutdown."""

import gc
import json
import logging
import signal
import time
from collections.abc import Iterable
from types import FrameType
from typing import Any

from django.conf import settings
from django.utils.module_loading import import_string
from waitress import wasyncore
from waitress.channel import HTTPChannel
from waitress.server import BaseWSGIServer, create_server
from waitress.task import ErrorTask, WSGITask

from servicekit.rest import headers, problems, startup
from servicekit.rest.cors import CorsMiddleware
from servicekit.rest.wsgi import get_wsgi_application, prepared
from servicekit.runtime import debug_mode
from servicekit.runtime.processes import STOP_TIMEOUT_SECONDS, bound
from servicekit.runtime.project import service_name
from servicekit.telemetry.middleware import count_request

log = logging.getLogger("servicekit.processes")
WEB_THREADS = 8
WEB_CONNECTIONS_MAX = 500
WEB_BACKLOG = 512
WEB_IDLE_SECONDS = 10  # How often an idle server wakes up to close connections that have timed out.
# Waitress's body size limit is this multiple of Django's, so that Django rejects most oversized bodies, in our error format.
WEB_BODY_BOUNDS = 16
# A request that has waited this long for a thread gets 503, so that an overloaded server serves clients that have not given up.
QUEUE_SECONDS = 5.0
# Older connections are closed: load is balanced by connection, so a new replica gets requests only when clients reconnect.
KEEP_ALIVE_SECONDS = 60.0
DRAIN_POLL_SECONDS = 0.05
# A serializer and the rows that it has rendered form a reference cycle. With the high threshold of the start (`command_line`),
# the rows of many requests would wait for the garbage collector together, and Python would keep that memory.
GC_THRESHOLD = 700  # The default of Python 3.11.


class _Task(WSGITask):  # type: ignore[misc] # waitress has no type annotations
    """Handles one request in a worker thread, or rejects it with 503 if it has waited too long."""

    channel: Any
    request: Any

    def execute(self) -> None:
        if time.time() - self.channel.last_activity < QUEUE_SECONDS or self.request.path == "/livez":
            super().execute()
            return
        count_request(self.request.command, 503)
        log.warning("answered 503: no thread was free for %g s", QUEUE_SECONDS)
        body = json.dumps(problems.as_json(503, "unavailable", problems.OVERLOADED)).encode()
        self.status, self.content_length = "503 Service Unavailable", len(body)
        self.response_headers = [("Content-Type", problems.CONTENT_TYPE), ("Retry-After", str(problems.RETRY_AFTER_SECONDS))]
        origin = self.request.headers.get("ORIGIN")
        self.response_headers += CorsMiddleware.headers_for(self.request.command, self.request.path, origin)
        self.complete = True
        self.write(b"" if self.request.command == "HEAD" else body)

    def build_response_header(self) -> bytes:
        if not self.channel.server.accepting or time.time() - self.channel.creation_time > KEEP_ALIVE_SECONDS:
            # Waitress then answers with the same header, and closes the connection after the response.
            self.request.headers["CONNECTION"] = "close"
        header: bytes = super().build_response_header()
        if self.request.command == "HEAD":
            self.chunked_response = False  # The empty chunk that ends a body of unknown length is a part of that body.
        return header


class _ErrorTask(ErrorTask):  # type: ignore[misc] # waitress has no type annotations
    """Sends one of waitress's own errors, such as for an oversized request. For HEAD it leaves out the body."""

    channel: Any

    def write(self, data: bytes) -> None:
        # After an exception, `self.request` is a new and empty one. A request whose head is malformed has no method.
        method = getattr(self.channel.requests[0], "command", None)
        super().write(b"" if method == "HEAD" else data)


class _Channel(HTTPChannel):  # type: ignore[misc] # waitress has no type annotations
    task_class = _Task
    error_task_class = _ErrorTask


def _without_body_for_head(application: headers.Application) -> headers.Application:
    """Wrap a WSGI application so that HEAD gets the headers of GET and no body (RFC 9110, 9.3.2).

    Django and waitress each leave that to the other. A client would read the body as the start of its next response.
    """

    def respond(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        is_head = environ["REQUEST_METHOD"] == "HEAD"
        body = application(environ, start_response)
        if not is_head:
            return body
        if hasattr(body, "close"):
            body.close()  # Closing lets Django release the request's resources, such as its database connection.
        return []

    return respond


def serve_web(host: str, port: int) -> None:
    """Serve the Django application until SIGTERM or SIGINT; requests that have begun are finished."""
    debug_mode.check_server(host)
    # A service may have no `wsgi.py`, or one with Django's plain application.
    application = prepared(import_string(settings.WSGI_APPLICATION)) if settings.WSGI_APPLICATION else get_wsgi_application()
    startup.start()  # Loads the revoked tokens, and calls the SERVER_HOOKS.
    sockets: dict[int, Any] = {}
    with bound(host, port):
        create_server(
            _without_body_for_head(application),
            map=sockets,
            host=host,
            port=port,
            threads=WEB_THREADS,
            connection_limit=WEB_CONNECTIONS_MAX,
            backlog=WEB_BACKLOG,
            max_request_body_size=WEB_BODY_BOUNDS * settings.DATA_UPLOAD_MAX_MEMORY_SIZE,
            ident=None,
        )
    # A host name may have several addresses.
    listeners: list[Any] = [dispatcher for dispatcher in sockets.values() if isinstance(dispatcher, BaseWSGIServer)]
    for listener in listeners:
        listener.channel_class = _Channel
    is_stopping = False

    def end(number: int, frame: FrameType | None) -> None:
        nonlocal is_stopping
        is_stopping = True
        listeners[0].pull_trigger()  # wakes the loop below

    signal.signal(signal.SIGTERM, end)
    signal.signal(signal.SIGINT, end)
    gc.set_threshold(GC_THRESHOLD)
    log.info("%s serves http://%s:%d", service_name(), host, port)
    while not is_stopping:
        wasyncore.loop(WEB_IDLE_SECONDS, map=sockets, count=1)
    _drain(listeners, sockets)


def _drain(listeners: list[Any], sockets: dict[int, Any]) -> None:
    """Stop listening, serve the open connections for DRAIN_SECONDS at most, and finish the requests that have begun."""
    for listener in listeners:
        # First accept the connections in the kernel's backlog, which closing the listener would reset.
        for _ in range(WEB_CONNECTIONS_MAX - len(sockets)):
            listener.handle_accept()
        # The listener's own `close` also closes the pipe by which the threads wake this loop.
        wasyncore.dispatcher.close(listener)
    idle_deadline = time.monotonic() + getattr(settings, "DRAIN_SECONDS", 0)
    while time.monotonic() < idle_deadline + STOP_TIMEOUT_SECONDS:
        wasyncore.loop(DRAIN_POLL_SECONDS, map=sockets, count=1)
        channels = [channel for channel in sockets.values() if isinstance(channel, HTTPChannel)]
        is_busy = any(channel.request or channel.requests or channel.total_outbufs_len for channel in channels)
        if not channels or (not is_busy and time.monotonic() >= idle_deadline):
            return
    log.warning("requests that did not finish within %g s were abandoned", STOP_TIMEOUT_SECONDS)
