"""For the ASGI applications in front of Django: type aliases, the start of a response, a plain error and the WSGI environment."""

import io
import sys
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Any
from urllib.parse import unquote_to_bytes

from servicekit.rest.caching import DEFAULT_CACHE_CONTROL

Scope = dict[str, Any]
Message = Mapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]
WITHOUT_BODY = (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED)
CACHE_CONTROL_HEADER = (b"cache-control", DEFAULT_CACHE_CONTROL.encode())
WSGI_VARIABLES = {"wsgi.version": (1, 0), "wsgi.multithread": True, "wsgi.multiprocess": True, "wsgi.run_once": False}


def response_start(status: int, headers: list[tuple[str, str]], body_bytes: int | None) -> Message:
    """Return the message that starts a response, with the right Content-Length. `body_bytes` is None if it is not known.

    A 204 must not have a length (RFC 9110, 8.6), and in a 304 uvicorn would take it for that of a body that is still to come.
    """
    # Django puts a space before each cookie, for which h11 would refuse the response.
    encoded = [(name.lower().encode("latin-1"), value.strip(" \t").encode("latin-1")) for name, value in headers]
    names = {name for name, _ in encoded}
    if b"cache-control" not in names:  # Refusals and forwarded responses have not passed this process's middleware.
        encoded.append(CACHE_CONTROL_HEADER)
    if status in WITHOUT_BODY:
        encoded = [(name, value) for name, value in encoded if name != b"content-length"]
    elif body_bytes is not None and b"content-length" not in names:
        encoded.append((b"content-length", b"%d" % body_bytes))
    return {"type": "http.response.start", "status": status, "headers": encoded}


async def refuse(send: Send, status: int, text: str, content_type: str = "text/plain; charset=utf-8") -> None:
    """Send an error response and close the connection, without involving Django and its translations."""
    body = f"{text}\n".encode()
    await send(response_start(status, [("connection", "close"), ("content-type", content_type)], len(body)))
    await send({"type": "http.response.body", "body": body})


def declared_bytes(scope: Scope) -> int:
    """Return the request's Content-Length, which the HTTP parser has validated, or 0 if it has none."""
    digits = dict(scope["headers"]).get(b"content-length", b"")
    return int(digits.strip().lstrip(b"0") or 0)  # `int` would refuse thousands of leading zeros.


def environ_of(scope: Scope, body: bytes) -> dict[str, Any]:
    """Build the WSGI environment (PEP 3333) of an ASGI request. Its strings are bytes decoded as Latin-1."""
    (host, port), client = scope["server"], scope["client"]
    environ = {
        **WSGI_VARIABLES,
        "REQUEST_METHOD": scope["method"],
        "SCRIPT_NAME": "",
        "PATH_INFO": unquote_to_bytes(scope["raw_path"]).decode("latin-1"),
        "QUERY_STRING": scope["query_string"].decode("latin-1"),
        "SERVER_NAME": host,
        "SERVER_PORT": str(port),
        "SERVER_PROTOCOL": f"HTTP/{scope['http_version']}",
        "REMOTE_ADDR": client[0] if client else "",
        "wsgi.url_scheme": scope["scheme"],
        "wsgi.input": io.BytesIO(body),
        "wsgi.errors": sys.stderr,
    }
    for raw_name, raw_value in scope["headers"]:
        name, value = raw_name.decode("latin-1"), raw_value.rstrip(b" \t").decode("latin-1")
        # A header with an underscore could be used to spoof one with a hyphen.
        if "_" in name:
            continue
        key = name.upper().replace("-", "_")
        key = key if key in ("CONTENT_TYPE", "CONTENT_LENGTH") else f"HTTP_{key}"
        separator = "; " if key == "HTTP_COOKIE" else ","
        environ[key] = f"{environ[key]}{separator}{value}" if key in environ else value
    return environ | {"CONTENT_LENGTH": str(len(body))}  # A chunked request has no Content-Length of its own.
