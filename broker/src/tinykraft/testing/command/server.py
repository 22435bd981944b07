"""The HTTP server of `tinykraft test-cluster`: loopback only, with a bearer token, bounded requests and a thread for each."""

import hmac
import re
import secrets
import socket
import socketserver
import traceback
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from threading import active_count

from tinykraft.testing.command.routing import EXPECTED, STATUSES, HttpError, Routes, dispatch, explain, to_json
from tinykraft.testing.command.supervisor import say
from tinykraft.testing.settings import HOST

BODY_BYTES_MAX = 64 * 1024
CHUNK_LINE_BYTES_MAX = 256
DISCARDED_BYTES_MAX = 16 * 1024 * 1024
SOCKET_TIMEOUT_S = 30
THREADS_MAX = 512


class ControlServer(socketserver.ThreadingTCPServer):
    """Listens on a free port. It does not extend `HTTPServer`, whose lookup of the host's name can take seconds."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, routes: Routes) -> None:
        super().__init__((HOST, 0), _Handler)
        self.routes = routes
        self.token = secrets.token_hex(24)
        self.url = f"http://{self.server_address[0]!s}:{self.server_address[1]}"

    def verify_request(self, request: object, client_address: object) -> bool:
        return active_count() < THREADS_MAX  # Beyond this limit, new connections are closed unanswered.


class _Handler(BaseHTTPRequestHandler):
    server: ControlServer
    protocol_version = "HTTP/1.1"
    timeout = SOCKET_TIMEOUT_S
    disable_nagle_algorithm = True

    def handle(self) -> None:
        """Serve one request per connection. A kept-alive connection could time out just when the client sends its next one."""
        with suppress(OSError):
            self.handle_one_request()
            self.connection.shutdown(socket.SHUT_WR)
            # Closing a socket with an unread body would reset it, and the client would lose the error.
            for _ in range(DISCARDED_BYTES_MAX // BODY_BYTES_MAX):
                if not self.rfile.read(BODY_BYTES_MAX):
                    break

    def _serve(self) -> None:
        try:
            self._check_token()
            result = dispatch(self.server.routes, self.command, self.path, self._body())
        except HttpError as error:
            self.send_error(error.status, str(error))
        except EXPECTED as error:
            self.send_error(next(status for kind, status in STATUSES.items() if isinstance(error, kind)), explain(error))
        except Exception as error:  # noqa: BLE001 - the caller must get a response
            say(traceback.format_exc())
            self.send_error(HTTPStatus.INTERNAL_SERVER_ERROR, f"{error!r}; the command's standard error has the traceback")
        else:
            self._respond(HTTPStatus.OK, result)

    do_GET = do_POST = do_DELETE = do_PUT = do_PATCH = _serve

    def _check_token(self) -> None:
        scheme, _, token = self.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer" or not hmac.compare_digest(token.strip().encode(), self.server.token.encode()):
            raise HttpError(
                HTTPStatus.UNAUTHORIZED, "the token is missing or wrong; send 'Authorization: Bearer TOKEN' with the printed one"
            )

    def _body(self) -> bytes:
        if "Transfer-Encoding" not in self.headers:
            return self._read(self.headers.get("Content-Length", "0"), 10, BODY_BYTES_MAX)
        # Chunked encoding, the default of Node.js's `http.request`: each chunk has a line with its size in hex, and ends in CRLF.
        body = b""
        while chunk := self._read(self.rfile.readline(CHUNK_LINE_BYTES_MAX).decode("latin-1"), 16, BODY_BYTES_MAX - len(body)):
            body += chunk
            self.rfile.readline(CHUNK_LINE_BYTES_MAX)
        return body

    def _read(self, length: str, base: int, room: int) -> bytes:
        if not re.fullmatch("[0-9]+" if base == 10 else "[0-9a-fA-F]+", length.strip()):
            raise ValueError(f"{length!r} is not the length of a body or a chunk; send a valid Content-Length")
        if (size := int(length, base)) > room:
            raise HttpError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"the body is too large; send at most {BODY_BYTES_MAX} bytes")
        if len(data := self.rfile.read(size)) < size:
            raise ValueError(f"the body has ended after {len(data)} of {size} bytes; send all of it")
        return data

    def send_error(self, code: int, message: str | None = None, explain: str | None = None) -> None:
        self._respond(code, {"error": message or HTTPStatus(code).phrase})

    def _respond(self, status: int, result: object) -> None:
        body = f"{to_json(result)}\n".encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        if status == HTTPStatus.UNAUTHORIZED:
            self.send_header("WWW-Authenticate", "Bearer")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object, **__: object) -> None:
        """Log nothing: a test may never read the command's standard error, and a full pipe would block its calls."""
