"""Health checks: /livez shows that the process is running, and /readyz that it can do its work, or else what is missing.

Web processes serve both through Django; workers, which have no web server, through a small one of their own.
"""

import json
import logging
import os
import selectors
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

from django.conf import settings
from django.db import Error, connection, connections
from django.http import HttpRequest, JsonResponse
from redis import RedisError

from servicekit.runtime.valkey import client_for

log = logging.getLogger(__name__)
CHECK_TIMEOUT_SECONDS = 1.0
CLIENT_TIMEOUT_SECONDS = 30.0  # A silent client would otherwise keep its thread for ever.
Problems = dict[str, str]  # Problems by component; empty when healthy.


def livez(request: HttpRequest) -> JsonResponse:
    return JsonResponse({"status": "ok"})


def readyz(request: HttpRequest) -> JsonResponse:
    # A service is ready if its primary store responds: its database, or Valkey if it has no database.
    problems = check_database() | ({} if has_database() else check_valkey())
    return JsonResponse(_report(problems), status=503 if problems else 200)


def has_database() -> bool:
    return connection.vendor != "unknown"  # the vendor of Django's dummy backend


def check_database() -> Problems:
    if not has_database():
        return {}
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
    except Error as error:
        return {"database": str(error)}
    return {}


def check_valkey() -> Problems:
    client = client_for(settings.VALKEY_URL, CHECK_TIMEOUT_SECONDS)
    try:
        client.ping()
    except RedisError as error:
        return {"valkey": str(error)}
    finally:
        client.close()
    return {}


def _report(problems: Problems) -> dict[str, object]:
    return {"status": "unavailable" if problems else "ok", "problems": problems}


class _Server(ThreadingTCPServer):
    """It does not extend `HTTPServer`, whose reverse lookup of its address can take 35 s on macOS."""

    allow_reuse_address = os.name != "nt"  # On Windows it would share a port that is in use.


class HealthServer:
    """A worker's /livez and /readyz, in a thread of its own. `warnings` are shown, but leave the worker ready."""

    def __init__(self, host: str, port: int, check: Callable[[], Problems], warnings: Callable[[], Problems] = dict) -> None:
        handler = _handler(check, warnings)
        self._server = _Server((host, port), handler)
        self._server.daemon_threads = True
        self._server.timeout = 0  # `handle_request` must not wait for a client that has already left
        self._stopping, self._stopped = socket.socketpair()  # closing the first makes the second readable, and ends `_serve`
        self._thread = threading.Thread(target=self._serve, name="health", daemon=True)

    @property
    def port(self) -> int:
        return self._server.server_address[1]

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._stopping.close()
        self._thread.join()
        self._stopped.close()
        self._server.server_close()

    def _serve(self) -> None:
        """Serve until `stop` is called. Unlike `serve_forever`, this does not wake up twice a second to poll for that."""
        with selectors.DefaultSelector() as selector:
            selector.register(self._server, selectors.EVENT_READ)
            selector.register(self._stopped, selectors.EVENT_READ)
            while all(key.fileobj is self._server for key, _ in selector.select()):
                self._server.handle_request()


def _checked(check: Callable[[], Problems]) -> Problems:
    try:
        return check()
    except Exception as error:
        log.exception("the health check failed")
        return {"health": repr(error)}
    finally:
        # Each request runs in a new thread, whose database connections would otherwise leak.
        connections.close_all()


def _handler(check: Callable[[], Problems], warnings: Callable[[], Problems]) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        timeout = CLIENT_TIMEOUT_SECONDS

        def handle(self) -> None:
            with suppress(ConnectionError):  # A probe may hang up at any moment, even before its request is read.
                super().handle()

        def do_GET(self) -> None:
            if self.path == "/livez":
                self._answer(200, {"status": "ok"})
            elif self.path == "/readyz":
                problems, warned = _checked(check), warnings()
                self._answer(503 if problems else 200, _report(problems) | ({"warnings": warned} if warned else {}))
            else:
                self._answer(404, {"status": "only /livez and /readyz are served"})

        def _answer(self, status: int, body: dict[str, object]) -> None:
            data = json.dumps(body).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        def log_message(self, format: str, *args: object) -> None:
            log.debug(format, *args)

    return Handler
