"""The supervisor's HTTP API, through which the web pages start a drill (failure experiment) and read its report.

A request needs the token from a file that only the board's owner can read. It also needs a loopback Host header, because a page
of another site could reach this port by DNS rebinding. Under Docker Compose, the Host is the name of the container `drills`.
"""

import hmac
import json
import secrets
import signal
import socket
from collections.abc import Callable
from dataclasses import asdict
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from board_lessons.drills import DRILLS

from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.drills import boards, drill_lock
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.running.processes.child import Child
from board_cli.supervisor.http_server import Request, Response, Server

LOOPBACK = frozenset({"127.0.0.1", "localhost", "::1"})
TOKEN_BYTES = 32
REPLICAS = (1, BROKERS)  # The replication factors with which a drill can run.
BY_CHARACTERS_MAX = 150  # The field `by` names the account that starts the drill.


class BadField(Exception):
    """A field of a request has a value that is not allowed; the message says which one and what is."""


class Control:
    """Serves the layout's control port. The constructor raises CliError if the port is taken."""

    def __init__(self, layout: Layout, more_routes: Callable[[Request], Response | None] = lambda _: None) -> None:
        self._layout = layout
        self._more_routes = more_routes
        self._drill: Child | None = None
        try:
            self._server = Server(layout.control_host, layout.port_numbers.control_port, self.respond)
        except OSError as error:
            raise CliError(f"the control port {layout.port_numbers.control_port} is not available: {error.strerror}") from error
        self._token = _new_token(layout.paths.control_token_file)

    def interrupt_by(self, wakeup: socket.socket) -> None:
        """Make `serve` return early when bytes arrive on this socket."""
        self._server.interrupt_by(wakeup)

    def serve(self, seconds: float) -> None:
        """Serve requests for this long, and reap a drill that has ended."""
        self._server.serve(seconds)
        if self._drill is not None and self._drill.end_of() is not None:
            self._drill = None

    def close(self) -> None:
        """End the drill that runs on this machine or in this container, and close the control port."""
        self._server.close()
        if not isinstance(self._layout, DrillLayout):  # The lock's process id may be that of another container.
            drill_lock.end(self._layout)
        if self._drill is not None:
            self._drill.signal(signal.SIGTERM)
            self._drill.ends_within(drill_lock.END_SECONDS)
        self._layout.paths.control_token_file.unlink(missing_ok=True)

    def respond(self, request: Request) -> Response:
        hosts = LOOPBACK | {self._layout.control_host}
        if _host_name(request.headers.get("Host", "")) not in hosts:
            return Response(HTTPStatus.FORBIDDEN, {"title": f"Host is not allowed: {', '.join(sorted(hosts))} are"})
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme != "Bearer" or not hmac.compare_digest(token.encode(), self._token.encode()):
            return Response(HTTPStatus.UNAUTHORIZED, {"title": "Authorization: the Bearer token of the control port is needed"})
        return self._more_routes(request) or self._respond_about_drills(request)

    def _respond_about_drills(self, request: Request) -> Response:
        if request.path != "/run":
            return Response(HTTPStatus.NOT_FOUND, {"title": "there is no such route; drills are at /run"})
        if request.method == "GET":
            return Response(HTTPStatus.OK, {"run": self._latest(), "offered": boards.offered(self._layout)})
        if request.method == "POST":
            return self._post(request.body)
        return Response(HTTPStatus.METHOD_NOT_ALLOWED, {"title": "/run takes GET and POST"})

    def _latest(self) -> dict[str, Any] | None:
        run = drill_lock.latest(self._layout)
        return asdict(run) if run is not None else None

    def _post(self, body: bytes) -> Response:
        try:
            self._start(*_parse_start(self._layout, body))
        except BadField as error:
            return Response(HTTPStatus.BAD_REQUEST, {"title": str(error)})
        except drill_lock.Busy as busy:
            return Response(HTTPStatus.CONFLICT, {"title": str(busy), "run": busy.run and asdict(busy.run)})
        except CliError as error:
            return Response(HTTPStatus.SERVICE_UNAVAILABLE, {"title": str(error)})
        return Response(HTTPStatus.CREATED, self._latest() or {})

    def _start(self, name: str, replicas: int, by: str) -> None:
        """Start a drill as a child that inherits the drill lock. Raises Busy if another one runs, or CliError on failure."""
        taken = drill_lock.take(self._layout, name, by=by, replicas=replicas)
        drill = Child(self._layout.drill(name, replicas, taken.lock.descriptor), self._layout.paths.log_directory / "drill.log")
        try:
            drill.start()
        except OSError as error:
            taken.report.fail(str(error))
            taken.lock.release()
            raise CliError(f"the drill cannot be started: {error}") from error
        assert drill.process is not None
        taken.lock.hand_over(drill.process.pid)
        self._drill = drill


def _parse_start(layout: Layout, body: bytes) -> tuple[str, int, str]:
    """Return the name, replicas and account of a POST to /run. Raises BadField if the body is invalid."""
    try:
        fields: dict[str, Any] = {"replicas": BROKERS, **json.loads(body)}
    except (ValueError, TypeError):
        raise BadField("the body is no JSON object") from None
    name, replicas, by = fields.get("name"), fields["replicas"], fields.get("by")
    if not isinstance(name, str) or name not in DRILLS:
        raise BadField(f"name: {name!r} is no drill; there are {', '.join(DRILLS)}")
    if type(replicas) is not int or replicas not in REPLICAS:
        raise BadField(f"replicas: {replicas!r} is not allowed; {' and '.join(map(str, REPLICAS))} are")
    if not isinstance(by, str) or not 0 < len(by) <= BY_CHARACTERS_MAX:
        raise BadField(f"by: the name of an account is needed, with at most {BY_CHARACTERS_MAX} characters")
    if unknown := fields.keys() - {"name", "replicas", "by"}:
        raise BadField(f"{min(unknown)}: there is no such field; there are name, replicas and by")
    try:
        boards.check(layout, name, replicas)
    except CliError as error:
        raise BadField(f"name: {error}") from None
    return name, replicas, by


def _host_name(header: str) -> str | None:
    try:
        return urlsplit(f"//{header}").hostname
    except ValueError:
        return None


def _new_token(path: Path) -> str:
    """Generate the token for this start, and store it in a file that only its owner can read."""
    token = secrets.token_urlsafe(TOKEN_BYTES)
    write_atomically(path, token, mode=0o600)
    return token
